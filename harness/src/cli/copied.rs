//! Arguments that were copied from a page, or come from a script with the line ends of Windows.

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ContextValue};
use regatta_text::copied::is_blank;
use regatta_text::name_text;

/// An argument without the unseen characters around it and its value, unless a file has that name.
pub(super) fn tidy(argument: OsString) -> OsString {
    let Some(text) = argument.to_str() else { return argument };
    match text.split_once('=').filter(|(option, _)| bare(option).starts_with("--")) {
        Some((option, value)) => format!("{}={}", bare(option), bare(value)).into(),
        None => bare(text).into(),
    }
}

/// Makes an error show the line breaks and unseen characters of the argument that it quotes.
pub(super) fn reveal(error: &mut clap::Error) {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        if let Some(ContextValue::String(text)) = error.get(kind) {
            error.insert(kind, ContextValue::String(name_text(text)));
        }
    }
}

fn bare(text: &str) -> &str {
    // A shell passes the other blanks on only in quotes, so they are meant.
    let bare = text.trim_matches(|char| is_blank(char) && !matches!(char, ' ' | '\t' | '\n'));
    if bare == text || Path::new(text).exists() { text } else { bare }
}
