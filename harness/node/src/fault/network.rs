//! The rules of the network as data: which datagrams they apply to, and what they do.
//!
//! The harness makes a new [`Network`] whenever a fault begins or ends, and sends it to every place that carries datagrams.
//! The [`emulator`](super::emulator) applies it.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use regatta_os::NodeIndex;
use regatta_scenario::model::{Effect, NetworkShape, PartitionShape, Path};
use serde::{Deserialize, Serialize};

/// The number of a fault, which is unique in a run.
pub type Key = u32;

/// The key of the rules in the file's `[network]`, which are no fault.
pub const OWN: Key = 0;

/// The rules in force.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Network {
    /// The addresses of nodes. They include former ones, from which datagrams may still arrive.
    pub addresses: Vec<(SocketAddr, NodeIndex)>,
    /// The rules, in the order in which they are applied.
    pub rules: Vec<Rule>,
}

/// One rule.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Rule {
    /// The fault that it belongs to.
    pub key: Key,
    /// The datagrams that it applies to.
    pub pairs: Pairs,
    /// What it does to them.
    pub effect: Effect,
}

/// The pairs of sender and receiver that a rule applies to.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant explains its fields")]
pub enum Pairs {
    /// These senders and receivers; `None` means every node.
    Path { from: Option<BTreeSet<NodeIndex>>, to: Option<BTreeSet<NodeIndex>> },
    /// Every pair with one of these nodes.
    Touching(BTreeSet<NodeIndex>),
    /// The pairs that a partition cuts.
    Across { sides: Vec<BTreeSet<NodeIndex>>, shape: PartitionShape },
    /// Every pair except these.
    Besides(BTreeSet<(NodeIndex, NodeIndex)>),
}

impl Pairs {
    /// The pairs of a path.
    pub fn path(path: &Path, index: impl Fn(&String) -> NodeIndex) -> Self {
        let nodes = |names: &Option<Vec<String>>| Some(names.as_ref()?.iter().map(&index).collect());
        Self::Path { from: nodes(&path.from), to: nodes(&path.to) }
    }

    /// Whether the rule applies to datagrams from one node to another.
    pub fn hold(&self, from: NodeIndex, to: NodeIndex) -> bool {
        match self {
            Self::Path { from: senders, to: receivers } => {
                senders.as_ref().is_none_or(|senders| senders.contains(&from))
                    && receivers.as_ref().is_none_or(|receivers| receivers.contains(&to))
            }
            Self::Touching(nodes) => nodes.contains(&from) || nodes.contains(&to),
            Self::Across { sides, shape } => {
                let side = |node| sides.iter().position(|side| side.contains(&node));
                match (side(from), side(to)) {
                    (Some(from), Some(to)) => cuts(*shape, from, to, sides.len()),
                    // A node on no side reaches all others.
                    _ => false,
                }
            }
            Self::Besides(pairs) => !pairs.contains(&(from, to)),
        }
    }
}

/// Whether a partition of this shape, with this number of sides, separates one side from another.
const fn cuts(shape: PartitionShape, from: usize, to: usize, sides: usize) -> bool {
    match shape {
        PartitionShape::Symmetric => from != to,
        PartitionShape::OneWay => from == 0 && to != 0,
        PartitionShape::Bridge => from != to && from != sides - 1 && to != sides - 1,
        PartitionShape::Ring => {
            let apart = from.abs_diff(to);
            apart > 1 && apart != sides - 1
        }
    }
}

/// The rules of a file's `[network]`.
pub fn own_rules(shape: &NetworkShape, index: impl Fn(&String) -> NodeIndex) -> Vec<Rule> {
    let one = |node| Some(BTreeSet::from([node]));
    let apart: BTreeSet<_> = shape.paths.iter().map(|(from, to, _)| (index(from), index(to))).collect();
    let rule =
        |pairs: &Pairs, effect: &Effect| Rule { key: OWN, pairs: pairs.clone(), effect: effect.clone() };
    let default = Pairs::Besides(apart);
    let mut rules: Vec<Rule> = shape.default.iter().map(|effect| rule(&default, effect)).collect();
    for (from, to, effects) in &shape.paths {
        let pairs = Pairs::Path { from: one(index(from)), to: one(index(to)) };
        rules.extend(effects.iter().map(|effect| rule(&pairs, effect)));
    }
    rules
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use regatta_scenario::{Vocabulary, load_str};

    fn across(shape: PartitionShape, sides: usize) -> Vec<(usize, usize)> {
        let pairs = Pairs::Across { sides: (0..sides).map(|side| BTreeSet::from([side])).collect(), shape };
        let all = (0..=sides).flat_map(|from| (0..=sides).map(move |to| (from, to)));
        all.filter(|(from, to)| pairs.hold(*from, *to)).collect()
    }

    #[test]
    fn each_shape_of_a_partition_cuts_what_its_name_says() {
        assert_eq!(across(PartitionShape::Symmetric, 2), [(0, 1), (1, 0)]);
        assert_eq!(across(PartitionShape::OneWay, 3), [(0, 1), (0, 2)]);
        assert_eq!(across(PartitionShape::Bridge, 3), [(0, 1), (1, 0)], "the last side hears all");
        assert_eq!(
            across(PartitionShape::Ring, 4),
            [(0, 2), (1, 3), (2, 0), (3, 1)],
            "neighbours hear each other"
        );
    }

    #[test]
    fn a_path_of_its_own_is_not_looked_at_by_the_default() {
        let text = "about = \"x\"\n[[node]]\nname = \"a\"\n[[node]]\nname = \"b\"\n[[step]]\nbarrier = true\n\
                    [network]\ndefault = { latency = \"5ms\" }\npaths = [{ from = \"a\", to = \"b\", loss = 0.5 }]\n";
        let shape = &load_str("x.toml", text, &Vocabulary::default()).expect("it is right")[0].network;
        let rules = own_rules(shape, |name| usize::from(name == "b"));
        let of = |from, to| {
            rules
                .iter()
                .filter(|rule| rule.pairs.hold(from, to))
                .map(|rule| rule.effect.clone())
                .collect::<Vec<_>>()
        };
        let latency = Effect::Latency(Duration::from_millis(5));
        assert_eq!(of(1, 0), vec![latency.clone()]);
        assert_eq!(of(0, 1), [Effect::Loss(0.5), latency], "what it leaves out is as in the default");
    }
}
