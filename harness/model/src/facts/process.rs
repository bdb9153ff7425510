//! One process: its life, what it received, and when it was too busy to receive.

use std::fmt;

use regatta::{ExitReason, Pid};

use super::time::{MOMENT, Span, Time, Timeline, clear_after, clear_before};
use crate::trace::{Entry, Kind, Mailbox, OpId};

pub(crate) struct Process {
    pub(crate) pid: Pid,
    pub(crate) role: String,
    /// How many processes have played the role before it.
    pub(super) predecessors: usize,
    pub(crate) kind: Kind,
    pub(crate) mailbox: Option<Mailbox>,
    /// While it certainly ran, and its node too. Nothing is asked of it afterwards.
    pub(crate) life: Span,
    /// When `join` returned, and with what. Its end began at `life.until` or later.
    pub(crate) end: Option<(Time, ExitReason)>,
    pub(crate) got: Vec<(Time, Entry)>,
    pub(crate) traps: Timeline<bool>,
    /// When it did not read its mailbox.
    pub(super) busy: Vec<Span>,
}

impl Process {
    /// By when it has received what is in its mailbox at `time`; `None` if it did not live to do so.
    pub(crate) fn has_read(&self, time: Time) -> Option<Time> {
        Some(clear_after(&self.busy, time, MOMENT)).filter(|read| *read < self.life.until)
    }

    /// The earliest arrival of an entry that it received at `time`.
    pub(crate) fn earliest_arrival(&self, time: Time) -> Time {
        clear_before(&self.busy, time, MOMENT)
    }

    /// When it first received the message of an operation.
    pub(crate) fn got_message(&self, wanted: OpId) -> Option<Time> {
        self.messages().find(|(_, op)| *op == wanted).map(|(at, _)| at)
    }

    pub(crate) fn messages(&self) -> impl Iterator<Item = (Time, OpId)> {
        self.got.iter().filter_map(|(at, entry)| match entry {
            Entry::Message { op, .. } => Some((*at, *op)),
            _ => None,
        })
    }

    /// Whether it has ended with this reason, or may have begun to, by `time`.
    pub(crate) fn ended_with(&self, reason: &ExitReason, time: Time) -> bool {
        // An end in the last moment of a node is not recorded.
        self.life.until <= time && self.end.as_ref().is_none_or(|(_, its)| its == reason)
    }

    /// Whether it trapped exits at some time of a span, or with `false`, did not.
    pub(crate) fn sometimes_traps(&self, traps: bool, span: Span) -> bool {
        self.traps.during(span).any(|(_, its)| *its == traps)
    }
}

/// `b` for the first process of a role, then `b#2` and so on.
impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.predecessors {
            0 => write!(f, "`{}`", self.role),
            earlier => write!(f, "`{}#{}`", self.role, earlier + 1),
        }
    }
}
