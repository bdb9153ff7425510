//! The life of a running node: how it finds its cluster, and keeps up with its files.
//!
//! | File | Its one job |
//! |---|---|
//! | `discovery`, `lookup` | sources of the first nodes to connect to; their calls that block |
//! | `search` | asks each source again and again, and dials |
//! | `reload` | replaces the identity or the ACL |
//! | `audit` | reports an audit log that cannot be written |

pub(super) mod audit;
pub mod discovery;
pub(super) mod lookup;
pub(super) mod reload;
pub(super) mod search;
