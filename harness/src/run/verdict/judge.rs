//! The end of a run: its history, and what must hold in every scenario.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use regatta_node::history::{
    Archive, ClientHistory, Event, EventKind, History, SERVICE_FAILED, ServiceFailure, panics,
};
use regatta_node::observe::Views;
use regatta_node::world::LastWords;
use regatta_scenario::document::finding::{Ending, Flaw, Kind, Subject};
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::model::{Action, Expectation, Rule, Tolerance};

use super::{reach, restarts};
use crate::run::session::Session;

/// Whether an expectation counts. In a file that tolerates failed steps, it does not if it may depend on one of them.
pub(crate) fn is_judged(session: &Session, expectation: &Expectation) -> bool {
    if !session.scenario.tolerates(Tolerance::FailedSteps) {
        return true;
    }
    if expectation.id == regatta_scenario::swarm::ANSWERS_AGAIN {
        return !super::undone::clients_need_undone_command(session);
    }
    let results = session.results.lock();
    let steps = session.scenario.steps.iter().zip(&results.steps);
    let mut failed = steps.filter(|(_, state)| !state.has_succeeded()).map(|(step, _)| &step.action);

    let has_point = expectation.since.is_some() || expectation.until.is_some();
    match expectation.rule {
        Rule::History(_) | Rule::Command { .. } => true,
        Rule::Always(_) | Rule::Never(_) if !has_point => true,
        Rule::Finally { after: None, .. } => failed.all(Action::leaves_no_state),
        _ => failed.next().is_none(),
    }
}

/// What a run has kept of its history.
pub(crate) struct KeptHistory {
    recent: History,
    /// `None` if no event was dropped.
    older: Option<Archive>,
}

impl KeptHistory {
    /// `None` if there were too many events to keep.
    pub(super) fn whole(&self) -> Option<&History> {
        self.older.is_none().then_some(&self.recent)
    }

    /// `None` if there were too many operations to keep.
    pub(crate) fn of_clients(&self) -> Option<ClientHistory<'_>> {
        self.older.as_ref().map_or(Some((&self.recent).into()), |older| older.with(&self.recent))
    }
}

/// The events up to `until`. Later events are left out, because some nodes may not have reported theirs yet.
pub(crate) fn collect_history(session: &Session, until: Duration) -> KeptHistory {
    let (events, older) = session.shared.recorder.events_until(until);
    KeptHistory { recent: history_of(session, events), older }
}

/// The panics up to `until` that `except` does not list; `None` if such a panic may be among the events that were not kept.
pub(super) fn collect_panics(session: &Session, except: &[String], until: Duration) -> Option<History> {
    let (mut events, may_lack_some) = session.shared.recorder.panics();
    events.retain(|event| u128::from(event.at_ns) <= until.as_nanos() && !panics::is_among(event, except));
    (!may_lack_some || !events.is_empty()).then(|| history_of(session, events))
}

fn history_of(session: &Session, events: Vec<Event>) -> History {
    let running = session.cluster.nodes().iter().map(|node| node.control_pid.incarnation()).collect();
    History { events, labels: session.shared.registry.labels(), nodes: session.starts(), running }
}

/// Adds the violations of `always!` that are not findings yet. They come first: what else went wrong is likely their
/// consequence.
pub(crate) fn judge_violations(session: &Session) {
    let mut violations = session.shared.instruments.observed.lock().findings();
    let findings = &mut session.results.lock().findings;
    let is_same = |one: &Finding, other: &Finding| {
        one.subject == other.subject && one.kind.place() == other.kind.place()
    };
    violations.retain(|new| !findings.iter().any(|known| is_same(known, new)));
    findings.splice(..0, violations);
}

/// Adds a finding for each node whose program has ended by itself. They come first: the rest is likely their consequence.
pub(crate) fn judge_exits(session: &Session) {
    let exits = session.cluster.nodes().into_iter().filter_map(|node| {
        let LastWords { status, lines } = node.control.last_words()?;
        let ending = Ending::Node(status.to_string());
        let message = format!("the program of `{}` {ending}", node.name);
        let values = (!lines.is_empty()).then(|| lines.clone());
        Some(Finding {
            values,
            ..Finding::failure(Subject::Exit, Kind::Exit { ending, output: lines }, message)
        })
    });
    let exits: Vec<Finding> = exits.chain(failed_service(session)).collect();
    session.results.lock().findings.splice(..0, exits);
    restarts::note_restarts(session);
}

/// The first service that has ended with an error, or else one that crashes in a loop.
pub(crate) fn failed_service(session: &Session) -> Option<Finding> {
    if session.options.behaviours.services.is_empty() && session.scenario.programs().next().is_none() {
        return None;
    }
    let is_error =
        |event: &Event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == SERVICE_FAILED);
    match session.shared.recorder.select(&is_error).into_iter().next() {
        Some(error) => error_of_service(session, error),
        None => restarts::crash_loop(session),
    }
}

/// The finding for an event of the kind [`SERVICE_FAILED`].
pub(super) fn error_of_service(session: &Session, Event { at_ns, kind }: Event) -> Option<Finding> {
    let EventKind::Recorded { node, value, .. } = kind else { return None };

    let failure = serde_json::from_value(value).ok()?;
    let mut found =
        of_failure(&node, Duration::from_nanos(at_ns), failure, "a service has ended with an error");

    // To the service, a task that has panicked often looks like a closed channel.
    let is_panic = |event: &Event| {
        event.at_ns <= at_ns
            && matches!(&event.kind, EventKind::TaskPanicked { node: Some(on), .. } if *on == node)
    };
    if let Some(Event { kind: EventKind::TaskPanicked { place, message, .. }, .. }) =
        session.shared.recorder.select(&is_panic).pop()
    {
        found.add_context(&format!("before that, a task had panicked in {place}: {message}"));
    }
    Some(found)
}

/// The finding of a service or a program that has failed on a node.
pub(super) fn of_failure(node: &str, at: Duration, failure: ServiceFailure, message: &str) -> Finding {
    let lead = format!("on `{node}`, {:.3} s into the run", at.as_secs_f64());
    let details = failure.to_string();
    Finding::failure(Subject::Exit, failure.into(), message).occurred(at, &lead, &details)
}

/// Checks what must hold in every scenario: messages are delivered whole, once and in order, a lost message
/// is explained, and faults of packets could reach the service.
pub(crate) fn judge_always(session: &Session) {
    let received = session.shared.tallies.total();
    for (label, counts) in &received {
        let forbidden = [
            (counts.out_of_order, Flaw::OutOfOrder, "messages out of order"),
            (counts.corrupt, Flaw::Corrupt, "corrupt messages"),
            (counts.duplicates, Flaw::Duplicate, "messages twice"),
            (counts.uninvited, Flaw::Uninvited, "signals of links and monitors that had ended"),
        ];
        let found = forbidden.iter().filter(|(count, ..)| *count > 0);
        let (flaws, found): (Vec<_>, Vec<_>) =
            found.map(|(count, flaw, what)| (*flaw, format!("{count} {what}"))).unzip();
        if !found.is_empty() {
            let message = format!("`{label}` received {}", found.join(", "));
            let subject = Subject::always_on("whole, once, in order");
            session.find(Finding::failure(subject, Kind::Misdelivery(flaws), message));
        }
        if counts.calls_overdue > 0 {
            let message =
                format!("calls of `{label}` that went on after their timeout: {}", counts.calls_overdue);
            let subject = Subject::always_on("every wait ends");
            session.find(Finding::failure(subject, Kind::OverdueCalls, message));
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
            let subject = Subject::always_on("a loss is counted");
            session.find(Finding::failure(subject, Kind::UncountedLoss, message));
        }
    }
    if session.has_findings() {
        return;
    }
    if session.faults.by_hand.load(Relaxed) {
        let message = "the run was changed at the prompt, so the result is not that of the file";
        session.find(Finding::new(Outcome::Invalid, Subject::ByHand, message));
        return;
    }
    reach::judge(session);
    super::rates::judge(session);
}
