//! The operating system, as the code in a simulation sees it: virtual clocks, and randomness from the seed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::Clock;
use regatta_scenario::random::Random;

use super::blocking::{self, BlockingPool};
use crate::history::{Spawners, current_node};
use crate::system::{Escape, Simulated};
use crate::world::clock::NodeClock;

/// When every simulation starts, in microseconds since 1970: 2026-01-01.
pub(super) const START_UNIX_US: u64 = 1_767_225_600_000_000;
/// Code that reads a clock more often within one turn waits for it. Each further reading then takes [`READING_NS`].
const READINGS_FREE: u64 = 10_000;
const READING_NS: u64 = 1_000;

/// A way out, and the node whose code has taken it.
type Used = (Escape, Option<Arc<str>>);

/// The system of one simulation.
pub(super) struct SimSystem {
    /// What `Instant` reads at the start. Some crates seed their random numbers with it, so it follows from the seed.
    origin: Duration,
    /// The time of tokio. `Instant` follows that, so that a sleep never seems too short.
    tick_ns: AtomicU64,
    /// The time that code has spent asleep or spinning, while the simulation stood still. Without it, such a wait would not end.
    spent_ns: AtomicU64,
    readings: AtomicU64,
    /// Those of the nodes, by name.
    clocks: Mutex<BTreeMap<Arc<str>, Weak<NodeClock>>>,
    random: Mutex<Random>,
    /// A lock of the standard library, because this is noted from within the waits of `parking_lot`.
    escapes: std::sync::Mutex<BTreeSet<Used>>,
    pub(super) blocking: BlockingPool,
}

impl SimSystem {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::apart(seed, "system");
        Self {
            origin: Duration::from_nanos(random.below(1 << 32)),
            tick_ns: 0.into(),
            spent_ns: 0.into(),
            readings: 0.into(),
            clocks: Mutex::default(),
            random: Mutex::new(random),
            escapes: std::sync::Mutex::default(),
            blocking: BlockingPool::default(),
        }
    }

    pub(super) fn add_node(&self, node: &str, clock: &Arc<NodeClock>) {
        self.clocks.lock().insert(node.into(), Arc::downgrade(clock));
    }

    pub(super) fn set_tick(&self, tick: Duration) {
        self.tick_ns.store(u64::try_from(tick.as_nanos()).unwrap_or(u64::MAX), Relaxed);
    }

    pub(super) fn begin_turn(&self) {
        self.readings.store(0, Relaxed);
    }

    /// Notes a way out that the code of this node has used.
    pub(super) fn note(&self, escape: Escape, node: Option<Arc<str>>) {
        self.escapes.lock().unwrap_or_else(PoisonError::into_inner).insert((escape, node));
    }

    /// What may keep the run from repeating, each as a sentence.
    pub(super) fn causes(&self) -> Vec<String> {
        let describe = |(escape, node): &Used| {
            let who = node.as_ref().map_or_else(|| "a task".to_owned(), |node| format!("`{node}`"));
            match escape {
                Escape::Socket => format!("{who} has opened a real socket"),
                Escape::Thread => format!("{who} has started a thread"),
                Escape::BlockingTask => {
                    format!("{who} has a blocking task that waited for other code, or took seconds")
                }
            }
        };
        self.escapes.lock().unwrap_or_else(PoisonError::into_inner).iter().map(describe).collect()
    }

    /// Counts a reading of a clock, and returns the time that was spent.
    fn read(&self) -> Duration {
        // A lost count does no harm, so this needs no locked instruction.
        let readings = self.readings.load(Relaxed);
        self.readings.store(readings + 1, Relaxed);
        if readings > READINGS_FREE {
            self.has_slept(Duration::from_nanos(READING_NS));
        }
        Duration::from_nanos(self.spent_ns.load(Relaxed))
    }
}

impl Simulated for SimSystem {
    fn monotonic(&self) -> Duration {
        self.origin + Duration::from_nanos(self.tick_ns.load(Relaxed)) + self.read()
    }

    fn wall(&self) -> Duration {
        let clock = current_node().and_then(|node| self.clocks.lock().get(&node)?.upgrade());
        let true_us = || START_UNIX_US + self.tick_ns.load(Relaxed) / 1_000;
        Duration::from_micros(clock.map_or_else(true_us, |clock| clock.unix_us())) + self.read()
    }

    fn fill(&self, bytes: &mut [u8]) {
        let mut random = self.random.lock();
        for chunk in bytes.chunks_mut(8) {
            chunk.copy_from_slice(&random.next_u64().to_le_bytes()[..chunk.len()]);
        }
    }

    fn waits(&self) {
        blocking::waits(self);
    }

    #[cfg(target_os = "macos")]
    fn runs_others_first(&self) -> bool {
        blocking::has_tasks_to_run(self)
    }

    #[expect(clippy::allow_attributes, reason = "only later compilers warn")]
    #[allow(deprecated, reason = "the successor of `fetch_update` needs Rust 1.95")]
    fn has_slept(&self, time: Duration) {
        let time_ns = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        let _never_refused =
            self.spent_ns.fetch_update(Relaxed, Relaxed, |ns| Some(ns.saturating_add(time_ns)));
    }

    fn may_spawn(&self) {
        Spawners::note(current_node());
    }

    fn escapes(&self, escape: Escape) {
        if escape != Escape::Thread || !self.blocking.is_starting_thread() {
            self.note(escape, current_node());
        }
    }
}
