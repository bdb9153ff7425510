//! What the verbs share.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use clap::Arg;
use regatta_text::diagnostic::Diagnostics;
use regatta_text::{exit, indented, printable};
use tokio::runtime::{Builder, Runtime};

/// The exit code if no node can be reached, or the node cannot start.
pub(super) const UNAVAILABLE: u8 = 69;

/// Arguments that hide the options with which the command `regatta` chooses a test suite.
#[must_use]
pub fn without_suite_options() -> [Arg; 2] {
    ["suite", "profile"].map(|id| Arg::new(id).long(id).global(true).hide(true))
}

/// Shows an error, and returns the exit code.
pub(super) fn fail(code: u8, error: impl Display) -> u8 {
    // There is no other place to report that this fails.
    let _ = writeln!(io::stderr(), "error: {}", indented(error.to_string().trim_end()));
    code
}

/// Shows why a line is no command, in the layout of [`Command::parse`](crate::Command::parse), and returns the exit code.
pub(super) fn bad_line(mistake: &str) -> u8 {
    // There is no other place to report that this fails.
    let _ = writeln!(io::stderr(), "{}", printable(mistake.trim_end()));
    exit::USAGE
}

/// Shows the mistakes of a file, and returns the exit code.
pub(super) fn bad_file(mistakes: &Diagnostics) -> u8 {
    let colour =
        io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    // There is no other place to report that this fails.
    let _ = writeln!(io::stderr(), "{}", mistakes.render(colour));
    exit::BAD_FILE
}

/// Calls `run` with a tokio runtime whose workers go on while this thread waits for input.
pub(super) fn with_tokio(run: impl FnOnce(&Runtime) -> u8) -> u8 {
    match Builder::new_multi_thread().enable_all().build() {
        Ok(tokio) => run(&tokio),
        Err(error) => fail(exit::INTERNAL, error),
    }
}
