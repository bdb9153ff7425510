//! The programs that a file starts on a node of the world `namespace`. This code runs in the node's own OS process.
//!
//! | File | Job |
//! |---|---|
//! | `template` | fills in placeholders |
//! | `child` | starts a command, and reads its output |
//! | `probe` | asks a program whether it is ready, or in a state |
//! | `history` | records the operations that a client prints |
//! | `life` | a program from its set-up to its end |
//! | `freeze` | stops all programs of the node |

mod child;
mod freeze;
mod history;
mod life;
mod probe;
mod template;

pub(crate) use freeze::Frozen;
pub(crate) use life::NodePrograms;
pub(crate) use probe::run_step;
