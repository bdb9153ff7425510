//! What follows from the paths: by when a signal has arrived, and when a node knows what another one does.
//!
//! If a connection stays up, a signal arrives within 100 ms and eight round trips, plus the time to carry the messages
//! that may be ahead of it. Beside floods, the bound assumes an equal share of the path. After a fault that can hold
//! the signal back, this time begins only 5 s after the fault has ended. A process has read its mailbox once it has
//! been idle for 100 µs.
//!
//! On a path without faults, loss or jitter, `rules::busy` checks the delays of small messages closely.
//!
//! # What relaxes the rules
//! A file's `[network]` can lose packets at random, without any fault, and the simulator tells the model which packets
//! it lost.
//!
//! - After a lost packet, the model accepts 3 s of delay, and a slow redial. A shutdown notice, datagram or vote may be
//!   lost within the next second.
//! - After three lost packets within 4 s, one node may suspect the other or lose its connection, or a lease may not be
//!   renewed.
//! - With jitter, or after any earlier loss, a flood may be slow and delay other messages, because the congestion
//!   window is small.
//! - With more than 1,500 bytes in transit, a datagram may be lost, or `leave` may not deliver everything.
//! - A paused node may detect failures late, until one of its connections has lasted for 8 s after the pause.
//!
//! A full connection keeps a reserve for senders that have little queued. The model assumes that the reserve takes
//! messages of up to 1/64 of `queue_bytes_high`. Beside a flood of larger messages, any other message or call above
//! that size may wait for about one message from each flooding sender.

use super::index::Facts;
use super::node::Node;
use super::time::{NEVER, SECOND, Span, Time, clear_after};
use crate::trace::Change;

impl<'a> Facts<'a> {
    /// By when a signal that was accepted at `time` has arrived, if the connection lasts that long.
    pub(crate) fn arrival(&self, from: &Node<'_>, to: &Node<'_>, time: Time) -> Time {
        if from.id == to.id {
            return time;
        }
        let path = self.network.path(from, to);

        // What happens after a first, rough bound cannot delay it.
        let arrival =
            |until| clear_after(&path.disturbed, time, self.network.transit(path, Span::new(time, until)));
        arrival(arrival(NEVER))
    }

    /// By when a path has carried so many bytes from `time` on.
    pub(crate) fn carried_by(&self, from: &Node<'_>, to: &Node<'_>, time: Time, bytes: u64) -> Time {
        let path = self.network.path(from, to);
        clear_after(&path.disturbed, time, self.network.carrying(path, time, bytes))
    }

    /// By when the answer to such a signal is back.
    pub(crate) fn answer(&self, from: &Node<'_>, to: &Node<'_>, time: Time) -> Time {
        self.arrival(to, from, self.arrival(from, to, time))
    }

    /// The same as [`arrival`](Self::arrival); `None` unless the connection lasted that long.
    pub(crate) fn certain_arrival(&self, from: &Node<'_>, to: &Node<'_>, time: Time) -> Option<Time> {
        Some(self.arrival(from, to, time))
            .filter(|arrival| self.is_steady(from, to, Span::new(time, *arrival)))
    }

    /// Whether two nodes ran and had the same connection throughout a span.
    pub(crate) fn is_steady(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> bool {
        if one.id == other.id {
            return span.until < one.life.until;
        }
        one.connection_during(other.id, span).is_some() && other.connection_during(one.id, span).is_some()
    }

    /// Whether no fault concerned two nodes in a span, or shortly before it.
    pub(crate) fn is_calm(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> bool {
        !self.network.path(one, other).disturbed.iter().any(|fault| fault.overlaps(span))
    }

    /// The end of the first such span from `time` on that has this length.
    pub(crate) fn calm_for(&self, one: &Node<'_>, other: &Node<'_>, time: Time, length: Time) -> Time {
        clear_after(&self.network.path(one, other).disturbed, time, length)
    }

    pub(crate) fn cuts(&self, from: &Node<'_>, to: &Node<'_>) -> &[Span] {
        &self.network.path(from, to).cuts
    }

    /// Whether some but not all packets between two nodes were lost or late in a span.
    pub(crate) fn is_impaired(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> bool {
        let paths = [self.network.path(one, other), self.network.path(other, one)];
        paths.iter().flat_map(|path| &path.impaired).any(|fault| fault.overlaps(span))
    }

    /// How many packets between two nodes may have been lost in a span without any fault.
    pub(crate) fn losses(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> usize {
        self.network.losses(self.network.path(one, other), span)
    }

    /// Whether a span is calm for two nodes, and they lost no packet in it or in the second before it.
    pub(crate) fn is_clean(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> bool {
        let lately = Span::new(span.from.saturating_sub(SECOND), span.until);
        self.is_calm(one, other, span) && self.losses(one, other, lately) == 0
    }

    /// Whether a span is calm for two nodes, and they lost too few packets in it to miss the heartbeats or votes of two seconds.
    pub(crate) fn keep_in_touch(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> bool {
        self.is_calm(one, other, span) && self.losses(one, other, span) < 3
    }

    /// Whether QUIC may have taken packets between two nodes for lost by `time` without any fault, and so sends less at a time.
    pub(crate) fn is_throttled(&self, one: &Node<'_>, other: &Node<'_>, time: Time) -> bool {
        self.network.reorders || self.losses(one, other, Span::new(0, time)) > 0
    }

    /// The parts of a span in which `observer` certainly knows of a state that `source` has throughout the span.
    pub(crate) fn informed(&self, observer: &Node<'a>, source: &Node<'a>, span: Span) -> Vec<Span> {
        let span = Span::new(span.from, span.until.min(source.life.until));
        if observer.id == source.id {
            return vec![span];
        }

        let both = observer.connections_to(source.id).flat_map(|here| {
            source.connections_to(observer.id).map(move |there| here.within(there).within(span))
        });
        let informed = both.map(|shared| {
            // A node that has missed changes asks for them first.
            let known = self.arrival(source, observer, self.answer(source, observer, shared.from));
            Span::new(known, source.just_before(shared.until))
        });
        informed.filter(|part| part.length() > 0).collect()
    }

    /// The same, and each part until `observer` finds `source` gone: what it knows of an unreachable node stays.
    pub(crate) fn remembered(&self, observer: &Node<'a>, source: &Node<'a>, span: Span) -> Vec<Span> {
        let until = source.just_before(span.until.min(source.life.until)).min(observer.life.until);
        let losses = observer
            .events
            .iter()
            .filter(|it| it.peer == source.id && matches!(it.change, Change::Down | Change::Left));

        let prolong = |part: Span| {
            let gone =
                losses.clone().find(|it| it.at > part.from).map_or(NEVER, |it| observer.just_before(it.at));
            Span::new(part.from, part.until.max(gone.min(until)))
        };
        self.informed(observer, source, span).into_iter().map(prolong).collect()
    }

    /// Whether all that two nodes have under way in a span fits into one flight, which no packet of theirs has to wait for.
    pub(crate) fn is_unhindered(&self, one: &Node<'_>, other: &Node<'_>, span: Span) -> bool {
        let path = self.network.path(one, other);
        path.bytes(span) <= 1_500
            && path.floods.iter().all(|began| *began > span.until)
            && self.is_clean(one, other, span)
    }

    /// When the floods between two nodes began.
    pub(crate) fn floods(&self, one: &Node<'_>, other: &Node<'_>) -> &[Time] {
        &self.network.path(one, other).floods
    }

    /// How long the narrowest path takes for so many bytes; no time if none is narrow.
    pub(crate) fn time_for(&self, bytes: u64) -> Time {
        self.network.time_for(bytes)
    }

    /// The longest round trip without faults.
    pub(crate) const fn round_trip(&self) -> Time {
        self.network.round_trip
    }
}
