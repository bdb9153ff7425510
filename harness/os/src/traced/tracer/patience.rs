//! Waits for a running thread, and gives up a thread that does not stop by itself.

use std::time::{Duration, Instant};

use super::kernel::Thread;
use super::{Kernel, rules};
use crate::threads::ThreadId;
use crate::traced::host::{Registers, Status, Stop};

/// How long a thread has gone without a stop.
#[derive(Default)]
pub(super) struct Patience {
    /// The processor time of its process when the wait was first interrupted.
    start: Option<Duration>,
    pub(super) computed: Duration,
    asleep_since: Option<Instant>,
}

impl Kernel {
    /// Waits a moment for a running thread. A thread that will not stop by itself is killed, as a limit.
    pub(super) fn await_stop(&mut self, id: ThreadId, patience: &mut Patience) -> Option<Stop> {
        let Thread { tracee, process, registers: Registers { orig_rax: number, .. }, .. } = *self.thread(id);
        if let Some(stop) = self.watch.wait(tracee) {
            return Some(stop);
        }
        self.report_progress();

        let status = Status::of(tracee);
        let time = self.process(process).tracee.processor_time();
        patience.computed = time.saturating_sub(*patience.start.get_or_insert(time));
        patience.asleep_since =
            status.is_asleep().then(|| patience.asleep_since.unwrap_or_else(Instant::now));

        if self.report.is_halted() {
            self.send(process, libc::SIGKILL);
        } else if patience.computed > self.computing_max() {
            // Only a stopped thread shows its stack.
            tracee.interrupt();
            tracee.wait();
            self.give_up_computing(id);
        } else if patience.asleep_since.is_some_and(|since| since.elapsed() > ASLEEP_MAX) {
            let name = rules::find(number).map_or("execve", |rule| rule.name());
            self.give_up(id, format!("a call that blocks in the real kernel, at or after `{name}`"));
        } else if !status.is_dead() {
            // A dead main thread would not be reported before the other threads have been reaped.
            return None;
        }
        Some(Stop::Exiting)
    }

    pub(super) fn computing_max(&self) -> Duration {
        self.settings.computing_max.unwrap_or(COMPUTING_MAX)
    }

    pub(super) fn give_up_computing(&mut self, id: ThreadId) {
        let time = self.computing_max();
        self.give_up_loop(id, format!("a loop that computes or spins for more than {time:?} without a wait"));
    }

    pub(super) fn give_up_loop(&mut self, id: ThreadId, what: String) {
        self.limit_with_remedy(id, what, LOOP_REMEDY);
        self.send(self.thread(id).process, libc::SIGKILL);
    }

    /// A limit, at which the tracer has lost control of a thread.
    pub(super) fn give_up(&mut self, id: ThreadId, what: String) {
        self.limit(id, what);
        self.send(self.thread(id).process, libc::SIGKILL);
    }
}

/// Far more than a compiler or the generation of a key needs between two calls.
const COMPUTING_MAX: Duration = Duration::from_secs(20);
/// In real time. Nothing within the run can wake a thread that sleeps in the kernel, but a network file system may.
const ASLEEP_MAX: Duration = Duration::from_secs(10);
const LOOP_REMEDY: &str = "let that loop sleep or yield, which many servers have a setting for";
