//! What scenario files and the simulated operating system both use, so that neither depends on the other.
//!
//! This crate is internal to Regatta. Use its items by their paths in `regatta-scenario`.

mod disk;
pub mod fnv;
pub mod random;
mod words;

pub use disk::{DiskFault, FileSystem, WriteMoment};
pub use words::Words;
