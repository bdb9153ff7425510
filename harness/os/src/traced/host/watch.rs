//! Interrupts a long wait for a thread, because `wait4` has no timeout.
//!
//! A thread of its own sends the tracer a signal. A timer for each wait would cost two more system calls at each stop, and a
//! periodic timer would interrupt the rest of the simulation.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use std::{io, ptr, thread};

use super::{Stop, Tracee};

/// Counts each start and each end of a wait, so it is odd during a wait.
pub(crate) struct Watch(Arc<AtomicU64>);

impl Watch {
    /// Watches the calling thread until the result is dropped.
    pub(crate) fn start() -> io::Result<Self> {
        extern "C" fn interrupt(_signal: i32) {}

        // Programs take real-time signals from either end, and Valgrind takes the last.
        let signal = libc::SIGRTMAX() - 7;
        // SAFETY: zeros are a valid action without `SA_RESTART`, and the handler does nothing.
        unsafe {
            let mut action: libc::sigaction = std::mem::zeroed();
            action.sa_sigaction = interrupt as *const () as usize;
            libc::sigaddset(&raw mut action.sa_mask, signal);
            libc::sigaction(signal, &raw const action, ptr::null_mut());
            libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const action.sa_mask, ptr::null_mut());
        }

        let watch = Self(Arc::default());
        let edges = watch.0.clone();
        let tracer = rustix::thread::gettid().as_raw_pid();
        thread::Builder::new().name("regatta-tracer-watch".to_owned()).spawn(move || {
            edges.store(2, Relaxed);
            while Arc::strong_count(&edges) > 1 {
                let before = edges.load(Relaxed);
                thread::sleep(LOOK_EVERY);
                if before % 2 == 1 && edges.load(Relaxed) == before {
                    // SAFETY: the call takes no pointer, and reaches only this process. glibc has a function for it only since 2.30.
                    unsafe { libc::syscall(libc::SYS_tgkill, libc::getpid(), tracer, signal) };
                }
            }
        })?;

        // A starting thread allocates. Beside the simulation, that would move the addresses that linked services see.
        while watch.0.load(Relaxed) == 0 {
            thread::yield_now();
        }
        Ok(watch)
    }

    /// Waits for the next stop of a thread. `None` after some milliseconds without one.
    pub(crate) fn wait(&self, tracee: Tracee) -> Option<Stop> {
        self.0.fetch_add(1, Relaxed);
        let stop = tracee.wait_once(0);
        self.0.fetch_add(1, Relaxed);
        stop
    }
}

/// In real time. A spin goes unnoticed for a few times as long.
const LOOK_EVERY: Duration = Duration::from_millis(10);
