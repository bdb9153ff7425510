//! The first processes by some measure, found in one scan.

use std::cell::Cell;
use std::cmp::Reverse;

use prost::Enumeration;
use regatta_proto::id::Name;
use rustc_hash::FxHashMap;

use super::process::{Activity, Observed};
use crate::actor::cell::ProcessCell;
use crate::actor::runtime::Runtime;

/// Which processes come first in a list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum ProcessOrder {
    /// The oldest.
    Age = 0,
    /// Those with the longest mailboxes.
    Mailbox = 1,
    /// Those that have received the most messages.
    Messages = 2,
    /// The largest.
    Memory = 3,
    /// Those that have waited longest for the reply to a call.
    Call = 4,
}

/// Which processes a list has, and in which order.
pub(crate) struct Selection<'a> {
    pub(crate) order: ProcessOrder,
    /// Only those whose label, initial call or one of whose names contains this text.
    pub(crate) text: &'a str,
    /// Only those that do this.
    pub(crate) activity: Option<Activity>,
    /// Only those behind this place.
    pub(crate) after: Option<Place>,
    /// Messages count from here.
    pub(crate) since: &'a MessageCounts,
}

/// A place in a list. The smallest comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Place {
    /// What the list is sorted by.
    pub(crate) key: Reverse<u64>,
    pub(crate) serial: u64,
}

/// How many messages each process had received at some moment. The default stands for the start of each.
#[derive(Default)]
pub(crate) struct MessageCounts(FxHashMap<u64, u64>);

impl MessageCounts {
    /// The messages that a process has received since.
    pub(crate) fn since(&self, process: &Observed) -> u64 {
        self.since_in(&process.0)
    }

    fn since_in(&self, cell: &ProcessCell) -> u64 {
        let before = self.0.get(&cell.serial()).copied().unwrap_or(0);
        cell.own.handled.count().saturating_sub(before)
    }
}

impl Runtime {
    /// How many messages each process has received by now.
    pub(crate) fn message_counts(&self) -> MessageCounts {
        let mut counts = FxHashMap::default();
        self.inner.table.scan(|_, cell| cell.own.handled.count() > 0, &mut |cell| {
            counts.insert(cell.serial(), cell.own.handled.count());
        });
        MessageCounts(counts)
    }

    /// The first `count` processes of a list, at least one. Most of the others are ruled out without taking their locks.
    pub(crate) fn first_processes(&self, selection: &Selection<'_>, count: usize) -> Vec<(Place, Observed)> {
        let Selection { order, text, activity, after, .. } = *selection;
        let place = |key, serial| Place { key: Reverse(key), serial };
        if order == ProcessOrder::Age && text.is_empty() && activity.is_none() {
            let cells = self.inner.table.page(after.map_or(0, |after| after.serial), count);
            return cells.into_iter().map(|cell| (place(0, cell.serial()), Observed(cell))).collect();
        }

        let mut first: Vec<(Place, Observed)> = Vec::new();
        let last = Cell::new(place(0, u64::MAX));
        let may_belong = |serial, cell: &ProcessCell| {
            place(selection.key_at_most(cell), serial) < last.get()
                && activity.is_none_or(|activity| activity == Activity::of(cell))
        };
        self.inner.table.scan(may_belong, &mut |cell| {
            let place = place(selection.key(&cell), cell.serial());
            if Some(place) > after && place < last.get() && mentions(&cell, text) {
                first.insert(first.partition_point(|(other, _)| *other < place), (place, Observed(cell)));
                first.truncate(count);
                last.set(first.get(count - 1).map_or(last.get(), |(place, _)| *place));
            }
        });
        first
    }
}

impl Selection<'_> {
    fn key(&self, cell: &ProcessCell) -> u64 {
        match self.order {
            ProcessOrder::Memory => cell.memory_with(cell.lock().mailbox.depth(&cell.own.handled)),
            _ => self.key_at_most(cell),
        }
    }

    /// An upper bound of the key that needs no lock.
    fn key_at_most(&self, cell: &ProcessCell) -> u64 {
        match self.order {
            ProcessOrder::Age => 0,
            ProcessOrder::Mailbox => cell.depth(),
            ProcessOrder::Messages => self.since.since_in(cell),
            ProcessOrder::Memory if cell.depth() > 0 => u64::MAX,
            ProcessOrder::Memory => cell.memory_with((0, 0)),
            ProcessOrder::Call => cell.own.calling.since().map_or(0, |since| u64::MAX - since),
        }
    }
}

/// Whether the label, a name or the initial call of a process contains `text`.
fn mentions(cell: &ProcessCell, text: &str) -> bool {
    (cell.meta.initial_call)().contains(text)
        || cell.lock().relations_if_any().is_some_and(|my| {
            my.names.iter().map(Name::as_str).chain(my.label.as_deref()).any(|name| name.contains(text))
        })
}
