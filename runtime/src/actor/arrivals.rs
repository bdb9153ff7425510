//! When the entries of a mailbox arrived, and from whom.
//!
//! Reading the clock for every message would double the cost of a send. So an arrival is noted only if the message is
//! likely to wait. For the other entries, the next note is a lower bound of their age.

use std::collections::VecDeque;

use regatta_proto::id::Pid;

use super::cell::{ProcessCell, SELECTIVE, State};
use super::message_kind::Summary;

/// With this many notes, only the [sampled](super::mailbox::Mailbox::is_sampled) arrivals are added.
const DENSE_MAX: usize = 32;

/// The notes of one mailbox, oldest first.
#[derive(Default)]
pub(super) struct Arrivals {
    notes: VecDeque<Note>,
    /// Entries that the mailbox has evicted. Its own counters leave them out.
    pub(super) evicted: u64,
}

struct Note {
    /// How many entries were pushed before this one.
    index: u64,
    /// The age of the runtime, in nanoseconds.
    at: u64,
    /// `None` if the entry arrived earlier, and was only seen at that time.
    entry: Option<Summary<'static>>,
}

/// An entry of a mailbox.
pub(crate) struct Waiting<'a> {
    /// From 1.
    pub(crate) position: u64,
    pub(crate) summary: Summary<'a>,
    /// It has waited at least this long.
    pub(crate) waited_ns: u64,
}

impl State {
    /// Notes that the last entry has just arrived from `from`, or without a sender that it is there by now.
    pub(super) fn note_arrival(&mut self, cell: &ProcessCell, from: Option<Pid>) {
        let entry = from.and(self.mailbox.inbox().back()).map(|last| {
            let Summary { kind, bytes, .. } = last.summary();
            Summary { kind, from, bytes, payload: &[], is_cbor: false }
        });
        let (pushed, is_sampled) = (self.mailbox.pushed(), self.mailbox.is_sampled());
        let Some(relations) = self.relations_mut() else { return };
        let Arrivals { notes, evicted } = &mut **relations.arrivals.get_or_insert_default();
        let (first, index) = (cell.own.handled.count() + *evicted, pushed - 1 + *evicted);
        while notes.pop_front_if(|note| note.index < first).is_some() {}
        if notes.is_empty() {
            notes.shrink_to(DENSE_MAX);
        }
        let distance = if notes.len() < DENSE_MAX { 1 } else { DENSE_MAX as u64 };
        if (distance == 1 || is_sampled) && notes.back().is_none_or(|last| last.index + distance <= index) {
            notes.push_back(Note { index, at: cell.runtime().age(), entry });
        }
    }
}

impl ProcessCell {
    /// Calls `visit` with the first `max` entries that can be seen. Returns how long the oldest has waited at least.
    ///
    /// Of the entries in the receiver's own queue, only those with a note can be seen.
    pub(crate) fn waiting(&self, max: usize, visit: &mut dyn FnMut(Waiting<'_>)) -> u64 {
        let mut state = self.lock();
        let handled = self.own.handled.count();
        if state.mailbox.pushed() <= handled {
            return 0;
        }
        state.note_arrival(self, None);
        let arrivals = state.relations().ok().flatten().and_then(|my| my.arrivals.as_deref());
        let Some(Arrivals { notes, evicted }) = arrivals else { return 0 };
        let (inbox, now) = (state.mailbox.inbox(), self.runtime().age());
        let inbox_start = state.mailbox.pushed() + evicted - inbox.len() as u64;
        let age = |note: Option<&Note>| note.map_or(0, |note| now.saturating_sub(note.at));

        // After a selective receive, a note may belong to an entry that was handled out of turn.
        let taken = notes.iter().take_while(|note| note.index < inbox_start && !self.has(SELECTIVE));
        let taken = taken.filter_map(|note| Some((note.index, note.entry?)));
        let others = (inbox_start..).zip(inbox.iter().map(|entry| entry.summary()));
        for (index, mut summary) in taken.chain(others).take(max) {
            let note = notes.get(notes.partition_point(|note| note.index < index));
            summary.from =
                summary.from.or(note.filter(|note| note.index == index).and_then(|note| note.entry?.from));
            visit(Waiting { position: index + 1 - handled - evicted, summary, waited_ns: age(note) });
        }
        age(notes.front())
    }
}
