//! Notices a thread that waits for a spin lock, and lets the lock's holder run.
//!
//! flume, and so sqlx, wakes a task while it holds such a lock, and can be preempted there. The thread that then waits makes no
//! call at all. So a turn that takes long gets signals, whose handler looks whether the thread is at the instruction of
//! `hint::spin_loop`. When that happens depends on real time. The run still repeats, because each round of such a loop is the same.

use std::cell::Cell;
use std::ffi::{c_int, c_void};
use std::sync::Once;
use std::time::Duration;

use libc::{siginfo_t, ucontext_t};
use rustix::time::{ClockId, clock_gettime};

use crate::system::threads;
use crate::threads::Interruption;

/// Programs ignore it by default, and debuggers pass it on. Go preempts its threads with it for those reasons.
const SIGNAL: c_int = libc::SIGURG;
/// Locks that go on to sleep spin for microseconds. To interrupt one of those would not repeat.
const SPINS_FOR_MIN: Duration = Duration::from_micros(500);

thread_local! {
    /// The turn in which the thread was first seen spinning, and its processor time then.
    static FIRST_SEEN: Cell<(u64, Duration)> = const { Cell::new((0, Duration::ZERO)) };
}

/// Unlike a `pthread_t`, the id is no pointer. The kernel refuses it unless it names a thread of this program.
pub(in crate::system) fn probe(kernel_id: libc::pid_t) {
    static HANDLER: Once = Once::new();
    // SAFETY: the action consists of integers, and the handler has the type that it asks for. Any thread may run the handler.
    unsafe {
        HANDLER.call_once(|| {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = on_signal as *const () as usize;
            action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
            libc::sigaction(SIGNAL, &raw const action, std::ptr::null_mut());
        });
        libc::syscall(libc::SYS_tgkill, libc::getpid(), kernel_id, SIGNAL);
    }
}

/// A thread that spins is in no call of the allocator, so the handler may lock and allocate as a called function may.
unsafe extern "C" fn on_signal(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel gives a context to a handler with `SA_SIGINFO`.
    if !threads::is_member() || !is_at_hint(unsafe { &*context.cast() }) {
        return;
    }
    let now = Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default();
    let (turn, since) = FIRST_SEEN.get();
    if turn != threads::turns_begun() {
        FIRST_SEEN.set((threads::turns_begun(), now));
    } else if now - since >= SPINS_FOR_MIN {
        threads::preempt(Interruption::Spinning);
    }
}

/// The hint is by far the slowest instruction of such a loop, so most signals arrive just before or after it.
fn is_at_hint(context: &ucontext_t) -> bool {
    /// No page is smaller.
    const PAGE_BYTES: usize = 4096;
    /// `pause`.
    #[cfg(target_arch = "x86_64")]
    const HINTS: [&[u8]; 1] = [&[0xf3, 0x90]];
    /// `isb`, which Rust uses, and `yield`.
    #[cfg(target_arch = "aarch64")]
    const HINTS: [&[u8]; 2] = [&[0xdf, 0x3f, 0x03, 0xd5], &[0x3f, 0x20, 0x03, 0xd5]];

    #[cfg(target_arch = "x86_64")]
    let next = context.uc_mcontext.gregs[libc::REG_RIP as usize] as usize;
    #[cfg(target_arch = "aarch64")]
    let next = context.uc_mcontext.pc as usize;

    let is_at = |address: usize, hint: &[u8]| {
        let is_on_page =
            [address, address + hint.len() - 1].map(|end| end / PAGE_BYTES) == [next / PAGE_BYTES; 2];
        // SAFETY: the thread runs code of this page.
        is_on_page && unsafe { std::slice::from_raw_parts(address as *const u8, hint.len()) } == hint
    };
    HINTS.iter().any(|hint| is_at(next, hint) || is_at(next - hint.len(), hint))
}
