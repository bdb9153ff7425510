//! Arguments that were copied from a page, or come from a script with the line ends of Windows.

use std::ffi::OsString;
use std::path::Path;

use regatta_text::copied::is_blank;

/// An argument without the unseen characters around it and its value, unless a file has that name.
pub(super) fn tidy(argument: OsString) -> OsString {
    let Some(text) = argument.to_str() else { return argument };
    match text.split_once('=').filter(|(option, _)| bare(option).starts_with("--")) {
        Some((option, value)) => format!("{}={}", bare(option), bare(value)).into(),
        None => bare(text).into(),
    }
}

fn bare(text: &str) -> &str {
    // A shell passes the other blanks on only in quotes, so they are meant.
    let bare = text.trim_matches(|char| is_blank(char) && !matches!(char, ' ' | '\t' | '\n'));
    if bare == text || Path::new(text).exists() { text } else { bare }
}
