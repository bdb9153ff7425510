//! Programs as ordinary processes, in the world `namespace`. This code runs in the node's own OS process.
//!
//! | File | Job |
//! |---|---|
//! | `machine` | starts and signals commands |
//! | `timed_output` | reads a client's output with the time of each write |
//! | `processes` | finds and signals the OS processes of a program |
//! | `spent` | keeps the processor time of programs that have ended |
//! | `freeze` | stops all programs of the node |

mod adoption;
mod freeze;
mod machine;
mod processes;
mod spent;
mod timed_output;

pub(super) use freeze::Frozen;
pub(crate) use processes::memory_kib;
#[cfg(target_os = "linux")]
pub(crate) use spent::SpentTime;
