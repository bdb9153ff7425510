//! Why a benchmark, gate or self-test has no result.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use regatta_scenario::diagnostic::Diagnostics;
use regatta_scenario::document::format::FormatError;
use regatta_scenario::{DiscoverError, exit};
use regatta_suite::Program;
use thiserror::Error;

/// Why a benchmark, gate or self-test has no result.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The scenario files cannot be found.
    #[error(transparent)]
    Discover(#[from] DiscoverError),
    /// A scenario file is wrong.
    #[error("{0}")]
    Scenario(Diagnostics),
    /// What was asked for cannot be done, for this reason: the scenarios are unsuitable, or the base does not build.
    #[error("{0}")]
    Usage(String),
    /// The two builds have nothing in common that a gate measures, for this reason.
    #[error("{0}")]
    Inconclusive(String),
    /// A build cannot run the scenario.
    #[error(transparent)]
    Trial(#[from] TrialError),
    /// A stored document is damaged, or of a later version. The message names its file, which is unchanged.
    #[error(transparent)]
    Document(io::Error),
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Error {
    /// The error of a stored document.
    pub(crate) fn of_document(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::InvalidData { Self::Document(error) } else { Self::Io(error) }
    }

    /// The exit code of a command that ends with this error.
    #[must_use]
    pub const fn exit_code(&self) -> u8 {
        match self {
            Self::Discover(_) | Self::Usage(_) => exit::USAGE,
            Self::Scenario(_) | Self::Document(_) => exit::BAD_FILE,
            Self::Inconclusive(_) => exit::INVALID,
            Self::Trial(error) => error.exit_code(),
            Self::Io(_) => exit::INTERNAL,
        }
    }
}

impl From<String> for Error {
    fn from(why: String) -> Self {
        Self::Usage(why)
    }
}

impl From<regatta_suite::Error> for Error {
    fn from(error: regatta_suite::Error) -> Self {
        match error {
            regatta_suite::Error::Usage(why) => Self::Usage(why),
            regatta_suite::Error::Interrupted => TrialError::Interrupted.into(),
            regatta_suite::Error::Io(error) => Self::Io(error),
        }
    }
}

/// Why a trial has no figures.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TrialError {
    /// The program cannot be started.
    #[error("cannot start `{}`: {source}", program.display())]
    Start {
        /// The program.
        program: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The trial, or one of its turns, took too long and was killed.
    #[error("the trial took longer than {} s", .0.as_secs())]
    Timeout(Duration),
    /// The measurement was interrupted.
    #[error("interrupted")]
    Interrupted,
    /// The scenario did not pass.
    #[error("the scenario's outcome is `{outcome}`: {detail}")]
    Failed {
        /// Its outcome.
        outcome: String,
        /// Its findings.
        detail: String,
        /// Whether it is invalid because the harness could not keep up, as on a busy machine.
        harness_was_late: bool,
    },
    /// The program printed no results. Most likely it is too old for the scenario.
    #[error("the program printed no results (exit code {code}): {detail}")]
    NoResults {
        /// Its exit code, or the signal that ended it.
        code: String,
        /// Its error message.
        detail: String,
    },
    /// The program's results are of a later version than this one reads.
    #[error("the results of the suite cannot be read: {0}")]
    Document(FormatError),
}

impl TrialError {
    /// Adds with which files the trial has run.
    pub(crate) fn locate(mut self, program: &Program) -> Self {
        if let Self::Failed { detail, .. } | Self::NoResults { detail, .. } = &mut self {
            *detail += if program.is_in_base() {
                " (in the base, which has only the files of its commit and what a process's `build` makes of them)"
            } else {
                " (in the working tree)"
            };
        }
        self
    }

    /// The exit code of the cause. It compares bytes, because a `const fn` cannot compare strings.
    const fn exit_code(&self) -> u8 {
        match self {
            Self::Start { .. } => exit::USAGE,
            // A run that exceeds its own `timeout` fails too.
            Self::Timeout(_) => exit::EXPECTATION_FAILED,
            Self::Interrupted => exit::INTERRUPTED,
            Self::Failed { outcome, .. } => match outcome.as_bytes() {
                b"fail" => exit::EXPECTATION_FAILED,
                // A run that has passed is an error only if it lacks figures.
                b"invalid" | b"pass" => exit::INVALID,
                b"unsupported" => exit::UNSUPPORTED,
                _ => exit::INTERNAL,
            },
            Self::NoResults { code, .. } => match code.as_bytes() {
                b"64" => exit::USAGE,
                b"65" => exit::BAD_FILE,
                _ => exit::INTERNAL,
            },
            Self::Document(_) => exit::BAD_FILE,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trial_without_figures_has_the_exit_code_of_its_cause() {
        let failed = |outcome: &str| TrialError::Failed {
            outcome: outcome.to_owned(),
            detail: String::new(),
            harness_was_late: false,
        };
        let silent = |code: &str| TrialError::NoResults { code: code.to_owned(), detail: String::new() };
        for (cause, code) in [
            (failed("fail"), exit::EXPECTATION_FAILED),
            (failed("invalid"), exit::INVALID),
            (failed("pass"), exit::INVALID),
            (failed("unsupported"), exit::UNSUPPORTED),
            (failed("internal"), exit::INTERNAL),
            (TrialError::Timeout(Duration::from_secs(1)), exit::EXPECTATION_FAILED),
            (silent("64"), exit::USAGE),
            (silent("65"), exit::BAD_FILE),
            (silent("signal: 6 (SIGABRT)"), exit::INTERNAL),
            (
                TrialError::Start { program: PathBuf::new(), source: io::ErrorKind::NotFound.into() },
                exit::USAGE,
            ),
            (TrialError::Interrupted, exit::INTERRUPTED),
        ] {
            let error = Error::from(cause);
            assert_eq!(error.exit_code(), code, "{error}");
        }
    }
}
