//! A node's side of [live attach](crate::attach).
//!
//! | File | Its one job |
//! |---|---|
//! | `ask` | sends queries over the node's connections |
//! | `serve` | queues the queries that arrive, and answers them away from the network loop |
//! | `page` | keeps an answer within one frame |
//! | `node`, `processes`, `tree`, `trace`, `operate`, `entities` | the answers |

mod ask;
mod entities;
mod node;
mod operate;
mod page;
mod processes;
mod serve;
mod trace;
mod tree;

pub use ask::RemoteProcess;
