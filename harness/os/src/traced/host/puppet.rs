//! A process that has no code of its own, and whose calls the tracer dictates.
//!
//! Namespaces, mounts and descriptors are set up in this way. So that is ordinary code with ordinary errors, which the child of a
//! `fork` in a program with threads could not run.

use std::ffi::c_long;
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use rustix::io::{Errno, Result};
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};

use super::page::PAGE_BYTES;
use super::{Memory, Registers, SYSCALL, SYSCALL_ADDRESS, Tracee, bytes_of};

/// Between its calls it is stopped, and blocks all signals.
pub(crate) struct Puppet {
    pub(crate) tracee: Tracee,
    registers: Registers,
    /// How much of its room for arguments is in use.
    placed_bytes: u64,
    /// Whether it has been killed from outside the run.
    is_lost: bool,
}

/// An argument of [`Puppet::call`].
#[derive(Debug, Clone, Copy)]
pub(crate) enum Argument<'a> {
    Number(u64),
    /// The address of a copy, which ends with a zero byte.
    Text(&'a [u8]),
}

impl Puppet {
    /// The process runs [`executable`], and is in no call.
    pub(super) fn new(tracee: Tracee) -> Self {
        Self {
            tracee,
            registers: Registers { rip: SYSCALL_ADDRESS, ..tracee.registers() },
            placed_bytes: 0,
            is_lost: false,
        }
    }

    /// Makes a call, which must not block.
    pub(crate) fn call(&mut self, number: c_long, arguments: &[Argument<'_>]) -> Result<u64> {
        self.check()?;
        let values = arguments.iter().map(|argument| match *argument {
            Argument::Number(number) => Ok(number),
            Argument::Text(text) => self.place(text),
        });
        let values = values.collect::<Result<Vec<u64>>>()?;
        self.tracee.call(self.registers, number, &values)
    }

    /// Copies bytes into the process, followed by a zero byte. Returns their address.
    pub(crate) fn place(&mut self, bytes: &[u8]) -> Result<u64> {
        let end = (self.placed_bytes + bytes.len() as u64 + 1).next_multiple_of(8);
        if end > ROOM_BYTES {
            return Err(Errno::TOOBIG);
        }
        let address = ROOM_ADDRESS + self.placed_bytes;
        self.memory().write_list(address, &[bytes, &[0]].concat())?;
        self.placed_bytes = end;
        Ok(address)
    }

    /// Starts a copy of the process, with these flags of `clone`.
    pub(crate) fn fork(&mut self, flags: i32) -> Result<Self> {
        self.check()?;
        self.tracee.enter(self.registers, libc::SYS_clone, &[(flags | libc::SIGCHLD) as u64])?;
        let child = self.tracee.run_to_boundary()?;
        self.tracee.result()?;
        child.map(Self::new).ok_or(Errno::SRCH)
    }

    /// Waits for its children that have ended. That frees their ids, and counts their processor time as the harness's.
    pub(crate) fn reap_children(&mut self) {
        let arguments = [(-1).into(), 0.into(), (libc::WNOHANG | libc::__WALL).into()];
        while let Ok(1..) = self.call(libc::SYS_wait4, &arguments) {}
    }

    /// Ends the process. If it is an `init`, the tracer must have reaped all other processes of its machine.
    pub(crate) fn kill(&mut self) {
        self.reap_children();
        // The id of a lost process may belong to another process by now.
        if self.check().is_ok() {
            self.tracee.signal_process(libc::SIGKILL);
        }
        self.tracee.reap();
    }

    /// A killed `init` must not be resumed, because it would wait until the tracer had reaped its whole machine.
    fn check(&mut self) -> Result<()> {
        self.is_lost = self.is_lost || self.tracee.wait_once(libc::WNOHANG).is_some();
        if self.is_lost { Err(Errno::SRCH) } else { Ok(()) }
    }

    pub(crate) const fn host_pid(&self) -> i32 {
        self.tracee.0
    }

    pub(crate) const fn memory(&self) -> Memory {
        self.tracee.memory()
    }

    pub(crate) fn duplicate(&self, number: RawFd) -> Result<OwnedFd> {
        pidfd_getfd(self.tracee.pidfd()?, number, PidfdGetfdFlags::empty())
    }
}

impl From<u64> for Argument<'_> {
    fn from(number: u64) -> Self {
        Self::Number(number)
    }
}

impl From<i32> for Argument<'_> {
    fn from(number: i32) -> Self {
        Self::Number(number as u64)
    }
}

impl<'a> From<&'a str> for Argument<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(text.as_bytes())
    }
}

impl<'a> From<&'a Path> for Argument<'a> {
    fn from(path: &'a Path) -> Self {
        Self::Text(path.as_os_str().as_bytes())
    }
}

/// The program of a puppet, in the format of elf(5): one instruction, and room for arguments.
pub(super) fn executable() -> Vec<u8> {
    let header = libc::Elf64_Ehdr {
        // 64 bits, little-endian, version 1.
        e_ident: *b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0",
        e_type: libc::ET_EXEC,
        e_machine: libc::EM_X86_64,
        e_version: libc::EV_CURRENT,
        e_entry: SYSCALL_ADDRESS,
        e_phoff: size_of::<libc::Elf64_Ehdr>() as u64,
        e_ehsize: size_of::<libc::Elf64_Ehdr>() as u16,
        e_phentsize: size_of::<libc::Elf64_Phdr>() as u16,
        e_phnum: 2,
        ..super::memory::zeroed()
    };
    let code = libc::Elf64_Phdr {
        p_type: libc::PT_LOAD,
        p_flags: libc::PF_R | libc::PF_X,
        p_offset: PAGE_BYTES as u64,
        p_vaddr: SYSCALL_ADDRESS,
        p_paddr: 0,
        p_filesz: SYSCALL.len() as u64,
        p_memsz: SYSCALL.len() as u64,
        p_align: PAGE_BYTES as u64,
    };
    let room = libc::Elf64_Phdr {
        p_flags: libc::PF_R | libc::PF_W,
        p_vaddr: ROOM_ADDRESS,
        p_memsz: ROOM_BYTES,
        ..code
    };

    let mut file = [bytes_of(&header), bytes_of(&code), bytes_of(&room)].concat();
    file.resize(PAGE_BYTES, 0);
    file.extend(SYSCALL);
    file
}

// SAFETY: it has only integers, and the format leaves no gap between them.
unsafe impl super::Plain for libc::Elf64_Ehdr {}
// SAFETY: as above.
unsafe impl super::Plain for libc::Elf64_Phdr {}

const ROOM_ADDRESS: u64 = SYSCALL_ADDRESS + PAGE_BYTES as u64;
/// Twice what `execve` accepts. Only the pages in use take memory.
const ROOM_BYTES: u64 = 4 << 20;
