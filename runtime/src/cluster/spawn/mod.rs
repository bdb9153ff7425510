//! Processes on other nodes.
//!
//! | File | Its one job |
//! |---|---|
//! | `request` | asks a node to start a process |
//! | `factory` | starts a process on this node, for such a request |
//! | `report` | tells a supervisor or a caller on another node whether its child has started |
//! | `child` | remote processes as children of a supervisor |
//! | `typed` | servers that start from typed arguments |

mod child;
mod factory;
mod report;
mod request;
mod typed;

pub(super) use factory::Made;
pub use factory::Spawnable;
pub use request::{RemoteChild, SpawnRemote};
pub use typed::Factory;
