//! Hands a command line over to the suite of a project, which knows its behaviours.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

use regatta_harness::cli::Terminal;
use regatta_perf::Error;
use regatta_perf::suite::{self, Choice, Stop};
use regatta_text::shell::quoted;

/// The options of [`Choice`], which the suite does not have.
const OPTIONS: [&str; 2] = ["--suite", "--profile"];

/// Builds the suite of the project, and hands over to it. Returns only if there is none, or if that fails.
pub(super) fn to_suite(
    choice: &Choice,
    arguments: &[OsString],
    terminal: &Terminal<'_>,
) -> Result<(), Error> {
    match suite::of_project_unless(choice, || Stop::new(terminal.interruption()))? {
        Some(suite) => Err(to(suite, choice, arguments)),
        None => Ok(()),
    }
}

/// Replaces this process by the suite, with the same arguments. Returns only if that fails.
fn to(mut suite: Command, choice: &Choice, arguments: &[OsString]) -> Error {
    // Messages that say how to run something again name this command.
    let named = choice.suite.iter().map(|suite| format!(" --suite {}", quoted(suite)));
    suite.env("REGATTA_COMMAND", format!("regatta{}", named.collect::<String>()));
    suite.args(without_options(arguments)).exec().into()
}

/// The arguments without the program's name and [`OPTIONS`].
fn without_options(arguments: &[OsString]) -> Vec<OsString> {
    let mut kept = Vec::new();
    let mut rest = arguments.iter().skip(1);
    while let Some(argument) = rest.next() {
        let text = argument.to_string_lossy();
        if text == "--" {
            kept.push(argument.clone());
            kept.extend(rest.by_ref().cloned());
        } else if OPTIONS.contains(&&*text) {
            rest.next();
        } else if !OPTIONS
            .iter()
            .any(|option| text.strip_prefix(option).is_some_and(|rest| rest.starts_with('=')))
        {
            kept.push(argument.clone());
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suite_gets_everything_but_what_chose_it() {
        let line = "regatta --suite x run --profile=dev a.toml --suite-like --seed 1 -- --suite y";
        let arguments: Vec<OsString> = line.split(' ').map(OsString::from).collect();
        let kept = "run a.toml --suite-like --seed 1 -- --suite y";
        assert_eq!(without_options(&arguments), kept.split(' ').map(OsString::from).collect::<Vec<_>>());
    }
}
