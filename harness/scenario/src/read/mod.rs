//! From the text of a file to the checked scenario.
//!
//! The text becomes a [TOML tree](crate::tree), each [cell](crate::Cell) of the matrix puts its values into a copy of
//! it, and the readers turn that into a [`Scenario`]. A reader asks a table for its keys ([`fields`]); what it asks for
//! is also what the messages about unknown keys and the JSON schema know. Where a table says one of several things, each
//! of them is one [`Choice`](choice::Choice): to add a verb, a fault or a load model, add one.
//!
//! Imports go one way. No row uses a row below it:
//!
//! | Files | Job |
//! |---|---|
//! | `limits`, `schema` | the limits of a file, pieces of the JSON schema |
//! | `declared`, `matrix`, `size` | the names that a file declares; its cells; how large they are, written out |
//! | `group_sizes` | the smallest and the largest groups that `vary` allows |
//! | `fields` | reads one table |
//! | `values`, `choice`, `names`, `template` | plain values, alternatives, references to declared names, placeholders |
//! | `behaviour`, `cluster`, `command_fault`, `expect`, `fault`, `known`, `load`, `program`, `requests`, `step` | one kind of table each |
//! | `points`, `program_reach`, `totals`, `verdicts` | across tables: what is never reached, is too much for a run, or cannot fail |
//! | `file` | the whole file |
//! | `text`, `format` | from text to scenarios; the JSON schema |
//! | `discover`, `portable` | which files a command line means; a fault as data for another process |

mod behaviour;
mod choice;
mod cluster;
mod command_fault;
pub(crate) mod declared;
mod discover;
mod expect;
mod fault;
mod fields;
mod file;
mod format;
pub(crate) mod group_sizes;
mod image;
mod known;
mod limits;
mod load;
pub(crate) mod matrix;
mod names;
mod points;
mod portable;
mod program;
mod program_reach;
mod request_text;
mod requests;
mod schema;
mod sequence;
mod size;
mod step;
mod template;
mod text;
mod totals;
mod values;
mod verdicts;

pub(crate) use regatta_text::units;

pub use behaviour::{behaviours, schema_of_behaviours};
pub use discover::{DiscoverError, discover};
pub use format::schema;
pub use limits::{CELLS_MAX, FILE_BYTES_MAX};
pub use text::{Loaded, check, load, load_fault, load_stored, load_str, read_text};

#[cfg(test)]
mod finding_tests;
#[cfg(test)]
mod program_tests;
#[cfg(test)]
mod size_tests;
#[cfg(test)]
mod tests;
