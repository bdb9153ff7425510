//! The clock and the timers that the nodes of a simulation get.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use regatta::{Clock, Timer};

use super::queue::{EventKey, SimEvent};
use super::simulation::Sim;
use super::system::START_UNIX_US;

/// The clock of a simulation.
#[derive(Clone)]
pub struct SimClock(pub Arc<Sim>);

impl Clock for SimClock {
    fn unix_us(&self) -> u64 {
        START_UNIX_US + self.0.now_ns() / 1_000
    }

    fn now(&self) -> Instant {
        self.0.started + Duration::from_nanos(self.0.now_ns())
    }

    fn timer(&self) -> Box<dyn Timer> {
        Box::new(SimTimer { sim: self.0.clone(), at_ns: None, event: None })
    }
}

struct SimTimer {
    sim: Arc<Sim>,
    /// When it is due. It stays due until it is set again.
    at_ns: Option<u64>,
    /// Its event, once a task has waited for it.
    event: Option<EventKey>,
}

impl SimTimer {
    fn cancel(&mut self) {
        if let Some(event) = self.event.take() {
            self.sim.queue.lock().cancel(event);
        }
    }
}

impl Timer for SimTimer {
    fn set(&mut self, at: Instant) {
        self.cancel();
        let at_ns = at.saturating_duration_since(self.sim.started).as_nanos();
        self.at_ns = Some(u64::try_from(at_ns).unwrap_or(u64::MAX));
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(at_ns) = self.at_ns else { return Poll::Pending };
        if at_ns <= self.sim.now_ns() {
            return Poll::Ready(());
        }

        let mut queue = self.sim.queue.lock();
        match self.event.and_then(|key| queue.get_mut(key)) {
            Some(SimEvent::Timer(waker)) => waker.clone_from(cx.waker()),
            _ => self.event = Some(queue.add(at_ns, SimEvent::Timer(cx.waker().clone()))),
        }
        Poll::Pending
    }
}

impl Drop for SimTimer {
    fn drop(&mut self) {
        self.cancel();
    }
}
