//! Expectations that hold only because they had nothing to test.
//!
//! A rule may forbid a state that no node has entered, if that state is *known*: its probe has answered, or a service has
//! reported it as false. Otherwise the name of the state may be a mistake.

use std::collections::BTreeSet;

use regatta_node::history::{Event, EventKind, STATE_ENTERED};
use regatta_node::world::STATE_DENIED;
use regatta_scenario::condition::{Condition, Observation};
use regatta_scenario::judge::Verdict;
use regatta_scenario::model::{Expectation, NO_PANIC, Rule};
use regatta_scenario::{Scenario, swarm};

use super::grounds::listed;
use super::implied::has_only_programs;
use crate::run::session::Session;

/// The fields of `received` that stay 0 unless a message arrives.
const FLAWS_OF_MESSAGES: [&str; 4] = ["out_of_order", "corrupt", "duplicates", "gaps"];

/// Why an expectation that holds has tested nothing.
pub(super) fn about(
    session: &Session,
    expectation: &Expectation,
    verdict: &Verdict,
    last: &Observation,
) -> Option<String> {
    // The user has not asked for these, so they need not apply to the file.
    if expectation.is_implied() || swarm::is_added(&expectation.id) {
        return None;
    }
    let other = || {
        without_time(session, expectation).or_else(|| without_subject(session, expectation.rule.condition()?))
    };
    verdict
        .vacuity(expectation)
        .or_else(|| other().map(str::to_owned))
        .or_else(|| without_state(session, &expectation.rule, last))
        .or_else(|| beyond_reach(&session.scenario, &expectation.rule))
        .or_else(|| hidden_programs(&session.scenario, expectation))
}

/// A bound on the number of nodes that even all of them keep.
fn beyond_reach(scenario: &Scenario, rule: &Rule) -> Option<String> {
    let (allowed, nodes) = (rule.condition()?.bound_on_nodes()?, scenario.nodes.len());
    (allowed >= nodes as i128).then(|| format!("it allows {allowed} nodes, and the file has {nodes}"))
}

/// A `no-panic` in a file in which nothing could show a panic.
fn hidden_programs(scenario: &Scenario, expectation: &Expectation) -> Option<String> {
    (expectation.checker() == Some(NO_PANIC) && has_only_programs(scenario)).then(|| {
        format!("`{NO_PANIC}` cannot see into programs; remove it, and let each program exit at a panic, which fails any run")
    })
}

/// A rule about a stretch of time that has none.
fn without_time(session: &Session, expectation: &Expectation) -> Option<&'static str> {
    let Scenario { steps, loads, calm, .. } = &*session.scenario;
    let is_over_time = match &expectation.rule {
        Rule::History(name) => !session.options.behaviours.audits.contains_key(name),
        rule => matches!(rule, Rule::Always(_) | Rule::Never(_)),
    };
    let begins_at_end = steps.last().is_none_or(|last| last.id.is_some() && last.id == expectation.since);
    (is_over_time && begins_at_end && loads.is_empty() && calm.is_none())
        .then_some("the run ends as soon as it applies; add a step such as `sleep`")
}

/// A condition on something that the run has never had.
fn without_subject(session: &Session, condition: &Condition) -> Option<&'static str> {
    let reads = |field: &str| condition.words().any(|word| word == field);
    (reads("received")
        && FLAWS_OF_MESSAGES.into_iter().any(reads)
        && session.shared.tallies.total().values().all(|counts| *counts == Default::default()))
    .then_some("no process has received a message")
}

/// A condition on a state that no node has entered.
fn without_state(session: &Session, rule: &Rule, last: &Observation) -> Option<String> {
    let condition = rule.condition().filter(|it| it.words().any(|word| word == "states"))?;
    let entered = recorded_states(session, STATE_ENTERED);
    let seen = listed(entered.iter()).map_or_else(
        || "no node has reported a state".to_owned(),
        |all| format!("the states seen are {all}"),
    );
    if condition.states().next().is_none() {
        return entered.is_empty().then_some(seen);
    }

    // A rule that forbids a state outright holds only without it. One that counts or combines states needs them to occur.
    let is_outright = |state: &str| condition.turns_on_state(last, state);
    let is_missing =
        |state: &&str| !(entered.contains(*state) || is_denied(session, state) && is_outright(state));
    let missing: BTreeSet<String> = condition.states().filter(is_missing).map(str::to_owned).collect();
    let forbidden = || missing.iter().filter(|state| is_outright(state));
    if let Some(silent) = listed(forbidden().filter(|state| has_probe(session, state))) {
        return Some(format!("the probe of {silent} got no answer; check its port, path or command"));
    }
    let remedy = forbidden()
        .next()
        .map_or("", |_| "; if the name is right, let the service report it as false at its start");
    Some(format!("no node has entered {}; {seen}{remedy}", listed(missing.iter())?))
}

/// Whether a probe or a service has said that this state does not hold.
fn is_denied(session: &Session, state: &str) -> bool {
    if has_probe(session, state) {
        return recorded_states(session, STATE_DENIED).contains(state);
    }
    session.shared.denied_states.lock().contains(state)
}

fn has_probe(session: &Session, state: &str) -> bool {
    let programs = session.scenario.processes.iter().filter_map(|it| it.program.as_ref());
    programs.flat_map(|it| &it.states).any(|(name, _)| name == state)
}

/// The states that the events of one kind name.
fn recorded_states(session: &Session, wanted: &str) -> BTreeSet<String> {
    let is_wanted = |event: &Event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == wanted);
    let states =
        session.shared.recorder.select(&is_wanted).into_iter().filter_map(|event| match event.kind {
            EventKind::Recorded { value, .. } => value.as_str().map(str::to_owned),
            _ => None,
        });
    states.collect()
}
