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

use crate::linked::threads;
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
pub(in crate::linked) fn probe(kernel_id: libc::pid_t) {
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

/// Allocators spin too, so the handler must neither allocate nor free. It reads thread-local values that have no destructors,
/// takes the scheduler's lock, and sleeps on a condition variable. Both are plain futexes. The interrupted code does not hold
/// that lock, because a thread counts as no member while it is in the scheduler.
///
/// Only a thread that is [blocked](super::blocked) in a run that was given up does more.
unsafe extern "C" fn on_signal(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the kernel gives a context to a handler with `SA_SIGINFO`.
    let context = unsafe { &*context.cast() };
    if !threads::is_member() {
        return;
    }
    super::blocked::trace_if_wanted(context);
    if !is_at_hint(context) {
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

    let next = next_instruction(context);
    let is_at = |address: usize, hint: &[u8]| {
        let is_on_page =
            [address, address + hint.len() - 1].map(|end| end / PAGE_BYTES) == [next / PAGE_BYTES; 2];
        // SAFETY: the thread runs code of this page.
        is_on_page && unsafe { std::slice::from_raw_parts(address as *const u8, hint.len()) } == hint
    };
    HINTS.iter().any(|hint| is_at(next, hint) || is_at(next - hint.len(), hint))
}

pub(super) const fn next_instruction(context: &ucontext_t) -> usize {
    #[cfg(target_arch = "x86_64")]
    let next = context.uc_mcontext.gregs[libc::REG_RIP as usize];
    #[cfg(target_arch = "aarch64")]
    let next = context.uc_mcontext.pc;
    next as usize
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
    use std::thread;

    use regatta_types::random::Random;

    use super::*;
    use crate::allocation::{allocations_of_load, count_only_this_thread};
    use crate::linked::start::{self, Start};
    use crate::linked::tests::still;
    use crate::linked::threads::NodeThreads;
    use crate::threads::{Preemption, Threads};

    #[test]
    fn a_probe_ignores_an_id_that_names_no_thread() {
        [0, -1, i32::MAX].into_iter().for_each(probe);
    }

    #[test]
    fn threads_that_spin_let_the_holder_run_and_allocate_nothing() {
        // Valgrind delivers signals only between its blocks of instructions.
        if crate::platform::is_under_valgrind() {
            return;
        }
        for seed in 0..10 {
            let all = Arc::new(Threads::new(Random::new(seed), probe));
            let joined = threads::run_here(&all);
            let owner = spawn_on_node(&all, contend);
            let mut now_ns = 0;
            while let Some(next_ns) = all.run(now_ns) {
                // A listing must not make a thread trace its stack within the handler.
                all.list(crate::threads::Listing::All, &crate::threads::Awaited::default(), 0);
                now_ns = next_ns;
            }
            drop(joined);
            assert_eq!(owner.join().expect("it ends"), [Some(0); 2], "seed {seed}");
        }
    }

    fn spawn_on_node<T: Send + 'static>(all: &Arc<Threads>, body: fn() -> T) -> thread::JoinHandle<T> {
        let node = NodeThreads {
            threads: all.clone(),
            group: all.add_group("n", Preemption::at_wakes()),
            system: still(),
            adopt: Box::new(|| ()),
            sync_times: Box::new(Default::default),
        };
        let _start = start::follow(&Arc::new(Start::new(Some(node))));
        let _system = crate::linked::enter(still());
        thread::spawn(body)
    }

    /// Returns the allocations of two threads while they wait for a spin lock. One can get its turn from the other's end.
    fn contend() -> [Option<u64>; 2] {
        let is_locked = AtomicBool::new(true);
        let have_begun = [false; 2].map(AtomicBool::new);
        let spin = |has_begun: &AtomicBool| {
            count_only_this_thread();
            has_begun.store(true, SeqCst);
            while is_locked.load(SeqCst) {
                std::hint::spin_loop();
            }
            allocations_of_load()
        };
        thread::scope(|scope| {
            let spinners = have_begun.each_ref().map(|has_begun| scope.spawn(|| spin(has_begun)));
            while !have_begun.iter().all(|has_begun| has_begun.load(SeqCst)) {
                thread::yield_now();
            }
            is_locked.store(false, SeqCst);
            spinners.map(|spinner| spinner.join().expect("it ends"))
        })
    }
}
