//! Watches a run from outside, and notices when it stands still.
//!
//! The timeout of a run is a timer on the run's own thread and clock. It cannot fire while code blocks that thread, nor in
//! a simulation while processes keep each other busy, because virtual time passes only when none is ready. So a run gets
//! its own thread, and the calling thread watches its [`Pulse`]. Watching only reads, and leaves a simulation as it is.
//!
//! A thread cannot be ended from outside. If the simulation has an OS process of its own, the stuck thread ends with
//! that process. In `inproc`, and in `sim` with only built-in behaviours, code that never yields keeps its thread until
//! the program ends.

use std::io;
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use regatta_node::world::Pulse;
use regatta_os::allocation::uncounted;
use regatta_os::platform::OsThread;

/// The name of the thread of a run.
const THREAD: &str = "run";
/// How often the pulse is read within the time that a run may stand still.
const LOOKS: u32 = 10;
/// So long a standstill is rarely work. A run may go on after it, so it is only a warning.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// As much as the main thread has.
const STACK_BYTES: usize = 8 << 20;
/// How long the thread of a run that was given up may take to end.
const END_WITHIN: Duration = Duration::from_secs(1);

/// How the watching of a thread ended.
pub(super) enum Watched<T> {
    /// It has done its work.
    Done(T),
    /// It stands still, and is left running.
    Stuck(Stuck),
}

/// A thread that stands still.
pub(super) struct Stuck {
    id: OsThread,
    /// Closes when it ends.
    signs: Receiver<OsThread>,
}

impl Stuck {
    /// Gives the thread a moment to end. One that does not may spin for ever, and should leave its core to others.
    pub(super) fn leave(self) {
        if self.signs.recv_timeout(END_WITHIN) == Err(RecvTimeoutError::Timeout) {
            self.id.demote();
        }
    }
}

/// Does `work` on a new thread, until it is done or `pulse` has not beaten for `patience`. Calls `warn` once if that is
/// long, after [`WARN_AFTER`], and `goes_on` at each look.
///
/// # Errors
/// The operating system provides no thread.
///
/// # Panics
/// If `work` does.
pub(super) fn watch<T: Send + 'static>(
    pulse: &Pulse,
    patience: Duration,
    warn: impl FnOnce(),
    goes_on: impl Fn(),
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<Watched<T>> {
    // The watcher's allocations are no cost of a load.
    uncounted(|| {
        // The channel carries the id of the thread, and closes when the work is done.
        let (alive, signs) = channel();
        let worker =
            thread::Builder::new().name(THREAD.to_owned()).stack_size(STACK_BYTES).spawn(move || {
                let _received = alive.send(OsThread::current());
                work()
            })?;
        let id = signs.recv().map_err(io::Error::other)?;

        let every = (patience / LOOKS).min(WARN_AFTER / 2);
        let mut warn = Some(warn).filter(|_| patience > 2 * WARN_AFTER && patience != Duration::MAX);
        let mut last = Look::now(pulse, id);
        let mut still = Duration::ZERO;
        while signs.recv_timeout(every) == Err(RecvTimeoutError::Timeout) {
            let look = Look::now(pulse, id);
            if look.beats != last.beats {
                still = Duration::ZERO;
            } else if !pulse.is_resting() {
                // Neither a busy machine nor a suspended program is the run's fault.
                let passed = (look.at - last.at).min(every.saturating_mul(2));
                still += passed.saturating_sub(look.waited.saturating_sub(last.waited));
            }
            if still >= patience {
                return Ok(Watched::Stuck(Stuck { id, signs }));
            }
            if let Some(warn) = warn.take_if(|_| still >= WARN_AFTER) {
                warn();
            }
            goes_on();
            last = look;
        }
        Ok(Watched::Done(worker.join().unwrap_or_else(|panic| resume_unwind(panic))))
    })
}

/// One look at a run.
struct Look {
    at: Instant,
    beats: u64,
    /// How long its thread has waited for a processor so far; zero where the system does not tell.
    waited: Duration,
}

impl Look {
    fn now(pulse: &Pulse, thread: OsThread) -> Self {
        Self { at: Instant::now(), beats: pulse.beats(), waited: thread.waited() }
    }
}
