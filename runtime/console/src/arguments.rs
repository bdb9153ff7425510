//! What the command lines of all verbs and the prompt share.

use std::error::Error as _;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use regatta_text::paths::expand_home;
use regatta_text::{copied, name_text};

/// Reads a path. No shell expands its `~` at the prompt, or in `--option=~/x`.
#[must_use]
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().try_map(expand_home)
}

/// The same mistake, with the argument that it quotes on one line, and with a tip that names a character of that
/// argument which may have come with copied text.
#[must_use]
pub fn revealed(mut error: clap::Error) -> clap::Error {
    for kind in [ContextKind::InvalidValue, ContextKind::InvalidArg, ContextKind::InvalidSubcommand] {
        let Some(ContextValue::String(typed)) = error.get(kind).cloned() else { continue };
        let shown = name_text(&typed);
        let hint = copied::hint(&typed);
        if shown == typed && hint.is_none() {
            continue;
        }

        // The reason may quote the value again, and cannot be replaced.
        if let (ErrorKind::ValueValidation, Some(option), Some(reason)) =
            (error.kind(), error.get(ContextKind::InvalidArg), error.source())
        {
            let message =
                copied::with_hint(format!("invalid value '{typed}' for '{option}': {reason}"), &typed);
            return clap::Error::raw(ErrorKind::ValueValidation, name_text(message) + "\n");
        }

        error.insert(kind, ContextValue::String(shown));
        // The tips of clap quote the argument as it was typed.
        error.remove(ContextKind::Suggested);
        if let Some(hint) = hint {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
        }
    }
    error
}
