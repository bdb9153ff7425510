//! Text that users of Regatta write and read.
//!
//! This crate is internal, and any release may change its API.
//!
//! Scenario, node, ACL and seed files and the command line all use this crate, so they accept the same encodings and
//! quantities, and point at a mistake in the same way.
//!
//! ```
//! use std::time::Duration;
//!
//! use regatta_text::diagnostic::Problem;
//! use regatta_text::{Source, units};
//!
//! assert_eq!(units::duration("1h30m"), Ok(Duration::from_secs(5_400)));
//! assert_eq!(units::size("64KB"), Ok(64_000));
//! assert_eq!(units::share("5%"), Ok(0.05));
//!
//! // A file as Notepad saves it: with a byte order mark and `\r\n`.
//! let source = Source::decode(b"\xef\xbb\xbfname = 'a'\r\nport = -1\r\n");
//! let mistake = source.diagnostic("a.toml", Problem::new(18..20, "a port is not negative"));
//! assert_eq!(mistake.to_string(), "a.toml:2:8: a port is not negative");
//! ```
//!
//! | Module | Its one job |
//! |---|---|
//! | [`Source`], [`TomlFormat`] | the text of a file, however it was saved; its TOML and the version of its format |
//! | [`units`], [`seeds`], [`paths`] | durations, sizes, bit rates and shares; ranges of seeds; `~` |
//! | [`numbers`] | numbers in JSON that keep their digits |
//! | [`copied`] | characters that no one sees, and how a message names them |
//! | [`diagnostic`] | a mistake and its place |
//! | [`name_text`], [`indented`], [`printable()`] | users' text in a terminal: as a name, as a message, and as a whole page |
//! | [`xml`], [`shell`] | users' text in a document and in a command |
//! | [`columns`], [`plural()`] | tables and counts |
//! | [`exit`] | exit codes |
//! | `files` | writes a file as a whole (feature `command`) |
//! | `ownership` | keeps the mode, owner and group of a file that is replaced |

pub mod columns;
pub mod copied;
pub mod diagnostic;
pub mod exit;
#[cfg(feature = "command")]
pub mod files;
mod format;
pub mod numbers;
#[cfg(unix)]
pub mod ownership;
pub mod paths;
mod plural;
mod printable;
pub mod seeds;
pub mod shell;
mod source;
pub mod units;
pub mod xml;

pub use format::TomlFormat;
pub use plural::plural;
pub use printable::{indented, name_text, printable};
pub use source::Source;
