//! Supervisors of named children. Each allows exactly as many restarts as its child is killed.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use regatta::prelude::*;
use tokio::time::{Instant, sleep};

use super::Caller;
use super::worker::{Order, Worker};
use crate::checks::{Checked, expect, expect_if_calm};

/// Longer than a run, so that every restart counts.
const WINDOW: Duration = Duration::from_secs(3_600);
/// How long a remote child is left to the faults of the file: enough for its node to restart and become ready.
const WATCHED_FOR: Duration = Duration::from_secs(8);
/// After so long, a supervisor may give up a child whose `init` fails on each node that answers.
const PATIENCE: Duration = Duration::from_secs(30);
/// More than the pause of a supervisor whose child waits.
const LOOK_AGAIN: Duration = Duration::from_millis(600);

/// A failed start and then restarts, all on the caller's node.
pub(super) async fn restart(caller: &mut Caller) -> Checked {
    let runtime = caller.node.runtime().clone();
    let order = caller.draw_order();
    let kills = caller.dice.within(1..=3) as u32;
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(kills, WINDOW);
    let supervisor = start(caller, spec).await?;

    if caller.dice.happens(0.5) {
        let failing =
            caller.local_child(Order { fails_on: Some(caller.node.name().to_owned()), ..order.clone() });
        expect("a start that fails", supervisor.start_child(&runtime, failing).await.ok(), None)?;
        expect("the holders after a failed start", caller.holders(), [None; 2])?;
    }

    let child = caller.local_child(order);
    let restarted = async {
        supervisor.start_child(&runtime, child).await?;
        kill_child(caller, &supervisor, kills).await
    };
    let restarted = restarted.await;

    expect("the starts that were refused their name", caller.starts().refused, 0)?;
    if caller.starts().unconfirmed == 0 {
        expect("the supervisor runs", runs(&runtime, &supervisor), true)?;
    }
    restarted?;
    runtime.stop(&supervisor, ExitReason::Normal).await?;
    Ok(())
}

/// A remote child, with a local child after it that needs it.
pub(super) async fn remote_child(caller: &mut Caller) -> Checked {
    let runtime = caller.node.runtime().clone();
    let begun = Instant::now();
    let first = caller.places[0].clone();
    let has_second = caller.places.iter().any(|place| *place != first);
    let order =
        Order { fails_on: (has_second && caller.dice.happens(0.3)).then_some(first), ..caller.draw_order() };

    let kills = caller.dice.within(0..=2) as u32;
    let was_early = Arc::new(AtomicBool::new(false));
    let spec = SupervisorSpec::new(Strategy::RestForOne)
        .intensity(kills, WINDOW)
        .child(caller.remote_child(&caller.places, &order))
        .child(dependant(caller, was_early.clone()));
    let supervisor = start(caller, spec).await?;

    let monitor = caller.context.monitor(supervisor.pid().expect("it was started here"));
    let restarted = kill_child(caller, &supervisor, kills).await;
    let _runs_on = tokio::time::timeout(WATCHED_FOR, caller.down(monitor)).await;

    expect("the next child starts before the remote `init`", was_early.load(Relaxed), false)?;
    if begun.elapsed() < PATIENCE {
        expect("the supervisor runs", runs(&runtime, &supervisor), true)?;
    }
    restarted?;
    expect_if_calm("the starts that were refused their name", caller.starts().refused, 0)?;
    let child = first_child(caller, &supervisor).await?;
    caller.context.call(&ServerRef::<Worker>::from_pid(child), ()).await?;

    runtime.stop(&supervisor, ExitReason::Normal).await?;
    Ok(())
}

/// Starts a supervisor that ends with the caller. No fault excuses a failure.
async fn start(caller: &Caller, spec: SupervisorSpec) -> Checked<ServerRef<Supervisor>> {
    caller.context.trap_exit(true);
    let started = caller.context.start_link::<Supervisor>(spec).await;
    expect("the error of the supervisor's start", started.as_ref().err(), None)?;
    Ok(started?)
}

/// A child that notes if it starts before any worker has.
fn dependant(caller: &Caller, was_early: Arc<AtomicBool>) -> ChildSpec {
    let notes = caller.notes.clone();
    let name = caller.name.clone();
    ChildSpec::process("dependant", move |_| {
        was_early.fetch_or(notes.of(&name).succeeded.is_empty(), Relaxed);
        std::future::pending::<()>()
    })
}

/// Kills the first child so many times, and waits for its restart each time.
async fn kill_child(caller: &mut Caller, supervisor: &ServerRef<Supervisor>, times: u32) -> Checked {
    let mut child = first_child(caller, supervisor).await?;
    for _ in 0..times {
        caller.kill(child).await?;
        let successor = first_child(caller, supervisor).await?;
        expect("a child is listed as running after its `Down`", successor == child, false)?;
        child = successor;
    }
    Ok(())
}

async fn first_child(caller: &Caller, supervisor: &ServerRef<Supervisor>) -> Checked<Pid> {
    let mut child = supervisor.which_children(caller.node.runtime()).await?[0].pid();
    if child.is_none() {
        sleep(LOOK_AGAIN).await;
        child = supervisor.which_children(caller.node.runtime()).await?[0].pid();
    }
    expect_if_calm("the child runs", child.is_some(), true)?;
    Ok(child.expect("that was just checked"))
}

fn runs(runtime: &Runtime, supervisor: &ServerRef<Supervisor>) -> bool {
    supervisor.pid().is_some_and(|pid| runtime.is_alive(pid))
}
