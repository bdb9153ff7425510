//! The operations of clients that are older than the events which a run keeps, so that a long history is still judged whole.
//!
//! An event of a client takes about 1 KB as a value, and a fifth of that as JSON. So old events are kept as text, and a
//! checker decodes one at a time.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::Value;

use super::answers::OPERATIONS_OF;
use super::checker::History;
use super::event::{Event, EventKind};

/// Two for each operation.
const EVENTS_MAX: usize = 4_000_000;
const BYTES_MAX: usize = 1 << 30;
/// Those bounds, for messages.
pub const OPERATIONS_KEPT: &str = "only 2 million operations or 1 GiB of them are kept";
/// `serde_json` reads 128 levels, and the event around a value has some.
const DEPTH_MAX: usize = 120;

/// Old events of clients. A copy shares their texts.
#[derive(Debug, Clone, Default)]
pub struct Archive {
    /// The time of each event, and its kind as JSON.
    events: Vec<(u64, Arc<str>)>,
    bytes: usize,
    /// Whether an event could not be kept. Then none is, because a part of a history proves nothing.
    is_incomplete: bool,
}

/// All events of a run's clients, among others.
#[derive(Debug, Clone, Copy)]
pub struct ClientHistory<'a> {
    older: &'a [(u64, Arc<str>)],
    pub(super) recent: &'a History,
}

impl Archive {
    /// Keeps an event if the checkers of clients read it.
    pub(super) fn offer(&mut self, event: &Event) {
        let is_readable = match &event.kind {
            _ if self.is_incomplete => return,
            EventKind::Recorded { kind, value, .. } if kind.starts_with(OPERATIONS_OF) => {
                is_within(value, DEPTH_MAX)
            }
            EventKind::Invoked { .. } | EventKind::Responded { .. } => true,
            // These end the operations that are open.
            EventKind::Node { runs: false, .. } | EventKind::Exited { .. } if !self.events.is_empty() => true,
            _ => return,
        };

        match serde_json::to_string(&event.kind) {
            Ok(text)
                if is_readable && self.events.len() < EVENTS_MAX && self.bytes + text.len() <= BYTES_MAX =>
            {
                self.bytes += text.len();
                self.events.push((event.at_ns, text.into()));
            }
            _ => *self = Self { is_incomplete: true, ..Self::default() },
        }
    }

    /// Its events up to a time, in order.
    pub(super) fn until(mut self, until_ns: u64) -> Self {
        self.events.retain(|(at_ns, _)| *at_ns <= until_ns);
        self.events.sort_by_key(|(at_ns, _)| *at_ns);
        self
    }

    /// Removes and returns its events.
    pub(super) fn take(&mut self) -> Vec<Event> {
        std::mem::take(self).events.iter().map(decoded).collect()
    }

    /// Its events together with the `recent` ones; `None` if some are missing.
    pub fn with<'a>(&'a self, recent: &'a History) -> Option<ClientHistory<'a>> {
        (!self.is_incomplete).then_some(ClientHistory { older: &self.events, recent })
    }
}

impl<'a> ClientHistory<'a> {
    /// In order of time. A node may report late, so some recent events can precede archived ones.
    pub(super) fn events(self) -> impl Iterator<Item = Cow<'a, Event>> {
        let mut older = self.older.iter().peekable();
        let mut recent = self.recent.events.iter().peekable();
        std::iter::from_fn(move || {
            match older.next_if(|(at_ns, _)| recent.peek().is_none_or(|next| *at_ns <= next.at_ns)) {
                Some(old) => Some(Cow::Owned(decoded(old))),
                None => recent.next().map(Cow::Borrowed),
            }
        })
    }
}

impl<'a> From<&'a History> for ClientHistory<'a> {
    fn from(recent: &'a History) -> Self {
        Self { older: &[], recent }
    }
}

fn decoded((at_ns, text): &(u64, Arc<str>)) -> Event {
    Event { at_ns: *at_ns, kind: serde_json::from_str(text).expect("only what can be read is archived") }
}

fn is_within(value: &Value, depth: usize) -> bool {
    match value {
        Value::Array(all) => depth > 0 && all.iter().all(|it| is_within(it, depth - 1)),
        Value::Object(all) => depth > 0 && all.values().all(|it| is_within(it, depth - 1)),
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::testing::pid;
    use super::*;

    fn operation(at_ns: u64, value: Value) -> Event {
        let kind = format!("{OPERATIONS_OF}x");
        Event { at_ns, kind: EventKind::Recorded { node: "n".into(), label: "c".into(), kind, value } }
    }

    #[test]
    fn old_and_recent_operations_are_read_in_the_order_of_time() {
        let answer =
            Event { at_ns: 1, kind: EventKind::Responded { client: pid(1, 2), number: 3, value: None } };
        let all = [answer, operation(2, json!("a")), operation(3, json!(u64::MAX)), operation(3, json!("b"))];
        let step = Event { at_ns: 0, kind: EventKind::StepStarted { step: 0 } };

        let mut archive = Archive::default();
        for event in [&all[2], &step, &all[0], &operation(9, json!("too late"))] {
            archive.offer(event);
        }
        let archive = archive.until(5);
        let recent = History { events: vec![all[1].clone(), all[3].clone()], ..History::default() };
        assert_eq!(archive.with(&recent).unwrap().events().map(Cow::into_owned).collect::<Vec<_>>(), all);
    }

    #[test]
    fn an_archive_that_lacks_an_operation_gives_no_history() {
        let nested = |depth| (0..depth).fold(json!(1), |inner, _| json!([inner]));
        for (bytes, depth, kept) in [(0, DEPTH_MAX, Some(2)), (0, DEPTH_MAX + 1, None), (BYTES_MAX, 0, None)]
        {
            let mut archive = Archive { bytes, ..Archive::default() };
            archive.offer(&operation(1, nested(depth)));
            archive.offer(&operation(2, json!(1)));
            assert_eq!(archive.with(&History::default()).map(|it| it.events().count()), kept);
        }
    }
}
