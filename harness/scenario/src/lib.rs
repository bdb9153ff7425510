//! Scenario files as data: what a cluster consists of, what happens to it, and what must hold.
//!
//! Nothing here runs anything. `docs/SCENARIOS.md` is the reference of the format.

pub mod condition;
pub mod document;
pub mod draft;
pub mod fnv;
pub mod judge;
pub mod model;
pub mod random;
mod read;
mod tree;
mod vocabulary;
mod words;

pub use model::{Capability, Cell, Scenario, World};
pub use read::{
    CELLS_MAX, DiscoverError, FILE_BYTES_MAX, behaviours, discover, load, load_fault, load_str, read_text,
    schema,
};
pub use regatta_text::units::duration;
pub use regatta_text::{columns, diagnostic, exit, files, name_text, printable, shell};
pub use vocabulary::Vocabulary;
pub use words::Words;
