//! Held processes.

use std::panic::{AssertUnwindSafe, catch_unwind};

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;

use super::world::parked;
use crate::actor::{ProcessHandle, ProcessStatus, Runtime, SpawnOptions};

fn pids(processes: &[ProcessHandle]) -> Vec<Pid> {
    processes.iter().map(ProcessHandle::pid).collect()
}

async fn turns() {
    for _ in 0..10 {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_held_process_waits_for_its_release() {
    let rt = Runtime::new();
    let options = SpawnOptions { held: true, ..SpawnOptions::default() };
    let process = rt.spawn_with(options, |_| async {});
    turns().await;
    assert_eq!(rt.process_info(process.pid()).unwrap().status, ProcessStatus::Suspended);
    assert_eq!(rt.process_handle(process.pid()).map(|handle| handle.pid()), Some(process.pid()));
    assert!(rt.release(process.pid()));
    assert!(!rt.release(process.pid()), "only once");
    assert_eq!(process.join().await, ExitReason::Normal);
}

#[tokio::test]
async fn a_held_process_can_be_killed_and_linked_to() {
    let rt = Runtime::new();
    let options = || SpawnOptions { held: true, ..SpawnOptions::default() };
    let (killed, linked) = (rt.spawn_with(options(), |_| async {}), rt.spawn_with(options(), |_| async {}));
    rt.link(killed.pid(), linked.pid());
    turns().await;
    killed.kill();
    assert_eq!(killed.join().await, ExitReason::Killed);
    assert_eq!(linked.join().await, ExitReason::Killed);
}

#[tokio::test]
async fn processes_spawned_in_a_hold_are_held_and_listed_in_order() {
    let rt = Runtime::new();
    let ((first, second), held) = rt.hold_spawned(|rt| (rt.spawn(|_| async {}), rt.spawn(|_| async {})));
    assert_eq!(pids(&held), [first.pid(), second.pid()]);
    turns().await;
    assert!(held.iter().all(|process| rt.is_alive(process.pid())), "neither has run");
    rt.release(second.pid());
    assert_eq!(second.join().await, ExitReason::Normal);
    assert!(rt.is_alive(first.pid()));
    rt.release(first.pid());
    assert_eq!(first.join().await, ExitReason::Normal);
    let after = rt.spawn(|_| async {});
    assert_eq!(after.join().await, ExitReason::Normal, "the hold ended with the call");
}

#[tokio::test]
async fn a_hold_applies_to_one_runtime_and_nests() {
    let (rt, other) = (Runtime::new(), Runtime::new());
    let ((stranger, inner, outer), held) = rt.hold_spawned(|rt| {
        let stranger = other.spawn(|_| async {});
        let (inner, caught) = rt.hold_spawned(parked);
        assert_eq!(pids(&caught), [inner.pid()], "the inner hold has what was spawned in it");
        (stranger, inner, parked(rt))
    });
    assert_eq!(pids(&held), [outer.pid()], "the outer hold is back after it");
    assert!(rt.release(inner.pid()) && rt.release(outer.pid()));
    assert_eq!(stranger.join().await, ExitReason::Normal, "another runtime's process runs");
}

#[tokio::test]
async fn held_processes_are_killed_if_the_call_panics() {
    let rt = Runtime::new();
    let mut spawned = None;
    let caught = catch_unwind(AssertUnwindSafe(|| {
        rt.hold_spawned(|rt| {
            spawned = Some(parked(rt));
            panic!("after the spawn");
        })
    }));
    assert!(caught.is_err(), "the caller gets the panic");
    assert_eq!(spawned.unwrap().join().await, ExitReason::Killed);
    let after = rt.spawn(|_| async {});
    assert_eq!(after.join().await, ExitReason::Normal, "the hold ended with the call");
}
