//! Processes on other nodes.
//!
//! | File | Its one job |
//! |---|---|
//! | `factory` | factories that peers may call, and requests to those of peers |
//! | `child` | remote processes as children of a supervisor |

mod child;
mod factory;

pub use factory::{RemoteChild, SpawnRemote, Spawnable};
