//! The middle of a node: the engine behind its lock, between the runtime and the network loop.
//!
//! Two rules prevent deadlocks:
//! - Only the network loop and the node's own methods lock the engine. A process that ends or sends does not:
//!   it queues, and wakes the loop.
//! - No user code runs while the engine is locked, except wakers and the destructors of messages. Any other call is noted as
//!   [`Work`](super::state::work::Work) and done after the lock has been released.
//!
//! | File | Its one job |
//! |---|---|
//! | `shared` | [`Core`]: what the parts of a node share |
//! | `engine` | calls into the engine, and the work that follows them |
//! | `host` | the node as its engine sees it |
//! | `driven` | the node as its network loop drives it |
//! | `remote` | the node as its runtime sees it: the way to processes of other nodes |
//! | `body` | a body in its sender's buffer, as `remote` hands it to a connection |
//! | `dialing` | connects to other nodes, on request or when a message is first sent |
//! | `calls` | spawns and acknowledged messages that await their outcome |
//! | `shutdown` | the end of a node: its unique processes first, then its applications, then its connections |
//! | `trace` | shows traces what is sent |
//! | `expiry` | warns before the node's certificate expires |
//! | `blocked` | reports that every worker is blocked |

mod blocked;
mod body;
mod calls;
mod dialing;
mod driven;
mod engine;
mod expiry;
mod host;
mod remote;
mod shared;
mod shutdown;
mod trace;

pub(super) use driven::DrivenNode;
pub(super) use remote::RemoteNodes;
pub(super) use shared::{Addresses, Core};
pub(super) use shutdown::UNIQUE_GRACE;
