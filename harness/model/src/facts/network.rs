//! The network of the file, and when each path was disturbed by a fault.

use regatta_harness::history::{AppliedFault, FinishedRun};
use regatta_harness::scenario::model::{Effect, FaultKind, NodeFault};

use super::node::Node;
use super::time::{MS, NEVER, SECOND, Span, Time};

/// How long QUIC may take to resend what a fault has held back, on a connection that has survived it.
const RECOVERY: Time = 5 * SECOND;

pub(super) struct Network {
    nodes: usize,
    /// By `from * nodes + to`.
    paths: Vec<Path>,
    /// The longest round trip without faults.
    pub(super) round_trip: Time,
    /// The bytes that the narrowest path carries in a second, if one is narrow.
    pub(super) bytes_per_second: Option<u64>,
    /// Whether packets are lost or overtaken without any fault.
    pub(super) is_rough: bool,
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
    /// The bytes of all messages between the two nodes.
    pub(super) bytes: u64,
    /// When each flood between the two nodes began, in either direction. Their messages are not in `bytes`.
    pub(super) floods: Vec<Time>,
    /// The senders of all these.
    pub(super) flooders: u64,
}

impl Network {
    pub(super) fn of(run: &FinishedRun<'_>) -> Self {
        let shape = &run.scenario.network;
        let effects = || shape.default.iter().chain(shape.paths.iter().flat_map(|(.., effects)| effects));
        let delays = effects().map(|effect| match effect {
            Effect::Latency(time) | Effect::Jitter(time) => time.as_nanos() as Time,
            _ => 0,
        });
        let is_rough = effects().any(|effect| {
            !matches!(effect, Effect::Latency(_) | Effect::Duplicate(_) | Effect::Bandwidth(_))
        });
        let rates = effects().filter_map(|effect| match effect {
            Effect::Bandwidth(bits) => Some(bits.div_ceil(8)),
            _ => None,
        });

        let nodes = run.scenario.nodes.len();
        let paths = vec![Path::default(); nodes * nodes];
        let round_trip = 2 * delays.sum::<Time>() + MS;
        let mut network = Self { nodes, paths, round_trip, bytes_per_second: rates.min(), is_rough };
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

    pub(super) fn add_flood(&mut self, one: usize, other: usize, from: Time, senders: u8) {
        for index in [one * self.nodes + other, other * self.nodes + one] {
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
