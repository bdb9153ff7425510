//! The step `stop`, and the graceful shutdown of services with which it, `upgrade` and the fault `stop` begin.
//!
//! A node counts as running while its services shut down, so conditions see their states, and faults can strike them.
//!
//! The harness sees that an OS process handles SIGTERM, but not which of its code does. So the step waits for every service of
//! that node, and fails only if none has returned. It does not fail if the suite's `main` has installed the handler.

use std::time::Duration;

use regatta_node::behaviour::{ShutdownState, StopSignal};
use regatta_node::world::{NodeCommand, NodeHandle};
use regatta_scenario::document::finding::Kind;
use regatta_scenario::model::Action;
use regatta_text::name_text;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Session, StepError};
use crate::world::runs_programs;

/// Stops nodes one after the other. The services of each node have `within` to shut down. The rest has that time in all.
pub(crate) async fn stop(session: &Session, nodes: &[String], within: Duration) -> Result<(), StepError> {
    let mut deadline = Instant::now() + within;
    for node in nodes {
        let begun = Instant::now();
        let graceful = shut_down_services(session, node, within).await;
        deadline += begun.elapsed();

        // A node whose shutdown hangs is ended too, because the file may tolerate the failed step and start the node again.
        let stopped = timeout_at(deadline, session.cluster.stop(node)).await;
        graceful?;
        stopped.map_err(|_| {
            let message = format!("not done after {} s", within.as_secs_f64());
            StepError::of_kind(Kind::LateStep { awaits_programs: false }, message)
        })??;
    }
    Ok(())
}

/// Tells the services of a node to shut down, if they have asked for that, and waits until they have ended.
///
/// # Errors
/// A service that was told is still running after `within`.
pub(crate) async fn shut_down_services(
    session: &Session,
    name: &str,
    within: Duration,
) -> Result<(), StepError> {
    let (node, mut state) = match timeout(within, first_state(session, name)).await {
        Ok(Some(answer)) => answer,
        // If the node does not run, stopping it reports that.
        Ok(None) => return Ok(()),
        Err(_) => return Err(format!("`{name}` has not answered for {} s", within.as_secs_f64()).into()),
    };

    let by_signal = state.handled == Some(StopSignal::Terminate)
        && runs_programs(session.world)
        && !(state.listeners.is_empty() && state.other_services.is_empty());
    note_untested(session, name, &state, by_signal);
    if state.listeners.is_empty() && !by_signal {
        return Ok(());
    }

    let told = awaited(&state, by_signal).len();
    let waited = timeout(within, tell_and_wait(&node, by_signal, &mut state)).await;
    if waited.is_ok() {
        if node.control.last_words().is_some_and(|ended| ended.status.success()) {
            let lost = "so its last records and checks may be lost; return from the entry function instead";
            session.note(format!("`{name}` has ended its shutdown with `exit`, {lost}"));
        }
        return Ok(());
    }

    let left = awaited(&state, by_signal);
    let signal = if by_signal { "SIGTERM" } else { "it was told to shut down" };
    let problem =
        format!("on `{name}`, {} still ran {} s after {signal}", left.join(", "), within.as_secs_f64());
    // The handler may belong to `main` or to a service that has ended, and the others may never have asked.
    if state.listeners.is_empty() && (left.len() < told || state.is_handled_by_main) {
        session.note(format!("{problem}, but may not handle that signal; {USE_STOPPING}"));
        return Ok(());
    }
    let message = format!("the shutdown hangs: {problem}\nlet it end sooner, or raise `within`");
    Err(StepError::of_kind(Kind::HangingShutdown { node: name.to_owned(), left, by_signal }, message))
}

async fn first_state(session: &Session, name: &str) -> Option<(NodeHandle, ShutdownState)> {
    let node = session.cluster.node(name).ok()?;
    if session.cluster.unpaused(name).is_err() {
        session.cluster.pause(name, false).await.ok()?;
    }

    let state = node.ask(NodeCommand::ShutdownState).await.ok()?;
    Some((node, state))
}

/// Keeps `state` up to date, so that the caller knows what is left if it stops waiting.
async fn tell_and_wait(node: &NodeHandle, by_signal: bool, state: &mut ShutdownState) {
    // Each command fails only if the node has ended, and its services with it.
    let _ended = node.ask::<()>(NodeCommand::BeginShutdown { by_signal }).await;
    while let Ok(now) = node.ask(NodeCommand::ShutdownState).await {
        *state = now;
        if awaited(state, by_signal).is_empty() {
            return;
        }
        sleep(LOOK_EVERY).await;
    }
}

/// The processes that have yet to end, as a message names them.
fn awaited(state: &ShutdownState, by_signal: bool) -> Vec<String> {
    let signalled = state.other_services.iter().filter(|_| by_signal);
    state.listeners.iter().chain(signalled).map(|label| format!("`{}`", name_text(label))).collect()
}

/// Says so in the report if a node has code for its shutdown that the step cannot run or cannot wait for.
fn note_untested(session: &Session, name: &str, state: &ShutdownState, by_signal: bool) {
    let note = |why: &str| session.note(format!("the shutdown of `{name}` was not tested: {why}"));
    // A client has done its work by then, and a step has killed any other program.
    let is_program = |label: &String| session.scenario.programs().any(|(process, _)| process.label == *label);
    for label in state.ended_listeners.iter().filter(|label| !is_program(label)) {
        note(&format!("`{}` has called `Setup::stopping`, but had already ended", name_text(label)));
    }

    let has_own_program = runs_programs(session.world);
    let is_covered = by_signal || !state.listeners.is_empty() && state.other_services.is_empty();
    // Where nodes share their handlers, those say nothing about a node with only built-in behaviours.
    let added = session.options.behaviours.vocabulary().behaviours;
    let runs_users_code = behaviours_on(session, name).any(|behaviour| added.contains(behaviour));
    if is_covered || !runs_users_code {
        return;
    }
    let why = match state.handled {
        None => return,
        Some(_) if !has_own_program => {
            format!("the program waits for a signal, which `{}` cannot send to one node", session.world)
        }
        Some(StopSignal::Interrupt) => "it handles only Ctrl-C, but is stopped with SIGTERM".to_owned(),
        Some(StopSignal::Terminate) => "it handles SIGTERM, but runs no service to wait for".to_owned(),
    };
    note(&format!("{why}; {USE_STOPPING}"));
}

/// The behaviours that the file starts on a node.
fn behaviours_on<'a>(session: &'a Session, node: &'a str) -> impl Iterator<Item = &'a String> {
    let scenario = &session.scenario;
    let declared = scenario.processes.iter().map(|process| (&process.on, &process.behaviour));
    let spawned = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::Spawn(spawn) => Some((&spawn.on, &spawn.factory)),
        _ => None,
    });
    declared.chain(spawned).filter(move |(on, _)| *on == node).map(|(_, behaviour)| behaviour)
}

/// How often a node is asked whether its services have ended. The step takes at most this much longer than they do.
const LOOK_EVERY: Duration = Duration::from_millis(5);
const USE_STOPPING: &str = "let the service wait for `Setup::stopping`";
