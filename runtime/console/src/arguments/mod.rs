//! What the command lines of all verbs and the prompt share.

mod copied;
mod lists;

use std::error::Error as _;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Parser;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use regatta_text::copied::{hint, with_hint};
use regatta_text::paths::expand_home;
use regatta_text::{exit, name_text};

/// Parses a command line, whose first argument is the name of the program.
///
/// # Errors
/// The exit code, after the mistake, the help or the version has been printed.
pub fn parse<C: Parser>(arguments: impl IntoIterator<Item: Into<OsString>>) -> Result<C, u8> {
    let arguments = arguments.into_iter().map(|argument| copied::tidy(argument.into()));
    let arguments = lists::tidy(arguments.collect(), C::command);
    C::try_parse_from(arguments).map_err(|error| {
        let error = revealed(error);
        // clap also returns `--help` and `--version` as errors. A failure to print keeps the exit code.
        let _ = error.print();
        if error.use_stderr() { exit::USAGE } else { exit::PASS }
    })
}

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
        let hint = hint(&typed);
        if shown == typed && hint.is_none() {
            continue;
        }

        // The reason may quote the value again, and cannot be replaced.
        if let (ErrorKind::ValueValidation, Some(option), Some(reason)) =
            (error.kind(), error.get(ContextKind::InvalidArg), error.source())
        {
            let message = with_hint(format!("invalid value '{typed}' for '{option}': {reason}"), &typed);
            return clap::Error::raw(ErrorKind::ValueValidation, name_text(message) + "\n");
        }

        error.insert(kind, ContextValue::String(shown));
        // The tips of clap quote the argument as it was typed. `Error::remove` would need clap 4.5.32.
        error.insert(ContextKind::Suggested, ContextValue::None);
        if let Some(hint) = hint {
            error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
        }
    }
    error
}
