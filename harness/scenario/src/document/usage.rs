//! What each node has used during a load. The figures are comments in the interval log of that load.

/// The processor time and memory of one node, or of the switch between the nodes.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub struct NodeUsage {
    /// The name of the node.
    pub node: String,
    /// Its processor time for each second of the load, warm-up included.
    pub cores: f64,
    /// The most resident memory that it was seen to have. A page that several processes share counts once.
    pub memory_kib: u64,
}

impl NodeUsage {
    /// The figures of one node.
    #[must_use]
    pub const fn new(node: String, cores: f64, memory_kib: u64) -> Self {
        Self { node, cores, memory_kib }
    }

    /// The figures in an interval log.
    #[must_use]
    pub fn read(log: &str) -> Vec<Self> {
        let read = |line: &str| {
            let (cores, rest) = line.strip_prefix(LINE)?.split_once(',')?;
            let (memory_kib, node) = rest.split_once(',')?;
            Some(Self::new(node.to_owned(), cores.parse().ok()?, memory_kib.parse().ok()?))
        };
        log.lines().filter_map(read).collect()
    }

    /// The line that adds the figures to an interval log.
    #[must_use]
    pub fn log(&self) -> String {
        format!("{LINE}{:.4},{},{}\n", self.cores, self.memory_kib, self.node)
    }
}

const LINE: &str = "#Usage=";
