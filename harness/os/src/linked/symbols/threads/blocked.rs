//! Finds out in which call of the kernel a thread keeps its turn, and gets that thread's stack.
//!
//! The kernel tells the call, whether or not it was made through the C library: see proc_pid_syscall(5). Only the thread itself
//! can trace its stack, so a signal asks it to. That allocates, and is therefore done only within the call that was seen.

use std::backtrace::Backtrace;
use std::ffi::c_long;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use std::{fs, thread};

use libc::ucontext_t;

use super::spin_locks::{next_instruction, probe};
use crate::linked::real;
use crate::threads::{Limit, Threads};

/// The address behind the call in which a thread is to trace its stack, or 0.
static WANTED_AT: AtomicUsize = AtomicUsize::new(0);
/// The kernel's id of that thread.
static WANTED_FROM: AtomicUsize = AtomicUsize::new(0);
static TRACED: Mutex<Option<Backtrace>> = Mutex::new(None);

/// A system call in which a thread sleeps.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Call {
    number: c_long,
    /// The address at which the thread would go on.
    returns_to: usize,
}

/// See [`crate::linked::blocking_call`].
pub(in crate::linked) fn find(threads: &Threads, is_given_up: bool) -> Option<Limit> {
    threads.without_probes(|| {
        let caller = threads.holder()?;
        let id = caller.kernel_id?;
        let look = |_| {
            thread::sleep(LOOK_EVERY);
            // Without the turn, it sleeps in the scheduler.
            let has_turn = || threads.holder().as_ref() == Some(&caller);
            has_turn().then(|| call_of(id))?.filter(|_| has_turn())
        };
        let seen: Vec<Call> = (0..LOOKS).filter_map(look).collect();
        let call = *seen.iter().find(|call| seen.iter().filter(|other| other == call).count() >= HITS_MIN)?;

        let backtrace = is_given_up.then(|| trace(id, call)).flatten().map(Arc::new);
        let (call, remedy) = describe(call.number);
        Some(Limit { call, remedy, caller, stack: crate::threads::Stack::OfService(backtrace) })
    })
}

/// For the signal handler. A thread that leaves its stack never returns, because its call could fail with `EINTR`.
pub(super) fn trace_if_wanted(context: &ucontext_t) {
    /// The kernel goes back by one instruction if it will repeat the call.
    const INSTRUCTION_BYTES: usize = if cfg!(target_arch = "x86_64") { 2 } else { 4 };

    let next = next_instruction(context);
    if ![next, next + INSTRUCTION_BYTES].contains(&WANTED_AT.load(SeqCst))
        || WANTED_FROM.load(SeqCst) != rustix::thread::gettid().as_raw_nonzero().get() as usize
    {
        return;
    }
    let backtrace = real(Backtrace::force_capture);
    // A wait for this lock would pass the turn on.
    let Ok(mut traced) = TRACED.try_lock() else { return };
    *traced = Some(backtrace);
    drop(traced);
    loop {
        rustix::event::pause();
    }
}

fn call_of(id: i32) -> Option<Call> {
    let read = |file| fs::read_to_string(format!("/proc/self/task/{id}/{file}")).ok();
    // A thread that waits for the disk has the state `D`, and is at work.
    read("status").filter(|status| status.contains("\nState:\tS"))?;

    let line = read("syscall")?;
    let mut words = line.split_whitespace();
    let number = words.next()?.parse().ok().filter(|number| *number >= 0)?;
    let returns_to = usize::from_str_radix(words.next_back()?.strip_prefix("0x")?, 16).ok()?;
    Some(Call { number, returns_to })
}

fn trace(id: i32, call: Call) -> Option<Backtrace> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _alone = ONE_AT_A_TIME.lock();
    let take = || TRACED.lock().unwrap_or_else(PoisonError::into_inner).take();
    let _came_too_late = take();

    WANTED_FROM.store(id as usize, SeqCst);
    WANTED_AT.store(call.returns_to, SeqCst);
    let backtrace = (0..TRACE_ATTEMPTS).find_map(|_| {
        probe(id);
        thread::sleep(LOOK_EVERY);
        take()
    });
    WANTED_AT.store(0, SeqCst);
    backtrace
}

/// What a report calls a system call, and what a service can do instead.
fn describe(number: c_long) -> (String, &'static str) {
    macro_rules! calls {
        ($($(#[$only:meta])? [$($name:ident)+] $how:literal, $remedy:expr;)+) => {$(
            $(#[$only])?
            for (known, name) in [$((libc::$name, stringify!($name))),+].iter().copied() {
                if known == number {
                    return (format!("`{}`{}", name.trim_start_matches("SYS_"), $how), $remedy);
                }
            }
        )+};
    }
    const LOCK: &str = "lock the file with `File::lock`";
    const WAIT: &str = "wait with the standard library or tokio";
    const STOP: &str = "wait for `Setup::stopping`";
    const OMIT: &str = "leave that part out of the test";

    calls! {
        [SYS_flock] " without the C library", LOCK;
        [SYS_fcntl] " with `F_SETLKW` or `F_OFD_SETLKW`", LOCK;
        [SYS_futex] " in `pthread_once`, in a barrier of C, with priorities or without the C library", WAIT;
        [SYS_nanosleep SYS_clock_nanosleep] " without the C library", WAIT;
        [SYS_ppoll SYS_pselect6 SYS_epoll_pwait SYS_epoll_pwait2] " on real descriptors or without the C library", WAIT;
        #[cfg(target_arch = "x86_64")]
        [SYS_poll SYS_select SYS_epoll_wait] " on real descriptors or without the C library", WAIT;
        [SYS_read SYS_readv SYS_recvfrom SYS_recvmsg SYS_write SYS_writev SYS_sendto SYS_sendmsg SYS_accept SYS_accept4 SYS_connect]
            " on a real descriptor or without the C library", OMIT;
        [SYS_rt_sigsuspend SYS_rt_sigtimedwait] "", STOP;
        #[cfg(target_arch = "x86_64")]
        [SYS_pause] "", STOP;
        [SYS_wait4 SYS_waitid] " for a child program", OMIT;
        [SYS_openat] " of a named pipe or a device", OMIT;
        [SYS_io_uring_enter SYS_io_getevents SYS_semop SYS_semtimedop SYS_msgrcv SYS_mq_timedreceive] "", OMIT;
    }
    (format!("the system call {number}"), OMIT)
}

/// Half a second of looks, in real time.
const LOOKS: usize = 50;
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// On a busy machine, a thread that repeats a short wait spends much of its time waiting for a processor.
const HITS_MIN: usize = LOOKS / 5;
/// A thread gets three seconds to trace its stack.
const TRACE_ATTEMPTS: u32 = 300;
