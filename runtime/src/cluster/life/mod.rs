//! The life of a running node: how it finds its cluster, and keeps up with its files.
//!
//! | File | Its one job |
//! |---|---|
//! | `discovery` | finds the first nodes to connect to |
//! | `reload` | replaces the identity or the ACL |
//! | `audit` | reports an audit log that cannot be written |

pub(super) mod audit;
pub mod discovery;
pub(super) mod reload;
