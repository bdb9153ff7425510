//! Hands a command line over to the suite of a project, which knows its behaviours.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

use regatta_harness::internal::Terminal;
use regatta_perf::Error;
use regatta_suite::{Choice, Stop};
use regatta_text::name_text;
use regatta_text::shell::quoted;

/// The options of [`Choice`], which the suite does not have.
const OPTIONS: [&str; 2] = ["--suite", "--profile"];

/// Tells the suite the profile that it was built with.
const PROFILE_VARIABLE: &str = "REGATTA_PROFILE";

/// Builds the suite of the project, and hands over to it. Returns only if there is none, or if that fails.
pub(super) fn to_suite(
    choice: &Choice,
    arguments: &[OsString],
    terminal: &Terminal<'_>,
) -> Result<(), Error> {
    match regatta_suite::of_project_unless(choice, || Stop::new(terminal.interruption()))? {
        Some(suite) => Err(to(suite, choice, arguments)),
        None => Ok(()),
    }
}

/// Builds the suite, and the same one at `revision` as its previous build. Then the suite carries out the command line:
/// that of the project, or else this program, whose exit code is returned.
pub(super) fn with_previous(
    revision: &str,
    choice: &Choice,
    arguments: &[OsString],
    terminal: &mut Terminal<'_>,
) -> Result<u8, Error> {
    let stop = Stop::new(terminal.interruption());
    let suite = regatta_suite::of_project_unless(choice, || stop.clone())?;
    writeln!(terminal.err, "building {} as the previous build", name_text(revision));
    let previous = regatta_suite::build_previous(choice, revision, &stop)?;

    let built: [OsString; 4] =
        ["--built-program".into(), previous.program.into(), "--built-commit".into(), previous.commit.into()];
    let mut arguments = arguments.to_vec();
    let end = arguments.iter().position(|argument| argument == "--").unwrap_or(arguments.len());
    arguments.splice(end..end, built);

    if let Some(suite) = suite {
        return Err(to(suite, choice, &arguments));
    }
    let line = arguments.iter().take(1).cloned().chain(without_options(&arguments));
    Ok(regatta_harness::internal::suite(line, terminal.behaviours, &terminal.command))
}

/// Replaces this process by the suite, with the same arguments. Returns only if that fails.
fn to(mut suite: Command, choice: &Choice, arguments: &[OsString]) -> Error {
    // Messages that say how to run something again name this command. A seed repeats only with the same profile.
    let given = OPTIONS.iter().zip([&choice.suite, &choice.profile]);
    let named = given.filter_map(|(option, value)| Some(format!(" {option} {}", quoted(value.as_ref()?))));
    suite.env("REGATTA_COMMAND", format!("regatta{}", named.collect::<String>()));
    // The folder of a run records the profile, for `replay`.
    match &choice.profile {
        Some(profile) => suite.env(PROFILE_VARIABLE, profile),
        None => suite.env_remove(PROFILE_VARIABLE),
    };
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
