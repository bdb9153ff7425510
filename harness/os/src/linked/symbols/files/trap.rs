//! Catches the calls on files that the program makes without glibc, as rustix and so tempfile do.
//!
//! A seccomp filter turns such a call into the signal `SIGSYS`, whose handler makes it. That costs microseconds, so the
//! functions of glibc are defined again too. A filter cannot be removed, and child programs inherit it without the handler. So it
//! traps only calls from the addresses of this program's own code, at which a child with random addresses has none.

use std::cell::Cell;
use std::ffi::{c_int, c_long, c_void};
use std::ops::Range;
use std::sync::Once;

use libc::{siginfo_t, sigset_t, sock_filter, ucontext_t};
use rustix::io::Errno;

use super::decode::{FOLLOWED, answer, perform};
use crate::files::{Mapping, cannot_see};
use crate::linked::{real, start};
use crate::platform;

/// The filter gives this to the handler, which so tells these signals from those of any other filter.
const MARK: u32 = 0x5247;
/// Code below this address is not position-independent, so a child program may have code there too.
const FIXED_ADDRESSES_END: u64 = 1 << 32;

/// The offsets in `seccomp_data` on a little-endian machine.
const NUMBER: u32 = 0;
const ADDRESS_LOW: u32 = 8;
const ADDRESS_HIGH: u32 = 12;
const FOURTH_ARGUMENT: u32 = 40;

static HANDLERS: Once = Once::new();

thread_local! {
    static HAS_TRAPPED: Cell<bool> = const { Cell::new(false) };
}

/// Traps the raw calls of this thread and of the threads that it starts. Where that is impossible, power cuts are turned off.
pub(in crate::linked) fn follow_raw_calls() {
    HANDLERS.call_once(install_handlers);

    if !install_filter() {
        cannot_see("system calls that bypass glibc: it has no seccomp filter here, as under Valgrind");
    }
}

/// Answers `sigprocmask`, but leaves `SIGSYS` open once calls are trapped: a trapped call with that signal blocked kills the program.
///
/// This asks the kernel itself, because signal handlers and the children of `clone` must not look the original up.
///
/// # Safety
/// These are arguments for `sigprocmask`.
pub(super) unsafe fn mask_signals(
    how: c_int,
    signals: *const sigset_t,
    before: *mut sigset_t,
) -> Result<isize, Errno> {
    let bit = |signal: c_int| 1_u64 << (signal - 1);
    // glibc keeps these two open for its threads (nptl(7)).
    let mut open = bit(32) | bit(33);
    if HANDLERS.is_completed() && how != libc::SIG_UNBLOCK {
        open |= bit(libc::SIGSYS);
    }

    // SAFETY: as the caller says. The kernel's set is the first word of glibc's.
    unsafe {
        let rest = signals.cast::<u64>().as_ref().map(|signals| signals & !open);
        let rest = rest.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
        raw_call(
            libc::SYS_rt_sigprocmask,
            [how.into(), rest as c_long, before as c_long, size_of::<u64>() as c_long, 0, 0],
        )
    }
}

/// Notes that a node starts a program, whose calls no one sees.
pub(super) extern "C" fn starts_program() {
    start::with(|_| real(|| cannot_see("what a child program writes and syncs")));
}

fn install_handlers() {
    // SAFETY: the action consists of integers, and the handlers have the types that these functions expect.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = on_signal as *const () as usize;
        // The handler makes raw calls itself.
        action.sa_flags = libc::SA_SIGINFO | libc::SA_NODEFER;
        libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut());
        libc::pthread_atfork(Some(starts_program), None, None);
    }
}

/// Returns whether raw calls are trapped afterwards.
fn install_filter() -> bool {
    let own = on_signal as *const () as u64;
    let code = Mapping::all().into_iter().flatten().find(|mapping| mapping.addresses.contains(&own));
    // Valgrind makes all calls from its own code, and would only print a warning.
    let Some(code) = code.filter(|_| own >= FIXED_ADDRESSES_END && !platform::is_under_valgrind()) else {
        return false;
    };

    let mut filter = filter(&code.addresses);
    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    platform::randomise_addresses();
    // SAFETY: the program lives during the call, and the last call names no descriptor.
    unsafe {
        // Only a thread that gives up setuid programs may have a filter.
        libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
        // Without this flag, older kernels slow the thread down against side channels.
        libc::syscall(
            libc::SYS_seccomp,
            libc::SECCOMP_SET_MODE_FILTER,
            libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW,
            &raw const program,
        );
        // An emulator may accept a filter and ignore it.
        let _refused = raw_call(libc::SYS_fsync, [-1, 0, 0, 0, 0, 0]);
    }
    HAS_TRAPPED.get()
}

/// The program that traps the followed calls from these addresses.
fn filter(code: &Range<u64>) -> Vec<sock_filter> {
    let step = |code: u32, k: u32, jt: usize, jf: usize| sock_filter {
        code: code as u16,
        jt: jt as u8,
        jf: jf as u8,
        k,
    };
    let load = |offset| step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset, 0, 0);
    // The last two say how many steps it skips if the test holds, and if it does not.
    let jump = |test: u32, value: u32, then, otherwise| {
        step(libc::BPF_JMP | test | libc::BPF_K, value, then, otherwise)
    };
    let end = |verdict| step(libc::BPF_RET | libc::BPF_K, verdict, 0, 0);

    let of_mmap = [
        jump(libc::BPF_JEQ, libc::SYS_mmap as u32, 0, 2),
        load(FOURTH_ARGUMENT),
        jump(libc::BPF_JSET, libc::MAP_SHARED as u32, 1, 0),
        end(libc::SECCOMP_RET_ALLOW),
    ];
    let mut steps = vec![load(NUMBER)];
    for (left, number) in (0..FOLLOWED.len()).rev().zip(FOLLOWED) {
        steps.push(jump(libc::BPF_JEQ, *number as u32, left + of_mmap.len(), 0));
    }
    steps.extend(of_mmap);

    // A filter compares 32 bits at a time, and the code may cross a multiple of 4 GiB.
    let last = code.end - 1;
    for high in code.start >> 32..=last >> 32 {
        steps.extend([
            load(ADDRESS_HIGH),
            jump(libc::BPF_JEQ, high as u32, 0, 4),
            load(ADDRESS_LOW),
            jump(libc::BPF_JGE, code.start.max(high << 32) as u32, 0, 2),
            jump(libc::BPF_JGT, last.min(high << 32 | u64::from(u32::MAX)) as u32, 1, 0),
            end(libc::SECCOMP_RET_TRAP | MARK),
        ]);
    }
    steps.push(end(libc::SECCOMP_RET_ALLOW));
    steps
}

/// The signal comes where the program has made the call, so the handler may lock and allocate as a called function may.
unsafe extern "C" fn on_signal(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel gives these two to a handler with `SA_SIGINFO`, and the program answers for its call.
    unsafe {
        if (*info).si_errno != MARK as c_int {
            libc::signal(libc::SIGSYS, libc::SIG_DFL);
            libc::raise(libc::SIGSYS);
            return;
        }
        HAS_TRAPPED.set(true);

        let error_before = *libc::__errno_location();
        let (number, arguments, result) = registers(&mut *context.cast());
        let answer = answer(number, arguments).unwrap_or_else(|| perform(number, arguments));
        result
            .write(answer.map_or_else(|error| -c_long::from(error.raw_os_error()), |value| value as c_long));
        *libc::__errno_location() = error_before;
    }
}

/// The number and the arguments of the trapped call, and the place of its result.
#[cfg(target_arch = "x86_64")]
fn registers(context: &mut ucontext_t) -> (c_long, [c_long; 6], *mut c_long) {
    use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RDI, REG_RDX, REG_RSI};

    let all = &mut context.uc_mcontext.gregs;
    let arguments =
        [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9].map(|register| all[register as usize]);
    (all[REG_RAX as usize], arguments, &raw mut all[REG_RAX as usize])
}

#[cfg(target_arch = "aarch64")]
fn registers(context: &mut ucontext_t) -> (c_long, [c_long; 6], *mut c_long) {
    let all = &mut context.uc_mcontext.regs;
    (all[8] as c_long, std::array::from_fn(|register| all[register] as c_long), (&raw mut all[0]).cast())
}

/// Makes a system call without glibc.
///
/// # Safety
/// The arguments are right for that call.
pub(super) unsafe fn raw_call(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> Result<isize, Errno> {
    /// The kernel returns the number of an error negated.
    const ERRORS: Range<c_long> = -4095..0;

    let result: c_long;
    // SAFETY: these are the conventions of Linux, and the caller answers for the arguments.
    unsafe {
        #[cfg(target_arch = "x86_64")]
        std::arch::asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
        #[cfg(target_arch = "aarch64")]
        std::arch::asm!(
            "svc 0",
            in("x8") number,
            inlateout("x0") a => result,
            in("x1") b, in("x2") c, in("x3") d, in("x4") e, in("x5") f,
            options(nostack),
        );
    }
    if ERRORS.contains(&result) { Err(Errno::from_raw_os_error(-result as i32)) } else { Ok(result as isize) }
}
