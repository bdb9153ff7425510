use std::sync::atomic::Ordering::Relaxed;

use super::start::Start;
use super::*;
use crate::threads::Threads;

/// A system without sockets, whose time stands still.
pub(super) struct Still(parking_lot::Mutex<Random>);

pub(super) fn still() -> Arc<Still> {
    Arc::new(Still(Random::new(1).into()))
}

impl Simulated for Still {
    fn monotonic(&self) -> Duration {
        Duration::ZERO
    }

    fn now_ns(&self) -> u64 {
        0
    }

    fn wall(&self) -> Duration {
        Duration::ZERO
    }

    fn random(&self) -> MutexGuard<'_, Random> {
        self.0.lock()
    }

    fn node(&self) -> Option<Arc<str>> {
        None
    }

    fn sockets(&self) -> MutexGuard<'_, Sockets> {
        unreachable!("these tests use no descriptor")
    }

    fn waits(&self) {}

    fn waits_on(&self, _: usize, wait: &mut dyn FnMut()) {
        wait();
    }

    fn wakes(&self, _: usize) -> bool {
        false
    }

    #[cfg(target_os = "macos")]
    fn runs_others_first(&self) -> bool {
        false
    }

    fn has_slept(&self, _: Duration) {}

    fn may_spawn(&self) {}

    fn escapes(&self, _: Escape) {}

    fn starts_thread(&self) -> bool {
        false
    }

    fn has_real_threads(&self) -> bool {
        false
    }
}

#[test]
fn real_does_not_bring_back_a_system_that_was_left_meanwhile() {
    let system = still();
    let entered = enter(system.clone());
    let states = [real(is_simulated), is_simulated()];
    real(|| drop(entered));

    assert_eq!(states, [false, true]);
    assert!(!is_simulated());
    assert_eq!(Arc::strong_count(&system), 1);
}

#[test]
fn guards_that_are_dropped_in_the_wrong_order_leave_a_start_that_is_alive() {
    let _empties_the_slot = start::follow(&Arc::default());
    let first = Arc::new(Start { ahead_ns: 7.into(), ..Start::default() });
    drop([start::follow(&first), start::follow(&Arc::default())]);

    assert_eq!(Arc::strong_count(&first), 2);
    assert_eq!(start::with(|start| start.ahead_ns.load(Relaxed)), Some(7));
}

#[test]
fn a_start_outlives_its_guard_while_it_is_in_use() {
    let start = Arc::default();
    let following = start::follow(&start);
    start::with(|_| drop(start::follow(&Arc::default())));
    start::with(|_| {
        start::with(|_| drop(following));
        assert_eq!(Arc::strong_count(&start), 2);
    })
    .expect("the thread has its start again");

    assert_eq!(Arc::strong_count(&start), 1);
    assert!(start::current().is_none());
}

#[test]
fn a_scheduler_outlives_its_guard_while_it_is_in_use() {
    let all = Arc::new(Threads::new(Random::new(1), |_| ()));
    let joined = threads::join(&all, threads::Role::Member(crate::threads::ThreadId::SIMULATION));
    let owners = threads::with_threads(|_, _| {
        drop(joined);
        Arc::strong_count(&all)
    });

    assert_eq!(owners, Some(2));
    assert_eq!(Arc::strong_count(&all), 1);
}
