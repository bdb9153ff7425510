//! The network of the file, and when each path was disturbed by a fault.

use regatta_harness::history::{AppliedFault, FinishedRun};
use regatta_scenario::model::{Effect, FaultKind, NodeFault};

use super::node::Node;
use super::time::{MS, NEVER, SECOND, Span, Time, clear_after};

/// How long QUIC may take to resend what a fault has held back, on a connection that has survived it.
const RECOVERY: Time = 5 * SECOND;
/// The same for single packets that are lost.
const RESENDING: Time = 3 * SECOND;

pub(super) struct Network {
    nodes: usize,
    /// By `from * nodes + to`.
    paths: Vec<Path>,
    /// The longest round trip without faults.
    pub(super) round_trip: Time,
    /// The bytes that the narrowest path carries in a second, if one is narrow.
    pub(super) bytes_per_second: Option<u64>,
    /// Whether packets overtake each other without any fault. QUIC takes that for losses, and sends less at a time.
    pub(super) reorders: bool,
    /// Whether the network loses packets without any fault, and the harness does not know which.
    has_unknown_losses: bool,
}

/// One direction between two nodes of the file.
#[derive(Default, Clone)]
pub(super) struct Path {
    /// When no packet got through.
    pub(super) cuts: Vec<Span>,
    /// When some packets were lost or late.
    pub(super) impaired: Vec<Span>,
    /// Every fault that concerns the two nodes, in either direction, with the time to recover from it.
    pub(super) disturbed: Vec<Span>,
    /// When the network lost a packet between the two nodes without any fault, in order.
    losses: Vec<Time>,
    /// The messages between the two nodes.
    pub(super) traffic: Vec<Traffic>,
    /// When each flood between the two nodes began, in either direction. Their messages are not in `traffic`.
    pub(super) floods: Vec<Time>,
    /// The senders of all these.
    pub(super) flooders: u64,
}

/// The bytes of one operation.
#[derive(Clone, Copy)]
pub(super) struct Traffic {
    /// While they may be queued or in flight.
    pub(super) span: Span,
    pub(super) bytes: u64,
}

impl Path {
    /// The bytes that may be queued or in flight at some time of a span.
    pub(super) fn bytes(&self, span: Span) -> u64 {
        self.traffic.iter().filter(|it| it.span.overlaps(span)).map(|it| it.bytes).sum()
    }
}

impl Network {
    pub(super) fn of(run: &FinishedRun<'_>) -> Self {
        let shape = &run.scenario.network;
        let effects = || shape.default.iter().chain(shape.paths.iter().flat_map(|(.., effects)| effects));
        let delays = effects().map(|effect| match effect {
            Effect::Latency(time) | Effect::Jitter(time) => time.as_nanos() as Time,
            _ => 0,
        });
        let reorders = effects().any(|effect| matches!(effect, Effect::Jitter(_) | Effect::Reorder(_)));
        let loses = effects().any(|effect| {
            !matches!(
                effect,
                Effect::Latency(_)
                    | Effect::Jitter(_)
                    | Effect::Reorder(_)
                    | Effect::Duplicate(_)
                    | Effect::Bandwidth(_)
            )
        });
        let rates = effects().filter_map(|effect| match effect {
            Effect::Bandwidth(bits) => Some(bits.div_ceil(8)),
            _ => None,
        });

        let nodes = run.scenario.nodes.len();
        let paths = vec![Path::default(); nodes * nodes];
        let round_trip = 2 * delays.sum::<Time>() + MS;
        let mut network = Self {
            nodes,
            paths,
            round_trip,
            bytes_per_second: rates.min(),
            reorders,
            has_unknown_losses: loses && run.lost.is_none(),
        };

        for (from, to) in (0..nodes).flat_map(|from| (0..nodes).map(move |to| (from, to))) {
            run.faults.iter().for_each(|fault| network.add(run, fault, from, to));
        }
        for packet in run.lost.iter().flatten() {
            for index in network.both_ways(packet.from, packet.to) {
                network.paths[index].losses.push(packet.at.as_nanos() as Time);
            }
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

    const fn both_ways(&self, one: usize, other: usize) -> [usize; 2] {
        [one * self.nodes + other, other * self.nodes + one]
    }

    /// Adds bytes with the span in which they were sent.
    pub(super) fn add_traffic(&mut self, one: usize, other: usize, traffic: Traffic) {
        for index in self.both_ways(one, other) {
            self.paths[index].traffic.push(traffic);
        }
    }

    /// Extends the span of all traffic until it has arrived, even behind all other traffic of the run.
    pub(super) fn carry_traffic(&mut self) {
        for index in 0..self.paths.len() {
            let path = &self.paths[index];
            let transit = self.transit(path, Span::new(0, NEVER));

            let path = &mut self.paths[index];
            for traffic in &mut path.traffic {
                traffic.span.until = clear_after(&path.disturbed, traffic.span.until, transit);
            }
        }
    }

    /// The longest time without faults that a signal takes which is under way only within a span.
    pub(super) fn transit(&self, path: &Path, span: Span) -> Time {
        let lately = Span::new(span.from.saturating_sub(RESENDING), span.until);
        let resending = if self.losses(path, lately) > 0 { RESENDING } else { 0 };

        // Beside floods it has its share of the path. Their backlogs are no excuse.
        let shares = path.bytes(span) * (1 + path.flooders);
        100 * MS + resending + 8 * self.round_trip + self.carrying(path, span.until, shares)
    }

    /// The longest time without faults that a path takes for so many bytes, up to `time`.
    pub(super) fn carrying(&self, path: &Path, time: Time, bytes: u64) -> Time {
        // A connection that has lost packets may keep its smallest window.
        let has_lost = self.reorders
            || self.losses(path, Span::new(0, time)) > 0
            || path.disturbed.iter().any(|fault| fault.from <= time);
        let window = if has_lost { 2_000 } else { 4_000 };

        self.round_trip * (bytes / window) + 2 * self.time_for(bytes)
    }

    /// How many packets a path may have lost in a span without any fault.
    pub(super) fn losses(&self, path: &Path, span: Span) -> usize {
        if self.has_unknown_losses {
            return usize::MAX;
        }
        let before = path.losses.partition_point(|at| *at < span.from);
        path.losses[before..].partition_point(|at| *at <= span.until)
    }

    pub(super) fn add_flood(&mut self, one: usize, other: usize, from: Time, senders: u8) {
        for index in self.both_ways(one, other) {
            self.paths[index].floods.push(from);
            self.paths[index].flooders += u64::from(senders);
        }
    }

    /// How long the narrowest path takes for so many bytes.
    pub(super) fn time_for(&self, bytes: u64) -> Time {
        self.bytes_per_second.map_or(0, |rate| bytes.saturating_mul(SECOND) / rate.max(1))
    }

    pub(super) fn path(&self, from: &Node<'_>, to: &Node<'_>) -> &Path {
        &self.paths[from.index * self.nodes + to.index]
    }
}

pub(super) fn span_of(fault: &AppliedFault) -> Span {
    Span::new(fault.started.as_nanos() as Time, fault.ended.map_or(NEVER, |ended| ended.as_nanos() as Time))
}
