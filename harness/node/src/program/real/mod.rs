//! Programs as ordinary processes, in the world `namespace`. This code runs in the node's own OS process.
//!
//! | File | Job |
//! |---|---|
//! | `machine` | starts and signals commands |
//! | `image` | lets a command enter the image of its node |
//! | `timed_output` | reads a client's output with the time of each write |
//! | `processes` | finds and signals the OS processes of a program |
//! | `spent` | keeps the processor time of programs that have ended |
//! | `freeze` | stops all programs of the node |

mod adoption;
mod freeze;
mod image;
mod machine;
mod processes;
mod spent;
mod timed_output;

pub(super) use freeze::Frozen;
#[cfg(target_os = "linux")]
pub(crate) use image::ImageRoot;
pub(crate) use machine::machine_with_image;
pub(crate) use processes::memory_kib;
#[cfg(target_os = "linux")]
pub(crate) use spent::SpentTime;
