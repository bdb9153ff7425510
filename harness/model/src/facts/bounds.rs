//! What follows from the paths: by when a signal has arrived, and when a node knows what another one does.

use super::index::Facts;
use super::network::Network;
use super::node::Node;
use super::time::{MS, NEVER, SECOND, Span, Time, clear_after};
use crate::trace::Change;

impl<'a> Facts<'a> {
    /// By when a signal that was accepted at `time` has arrived, if the connection lasts that long.
    pub(crate) fn arrival(&self, from: &Node<'_>, to: &Node<'_>, time: Time) -> Time {
        if from.id == to.id {
            return time;
        }
        let Network { round_trip, is_rough, .. } = self.network;
        let path = self.network.path(from, to);

        // It may queue behind all other messages of the run, with the smallest window that a connection has then.
        let window = if is_rough || !path.disturbed.is_empty() { 2_000 } else { 4_000 };
        let resending = if is_rough { 3 * SECOND } else { 0 };
        // Beside floods it has its share of the path. Their backlogs are no excuse.
        let shares = path.bytes * (1 + path.flooders);
        let transit =
            100 * MS + resending + round_trip * (8 + shares / window) + 2 * self.network.time_for(shares);
        clear_after(&path.disturbed, time, transit)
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

    /// Whether the network of the file loses or reorders packets by itself.
    pub(crate) const fn is_rough(&self) -> bool {
        self.network.is_rough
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

    /// Whether all that two nodes send each other in the run fits into one flight, which no packet of theirs has to wait for.
    pub(crate) fn is_unhindered(&self, one: &Node<'_>, other: &Node<'_>, time: Time) -> bool {
        let path = self.network.path(one, other);
        !self.network.is_rough
            && path.bytes <= 1_500
            && path.floods.iter().all(|began| *began > time)
            && self.is_calm(one, other, Span::new(0, time))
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
