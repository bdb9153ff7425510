//! Joins unmodified programs to the simulation. [`regatta_os::traced`] traces them, and `program` has their life cycle.
//!
//! | File | Job |
//! |---|---|
//! | `run` | the tracer of one run, and what the report says about it |
//! | `machine` | one start of a node, as its commands see it |
//! | `inputs` | what the programs have used of the host |
//! | `set_ups` | decides which `setup` can be reused, and makes it in a simulation of its own |
//! | `cache` | keeps those results between runs |
//! | `archive` | a folder as one sequence of bytes |

mod archive;
mod cache;
mod inputs;
mod machine;
mod run;
mod set_ups;

pub(super) use machine::SimMachine;
pub use run::{Prepared, SimPrograms};
pub use set_ups::SetUps;
