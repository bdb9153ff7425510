//! The life of a running node: how it finds its cluster, and keeps up with its files.
//!
//! | File | Its one job |
//! |---|---|
//! | `discovery` | finds the first nodes to connect to |
//! | `rejoin` | brings a client back after it has lost the last member |
//! | `reload` | replaces the identity or the ACL |
//! | `socket` | watches a receive buffer that the system has capped |

pub mod discovery;
pub(super) mod rejoin;
pub(super) mod reload;
pub(super) mod socket;
