//! The findings of a simulation whose service ends the OS process, so that the run never reaches its verdict.

use std::collections::BTreeSet;
use std::time::Duration;

use regatta_node::history::{Tail, line_time, panics, said_by_service};
use regatta_node::instrument::last_panic;
use regatta_scenario::document::finding::{Ending, Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::NO_PANIC;

use super::checks::{about, of_violation};
use super::further::judge_further;
use super::judge::{collect_panics, failed_service, judge_violations};
use crate::run::session::Session;

/// An older line is unlikely to give the reason for the end, and different bugs would share it.
const LATELY: Duration = Duration::from_secs(1);

/// The failures that the run has recorded, and then the end. `node` is the node that ends the program, if that is known.
pub(crate) fn judge_ended(session: &Session, node: Option<String>, is_panicking: bool) -> Vec<Finding> {
    let now = session.shared.recorder.now();
    session.results.lock().findings.retain(|found| found.outcome == Outcome::Fail);
    failed_service(session).into_iter().for_each(|error| session.find(error));
    judge_panics(session, now);
    judge_further(session, now);
    judge_violations(session);

    let end = end(session, node, now, is_panicking);
    let mut findings = session.results.lock().findings.clone();
    // A program that ends while its nodes shut down has been judged before.
    let mut seen = BTreeSet::new();
    findings.retain(|it| seen.insert((it.what.clone(), it.message.clone(), it.values.clone())));
    findings.push(end);
    findings
}

/// The finding of the end itself. Only the parent process learns the status, and completes it.
fn end(session: &Session, node: Option<String>, now: Duration, is_panicking: bool) -> Finding {
    let of_kind = |kind| Finding::failure(Subject::Exit, kind, "the program of the simulation has ended");
    let event = last_panic();
    let description = event.as_ref().and_then(panics::describe);

    // A panic hook may exit, for example.
    if is_panicking && let Some(panic) = event.and_then(|event| panics::data(&event, None)) {
        let values = description.map(|description| format!("during a panic: {description}"));
        return Finding { values, ..of_kind(Kind::Panic(panic)) };
    }

    let last = last_lines(session, node, now);
    let output = last.as_ref().map(|(_, lines)| lines.clone()).unwrap_or_default();
    let mut found = of_kind(Kind::Exit { ending: Ending::Simulation(String::new()), output });
    found.values =
        last.map(|(node, lines)| format!("{lines}\nin this run, those were the last lines of `{node}`"));
    if let Some(description) = description.filter(|_| !session.has_findings()) {
        found.add_context(&format!("before that, {description}"));
    }
    found
}

/// Fails each `no-panic` with its first panic. Other checkers may be the user's code, which cannot run now.
fn judge_panics(session: &Session, now: Duration) {
    for expectation in &session.scenario.expectations {
        if expectation.checker() == Some(NO_PANIC)
            && let Some(history) = collect_panics(session, &expectation.except, now)
            && let Some(violation) = history.events.first().and_then(|it| panics::violation(it, None))
        {
            session.find(about(expectation, of_violation(violation)));
        }
    }
}

/// What the service has lately printed or logged on `node`, or else on the node that has logged last. Returns the node
/// and the lines, if there are any.
fn last_lines(session: &Session, node: Option<String>, now: Duration) -> Option<(String, String)> {
    let logs = session.cluster.context().logs.as_ref()?;
    let node = node.or_else(|| logs.last_node())?;
    let log = logs.texts().remove(&node)?;

    let recent = log.lines().filter_map(line_time).filter(|(at, _)| *at + LATELY >= now);
    let tail: Tail = recent.filter_map(|(at, line)| Some((at, said_by_service(line)?))).collect();
    let lines = tail.excerpt();
    (!lines.is_empty()).then(|| (node, lines.join("\n")))
}
