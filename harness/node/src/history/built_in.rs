//! The checkers of every build.

use std::sync::Arc;

use litemap::LiteMap;

use regatta_scenario::model::NO_PANIC;

use super::checker::{Checker, History};
use super::event::EventKind;
use super::rules::Rules;
use super::{answers, delivery, downs, finished, names, order, panics};

/// The checkers of every build, by name, except that of linearizability.
pub(crate) fn built_in() -> LiteMap<String, Checker> {
    let all: [(&str, Checker); 5] = [
        ("order", Arc::new(order::check)),
        ("delivery", Arc::new(delivery::check)),
        ("down-once", Arc::new(downs::check)),
        ("names", Arc::new(names::check)),
        (finished::FINISHED, Arc::new(finished::check)),
    ];
    by_name(all)
}

/// Those that name the rule that is broken.
pub(crate) fn built_in_rules() -> LiteMap<String, Rules> {
    let all: [(&str, Rules); 2] =
        [(NO_PANIC, Arc::new(panics::check)), (answers::ANSWERS_AGAIN, Arc::new(answers::check))];
    by_name(all)
}

fn by_name<T>(checkers: impl IntoIterator<Item = (&'static str, T)>) -> LiteMap<String, T> {
    let mut all = LiteMap::new();
    for (name, checker) in checkers {
        all.insert(name.to_owned(), checker);
    }
    all
}

/// The events that a built-in checker judges. It accepts every history without them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Subject {
    /// Messages between processes.
    Messages,
    /// Those of them that are one-way, and have a sequence number.
    NumberedMessages,
    /// Monitors and their notices.
    Monitors,
    /// Global names.
    Names,
    /// Work that a service has begun.
    Work,
}

impl Subject {
    /// The subject of one of the `built_in` checkers.
    pub fn of(checker: &str) -> Option<Self> {
        match checker {
            "order" => Some(Self::NumberedMessages),
            "delivery" => Some(Self::Messages),
            "down-once" => Some(Self::Monitors),
            "names" => Some(Self::Names),
            finished::FINISHED => Some(Self::Work),
            _ => None,
        }
    }

    /// How many such events a history has.
    pub fn count_in(self, history: &History) -> usize {
        let events = history.events.iter().filter(|event| match &event.kind {
            EventKind::Received(message) => {
                self == Self::Messages || self == Self::NumberedMessages && message.kind == "data"
            }
            EventKind::Monitored { .. } | EventKind::Notified { .. } => self == Self::Monitors,
            EventKind::Name { .. } => self == Self::Names,
            EventKind::Recorded { kind, .. } => self == Self::Work && kind == finished::BEGUN,
            _ => false,
        });
        events.count()
    }

    /// What has not happened in a history without such an event.
    pub const fn absence(self) -> &'static str {
        match self {
            Self::Messages => "no message was received",
            Self::NumberedMessages => "no numbered one-way message was received",
            Self::Monitors => "no process was monitored",
            Self::Names => "no global name was registered",
            Self::Work => "no work has begun",
        }
    }
}
