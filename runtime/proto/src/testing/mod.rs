//! A simulation for protocol tests: engines, a network and a clock, all virtual and reproducible from a seed.
//!
//! Time jumps from one event to the next, so an hour of silence takes milliseconds. Nothing is async: a test
//! acts, runs the simulation until a condition holds or time is up, and checks the result.

mod host;
mod mesh;

pub use self::host::RecordingHost;
pub use self::mesh::{Mesh, Node, Path};
