//! The programs that a file starts on a node. Their life cycle is the same in `namespace` and `sim`.
//!
//! | File | Job |
//! |---|---|
//! | `template` | fills in placeholders |
//! | `files` | keeps a command's output for the harness |
//! | `real` | implements `behaviour::machine` for `namespace`, as `world::sim::programs` does for `sim` |
//! | `child`, `output` | a command that runs, and its lines |
//! | `probe` | asks a program whether it is ready, or in a state |
//! | `typed` | runs a command from the prompt |
//! | `words` | finds the text of `contains` in an answer |
//! | `fault` | runs the commands of a fault |
//! | `history` | records the operations that a client prints |
//! | `set_up` | writes a program's files, and runs its `setup` |
//! | `restart` | which ends of a program lead to a restart |
//! | `stop` | shuts a program down, and judges its status |
//! | `life` | a program from its start to its end |
//! | `node` | all programs of the node, as steps and conditions address them |

mod child;
mod fault;
mod files;
mod history;
mod life;
mod node;
mod output;
mod probe;
mod real;
mod restart;
mod set_up;
mod stop;
mod template;
mod typed;
mod words;

pub use fault::FaultAttempt;
pub use files::{CommandFiles, CommandOf};
pub(crate) use life::Probing;
pub use life::STATE_DENIED;
pub(crate) use node::NodePrograms;
pub use probe::NoAnswer;
pub(crate) use probe::run_command;
#[cfg(target_os = "linux")]
pub(crate) use real::{ImageRoot, SpentTime};
pub(crate) use real::{machine_with_image, memory_kib};
pub use restart::Restarting;
pub(crate) use set_up::set_up;
pub use typed::Typed;
pub(crate) use typed::run_typed;
