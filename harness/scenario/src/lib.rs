//! Scenario files as data: what a cluster consists of, what happens to it, and what must hold.
//!
//! Nothing here runs anything. `docs/SCENARIOS.md` is the reference of the format.

pub mod columns;
pub mod condition;
pub mod diagnostic;
pub mod document;
pub mod draft;
pub mod exit;
pub mod files;
pub mod fnv;
pub mod judge;
pub mod model;
mod printable;
pub mod random;
mod read;
pub mod shell;
mod tree;
mod vocabulary;
mod words;

pub use model::{Capability, Cell, Scenario, World};
pub use printable::{name_text, printable};
pub use read::units::duration;
pub use read::{
    CELLS_MAX, DiscoverError, FILE_BYTES_MAX, behaviours, discover, load, load_fault, load_str, read_text,
    schema,
};
pub use vocabulary::Vocabulary;
pub use words::Words;
