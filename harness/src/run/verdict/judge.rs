//! The end of a run: the final verdicts of expectations, and what must hold in every scenario.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use regatta_node::history::{
    AppliedFault, EVENTS_MAX, Event, EventKind, FinishedRun, History, NO_PANIC, Rules, SERVICE_FAILED,
    Subject, panics,
};
use regatta_node::observe::Views;
use regatta_node::world::LastWords;
use regatta_scenario::condition::Condition;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::judge::Verdict;
use regatta_scenario::model::{Action, Expectation, Rule, Tolerance};

use super::{linear, reach, skipped};
use crate::run::inject::rule_of;
use crate::run::observe::Monitor;
use crate::run::session::{FaultOrigin, Session, finding};

/// The finding of a service that has exited or aborted.
pub(crate) const EXITED: &str = "always on: the program does not end";

/// Gives the final verdict on the expectations. If the run has already failed, only those that have failed
/// count: the others did not get the time to be met.
///
/// Panics are looked for all the same, and come first: what else went wrong is likely their consequence.
pub(crate) fn judge_expectations(session: &Session, monitor: &Monitor, until: Duration) {
    let last = monitor.observe();
    let complete = !session.has_findings();
    let (verdicts, taken) = monitor.finish();
    let mut history = None;
    for (expectation, mut verdict) in session.scenario.expectations.iter().zip(verdicts) {
        if !is_judged(session, expectation) {
            session.note(skipped::failed_step(expectation));
            continue;
        }
        if complete {
            verdict.end(expectation, monitor.since(expectation), &last);
        }
        if let Rule::History(checker) = &expectation.rule
            && (complete || checker == NO_PANIC)
        {
            let history = if checker == NO_PANIC && is_built_in(session, checker) {
                &collect_panics(session, &expectation.except, until)
            } else {
                &*history.get_or_insert_with(|| collect_history(session, until))
            };
            let found = match (session.options.behaviours.rules.get(checker), history) {
                (Some(rules), Some(history)) => {
                    let mut found = check_rules(session, rules, history, until);
                    found.extend(expectation.answered.map(|_| without_clients(checker)));
                    found
                }
                _ if !complete => Vec::new(),
                _ => Vec::from_iter(check_history(session, checker, history.as_ref(), expectation.answered)),
            };
            let found = found.into_iter().map(|found| about(expectation, found));
            if checker == NO_PANIC {
                session.results.lock().findings.splice(..0, found);
            } else {
                found.for_each(|found| session.find(found));
            }
        }
        if let Some(failed) = failed(expectation, &verdict) {
            session.find(about(expectation, failed));
        }
    }
    for (snapshot, _) in session.scenario.snapshots.iter().zip(taken).filter(|(_, taken)| complete && !taken)
    {
        let message = format!("was never taken: the point `{}` was not reached", snapshot.after);
        session.find(finding(Outcome::Fail, format!("snapshot `{}`", snapshot.id), message));
    }
    mention_panic(session, until);
}

/// Names the first panic of a task if no expectation looks for panics. A client sees only a connection that has closed.
/// The panics of processes are among the exits of the report.
fn mention_panic(session: &Session, until: Duration) {
    let mut rules = session.scenario.expectations.iter().map(|it| &it.rule);
    if rules.any(|rule| matches!(rule, Rule::History(checker) if checker == NO_PANIC)) {
        return;
    }
    let mut all = collect_panics(session, &[], until).into_iter().flat_map(|history| history.events);
    let first = all.find(|event| matches!(event.kind, EventKind::TaskPanicked { .. }));
    let Some(panic) = first.as_ref().and_then(panics::describe) else { return };

    if !session.has_findings() {
        return session.note(format!("{panic}; `history = \"{NO_PANIC}\"` fails such a run"));
    }
    // The finding of a service that has ended names the panic on its own node.
    if let Some(found) = session.results.lock().findings.iter_mut().find(|found| found.what != EXITED) {
        let values = found.values.take().map(|values| format!("{}\n", values.trim_end())).unwrap_or_default();
        found.values = Some(format!("{values}in this run, {panic}"));
    }
}

/// Whether an expectation counts. In a file that tolerates failed steps, it does not if it may depend on one of them.
pub(crate) fn is_judged(session: &Session, expectation: &Expectation) -> bool {
    if !session.scenario.tolerates(Tolerance::FailedSteps) {
        return true;
    }
    let results = session.results.lock();
    let steps = session.scenario.steps.iter().zip(&results.steps);
    let mut failed = steps.filter(|(_, state)| !state.has_succeeded()).map(|(step, _)| &step.action);

    let has_point = expectation.since.is_some() || expectation.until.is_some();
    match expectation.rule {
        Rule::History(_) => true,
        Rule::Always(_) | Rule::Never(_) if !has_point => true,
        Rule::Finally { after: None, .. } => failed.all(Action::leaves_no_state),
        _ => failed.next().is_none(),
    }
}

/// A finding about an expectation.
fn about(expectation: &Expectation, found: Finding) -> Finding {
    Finding { line: Some(expectation.line), what: format!("expectation `{}`", expectation.id), ..found }
}

fn failed(expectation: &Expectation, verdict: &Verdict) -> Option<Finding> {
    let condition = expectation.rule.condition().map(Condition::source).unwrap_or_default();
    if let Some(undecided) = verdict.undecided() {
        return Some(finding(Outcome::Invalid, "", format!("`{}` is {undecided}", condition.trim())));
    }
    let message = format!("`{}` {}: {}", expectation.kind, verdict.failed.as_ref()?, condition.trim());
    Some(Finding { values: verdict.values(expectation), ..finding(Outcome::Fail, "", message) })
}

/// The events up to `until`; `None` if there were too many to keep. Later events are left out,
/// because some nodes may not have reported theirs yet.
pub(crate) fn collect_history(session: &Session, until: Duration) -> Option<History> {
    let (mut events, dropped) = session.shared.recorder.events();
    events.retain(|event| u128::from(event.at_ns) <= until.as_nanos());
    (dropped == 0).then(|| history_of(session, events))
}

/// The panics up to `until` that `except` does not list; `None` if such a panic may be among the events that were not kept.
fn collect_panics(session: &Session, except: &[String], until: Duration) -> Option<History> {
    let (mut events, may_lack_some) = session.shared.recorder.panics();
    events.retain(|event| u128::from(event.at_ns) <= until.as_nanos() && !panics::is_among(event, except));
    (!may_lack_some || !events.is_empty()).then(|| history_of(session, events))
}

fn history_of(session: &Session, events: Vec<Event>) -> History {
    let running = session.cluster.nodes().iter().map(|node| node.control_pid.incarnation()).collect();
    History { events, labels: session.shared.registry.labels(), nodes: session.starts(), running }
}

/// A user's checker may have the name of a built-in one.
fn is_built_in(session: &Session, checker: &str) -> bool {
    !session.options.behaviours.vocabulary().checkers.contains(checker)
}

fn check_history(
    session: &Session,
    name: &str,
    history: Option<&History>,
    answered: Option<f64>,
) -> Option<Finding> {
    let Some(history) = history else {
        let message = format!("the history is too long to check: only {EVENTS_MAX} events are kept");
        return Some(finding(Outcome::Invalid, "", message));
    };
    if let Some(checker) = session.options.behaviours.linearizability.get(name) {
        return linear::check(session, name, &**checker, history, answered);
    }
    if answered.is_some() {
        return Some(without_clients(name));
    }
    let Some(checker) = session.options.behaviours.checker(name) else {
        return Some(finding(Outcome::Internal, "", format!("there is no checker `{name}`")));
    };

    if let Some(subject) = Subject::of(name).filter(|_| is_built_in(session, name)) {
        if subject == Subject::Messages && !session.shared.recorder.messages {
            let message = format!("`{name}` cannot be judged: a run with a load records no messages");
            return Some(finding(Outcome::Invalid, "", message));
        }
        if !subject.is_in(history) {
            session.note(skipped::no_subject(name, subject));
        }
    }

    let wrong = checker(history).err()?;
    let message = format!("the history violates `{name}`");
    Some(Finding { values: Some(wrong), ..finding(Outcome::Fail, "", message) })
}

/// `answered` is a share of the operations of clients, which only a check of linearizability has.
fn without_clients(checker: &str) -> Finding {
    finding(Outcome::Invalid, "", format!("`{checker}` has no clients, so `answered` cannot be judged"))
}

/// Adds the violations of `always!` that are not findings yet. They come first: what else went wrong is likely their
/// consequence.
pub(crate) fn judge_violations(session: &Session) {
    let mut violations = session.shared.instruments.observed.lock().findings();
    let findings = &mut session.results.lock().findings;
    violations.retain(|new| findings.iter().all(|known| known.message != new.message));
    findings.splice(..0, violations);
}

/// Adds a finding for each node whose program has ended by itself. They come first: the rest is likely their consequence.
pub(crate) fn judge_exits(session: &Session) {
    let exits = session.cluster.nodes().into_iter().filter_map(|node| {
        let LastWords { status, lines } = node.control.last_words()?;
        let message = format!("the program of `{}` has ended with {status}", node.name);
        Some(Finding {
            values: Some(lines).filter(|lines| !lines.is_empty()),
            ..finding(Outcome::Fail, EXITED, message)
        })
    });
    let exits: Vec<Finding> = exits.chain(failed_service(session)).collect();
    session.results.lock().findings.splice(..0, exits);
}

/// The first service that has ended with an error.
pub(crate) fn failed_service(session: &Session) -> Option<Finding> {
    if session.options.behaviours.services.is_empty() && session.scenario.programs().next().is_none() {
        return None;
    }
    let is_error =
        |event: &Event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == SERVICE_FAILED);
    let Event { at_ns, kind } = session.shared.recorder.select(&is_error).into_iter().next()?;
    let EventKind::Recorded { node, value, .. } = kind else { return None };

    let seconds = at_ns as f64 / 1e9;
    let mut values = format!("on `{node}`, {seconds:.3} s into the run: {}", value.as_str()?);

    // To the service, a task that has panicked often looks like a closed channel.
    let is_panic = |event: &Event| {
        event.at_ns <= at_ns
            && matches!(&event.kind, EventKind::TaskPanicked { node: Some(on), .. } if *on == node)
    };
    if let Some(Event { kind: EventKind::TaskPanicked { place, message, .. }, .. }) =
        session.shared.recorder.select(&is_panic).pop()
    {
        values += &format!("\nbefore that, a task had panicked in {place}: {message}");
    }
    Some(Finding {
        values: Some(values),
        ..finding(Outcome::Fail, EXITED, "a service has ended with an error")
    })
}

/// One finding for each rule that is broken, with its first violation.
fn check_rules(session: &Session, rules: &Rules, history: &History, ended: Duration) -> Vec<Finding> {
    let scenario = &session.scenario;
    let faults = session.faults.records().into_iter().map(|(key, record)| {
        let pairs = rule_of(scenario, key, &record.fault.kind).map(|rule| rule.pairs);
        AppliedFault::new(record.fault, record.started, record.ended, pairs)
    });
    let lost = session.cluster.lost();
    let mut violations = rules(&FinishedRun::new(history, scenario, faults.collect(), lost, ended));

    let mut reported = BTreeSet::new();
    violations.retain(|violation| reported.insert(violation.rule.clone()));
    let findings = violations.into_iter().map(|violation| {
        let (outcome, message) = if violation.is_unjudged {
            (Outcome::Invalid, format!("cannot judge {}", violation.rule))
        } else {
            (Outcome::Fail, format!("the history breaks a rule: {}", violation.rule))
        };
        Finding { values: Some(violation.details), ..finding(outcome, "", message) }
    });
    findings.collect()
}

/// Checks what must hold in every scenario: messages are delivered whole, once and in order, a lost message
/// is explained, and every fault had an effect.
pub(crate) fn judge_always(session: &Session) {
    let received = session.shared.tallies.total();
    for (label, counts) in &received {
        let forbidden = [
            (counts.out_of_order, "messages out of order"),
            (counts.corrupt, "corrupt messages"),
            (counts.duplicates, "messages twice"),
            (counts.uninvited, "signals of links and monitors that had ended"),
        ];
        let found = forbidden.iter().filter(|(count, _)| *count > 0);
        let found: Vec<_> = found.map(|(count, what)| format!("{count} {what}")).collect();
        if !found.is_empty() {
            let message = format!("`{label}` received {}", found.join(", "));
            session.find(finding(Outcome::Fail, "always on: whole, once, in order", message));
        }
        if counts.calls_overdue > 0 {
            let message =
                format!("calls of `{label}` that went on after their timeout: {}", counts.calls_overdue);
            session.find(finding(Outcome::Fail, "always on: every wait ends", message));
        }
    }
    let views: Views = session.cluster.views().collect();
    let losses = views
        .values()
        .map(|view| &view.counted)
        .map(|counted| counted.connections_down + counted.messages_dropped + counted.requests_denied);
    if session.cluster.ended() + losses.sum::<u64>() == 0 && !session.has_findings() {
        for (label, counts) in received.iter().filter(|(_, counts)| counts.gaps > 0) {
            let message = format!(
                "`{label}` misses {} messages, but no connection was lost, no node ended, and no drop was counted",
                counts.gaps
            );
            session.find(finding(Outcome::Fail, "always on: a loss is counted", message));
        }
    }
    if session.has_findings() {
        return;
    }
    if session.faults.by_hand.load(Relaxed) {
        let message = "the run was changed at the prompt, so the result is not that of the file";
        session.find(finding(Outcome::Invalid, "by hand", message));
        return;
    }
    reach::judge(session);
    super::rates::judge(session);
    if session.has_findings() || session.scenario.tolerates(Tolerance::IdleFaults) {
        return;
    }
    let writes = &session.shared.folders.writes;
    for (origin, what) in session.faults.without_effect(&session.scenario, &session.cluster.counts(), writes)
    {
        let line = match origin {
            FaultOrigin::Step(step) => session.scenario.steps.get(step).map(|step| step.line),
            FaultOrigin::Nemesis(_) | FaultOrigin::Manual => None,
        };
        let message = format!("{what} did nothing: no datagram or node met it");
        session.find(Finding { line, ..finding(Outcome::Invalid, "fault", message) });
    }
}
