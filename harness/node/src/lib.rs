//! What runs on the nodes of a scenario, and the backends that run those nodes.
//!
//! This crate is internal to `regatta-harness`, which re-exports what a suite may use. Any release may change the rest.
//!
//! It has the code that runs for each message, packet or observation, so it is built with optimisation. Code that runs once for
//! a step or for a run belongs in `regatta-harness`, which is built without.

pub mod behaviour;
mod cache;
pub mod disk;
pub mod fault;
pub mod history;
pub mod http;
pub mod image;
pub mod instrument;
pub mod load;
pub mod observe;
mod program;
mod signals;
pub mod world;
