//! The names that a file declares, which its conditions may refer to.
//!
//! The names of nodes are not checked in a file with a matrix.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};

use crate::condition::shape::Named;
use crate::diagnostic::{nearest, suggestion};

/// The ids that a scenario declares.
#[derive(Debug, Clone, Default)]
pub struct Ids {
    /// Ids of steps.
    pub steps: BTreeSet<String>,
    /// Ids of faults.
    pub faults: BTreeSet<String>,
    /// Ids of loads.
    pub loads: BTreeSet<String>,
    /// Labels of processes, the keys of `received`; `None` accepts any key.
    pub labels: Option<BTreeSet<String>>,
}

/// All names that a condition is checked against. `None` accepts any name.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Declared<'a> {
    pub(crate) ids: &'a Ids,
    /// Names of nodes and groups, with the nodes that each stands for.
    pub(crate) nodes: Option<&'a BTreeMap<String, Vec<String>>>,
    /// Entries of `[trust]`.
    pub(crate) trusts: Option<&'a BTreeSet<String>>,
}

impl Declared<'_> {
    /// The message and the help for a name that the file does not declare; `None` if it does.
    pub(super) fn unknown(&self, named: Named, name: &str) -> Option<(String, String)> {
        let (what, plural, known) = match named {
            Named::Step => ("step", "step ids", &self.ids.steps),
            Named::Fault => ("fault", "fault ids", &self.ids.faults),
            Named::Load => ("load", "load ids", &self.ids.loads),
            Named::Process => ("process", "process ids", self.ids.labels.as_ref()?),
            Named::Trust => ("trust", "trusts", self.trusts?),
            Named::Node => return self.unknown_node(name),
        };
        if known.contains(name) {
            return None;
        }

        let before = known.range::<str, _>((Unbounded, Excluded(name)));
        let after = known.range::<str, _>((Included(name), Unbounded));
        Some((format!("unknown {what} `{name}`"), help(name, before, after, plural)))
    }

    fn unknown_node(&self, name: &str) -> Option<(String, String)> {
        let nodes = self.nodes?;
        let is_node = |(name, all): &(&String, &Vec<String>)| all.first() == Some(name);
        if nodes.get_key_value(name).is_some_and(|entry| is_node(&entry)) {
            return None;
        }

        let before = nodes.range::<str, _>((Unbounded, Excluded(name))).filter(is_node).map(|(name, _)| name);
        let after = nodes.range::<str, _>((Included(name), Unbounded)).filter(is_node).map(|(name, _)| name);
        Some((format!("unknown node `{name}`"), help(name, before, after, "nodes")))
    }
}

/// Looks only at the names that are sorted next to the wrong one, so that a mistake costs the same in a file of any size.
fn help<'a>(
    wrong: &str,
    before: impl DoubleEndedIterator<Item = &'a String>,
    after: impl Iterator<Item = &'a String>,
    plural: &str,
) -> String {
    let near = before.rev().take(NEIGHBOURS_MAX).chain(after.take(NEIGHBOURS_MAX));
    let near: BTreeSet<&str> = near.map(String::as_str).collect();
    if near.len() < NEIGHBOURS_MAX {
        return suggestion(wrong, near, plural);
    }
    match nearest(wrong, near) {
        Some(meant) => format!("did you mean `{meant}`?"),
        None => format!("it is none of the {plural} of this file"),
    }
}

/// How many names are looked at on each side.
const NEIGHBOURS_MAX: usize = 32;
