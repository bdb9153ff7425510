//! Restarting children.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use regatta_proto::reason::ExitReason;
use tokio::time::Instant;

use super::world::{Diary, MS, child, family, order, pid, settle};
use crate::actor::Runtime;
use crate::server::StartError;
use crate::supervisor::{ChildSpec, ChildState, Restart, Strategy, Supervisor, SupervisorSpec};

const LONG: Duration = Duration::from_secs(60);

fn three(diary: &Diary, strategy: Strategy) -> SupervisorSpec {
    let children = ["a", "b", "c"].map(|id| child(diary, id));
    let [a, b, c] = children;
    SupervisorSpec::new(strategy).intensity(100, LONG).child(a).child(b).child(c)
}

#[tokio::test(start_paused = true)]
async fn all_children_have_started_in_order_when_the_start_returns() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let supervisor = rt.start::<Supervisor>(three(&diary, Strategy::OneForOne)).await.expect("it starts");
    let children = supervisor.which_children(&rt).await.expect("it lives");
    assert!(children.iter().all(|child| child.pid().is_some()));
    assert_eq!(children.iter().map(|child| &*child.id).collect::<Vec<_>>(), ["a", "b", "c"]);
    assert_eq!(diary.read(), ["a starts", "b starts", "c starts"]);
}

#[tokio::test(start_paused = true)]
async fn one_for_one_restarts_the_child_alone() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let supervisor = family(&rt, &diary, three(&diary, Strategy::OneForOne)).await;
    let before = pid(&rt, &supervisor, "b").await;
    order(&rt, &supervisor, "b", "panic").await;
    assert_eq!(diary.read(), ["b starts"]);
    assert_ne!(pid(&rt, &supervisor, "b").await, before);
}

#[tokio::test(start_paused = true)]
async fn one_for_all_stops_the_others_in_reverse_order_and_starts_all() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let supervisor = family(&rt, &diary, three(&diary, Strategy::OneForAll)).await;
    order(&rt, &supervisor, "b", "panic").await;
    let expected = ["c ends: shutdown", "a ends: shutdown", "a starts", "b starts", "c starts"];
    assert_eq!(diary.read(), expected);
}

#[tokio::test(start_paused = true)]
async fn rest_for_one_stops_and_starts_those_that_were_started_later() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let supervisor = family(&rt, &diary, three(&diary, Strategy::RestForOne)).await;
    order(&rt, &supervisor, "b", "panic").await;
    assert_eq!(diary.read(), ["c ends: shutdown", "b starts", "c starts"]);
    order(&rt, &supervisor, "c", "panic").await;
    assert_eq!(diary.read(), ["c starts"]);
}

#[tokio::test(start_paused = true)]
async fn each_restart_type_restarts_after_the_right_exits() {
    let ends = ["", "shutdown", "panic", "a reason of its own"];
    for (restart, restarted) in [
        (Restart::Permanent, [true, true, true, true]),
        (Restart::Transient, [false, false, true, true]),
        (Restart::Temporary, [false, false, false, false]),
    ] {
        for (end, restarted) in ends.into_iter().zip(restarted) {
            let (rt, diary) = (Runtime::new(), Diary::default());
            let spec = SupervisorSpec::new(Strategy::OneForOne).child(child(&diary, "a").restart(restart));
            let supervisor = family(&rt, &diary, spec).await;
            order(&rt, &supervisor, "a", end).await;
            let started = !diary.read().is_empty();
            assert_eq!(started, restarted, "{restart:?} after {end:?}");
            let known = supervisor.which_children(&rt).await.expect("it lives");
            assert_eq!(known.len(), usize::from(restart != Restart::Temporary), "{restart:?} after {end:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_that_is_not_restarted_does_not_affect_the_others() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let spec = SupervisorSpec::new(Strategy::OneForAll)
        .child(child(&diary, "a"))
        .child(child(&diary, "b").restart(Restart::Transient))
        .child(child(&diary, "c").restart(Restart::Temporary));
    let supervisor = family(&rt, &diary, spec).await;
    order(&rt, &supervisor, "b", "").await;
    order(&rt, &supervisor, "c", "panic").await;
    assert_eq!(diary.read(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_temporary_child_is_not_restarted_with_the_others() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let spec = SupervisorSpec::new(Strategy::OneForAll)
        .child(child(&diary, "a"))
        .child(child(&diary, "b").restart(Restart::Temporary));
    let supervisor = family(&rt, &diary, spec).await;
    order(&rt, &supervisor, "a", "panic").await;
    assert_eq!(diary.read(), ["b ends: shutdown", "a starts"]);
    assert_eq!(supervisor.count_children(&rt).await.expect("it lives").specs, 1);
}

#[tokio::test(start_paused = true)]
async fn too_many_restarts_end_the_supervisor_and_all_children() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(2, 10 * MS)
        .child(child(&diary, "a"))
        .child(child(&diary, "b"));
    let supervisor = family(&rt, &diary, spec).await;
    let process = rt.process(supervisor.pid().expect("by pid")).expect("it lives");
    // Any number of restarts is allowed if they are further apart than the window.
    for _ in 0..5 {
        order(&rt, &supervisor, "a", "panic").await;
        tokio::time::sleep(10 * MS).await;
    }
    assert_eq!(diary.read().len(), 5);
    for _ in 0..2 {
        order(&rt, &supervisor, "b", "panic").await;
    }
    assert_eq!(diary.read(), ["b starts", "b starts"]);
    order(&rt, &supervisor, "b", "panic").await;
    assert_eq!(process.join().await, ExitReason::Shutdown);
    assert_eq!(diary.read(), ["a ends: shutdown"]);
    assert_eq!(rt.process_count(), 0);
}

/// A child that fails to restart `failures` times.
fn fragile(diary: &Diary, failures: u32) -> ChildSpec {
    let (diary, starts) = (diary.clone(), Arc::new(AtomicU32::new(0)));
    ChildSpec::from_fn("fragile", move |ctx| {
        let number = starts.fetch_add(1, Ordering::Relaxed);
        let fails = (1..=failures).contains(&number);
        diary.note(if fails { "fragile fails" } else { "fragile starts" });
        let child = (!fails).then(|| ctx.spawn_link(|mut ctx| async move { drop(ctx.recv().await) }).pid());
        Box::pin(async move { child.ok_or(StartError::Init(ExitReason::custom("fragile"))) })
    })
}

#[tokio::test(start_paused = true)]
async fn a_failed_restart_is_retried_and_counts_as_a_restart() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(4, LONG).child(fragile(&diary, 3));
    let supervisor = family(&rt, &diary, spec).await;
    order(&rt, &supervisor, "fragile", "end").await;
    assert_eq!(diary.read(), ["fragile fails", "fragile fails", "fragile fails", "fragile starts"]);
    let spec =
        SupervisorSpec::new(Strategy::OneForOne).intensity(3, LONG).child(fragile(&diary, u32::MAX - 1));
    let supervisor = family(&rt, &diary, spec).await;
    let process = rt.process(supervisor.pid().expect("by pid")).expect("it lives");
    order(&rt, &supervisor, "fragile", "end").await;
    assert_eq!(process.join().await, ExitReason::Shutdown, "it gives up");
    assert_eq!(diary.read(), ["fragile fails"; 3]);
}

#[tokio::test(start_paused = true)]
async fn rest_for_one_retries_from_the_child_that_failed_to_start() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let spec = SupervisorSpec::new(Strategy::RestForOne)
        .intensity(10, LONG)
        .child(child(&diary, "a"))
        .child(fragile(&diary, 1))
        .child(child(&diary, "c"));
    let supervisor = family(&rt, &diary, spec).await;
    order(&rt, &supervisor, "a", "panic").await;
    let expected = ["c ends: shutdown", "fragile fails", "fragile starts", "a starts", "c starts"];
    let mut diary = diary.read();
    diary.sort_unstable();
    let mut expected = expected.to_vec();
    expected.sort_unstable();
    assert_eq!(diary, expected);
    let children = supervisor.which_children(&rt).await.expect("it lives");
    assert!(children.iter().all(|child| matches!(child.state, ChildState::Running(_))));
}

/// A child whose node is away until `from`.
fn away(diary: &Diary, from: Instant) -> ChildSpec {
    let diary = diary.clone();
    ChildSpec::from_fn("away", move |ctx| {
        let child = (Instant::now() >= from).then(|| {
            diary.note("away starts");
            ctx.spawn_link(|_| std::future::pending::<()>()).pid()
        });
        Box::pin(
            async move { child.ok_or_else(|| StartError::Unreachable("osaka: no connection".to_owned())) },
        )
    })
}

#[tokio::test(start_paused = true)]
async fn a_child_whose_node_is_away_starts_late_and_uses_up_no_restarts() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    for (strategy, meanwhile) in [(Strategy::OneForOne, 2), (Strategy::RestForOne, 1)] {
        let back = Instant::now() + 600_000 * MS;
        let spec = SupervisorSpec::new(strategy)
            .intensity(0, LONG)
            .child(child(&diary, "a"))
            .child(away(&diary, back))
            .child(child(&diary, "c"));
        let supervisor = family(&rt, &diary, spec).await;
        tokio::time::sleep(599_000 * MS).await;
        assert_eq!(supervisor.count_children(&rt).await.expect("it lives").active, meanwhile, "{strategy:?}");
        assert_eq!(supervisor.which_children(&rt).await.expect("it lives")[1].state, ChildState::Restarting);
        tokio::time::sleep_until(back + 1_000 * MS).await;
        let started = diary.read();
        assert_eq!(started[0], "away starts");
        assert_eq!(started.len() as u64, 3 - meanwhile, "{strategy:?}: those behind it start after it");
        assert_eq!(supervisor.count_children(&rt).await.expect("it lives").active, 3);
        rt.stop(&supervisor, ExitReason::Shutdown).await.expect("it lives");
        diary.read();
    }
}

#[tokio::test(start_paused = true)]
async fn a_child_that_is_stopped_while_its_node_is_away_holds_up_no_others() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let never = Instant::now() + LONG;
    let spec = SupervisorSpec::new(Strategy::OneForAll).child(away(&diary, never)).child(child(&diary, "b"));
    let supervisor = family(&rt, &diary, spec).await;
    supervisor.terminate_child(&rt, "away").await.expect("it lives");
    tokio::time::sleep(1_000 * MS).await;
    assert_eq!(diary.read(), ["b starts"]);
    assert_eq!(rt.timer_count(), 0, "nothing is retried");
}

#[tokio::test(start_paused = true)]
async fn a_temporary_child_starts_behind_one_that_was_away_and_a_stopped_one_does_not() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let spec = SupervisorSpec::new(Strategy::RestForOne)
        .child(away(&diary, Instant::now() + 1_000 * MS))
        .child(child(&diary, "stopped"))
        .child(child(&diary, "temporary").restart(Restart::Temporary));
    let supervisor = family(&rt, &diary, spec).await;
    supervisor.terminate_child(&rt, "stopped").await.expect("it lives");
    tokio::time::sleep(2_000 * MS).await;
    assert_eq!(diary.read(), ["away starts", "temporary starts"]);
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_the_start_of_a_child_does_not_end_the_others() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let starts = AtomicU32::new(0);
    let panics = ChildSpec::from_fn("panics", move |ctx| {
        assert_ne!(starts.fetch_add(1, Ordering::Relaxed), 1, "the second start panics");
        let pid = ctx.spawn_link(|mut ctx| async move { drop(ctx.recv().await) }).pid();
        Box::pin(async move { Ok(pid) })
    });
    let spec =
        SupervisorSpec::new(Strategy::OneForOne).intensity(2, LONG).child(child(&diary, "a")).child(panics);
    let supervisor = family(&rt, &diary, spec).await;
    order(&rt, &supervisor, "panics", "end").await;
    assert_eq!(supervisor.count_children(&rt).await.expect("it lives").active, 2);
    assert_eq!(diary.read(), [""; 0], "the other child was not restarted");
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_does_not_start_without_all_its_children() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let failing =
        ChildSpec::from_fn("b", |_| Box::pin(async { Err(StartError::Init(ExitReason::custom("no"))) }));
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(child(&diary, "a")).child(failing);
    let parent = rt.spawn(|ctx| async move {
        let started = ctx.start_link::<Supervisor>(spec).await;
        let Err(StartError::Init(ExitReason::Custom(why))) = started else { panic!("it has started") };
        let why = String::from_utf8_lossy(&why).into_owned();
        assert_eq!(why, "child \"b\" did not start: the server did not start: custom: no");
    });
    assert_eq!(parent.join().await, ExitReason::Normal);
    settle(&rt).await;
    assert_eq!(diary.read(), ["a starts", "a ends: shutdown"]);
    assert_eq!(rt.process_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_nested_supervisor_is_restarted_with_its_children() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let below = SupervisorSpec::new(Strategy::OneForOne).intensity(0, LONG).child(child(&diary, "leaf"));
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .child(ChildSpec::supervisor("below", below))
        .child(child(&diary, "beside"));
    let supervisor = family(&rt, &diary, spec).await;
    let below = pid(&rt, &supervisor, "below").await.expect("it runs");
    let below = crate::server::ServerRef::<Supervisor>::from_pid(below);
    // It allows no restart, so it ends and is restarted itself.
    order(&rt, &below, "leaf", "panic").await;
    assert_eq!(diary.read(), ["leaf starts"]);
    let counts = supervisor.count_children(&rt).await.expect("it lives");
    assert_eq!((counts.specs, counts.active, counts.supervisors, counts.workers), (2, 2, 1, 1));
    let now = pid(&rt, &supervisor, "below").await.expect("it runs");
    assert_ne!(Some(now), below.pid());
}

#[tokio::test(start_paused = true)]
async fn a_supervisor_ignores_the_end_of_other_processes() {
    let (rt, diary) = (Runtime::new(), Diary::default());
    let supervisor = family(&rt, &diary, three(&diary, Strategy::OneForAll)).await;
    let target = supervisor.pid().expect("by pid");
    let stranger = rt.spawn(move |ctx| async move {
        ctx.link(target);
        ExitReason::custom("a stranger's")
    });
    stranger.join().await;
    rt.send(target, "a message").await.expect("it lives");
    settle(&rt).await;
    assert_eq!(diary.read(), [""; 0]);
    assert_eq!(supervisor.count_children(&rt).await.expect("it lives").active, 3);
}
