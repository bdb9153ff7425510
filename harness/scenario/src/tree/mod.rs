//! The TOML tree of a file, in which every key and value knows its place, and the mistakes found in it.

mod node;
mod parse;
mod print;
mod problem;

pub(crate) use node::{Entry, Node, Span, Table, Text, Value};
#[cfg(test)]
pub(crate) use parse::TABLES_MAX;
pub(crate) use parse::parse;
pub(crate) use print::{inline, text};
pub use problem::MISTAKES_MAX;
pub(crate) use problem::Problems;
