//! Who a peer is.

use std::fmt;

use crate::id::NodeName;

/// Who a peer is, as its certificate proves. Displayed as in an ACL: `node/london`, `operator/alice` or `shared`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// A node, or a client that uses the node's certificate.
    Node(NodeName),
    /// An operator, which can connect only as a client.
    Operator(NodeName),
    /// Any holder of the cluster's shared key.
    Shared,
}

impl Principal {
    pub(crate) fn node_name(self) -> Option<NodeName> {
        if let Self::Node(name) = self { Some(name) } else { None }
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(name) => write!(f, "node/{name}"),
            Self::Operator(name) => write!(f, "operator/{name}"),
            Self::Shared => f.write_str("shared"),
        }
    }
}
