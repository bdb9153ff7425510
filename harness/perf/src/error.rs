//! Why a benchmark, gate or self-test has no result.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use regatta_scenario::diagnostic::Diagnostics;
use regatta_scenario::document::format::FormatError;
use regatta_scenario::{DiscoverError, exit};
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
            Self::Trial(TrialError::Interrupted) => exit::INTERRUPTED,
            Self::Trial(_) => exit::UNSUPPORTED,
            Self::Io(_) => exit::INTERNAL,
        }
    }
}

impl From<String> for Error {
    fn from(why: String) -> Self {
        Self::Usage(why)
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
