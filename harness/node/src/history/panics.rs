//! No process panics, and no task, except with a message that the expectation lists.

use std::time::Duration;

use regatta_scenario::document::finding::Panic;

use super::checker::seconds;
use super::event::{Event, EventKind};
use super::masked;
use super::rules::{FinishedRun, Violation};

pub(super) fn check(run: &FinishedRun<'_>) -> Vec<Violation> {
    // Later panics are likely consequences.
    run.history.events.iter().filter_map(|event| violation(event, None)).take(1).collect()
}

/// The violation, if the event is a panic. The event of a process lacks its `place`.
pub fn violation(event: &Event, place: Option<&str>) -> Option<Violation> {
    let what = if matches!(event.kind, EventKind::Exited { .. }) { "process" } else { "task" };
    let rule = format!("no {what} panics with \"{}\"", message(event)?.lines().next().unwrap_or_default());
    Some(Violation { panic: data(event, place), ..Violation::new(rule, describe_at(event, place)?) })
}

/// The data of the event, if it is a panic. The event of a process lacks its `place`.
pub fn data(event: &Event, place: Option<&str>) -> Option<Panic> {
    let place = match &event.kind {
        EventKind::TaskPanicked { place, .. } => Some(place.as_str()),
        _ => place,
    };
    Some(Panic {
        place: place.filter(|place| !place.is_empty()).map(str::to_owned),
        message: message(event)?.to_owned(),
        at: Duration::from_nanos(event.at_ns),
    })
}

/// The message, if the event is a panic.
pub fn message(event: &Event) -> Option<&str> {
    match &event.kind {
        EventKind::Exited { reason, .. } => reason.strip_prefix("panic: "),
        EventKind::TaskPanicked { message, .. } => Some(message),
        _ => None,
    }
}

/// What has panicked, when and why, if the event is a panic.
pub fn describe(event: &Event) -> Option<String> {
    describe_at(event, None)
}

fn describe_at(event: &Event, place: Option<&str>) -> Option<String> {
    let who = match &event.kind {
        EventKind::Exited { node, label, .. } => match place {
            Some(place) => format!("`{label}` on {node}, in {place},"),
            None => format!("`{label}` on {node}"),
        },
        EventKind::TaskPanicked { node: Some(node), place, .. } => format!("a task on {node}, in {place},"),
        EventKind::TaskPanicked { place, .. } => format!("a task, in {place},"),
        _ => return None,
    };
    Some(format!("{who} panicked at {}: {}", seconds(event.at_ns), message(event)?))
}

/// Whether the message of a panic begins with one of these texts. Any number matches any other, because ids, counts and the
/// numbers of nodes differ from run to run.
pub fn is_among(event: &Event, texts: &[String]) -> bool {
    let Some(message) = message(event).map(masked) else { return false };
    // Every message begins with the empty text, so that text stands only for itself.
    texts.iter().any(|text| message.starts_with(&masked(text)) && text.is_empty() == message.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::{EVENTS_MAX, Recorder};
    use super::*;

    fn panic(message: &str) -> Event {
        Event {
            at_ns: 0,
            kind: EventKind::TaskPanicked { node: None, place: String::new(), message: message.to_owned() },
        }
    }

    #[test]
    fn a_text_matches_the_beginning_of_a_message_with_any_numbers() {
        let matches = |text: &str| is_among(&panic("tray 12 is empty"), &[text.to_owned()]);
        assert_eq!(["tray 3 is", "tray 12 is full", "empty", ""].map(matches), [true, false, false, false]);
    }

    #[test]
    fn a_panic_outlasts_the_events_of_its_time() {
        let recorder = Recorder::default();
        recorder.add(panic("early"));
        (0..EVENTS_MAX).for_each(|step| recorder.record(EventKind::StepStarted { step }));
        assert_eq!(recorder.panics(), (vec![panic("early")], false));
    }
}
