//! The findings of a simulation whose service ends the OS process, so that the run never reaches its verdict.

use std::collections::BTreeSet;
use std::time::Duration;

use regatta_node::history::{NO_PANIC, Tail, line_time, panics};
use regatta_node::instrument::last_panic;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::Rule;

use super::further::judge_further;
use super::judge::{EXITED, collect_panics, failed_service, judge_violations};
use crate::run::session::{Session, finding};

/// The message of the end itself. Only the parent process learns the status, and appends it.
pub(crate) const SIMULATION_ENDED: &str = "the program of the simulation has ended";
/// How the values of that finding begin if the thread that has ended the program was panicking, as in a hook that exits.
pub(crate) const DURING_PANIC: &str = "during a panic: ";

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

    let panic = last_panic().as_ref().and_then(panics::describe);
    let lines = match panic {
        Some(panic) if is_panicking => vec![format!("{DURING_PANIC}{panic}")],
        _ => {
            let mut lines = last_lines(session, node, now).unwrap_or_default();
            lines.extend(panic.filter(|_| !session.has_findings()).map(|it| format!("before that, {it}")));
            lines
        }
    };
    let values = (!lines.is_empty()).then(|| lines.join("\n"));

    let mut findings = session.results.lock().findings.clone();
    // A program that ends while its nodes shut down has been judged before.
    let mut seen = BTreeSet::new();
    findings.retain(|it| seen.insert((it.what.clone(), it.message.clone(), it.values.clone())));
    findings.push(Finding { values, ..finding(Outcome::Fail, EXITED, SIMULATION_ENDED) });
    findings
}

/// Fails each `no-panic` with its first panic. Other checkers may be the user's code, which cannot run now.
fn judge_panics(session: &Session, now: Duration) {
    for expectation in &session.scenario.expectations {
        if matches!(&expectation.rule, Rule::History(checker) if checker == NO_PANIC)
            && let Some(history) = collect_panics(session, &expectation.except, now)
            && let Some(violation) = history.events.first().and_then(|it| panics::violation(it, None))
        {
            let what = format!("expectation `{}`", expectation.id);
            let message = format!("the history breaks a rule: {}", violation.rule);
            session.find(Finding {
                line: Some(expectation.line),
                values: Some(violation.details),
                ..finding(Outcome::Fail, what, message)
            });
        }
    }
}

/// What the service has lately printed or logged on `node`, or else on the node that has logged last.
fn last_lines(session: &Session, node: Option<String>, now: Duration) -> Option<Vec<String>> {
    let logs = session.cluster.context().logs.as_ref()?;
    let node = node.or_else(|| logs.last_node())?;
    let log = logs.texts().remove(&node)?;

    let recent = log.lines().filter_map(line_time).filter(|(at, _)| *at + LATELY >= now);
    let of_service = recent.filter_map(|(at, line)| match line.split_once(" printed: ") {
        Some((_, printed)) => Some((at, printed)),
        None => (!line.contains(" regatta::") && !line.contains(" regatta_")).then(|| (at, line.trim())),
    });
    let tail: Tail = of_service.collect();
    let mut lines: Vec<String> = tail.excerpt().into_iter().map(str::to_owned).collect();
    if !lines.is_empty() {
        lines.push(format!("in this run, those were the last lines of `{node}`"));
    }
    Some(lines)
}
