//! The patterns of a file, and the restart of a node beside them.

use super::cluster::{Cluster, Role};
use crate::dice::Dice;
use crate::trace::{Act, Combination, Pattern};

pub(super) struct Patterns(Dice);

impl Patterns {
    /// One file in five has patterns.
    pub(super) fn draw(seed: u64) -> Option<Self> {
        let mut dice = Dice::apart(seed, "patterns");
        dice.happens(0.2).then_some(Self(dice))
    }

    /// A few patterns that begin together, each with the role that starts it.
    pub(super) fn next<'c>(&mut self, cluster: &'c Cluster) -> Vec<(&'c Role, Act)> {
        (0..self.0.within(1..=3)).map(|_| (self.role(cluster), self.combination(cluster))).collect()
    }

    /// A role whose node is to restart, and how that node ends unless it just crashes.
    pub(super) fn restart<'c>(&mut self, cluster: &'c Cluster) -> (&'c Role, Option<Act>) {
        let ways = [
            None,
            Some(Act::Leave { timeout_ms: Some(1_000), runtime_first: false }),
            Some(Act::Leave { timeout_ms: None, runtime_first: true }),
        ];
        (self.role(cluster), self.0.pick(&ways))
    }

    /// The first role of any node.
    fn role<'c>(&mut self, cluster: &'c Cluster) -> &'c Role {
        &cluster.roles[self.0.below(cluster.nodes.len())]
    }

    fn combination(&mut self, cluster: &Cluster) -> Act {
        Act::Combine(Combination {
            pattern: self.0.pick(&[Pattern::ALL, &[Pattern::RemoteChild]].concat()),
            on: (0..self.0.within(1..=3)).map(|_| self.role(cluster).name.clone()).collect(),
            callers: self.0.pick(&[1, 2, 3, 5, 20]),
            more: 0,
            seed: self.0.within(0..=999_999),
        })
    }
}
