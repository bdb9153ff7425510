//! The faults of a file.

use std::ops::Range;

use super::cluster::Cluster;
use crate::dice::Dice;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// The nodes are split into two sides.
    Split,
    /// The path between two nodes is cut.
    Cut,
    OneWay,
    /// One node is cut from all others.
    Isolation,
    /// One node is cut from all but one, which reaches both sides.
    Bridge,
    /// Each path is cut by chance.
    Tangle,
    Crash,
    Pause,
    Clock,
    Loss,
    Delay,
    Damage,
    Duplicates,
    Rebind,
}

const KINDS: &[Kind] = &[
    Kind::Split,
    Kind::Split,
    Kind::Cut,
    Kind::OneWay,
    Kind::Bridge,
    Kind::Tangle,
    Kind::Crash,
    Kind::Crash,
    Kind::Pause,
    Kind::Clock,
    Kind::Loss,
    Kind::Delay,
    Kind::Delay,
    Kind::Damage,
    Kind::Duplicates,
    Kind::Rebind,
];

/// The kinds that change who reaches whom.
const LASTING: &[Kind] = &[
    Kind::Split,
    Kind::Isolation,
    Kind::Bridge,
    Kind::Bridge,
    Kind::OneWay,
    Kind::Tangle,
    Kind::Crash,
    Kind::Pause,
];

/// How long faults hold, in milliseconds: too short to be noticed, until a node is suspected, until it is down, and until its
/// names are taken over.
const HOLDS: &[(u64, u64)] = &[(5, 500), (1_500, 3_200), (4_000, 7_000), (4_000, 7_000), (11_000, 14_000)];

/// What the faults of one file are made of, and until when they hold.
pub(super) struct Faults {
    kinds: Vec<Kind>,
    holds: Vec<(u64, u64)>,
    /// Until when each node is crashed or paused. A fault of nodes needs one that runs.
    absent_until_ms: Vec<u64>,
    /// When the last fault ends.
    pub(super) until_ms: u64,
    /// Whether a path has lost packets, after which it is dialled rarely.
    pub(super) were_lossy: bool,
}

impl Faults {
    pub(super) fn draw(dice: &mut Dice, cluster: &Cluster, nodes_leave: bool) -> Self {
        let breadth = dice.pick(&[0.1, 0.2, 0.4]);
        // A node that has left has no socket to move. A crash starts it again.
        let kinds = dice.some(KINDS, breadth).into_iter();
        Self {
            kinds: kinds
                .map(|kind| if nodes_leave && kind == Kind::Rebind { Kind::Crash } else { kind })
                .collect(),
            holds: dice.some(HOLDS, 0.5),
            absent_until_ms: vec![0; cluster.nodes.len()],
            until_ms: 0,
            were_lossy: false,
        }
    }

    /// The tables of the next faults, most often between the nodes that are busy with each other.
    pub(super) fn next(
        &mut self,
        dice: &mut Dice,
        cluster: &Cluster,
        busy: (usize, usize),
        now_ms: u64,
    ) -> Vec<String> {
        let (least, most) = dice.pick(&self.holds);
        let span_ms = now_ms..now_ms + dice.within(least..=most);
        self.strike(dice.pick(&self.kinds), dice, cluster, busy, span_ms)
    }

    /// The same for a fault of any shape that holds until names have been taken over.
    pub(super) fn lasting(
        &mut self,
        dice: &mut Dice,
        cluster: &Cluster,
        busy: (usize, usize),
        now_ms: u64,
    ) -> Vec<String> {
        let span_ms = now_ms..now_ms + dice.pick(&[6_000, 12_000, 12_000]);
        self.strike(dice.pick(LASTING), dice, cluster, busy, span_ms)
    }

    fn strike(
        &mut self,
        kind: Kind,
        dice: &mut Dice,
        cluster: &Cluster,
        busy: (usize, usize),
        span_ms: Range<u64>,
    ) -> Vec<String> {
        let mut order: Vec<usize> = (0..cluster.nodes.len()).collect();
        dice.shuffle(&mut order);
        if dice.happens(0.7) {
            order.sort_by_key(|node| *node != busy.0 && *node != busy.1);
        }
        let nodes: Vec<&str> = order.iter().map(|node| cluster.nodes[*node].as_str()).collect();
        let one = nodes[0];
        let other = nodes[1];

        let is_of_nodes = matches!(kind, Kind::Crash | Kind::Pause | Kind::Clock | Kind::Rebind);
        if is_of_nodes && self.absent_until_ms[order[0]] > span_ms.start {
            return Vec::new();
        }

        let path = match dice.below(3) {
            0 => format!("from = {one:?}, to = {other:?}"),
            1 => format!("from = {one:?}"),
            _ => format!("to = {one:?}"),
        };
        let faults = match kind {
            Kind::Split => vec![split(dice, &nodes)],
            Kind::Cut => vec![format!("partition = [[{one:?}], [{other:?}]]")],
            Kind::OneWay => vec![format!("loss = 1, {path}")],
            Kind::Isolation => vec![format!("partition = [[{one:?}], {:?}]", &nodes[1..])],
            Kind::Bridge => vec![format!("partition = [[{one:?}], {:?}]", &nodes[1..2.max(nodes.len() - 1)])],
            Kind::Tangle => tangle(dice, &nodes),
            Kind::Crash => vec![format!("crash = {one:?}")],
            Kind::Pause => vec![format!("pause = {one:?}")],
            Kind::Loss => vec![format!(
                "{} = {}, {path}",
                dice.pick(&["loss", "burst-loss"]),
                dice.pick(&[0.1, 0.3, 0.6])
            )],
            Kind::Delay => vec![format!(
                "{} = \"{}ms\", {path}",
                dice.pick(&["latency", "latency", "jitter"]),
                dice.spread(50..=1_200)
            )],
            Kind::Damage => vec![format!("corrupt = {}, {path}", dice.pick(&[0.2, 1.0, 1.0]))],
            Kind::Duplicates => vec![format!("{} = 0.3, {path}", dice.pick(&["duplicate", "reorder"]))],
            // These two last.
            Kind::Clock => return vec![clock(dice, one)],
            Kind::Rebind => return vec![format!("rebind = {one:?}")],
        };

        let hold_ms = span_ms.end - span_ms.start;
        self.until_ms = self.until_ms.max(span_ms.end);
        self.were_lossy |= kind == Kind::Loss;
        if is_of_nodes {
            self.absent_until_ms[order[0]] = span_ms.end + 20;
        }
        faults.into_iter().map(|fault| format!("{fault}, hold = \"{hold_ms}ms\"")).collect()
    }

    /// The table of a fault that leaves a small part of each path, so that most of what is in flight is lost.
    pub(super) fn narrowing(&mut self, dice: &mut Dice, now_ms: u64) -> String {
        let hold_ms = dice.within(8_000..=12_000);
        self.until_ms = self.until_ms.max(now_ms + hold_ms);
        format!("bandwidth = \"{}Mbit\", hold = \"{hold_ms}ms\"", dice.pick(&[1, 1, 1, 1, 5]))
    }

    /// The tables of faults that are in force when the nodes start.
    pub(super) fn before_start(&mut self, dice: &mut Dice, cluster: &Cluster) -> Vec<String> {
        let nodes: Vec<&str> = cluster.nodes.iter().map(String::as_str).collect();
        let cuts = if dice.happens(0.5) { vec![split(dice, &nodes)] } else { tangle(dice, &nodes) };

        self.until_ms = dice.within(2_000..=14_000);
        cuts.into_iter().map(|cut| format!("{cut}, hold = \"{}ms\"", self.until_ms)).collect()
    }
}

/// Clocks stay within the 60 s of each other that confirmed names need.
pub(super) fn clock(dice: &mut Dice, node: &str) -> String {
    format!("clock = {node:?}, offset = \"{}{}s\"", dice.pick(&["-", ""]), dice.within(1..=25))
}

fn split(dice: &mut Dice, nodes: &[&str]) -> String {
    // The first node stays on one side, and the second on the other.
    let mut sides = [vec![nodes[0]], vec![nodes[1]]];
    nodes[2..].iter().for_each(|node| sides[dice.below(2)].push(node));
    format!("partition = {sides:?}")
}

fn tangle(dice: &mut Dice, nodes: &[&str]) -> Vec<String> {
    let pairs =
        nodes.iter().enumerate().flat_map(|(at, one)| nodes[at + 1..].iter().map(move |other| (one, other)));
    let cut = pairs.filter(|_| dice.happens(0.5));
    cut.map(|(one, other)| format!("partition = [[{one:?}], [{other:?}]]")).collect()
}
