//! The harness's part in a node's OS process: carries out [commands](super::command) on the node.
//!
//! It is the same in every backend. What only the backend can do is behind the trait [`NodePlatform`].

mod calls;
mod checks;
mod dispatch;
mod gauges;
mod hostile;
mod names;
mod processes;
mod traffic;

pub(crate) use dispatch::{Agent, NodePlatform};
