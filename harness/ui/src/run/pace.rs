//! The speed of a simulation. It waits after each frame until the server lets it go on.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use serde::Deserialize;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Speed {
    /// It waits after each frame with an event.
    Step,
    #[default]
    Real,
    Fast,
}

pub(crate) struct Pace {
    speed: Mutex<Speed>,
    chosen: Condvar,
}

impl Pace {
    pub(super) const fn new(speed: Speed) -> Self {
        Self { speed: Mutex::new(speed), chosen: Condvar::new() }
    }

    pub(crate) fn speed(&self) -> Speed {
        *self.speed.lock()
    }

    /// Also ends the current wait, so that choosing [`Speed::Step`] again makes one step.
    pub(super) fn choose(&self, speed: Speed) {
        *self.speed.lock() = speed;
        self.chosen.notify_all();
    }

    /// Waits after a frame that has covered `simulated` since `resumed`.
    pub(super) fn wait(&self, resumed: Instant, simulated: Duration, has_event: bool) {
        let mut speed = self.speed.lock();
        match *speed {
            Speed::Step if has_event => self.chosen.wait(&mut speed),
            Speed::Real => _ = self.chosen.wait_until(&mut speed, resumed + simulated),
            Speed::Step | Speed::Fast => {}
        }
    }
}
