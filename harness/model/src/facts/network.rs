//! What the faults and the network of the file allow: when a path was disturbed, and by when a signal has arrived.

use regatta_harness::history::{AppliedFault, FinishedRun};
use regatta_harness::scenario::model::{Effect, FaultKind, NodeFault};

use super::index::Facts;
use super::node::Node;
use super::time::{MS, NEVER, SECOND, Span, Time, clear_after};

/// How long QUIC may take to resend what a fault has held back, on a connection that has survived it.
const RECOVERY: Time = 5 * SECOND;

pub(super) struct Network {
    nodes: usize,
    /// By `from * nodes + to`.
    paths: Vec<Path>,
    /// The longest round trip without faults.
    round_trip: Time,
    /// Whether packets are lost or overtaken without any fault.
    is_rough: bool,
}

/// One direction between two nodes of the file.
#[derive(Default, Clone)]
struct Path {
    /// When no packet got through.
    cuts: Vec<Span>,
    /// When some packets were lost or late.
    impaired: Vec<Span>,
    /// Every fault that concerns the two nodes, in either direction, with the time to recover from it.
    disturbed: Vec<Span>,
    /// The bytes of all messages between the two nodes.
    bytes: u64,
}

impl Network {
    pub(super) fn of(run: &FinishedRun<'_>) -> Self {
        let shape = &run.scenario.network;
        let effects = || shape.default.iter().chain(shape.paths.iter().flat_map(|(.., effects)| effects));
        let delays = effects().map(|effect| match effect {
            Effect::Latency(time) | Effect::Jitter(time) => time.as_nanos() as Time,
            _ => 0,
        });
        let is_rough = effects().any(|effect| !matches!(effect, Effect::Latency(_) | Effect::Duplicate(_)));

        let nodes = run.scenario.nodes.len();
        let paths = vec![Path::default(); nodes * nodes];
        let mut network = Self { nodes, paths, round_trip: 2 * delays.sum::<Time>() + MS, is_rough };
        for (from, to) in (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to))) {
            run.faults.iter().for_each(|fault| network.add(run, fault, from, to));
        }
        network
    }

    fn add(&mut self, run: &FinishedRun<'_>, fault: &AppliedFault, from: usize, to: usize) {
        let span = span_of(fault);
        let path = &mut self.paths[from * self.nodes + to];
        let strikes = |node: usize| fault.fault.kind.nodes().contains(&run.scenario.nodes[node].name);

        let disturbs = match &fault.fault.kind {
            FaultKind::Packets(Effect::Duplicate(_), _)
            | FaultKind::Nodes(NodeFault::Clock { .. } | NodeFault::Crash, _) => false,
            FaultKind::Nodes(..) => strikes(from) || strikes(to),
            kind => {
                let is_total = match kind {
                    FaultKind::Packets(Effect::Loss(share) | Effect::Corrupt(share), _) => *share >= 1.0,
                    other => !matches!(other, FaultKind::Packets(..)),
                };
                if fault.meets(from, to) && is_total {
                    path.cuts.push(span);
                } else if fault.meets(from, to) {
                    path.impaired.push(span);
                }
                fault.meets(from, to) || fault.meets(to, from)
            }
        };
        if disturbs {
            path.disturbed.push(Span::new(span.from, span.until + RECOVERY));
        }
    }

    pub(super) fn add_bytes(&mut self, one: usize, other: usize, bytes: usize) {
        self.paths[one * self.nodes + other].bytes += bytes as u64;
        self.paths[other * self.nodes + one].bytes += bytes as u64;
    }

    fn path(&self, from: &Node<'_>, to: &Node<'_>) -> &Path {
        &self.paths[from.index * self.nodes + to.index]
    }
}

pub(super) fn span_of(fault: &AppliedFault) -> Span {
    Span::new(fault.started.as_nanos() as Time, fault.ended.map_or(NEVER, |ended| ended.as_nanos() as Time))
}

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
        let transit = 100 * MS + resending + round_trip * (8 + path.bytes / window);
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
}
