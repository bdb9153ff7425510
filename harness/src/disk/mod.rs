//! The data folders of a run's nodes: real ones, and in `sim` a disk that loses unsynced writes in a crash.
//!
//! | File | Its job |
//! |---|---|
//! | `folders` | which folder a node has, and their removal after the run |
//! | `simulated` | the disk of a simulated node: names, the time that a sync takes, and its capacity |
//! | `content` | one file of that disk, and what a crash leaves of it |

mod content;
mod folders;
mod simulated;
#[cfg(test)]
mod tests;
mod writes;

pub(crate) use folders::{DataFolders, temporary_folder, without_temporary_names};
