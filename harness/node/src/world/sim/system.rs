//! The operating system, as the code in a simulation sees it: virtual clocks, randomness from the seed, and sockets in memory.
//!
//! Checkers and cost measurements use the real clocks and the real randomness.

use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, PoisonError, Weak};
use std::time::Duration;

use litemap::LiteMap;
use parking_lot::{Mutex, MutexGuard};
use regatta::Clock;
use regatta_os::linked::{self, Escape, Escapes, Simulated, start};
use regatta_os::sockets::{Output, Sockets, losses};
use regatta_scenario::random::Random;

use super::blocking::{self, BlockingPool};
use super::task_order::may_take_budget;
use crate::history::{Spawners, current_node};
use crate::world::clock::NodeClock;

/// When every simulation starts, in microseconds since 1970: 2026-01-01.
pub(super) const START_UNIX_US: u64 = 1_767_225_600_000_000;
/// The resolution of tokio's clock.
pub(super) const TICK_NS: u64 = 1_000_000;
/// Code that reads a clock more often within one turn waits for it. Each further reading then takes [`READING_NS`].
const READINGS_FREE: u64 = 10_000;
const READING_NS: u64 = 1_000;

/// The system of one simulation.
pub(super) struct SimSystem {
    /// What `Instant` reads at the start. Some crates seed their random numbers with it, so it follows from the seed.
    origin: Duration,
    /// Nanoseconds since the start. Never decreases.
    now_ns: AtomicU64,
    /// The time of tokio. `Instant` follows that, so that a sleep never seems too short.
    tick_ns: AtomicU64,
    /// The time that code without a [machine](start) has spent asleep or spinning, while the simulation stood still. Without it, such a wait would not end.
    spent_ns: AtomicU64,
    readings: AtomicU64,
    /// Those of the nodes, by name.
    clocks: Mutex<LiteMap<Arc<str>, Weak<NodeClock>>>,
    random: Mutex<Random>,
    sockets: Mutex<Sockets>,
    /// Whether the sockets were used since their output was last taken.
    has_output: AtomicBool,
    /// The [`losses`] that the sockets know of.
    losses: AtomicU32,
    /// A lock of the standard library, because this is noted from within the waits of `parking_lot`.
    escapes: std::sync::Mutex<Escapes>,
    pub(super) blocking: BlockingPool,
}

impl SimSystem {
    pub(super) fn new(seed: u64) -> Self {
        let mut random = Random::apart(seed, "system");
        Self {
            origin: Duration::from_nanos(random.below(1 << 32)),
            now_ns: 0.into(),
            tick_ns: 0.into(),
            spent_ns: 0.into(),
            readings: 0.into(),
            clocks: Mutex::default(),
            random: Mutex::new(random),
            sockets: Mutex::default(),
            has_output: false.into(),
            losses: losses().into(),
            escapes: std::sync::Mutex::default(),
            blocking: BlockingPool::default(),
        }
    }

    pub(super) fn add_node(&self, node: &str, clock: &Arc<NodeClock>) {
        self.clocks.lock().insert(node.into(), Arc::downgrade(clock));
    }

    pub(super) fn now_ns(&self) -> u64 {
        self.now_ns.load(Relaxed)
    }

    /// Advances to a time, unless it is over.
    pub(super) fn advance_to(&self, at_ns: u64) {
        // Only the simulation's thread writes, so this needs no locked instruction.
        self.now_ns.store(self.now_ns().max(at_ns), Relaxed);
    }

    pub(super) fn tick_ns(&self) -> u64 {
        self.tick_ns.load(Relaxed)
    }

    /// A task that a timer of tokio wakes runs at the time of that timer.
    pub(super) fn set_tick(&self, tick: Duration) {
        self.tick_ns.store(u64::try_from(tick.as_nanos()).unwrap_or(u64::MAX), Relaxed);
        self.advance_to(self.tick_ns());
    }

    pub(super) fn begin_turn(&self) {
        self.readings.store(0, Relaxed);
    }

    /// Acts on the sockets. The functions of the C library would wait for the same lock, so they are real meanwhile.
    pub(super) fn with_sockets<T>(&self, act: impl FnOnce(&mut Sockets) -> T) -> T {
        linked::real(|| {
            let mut sockets = self.sockets();
            let result = act(&mut sockets);
            sockets.notify();
            result
        })
    }

    /// What the sockets have sent and scheduled since the last call.
    #[inline]
    pub(super) fn take_output(&self) -> Option<Vec<Output>> {
        if self.losses.load(Relaxed) != losses() {
            // Any use of the sockets closes those that another thread has dropped.
            self.with_sockets(|_| ());
        }
        let has_output = self.has_output.load(Relaxed) && self.has_output.swap(false, Relaxed);
        has_output.then(|| linked::real(|| std::mem::take(&mut self.sockets.lock().stack.output)))
    }

    /// Notes a way out that the code of this node has used.
    pub(super) fn note(&self, escape: Escape, node: Option<Arc<str>>) {
        self.escaped().add(escape, node);
    }

    /// The ways out that were used.
    pub(super) fn escaped(&self) -> std::sync::MutexGuard<'_, Escapes> {
        self.escapes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Moves the clocks of this thread ahead.
    fn spend(&self, time_ns: u64) {
        let from_ns = start::with(|_| self.tick_ns()).unwrap_or(0);
        let add = |counter: &AtomicU64| {
            counter.store(counter.load(Relaxed).max(from_ns).saturating_add(time_ns), Relaxed);
        };
        start::with(|start| add(&start.ahead_ns)).unwrap_or_else(|| add(&self.spent_ns));
    }

    fn count_reading(&self) {
        // A lost count does no harm, so this needs no locked instruction.
        let readings = self.readings.load(Relaxed);
        self.readings.store(readings + 1, Relaxed);
        if readings > READINGS_FREE {
            self.spend(READING_NS);
        }
    }

    /// How far the clocks of this thread are ahead of this time.
    fn ahead_of(&self, time_ns: u64) -> Duration {
        let of_machine = start::with(|start| start.ahead_ns.load(Relaxed).saturating_sub(time_ns));
        Duration::from_nanos(of_machine.unwrap_or_else(|| self.spent_ns.load(Relaxed)))
    }
}

impl Simulated for SimSystem {
    fn monotonic(&self) -> Duration {
        may_take_budget();
        let tick_ns = self.tick_ns();
        self.count_reading();
        self.origin + Duration::from_nanos(tick_ns) + self.ahead_of(tick_ns)
    }

    fn now_ns(&self) -> u64 {
        self.now_ns()
    }

    fn wall(&self) -> Duration {
        self.count_reading();
        self.peek_wall()
    }

    fn peek_wall(&self) -> Duration {
        let clock = current_node().and_then(|node| self.clocks.lock().get(&node)?.upgrade());
        let true_us = || START_UNIX_US + self.tick_ns.load(Relaxed) / 1_000;
        Duration::from_micros(clock.map_or_else(true_us, |clock| clock.unix_us()))
            + self.ahead_of(self.now_ns() / 1_000 * 1_000)
    }

    fn random(&self) -> MutexGuard<'_, Random> {
        self.random.lock()
    }

    fn node(&self) -> Option<Arc<str>> {
        current_node()
    }

    fn sockets(&self) -> MutexGuard<'_, Sockets> {
        may_take_budget();
        let mut sockets = self.sockets.lock();
        sockets.stack.now_ns = self.now_ns();
        self.has_output.store(true, Relaxed);

        // The kernel may have given the number of a lost descriptor to a file, so this comes before any call.
        let losses = losses();
        if self.losses.load(Relaxed) != losses {
            self.losses.store(losses, Relaxed);
            sockets.close_lost(|node| self.note(Escape::ClosedElsewhere, Some(node.into())));
        }
        sockets
    }

    fn waits(&self) {
        blocking::waits(self);
    }

    fn waits_on(&self, address: usize, wait: &mut dyn FnMut()) {
        blocking::waits_on(self, address, wait);
    }

    fn wakes(&self, address: usize) -> bool {
        self.blocking.wakes(address)
    }

    #[cfg(target_os = "macos")]
    fn runs_others_first(&self) -> bool {
        blocking::has_tasks_to_run(self)
    }

    fn has_slept(&self, time: Duration) {
        self.spend(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX));
        blocking::has_slept(self);
    }

    fn may_spawn(&self) {
        Spawners::note(current_node());
    }

    fn escapes(&self, escape: Escape) {
        self.note(escape, current_node());
    }

    fn starts_thread(&self) -> bool {
        let is_foreign = !self.blocking.is_starting_thread();
        if is_foreign {
            self.blocking.has_foreign_threads.store(true, Relaxed);
            self.escapes(Escape::Thread);
        }
        is_foreign
    }

    fn has_real_threads(&self) -> bool {
        self.blocking.has_foreign_threads.load(Relaxed) || self.blocking.holder().is_some()
    }
}
