//! The nodes that run, which each observation goes through.

use std::collections::BTreeMap;

use super::backend::NodeHandle;

/// A node that has started and not ended.
#[derive(Clone)]
pub struct Running {
    /// Acts on the node.
    pub handle: NodeHandle,
    /// Whether a step or a fault has suspended it.
    pub paused: bool,
}

impl Running {
    /// The handles of these nodes, sorted by name.
    pub fn handles(nodes: &BTreeMap<String, Self>) -> Vec<NodeHandle> {
        nodes.values().map(|node| node.handle.clone()).collect()
    }

    /// The names of those that are paused.
    pub fn paused(nodes: &BTreeMap<String, Self>) -> Vec<String> {
        nodes.iter().filter(|(_, node)| node.paused).map(|(name, _)| name.clone()).collect()
    }
}
