//! Scenario files as data: what a cluster consists of, what happens to it, and what must hold.
//!
//! This crate is internal, and any release may change its API. Suites use what `regatta-harness` re-exports.
//!
//! Nothing here runs anything. `docs/SCENARIOS.md` is the reference of the format.
//!
//! ```
//! use regatta_scenario::{Vocabulary, load_str};
//!
//! let text = r#"
//! about  = "Nodes find each other."
//! matrix = { nodes = [2, 3] }
//! node   = [{ name = "n", count = "${nodes}" }]
//! step   = [{ await = "nodes.all(n, n.members.size() == ${nodes})" }]
//! "#;
//!
//! // One scenario for each cell of the matrix.
//! let scenarios = load_str("mesh.toml", text, &Vocabulary::default())?;
//! assert_eq!(scenarios[1].title(), "mesh[nodes=3]");
//!
//! // Every mistake has its place, and a hint.
//! let mistakes = load_str("mesh.toml", &text.replace("members", "membres"), &Vocabulary::default());
//! assert!(mistakes.unwrap_err().to_string().contains("did you mean `members`?"));
//! # Ok::<(), regatta_scenario::diagnostic::Diagnostics>(())
//! ```
//!
//! | Module | What it has |
//! |---|---|
//! | [`model`] | the checked [`Scenario`], which [`load`] returns |
//! | [`condition`], [`judge`] | conditions over an observed cluster, and their verdicts |
//! | [`document`] | the result of a run as JSON |
//! | [`draft`] | a scenario that is being reduced |
//! | [`swarm`] | a scenario to which seeds add faults |

mod build_command;
pub mod condition;
pub mod document;
pub mod draft;
pub mod judge;
pub mod model;
mod read;
pub mod read_only;
pub mod secrets;
pub mod swarm;
mod tree;
mod vocabulary;

pub use build_command::{BuildCommand, BuildError};
pub use model::{Capability, Cell, Scenario, World};
#[doc(hidden)]
pub use read::{
    CELLS_MAX, DiscoverError, FILE_BYTES_MAX, Loaded, behaviours, check, discover, load, load_fault,
    load_stored, load_str, read_text, schema, schema_of_behaviours,
};
pub use regatta_text::units::duration;
pub use regatta_text::{columns, diagnostic, exit, files, name_text, printable, shell};
#[doc(inline)]
pub use regatta_types::{Words, fnv, random};
pub use tree::MISTAKES_MAX;
pub use vocabulary::Vocabulary;
