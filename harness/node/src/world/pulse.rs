//! The signs of life of a run's thread, for the thread that watches it.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// The signs of life of one run.
#[derive(Debug, Default)]
pub struct Pulse {
    beats: AtomicU64,
    is_resting: AtomicBool,
    rests_for_good: AtomicBool,
}

impl Pulse {
    /// The run has advanced: time has passed, or it has started a step or a node.
    pub fn beat(&self) {
        // Only the run's thread writes, so this needs no locked instruction.
        self.beats.store(self.beats() + 1, Relaxed);
    }

    /// How often the run has advanced.
    pub fn beats(&self) -> u64 {
        self.beats.load(Relaxed)
    }

    /// Does something that does not count as standing still, such as waiting for another program.
    pub fn rest<T>(&self, wait: impl FnOnce() -> T) -> T {
        self.is_resting.store(true, Relaxed);
        let result = wait();
        self.is_resting.store(false, Relaxed);
        result
    }

    /// Nothing counts as standing still from now on, because a person has taken over, perhaps with a debugger.
    pub fn rest_for_good(&self) {
        self.rests_for_good.store(true, Relaxed);
    }

    /// Whether the run [rests](Self::rest).
    pub fn is_resting(&self) -> bool {
        self.is_resting.load(Relaxed) || self.rests_for_good.load(Relaxed)
    }
}
