//! The life of a running node: it finds its cluster, becomes ready, keeps up with its files, and leaves.
//!
//! | File | Its one job |
//! |---|---|
//! | `discovery`, `lookup` | sources of the first nodes to connect to; their calls that block |
//! | `search` | asks each source again and again, and dials |
//! | `readiness` | whether the node can serve, and why not |
//! | `rejoin` | brings a client back after it has lost the last member |
//! | `reload` | replaces the identity or the ACL |
//! | `audit` | reports an audit log that cannot be written |
//! | `socket` | watches a receive buffer that the system has capped |
//! | `leave` | hands the work over, and leaves |

pub(super) mod audit;
pub(super) mod discovery;
pub(super) mod leave;
pub(super) mod lookup;
pub(super) mod readiness;
pub(super) mod rejoin;
pub(super) mod reload;
pub(super) mod search;
pub(super) mod socket;
