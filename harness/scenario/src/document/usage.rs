//! What each node has used during a load.

/// The processor time and memory of one node, or of the switch between the nodes.
#[derive(Debug, Clone, PartialEq)]
pub struct NodeUsage {
    /// The name of the node.
    pub node: String,
    /// Its processor time for each second of the load, warm-up included.
    pub cores: f64,
    /// The most resident memory that it was seen to have. A page that several processes share counts once.
    pub memory_kib: u64,
}
