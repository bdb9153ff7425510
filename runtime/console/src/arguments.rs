//! Values of options that several commands have.

use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
use regatta_text::paths::expand_home;

/// Reads a path. No shell expands its `~` at the prompt, or in `--option=~/x`.
#[must_use]
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(expand_home)
}
