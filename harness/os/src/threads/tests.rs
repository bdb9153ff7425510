use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::thread;

use regatta_types::random::Random;

use super::scheduler::Scheduler;
use super::*;

const LOCK: Key = Key::Address(1);
const MS: u64 = 1_000_000;

fn wait(keys: &[Key], deadline_ns: Option<u64>) -> Wait {
    Wait { keys: keys.to_vec(), deadline_ns, reason: Reason::Lock }
}

/// A group whose only thread has begun this wait.
fn waiting(scheduler: &mut Scheduler, wait: Wait) -> (GroupId, ThreadId) {
    let group = scheduler.add_group(Preemption::at_wakes());
    let id = scheduler.add_thread(group);
    assert_eq!(next(scheduler), Some(id));
    scheduler.wait(id, wait);
    (group, id)
}

fn next(scheduler: &mut Scheduler) -> Option<ThreadId> {
    scheduler.next().map(|turn| turn.thread)
}

#[test]
fn a_wait_ends_once_by_the_first_of_its_keys_and_its_deadline() {
    let scheduler = &mut Scheduler::new(Random::new(1));
    let (_, id) = waiting(scheduler, wait(&[LOCK, Key::Socket(1), LOCK], Some(MS)));
    scheduler.advance_to(MS - 1);
    assert_eq!(next(scheduler), None);

    assert_eq!(scheduler.wake(Key::Socket(1), 1).count, 1);
    assert_eq!((scheduler.wake(LOCK, 1).count, scheduler.next_deadline_ns()), (0, None));
    assert_eq!(scheduler.next().map(|turn| turn.wakeup), Some(Wakeup::Woken));

    scheduler.wait(id, wait(&[LOCK], Some(MS)));
    scheduler.advance_to(MS);
    assert_eq!(scheduler.wake(LOCK, 1).count, 0);
    assert_eq!(scheduler.next().map(|turn| (turn.wakeup, turn.time_ns)), Some((Wakeup::TimedOut, MS)));
}

#[test]
fn neither_a_paused_nor_a_crashed_thread_swallows_a_wake_up() {
    for seed in 0..20 {
        let scheduler = &mut Scheduler::new(Random::new(seed));
        let [(paused, late), (crashed, dead), (_, alive)] =
            [(); 3].map(|()| waiting(scheduler, wait(&[LOCK], None)));
        scheduler.pause(paused, true);
        scheduler.end_group(crashed);

        assert_eq!(scheduler.wake(LOCK, 1).count, 1);
        assert_eq!([next(scheduler), next(scheduler)], [Some(alive), None]);
        assert_eq!(scheduler.wake(LOCK, 1).ended, Some(dead));
        scheduler.pause(paused, false);
        assert_eq!([next(scheduler), next(scheduler)], [Some(late), None]);
    }
}

#[test]
fn threads_that_never_rest_let_time_pass() {
    for why in [Some(Interruption::Yielded), Some(Interruption::Exhausted), None] {
        let scheduler = &mut Scheduler::new(Random::new(1));
        let group = scheduler.add_group(Preemption::at_wakes());
        scheduler.add_thread(group);
        scheduler.add_thread(group);

        let mut turns_at = |now_ns| {
            scheduler.advance_to(now_ns);
            let mut turns = 0;
            while let Some(id) = next(scheduler) {
                turns += 1;
                // Without a reason, the two wake each other in turn.
                scheduler.wake(LOCK, 1);
                match why {
                    Some(why) => scheduler.interrupt(id, why),
                    None => scheduler.wait(id, wait(&[LOCK], None)),
                }
            }
            assert_eq!(scheduler.next_deadline_ns(), Some(now_ns + MS), "{why:?}");
            turns
        };
        turns_at(0);
        assert!((1..10).all(|tick| turns_at(tick * MS) <= 201), "{why:?}");
    }
}

#[test]
fn a_thread_starves_for_a_fifth_of_the_time_at_most_and_not_while_threads_settle() {
    for seed in 0..20 {
        let scheduler = &mut Scheduler::new(Random::new(seed));
        let group = scheduler.add_group(Preemption::seeded(Random::new(seed)));
        let id = scheduler.add_thread(group);

        let mut starved_ns = 0;
        while scheduler.now_ns() < 10_000 * MS {
            let is_starving = scheduler.next().is_none();
            let now_ns = scheduler.now_ns();
            if !is_starving {
                scheduler.wait(id, wait(&[], Some(now_ns + MS / 10)));
            }
            let until_ns = scheduler.next_deadline_ns().expect("it sleeps or starves");
            starved_ns += if is_starving { until_ns - now_ns } else { 0 };
            scheduler.advance_to(until_ns);
        }
        assert!((100 * MS..2_040 * MS).contains(&starved_ns), "{starved_ns}");

        while scheduler.next().is_some() {
            scheduler.interrupt(id, Interruption::Preempted);
        }
        scheduler.settling = Some(Scope::Nobody);
        scheduler.end_delays();
        let slice = scheduler.next().expect("it runs on").slice;
        assert_eq!(slice, Slice::whole(slice.steps));
    }
}

/// Starts a real thread that takes turns.
fn spawn(threads: &Arc<Threads>, group: GroupId, body: impl FnOnce(&Threads, ThreadId) + Send + 'static) {
    let id = threads.add_thread(group);
    let threads = threads.clone();
    thread::spawn(move || {
        threads.begin(id);
        body(&threads, id);
        threads.end(id, Box::new(|| ()));
    });
}

#[test]
fn the_seed_decides_the_order_of_real_threads() {
    let order = |seed| {
        let threads = Arc::new(Threads::new(Random::new(seed), |_| ()));
        let group = threads.add_group("n", Preemption::at_wakes());
        let order = Arc::new(Mutex::new(String::new()));
        for letter in ['a', 'b', 'c'] {
            let order = order.clone();
            spawn(&threads, group, move |threads, id| {
                for _ in 0..5 {
                    order.try_lock().expect("one thread runs at a time").push(letter);
                    threads.interrupt(id, Interruption::Yielded);
                }
            });
        }
        assert_eq!(threads.run(0), None);
        order.lock().expect("no thread has panicked").clone()
    };

    let orders: Vec<String> = (0..10).map(order).collect();
    assert_eq!(orders, Vec::from_iter((0..10).map(order)));
    assert_eq!(BTreeSet::from_iter(&orders).len(), 10, "{orders:?}");
}

#[test]
fn a_wait_of_the_simulation_ends_sleeps_early_but_not_for_ever() {
    let threads = Arc::new(Threads::new(Random::new(1), |_| ()));
    let group = threads.add_group("n", Preemption::at_wakes());
    spawn(&threads, group, |threads, id| {
        for second in 1.. {
            threads.wait(id, wait(&[], Some(second * 1_000 * MS)), &|| true);
            if second == 3 {
                threads.wake(LOCK, 1);
            }
        }
    });
    let is_woken = |scope| threads.wait_in_simulation(wait(&[LOCK], None), &|| true, scope, 0).is_some();

    assert!(!is_woken(Scope::Nobody) && threads.notes().is_empty());
    assert!(is_woken(Scope::Group(group)));
    assert_eq!(threads.run(0), Some(4_000 * MS));
    assert!(threads.notes()[0].contains("have ended early"));
    assert!(!is_woken(Scope::Everybody));
}

#[test]
fn a_wake_up_from_outside_counts_while_the_turn_goes_back_to_the_simulation() {
    let threads = Arc::new(Threads::new(Random::new(1), |_| ()));
    let group = threads.add_group("n", Preemption::at_wakes());
    spawn(&threads, group, |threads, id| _ = threads.wait(id, wait(&[LOCK], None), &|| true));
    threads.run(0);
    assert!(!threads.needs_run());

    let id = threads.add_thread(group);
    let own = threads.clone();
    thread::spawn(move || {
        own.begin(id);
        // The simulation's thread calls this after the last turn, and before `run` returns.
        let outside = own.clone();
        own.end(id, Box::new(move || assert_eq!(outside.wake(LOCK, 1), 1)));
    });
    threads.run(0);
    assert!(threads.needs_run());
}

#[test]
fn an_event_from_outside_counts_between_a_look_for_events_and_the_wait() {
    let threads = Arc::new(Threads::new(Random::new(1), |_| ()));
    let group = threads.add_group("n", Preemption::at_wakes());
    spawn(&threads, group, |threads, id| {
        threads.wake(Key::UnseenEvent, usize::MAX);
        for deadline_ns in [MS, 2 * MS] {
            threads.wait(id, wait(&[Key::UnseenEvent], Some(deadline_ns)), &|| true);
        }
    });

    // The event has ended the first wait, and only that one.
    assert_eq!(threads.run(0), Some(2 * MS));
}
