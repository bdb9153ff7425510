//! The seccomp filter, which stops a thread at each call that is not listed. seccomp(2) describes its language.

use std::ffi::c_long;
use std::mem::offset_of;

use libc::{BPF_JEQ, BPF_JSET, SECCOMP_RET_ALLOW, SECCOMP_RET_TRACE, seccomp_data, sock_filter};
use rustix::io::Errno;

use super::{Argument, Plain, Puppet, bytes_of};

/// The instructions for the listed calls.
#[derive(Default)]
pub(crate) struct Filter(Vec<sock_filter>);

/// When a call stops, by the lower 32 bits of the argument with an index.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Only {
    AnyBit(usize, u32),
    OneOf(usize, &'static [u32]),
}

impl Filter {
    /// Linux remembers such a call, and then does not run the filter for it.
    pub(crate) fn pass(&mut self, number: c_long) {
        self.0.extend([jump(BPF_JEQ, number as u32, 0, 1), answer(SECCOMP_RET_ALLOW)]);
    }

    pub(crate) fn stop_only(&mut self, number: c_long, only: Only) {
        let (index, test, values) = match &only {
            Only::AnyBit(index, bits) => (index, BPF_JSET, std::slice::from_ref(bits)),
            Only::OneOf(index, values) => (index, BPF_JEQ, *values),
        };
        let mut block = vec![load(offset_of!(seccomp_data, args) + index * size_of::<u64>())];
        block.extend(values.iter().flat_map(|value| [jump(test, *value, 0, 1), answer(SECCOMP_RET_TRACE)]));
        block.push(answer(SECCOMP_RET_ALLOW));

        self.0.push(jump(
            BPF_JEQ,
            number as u32,
            0,
            block.len().try_into().expect("a rule lists few values"),
        ));
        self.0.extend(block);
    }

    pub(super) fn install(&self, puppet: &mut Puppet) -> Result<(), Errno> {
        // The calls of i386 have other numbers, so none may be taken for a listed call.
        let start = [
            load(offset_of!(seccomp_data, arch)),
            jump(BPF_JEQ, AUDIT_ARCH_X86_64, 1, 0),
            answer(libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32),
            load(offset_of!(seccomp_data, nr)),
        ];
        let all = [&start[..], &self.0, &[answer(SECCOMP_RET_TRACE)]].concat();
        let code: Vec<u8> = all.iter().flat_map(bytes_of).copied().collect();
        let program = [all.len() as u64, puppet.place(&code)?];

        puppet.call(libc::SYS_prctl, &[libc::PR_SET_NO_NEW_PRIVS.into(), 1.into()])?;
        // Without this flag, older kernels slow a filtered program down, as a defence against Spectre.
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        let mode = u64::from(libc::SECCOMP_SET_MODE_FILTER);
        puppet
            .call(libc::SYS_seccomp, &[mode.into(), flags.into(), Argument::Text(bytes_of(&program))])
            .map(drop)
    }
}

const fn load(offset: usize) -> sock_filter {
    sock_filter { code: (libc::BPF_LD | libc::BPF_W | libc::BPF_ABS) as u16, jt: 0, jf: 0, k: offset as u32 }
}

const fn jump(test: u32, value: u32, skip_if_true: u8, skip_if_false: u8) -> sock_filter {
    sock_filter { code: (libc::BPF_JMP | test) as u16, jt: skip_if_true, jf: skip_if_false, k: value }
}

const fn answer(action: u32) -> sock_filter {
    sock_filter { code: libc::BPF_RET as u16, jt: 0, jf: 0, k: action }
}

// SAFETY: it has only integers, and no gap between them.
unsafe impl Plain for sock_filter {}

/// From `linux/audit.h`.
const AUDIT_ARCH_X86_64: u32 = 0xc000_003e;
