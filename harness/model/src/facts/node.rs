//! One start of a node: its connections as it reported them, and what it knew.

use std::collections::BTreeMap;
use std::fmt;

use regatta::{Incarnation, Pid};
use regatta_scenario::model;

use super::time::{MOMENT, NEVER, SECOND, Span, Time, Timeline, clear_after, clear_before};
use crate::trace::{Change, Counters, Evidence, Group, Meter, Owner, Sight, View};

/// The factor of the timeouts is at most 8, and falls by one in each second.
const PATIENT_FOR: Time = 8 * SECOND;

pub(crate) struct Node<'a> {
    pub(crate) id: Incarnation,
    pub(crate) file: &'a model::Node,
    /// Its place among the nodes of the file.
    pub(super) index: usize,
    /// Until it was killed, began to leave, or the history ends. Nothing is asked of it afterwards.
    pub(crate) life: Span,
    /// When it was killed.
    pub(crate) killed: Option<Time>,
    pub(crate) pauses: Vec<Span>,
    /// Those of them in which it stood still throughout. Others have first waited for the node to start.
    pub(crate) stalls: Vec<Span>,
    pub(crate) events: Vec<PeerEvent>,
    pub(crate) connections: Vec<Connection>,

    pub(crate) names: Timeline<BTreeMap<String, Owner>>,
    pub(crate) misnamed: Timeline<Vec<String>>,
    pub(crate) groups: Timeline<Groups>,
    pub(crate) members: Timeline<Vec<(Pid, Change)>>,
    pub(crate) view: Timeline<View>,
    pub(crate) ready: Timeline<bool>,
    pub(crate) counters: Timeline<Counters>,
    pub(crate) leases_lost: u64,
    pub(crate) pattern_leases: u64,
    pub(crate) meters: Vec<(Time, Meter)>,
}

pub(crate) struct PeerEvent {
    pub(crate) at: Time,
    pub(crate) peer: Incarnation,
    pub(crate) name: String,
    pub(crate) change: Change,
    pub(crate) evidence: Option<Evidence>,
}

pub(crate) struct Connection {
    pub(crate) peer: Incarnation,
    pub(crate) name: String,
    pub(crate) span: Span,
}

pub(crate) struct Groups {
    pub(crate) listed: Vec<(Group, Pid)>,
    pub(crate) told: Vec<(Group, Pid)>,
}

impl<'a> Node<'a> {
    pub(super) fn new(id: Incarnation, file: &'a model::Node, index: usize, life: Span) -> Self {
        Self {
            id,
            file,
            index,
            life,
            killed: None,
            pauses: Vec::new(),
            stalls: Vec::new(),
            events: Vec::new(),
            connections: Vec::new(),
            names: Timeline::default(),
            misnamed: Timeline::default(),
            groups: Timeline::default(),
            members: Timeline::default(),
            view: Timeline::default(),
            ready: Timeline::default(),
            counters: Timeline::default(),
            leases_lost: 0,
            pattern_leases: 0,
            meters: Vec::new(),
        }
    }

    pub(super) fn add_event(&mut self, event: PeerEvent) {
        if !matches!(event.change, Change::Suspect | Change::Trusted) {
            let open =
                self.connections.iter_mut().filter(|it| it.peer == event.peer && it.span.until == NEVER);
            open.for_each(|connection| connection.span.until = event.at);
        }
        if event.change == Change::Up {
            let span = Span::new(event.at, NEVER);
            self.connections.push(Connection { peer: event.peer, name: event.name.clone(), span });
        }
        self.events.push(event);
    }

    pub(super) fn add_sight(&mut self, at: Time, sight: Sight) {
        match sight {
            Sight::Names(names) => self.names.set(at, names),
            Sight::Misnamed(names) => self.misnamed.set(at, names),
            Sight::Groups { listed, told } => self.groups.set(at, Groups { listed, told }),
            Sight::Members(members) => self.members.set(at, members),
            Sight::View(view) => self.view.set(at, view),
            Sight::Counters(counters) => self.counters.set(at, counters),
            Sight::LeasesLost(count) => self.leases_lost = count,
            Sight::PatternLeases(count) => self.pattern_leases = count,
            Sight::Meters(meters) => self.meters.extend(meters.into_iter().map(|meter| (at, meter))),
            Sight::Ready(is_ready) => self.ready.set(at, is_ready),
        }
    }

    /// How the trace names it.
    pub(crate) const fn pid(&self) -> Pid {
        Pid::new(self.id, 0)
    }

    /// Whether it is a full member: it votes, and keeps a connection to every other one.
    pub(crate) const fn is_full(&self) -> bool {
        self.file.connect_all && !self.file.hidden
    }

    /// By when it has run for `length` without a pause.
    pub(crate) fn after(&self, time: Time, length: Time) -> Time {
        clear_after(&self.pauses, time, length)
    }

    /// The earliest time of something whose effect on this node was recorded at `time`.
    pub(crate) fn just_before(&self, time: Time) -> Time {
        clear_before(&self.pauses, time, MOMENT)
    }

    /// The latest time at which the effect of something on this node is recorded.
    pub(crate) fn just_after(&self, time: Time) -> Time {
        self.after(time, MOMENT)
    }

    /// A span, with the time around it in which the order of events on this node is not known.
    pub(crate) fn around(&self, span: Span) -> Span {
        Span::new(self.just_before(span.from), self.just_after(span.until))
    }

    /// Whether something that is recorded for this span has lasted longer than it takes to record a change.
    pub(crate) fn lasts(&self, span: Span) -> bool {
        self.just_after(span.from) < span.until.min(self.life.until)
    }

    pub(crate) fn was_paused(&self, span: Span) -> bool {
        self.pauses.iter().any(|pause| pause.overlaps(span))
    }

    /// Whether a pause may have lengthened its timeouts in a span. They shrink again with its heartbeats, which need a peer.
    pub(crate) fn may_be_patient(&self, span: Span) -> bool {
        self.pauses.iter().filter(|pause| pause.from <= span.until && pause.until >= self.life.from).any(
            |pause| {
                let since = Span::new(pause.until, span.from);
                self.connections.iter().all(|it| it.span.within(since).length() < PATIENT_FOR)
            },
        )
    }

    pub(crate) fn connections_to(&self, peer: Incarnation) -> impl Iterator<Item = Span> {
        self.connections.iter().filter(move |it| it.peer == peer).map(|it| it.span)
    }

    /// The connection to a peer that it certainly had throughout a span.
    pub(crate) fn connection_during(&self, peer: Incarnation, span: Span) -> Option<Span> {
        let span = self.around(span);
        self.connections_to(peer).find(|connection| connection.covers(span))
    }

    /// Whether it may have had a connection to a peer at any time of a span.
    pub(crate) fn may_be_connected(&self, peer: Incarnation, span: Span) -> bool {
        let span = self.around(span);
        span.until >= self.life.until || self.connections_to(peer).any(|connection| connection.overlaps(span))
    }

    /// What it has reported of a peer, as it changes.
    pub(crate) fn verdicts(&self, peer: Incarnation) -> Timeline<Change> {
        let mut verdicts = Timeline::default();
        self.events
            .iter()
            .filter(|it| it.peer == peer)
            .for_each(|event| verdicts.set(event.at, event.change));
        verdicts
    }

    /// Whether it certainly knew at `time` that a peer has restarted: it was connected to it, and then to its successor.
    pub(crate) fn knows_restart(&self, peer: Incarnation, time: Time) -> bool {
        let Some(old) = self.connections.iter().find(|it| it.peer == peer) else { return false };
        let is_successor = |new: &&Connection| new.name == old.name && new.peer > peer;
        self.connections.iter().filter(is_successor).any(|new| new.span.from < self.just_before(time))
    }
}

impl fmt::Display for Node<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.file.name)
    }
}
