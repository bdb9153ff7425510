//! The narrow paths of a file, and the floods that fill them.

use super::cluster::{Cluster, Paths, Role};
use crate::dice::Dice;
use crate::trace::{Act, FLOOD_SETTLES_MS, Flood, How, Via};

/// How long a flood goes on after it has settled.
pub(super) const MEASURED_MS: u64 = 1_500;
/// A file with floods costs as much as several others.
const CHANCE: f64 = 0.08;

pub(super) struct Floods {
    dice: Dice,
    pub(super) paths: Paths,
    /// The node that floods, and the one that it floods.
    ends: (usize, usize),
}

impl Floods {
    /// `None` for most seeds.
    pub(super) fn draw(seed: u64) -> Option<Self> {
        let mut dice = Dice::apart(seed, "floods");
        let mbit = dice.pick(&[10, 10, 10, 20, 50]);
        let paths = if dice.happens(0.25) { Paths::Long } else { Paths::Narrow { mbit } };
        dice.happens(CHANCE).then_some(Self { dice, paths, ends: (0, 1) })
    }

    /// The acts that take a lease and start a flood, and often a second one: beside it, against it, or to another node.
    pub(super) fn begin<'c>(&mut self, cluster: &'c Cluster) -> Vec<(&'c Role, Act)> {
        let mut nodes: Vec<usize> = (0..cluster.nodes.len()).collect();
        self.dice.shuffle(&mut nodes);
        let one = nodes[0];
        let other = nodes[1];
        let last = nodes[nodes.len() - 1];
        self.ends = (one, other);

        let second = self.dice.pick(&[None, None, Some((one, other)), Some((other, one)), Some((one, last))]);
        // The first role of each node is a player.
        let pairs = [self.ends]
            .into_iter()
            .chain(second)
            .map(|(from, to)| (&cluster.roles[from], &cluster.roles[to]));

        let lease = Act::Confirm { name: "confirmed-x".to_owned(), timeout_ms: None };
        let mut acts = vec![(&cluster.roles[one], lease)];
        acts.extend(pairs.clone().map(|(_, to)| (to, Act::Sink)));
        acts.extend(pairs.map(|(from, to)| (from, self.flood(to, cluster))));
        acts
    }

    /// A small message on the path of the first flood.
    pub(super) fn beside<'c>(&mut self, cluster: &'c Cluster) -> (&'c Role, Act) {
        let (one, other) = self.ends;
        let (from, to) = if self.dice.happens(0.7) { (one, other) } else { (other, one) };
        let how = self.dice.pick(&[How::Plain, How::Try, How::Acked, How::Unordered]);

        let to = cluster.roles[to].name.clone();
        let bytes = self.dice.pick(&[0, 0, 300]);
        (&cluster.roles[from], Act::Send { to, via: Via::Pid, how, bytes, more: 0, timeout_ms: None })
    }

    fn flood(&mut self, to: &Role, cluster: &Cluster) -> Act {
        let bytes = self.dice.pick(&[400, 1_024, 12_000, 70_000, 1 << 20, 1 << 20]);
        // The fewer streams carry what is lost when a path narrows, the more each has to send again.
        let senders =
            self.dice.pick(if self.paths == Paths::Long { &[1, 1, 1, 1, 5] } else { &[1, 1, 2, 5, 17] });

        Act::Flood(Flood {
            to: to.name.clone(),
            senders,
            bytes: bytes.min(cluster.message_bytes_max.unwrap_or(bytes)),
            ms: (FLOOD_SETTLES_MS + MEASURED_MS) as u16,
            unordered: self.dice.happens(0.2),
        })
    }
}
