//! A node's clock: the backend's time, with an error of the wall clock that a fault can set.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use regatta::{Clock, Timer};

/// The clock of one node.
pub(crate) struct NodeClock {
    /// The backend's clock.
    time: Arc<dyn Clock>,
    skew: Mutex<Skew>,
}

/// The error of the wall clock.
#[derive(Debug, Clone, Copy)]
struct Skew {
    /// When the error was set.
    since: Instant,
    /// The error at that moment, in microseconds.
    offset_us: i64,
    /// How much faster the clock runs from then on, as a share.
    drift: f64,
}

impl NodeClock {
    /// A clock without an error.
    pub(crate) fn new(time: Arc<dyn Clock>) -> Arc<Self> {
        let skew = Skew { since: time.now(), offset_us: 0, drift: 0.0 };
        Arc::new(Self { time, skew: Mutex::new(skew) })
    }

    /// Sets the error of the wall clock.
    pub(crate) fn set(&self, offset_ms: i64, drift: f64) {
        let offset_us = offset_ms.saturating_mul(1_000);
        *self.skew.lock() = Skew { since: self.time.now(), offset_us, drift };
    }
}

impl Clock for NodeClock {
    fn unix_us(&self) -> u64 {
        let Skew { since, offset_us, drift } = *self.skew.lock();
        let drifted_us = self.time.now().saturating_duration_since(since).as_micros() as f64 * drift;
        self.time.unix_us().saturating_add_signed(offset_us).saturating_add_signed(drifted_us as i64)
    }

    fn now(&self) -> Instant {
        self.time.now()
    }

    fn timer(&self) -> Box<dyn Timer> {
        self.time.timer()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    struct Still(Mutex<Instant>);

    impl Clock for Still {
        fn unix_us(&self) -> u64 {
            1_000_000_000
        }

        fn now(&self) -> Instant {
            *self.0.lock()
        }
    }

    #[test]
    fn a_skewed_clock_is_off_by_its_offset_and_gains_by_its_drift() {
        let still = Arc::new(Still(Mutex::new(Instant::now())));
        let clock = NodeClock::new(still.clone());
        assert_eq!(clock.unix_us(), 1_000_000_000);
        clock.set(-5_000, 0.01);
        assert_eq!(clock.unix_us(), 995_000_000);
        *still.0.lock() += Duration::from_secs(10);
        assert_eq!(clock.unix_us(), 995_100_000);
        clock.set(0, 0.0);
        assert_eq!(clock.unix_us(), 1_000_000_000);
    }
}
