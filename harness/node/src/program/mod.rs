//! The programs that a file starts on a node of the world `namespace`. This code runs in the node's own OS process.
//!
//! | File | Job |
//! |---|---|
//! | `template` | fills in placeholders |
//! | `files` | keeps a command's output for the harness |
//! | `processes` | finds and signals the OS processes of a program |
//! | `child` | starts a command, and reads its output |
//! | `probe` | asks a program whether it is ready, or in a state |
//! | `history` | records the operations that a client prints |
//! | `life` | a program from its set-up to its end |
//! | `freeze` | stops all programs of the node |
//! | `node` | all programs of the node, as steps and conditions address them |

mod child;
mod files;
mod freeze;
mod history;
mod life;
mod node;
mod probe;
mod processes;
mod template;

pub use files::{CommandFiles, CommandOf};
pub(crate) use life::Probing;
pub use life::UNCLEAN_STOP;
pub(crate) use node::NodePrograms;
pub use probe::NoAnswer;
pub(crate) use probe::run_command;
pub(crate) use processes::memory_kib;
