//! What tells the bugs of a run apart: the places of its panics, and the failures behind a known bug.
//!
//! A run usually reports only its first panic and its first error. If the file has `known` bugs, the first may be one of those.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_node::history::{Event, EventKind, SERVICE_FAILED, masked, panics};
use regatta_scenario::document::Finding;
use regatta_scenario::document::finding::{Kind, Subject};
use regatta_scenario::model::{Expectation, NO_PANIC};

use super::checks::{about, of_violation};
use super::judge::error_of_service;
use crate::run::session::Session;

/// The most different messages that a run reports for one place of a panic, and for the errors of its services.
const MESSAGES_MAX: usize = 100;

/// Completes the findings about the panics up to `until`, and about the errors of services.
pub(crate) fn judge_further(session: &Session, until: Duration) {
    for expectation in &session.scenario.expectations {
        if expectation.checker() == Some(NO_PANIC) {
            complete_panics(session, expectation, until);
        }
    }
    if session.scenario.known.is_empty() {
        return;
    }

    let is_error =
        |event: &Event| matches!(&event.kind, EventKind::Recorded { kind, .. } if kind == SERVICE_FAILED);
    let mut seen = Messages::default();
    let errors = session.shared.recorder.select(&is_error).into_iter();
    let errors = errors.filter_map(|event| error_of_service(session, event));
    let different = errors.filter(|it| seen.admits(session, it.values.as_deref().unwrap_or_default()));
    // The first is a finding already.
    different.skip(1).for_each(|error| session.find(error));
}

/// Replaces the finding of `no-panic`. A checker sees only the events, which lack the place of a process's panic.
fn complete_panics(session: &Session, expectation: &Expectation, until: Duration) {
    let subject = Subject::Expectation { id: expectation.id.clone() };
    let is_own = |it: &Finding| it.subject == subject && matches!(it.kind, Kind::Panic(_));
    let Some(index) = session.results.lock().findings.iter().position(is_own) else { return };

    let recorder = &session.shared.recorder;
    let (mut events, _) = recorder.panics();
    events
        .retain(|it| u128::from(it.at_ns) <= until.as_nanos() && !panics::is_among(it, &expectation.except));
    let located = events.iter().filter(|event| recorder.place_of_panic(event).is_some());
    let located: BTreeSet<&str> = located.filter_map(panics::message).collect();

    let mut seen: BTreeMap<Option<String>, Messages> = BTreeMap::new();
    let all = events.iter().filter_map(|event| {
        let message = panics::message(event)?;
        let place = recorder.place_of_panic(event);
        let violation = panics::violation(event, place.as_deref())?;
        // A link passes a panic on to other processes, and so does the thread of an entry function.
        let is_passed_on = place.is_none() && located.contains(message);
        (!is_passed_on && seen.entry(place).or_default().admits(session, message))
            .then(|| about(expectation, of_violation(violation)))
    });
    let all: Vec<Finding> =
        all.take(if session.scenario.known.is_empty() { 1 } else { usize::MAX }).collect();
    if !all.is_empty() {
        session.results.lock().findings.splice(index..=index, all);
    }
}

/// The messages that have a finding, without their numbers.
#[derive(Default)]
struct Messages(BTreeSet<String>);

impl Messages {
    fn admits(&mut self, session: &Session, message: &str) -> bool {
        if self.0.len() == MESSAGES_MAX {
            session
                .note(format!("only the first {MESSAGES_MAX} messages of a panic or an error were judged"));
            return false;
        }
        self.0.insert(masked(message))
    }
}
