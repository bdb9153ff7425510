//! Why there is no suite.

use std::io;

use thiserror::Error;

/// Why a suite was not found, built or started.
#[derive(Debug, Error)]
pub enum Error {
    /// What was asked for cannot be done, for this reason: the project is not clear about its suite, or that does not build.
    #[error("{0}")]
    Usage(String),
    /// The command was interrupted, and has ended the programs that it had started.
    #[error("interrupted")]
    Interrupted,
    /// A file cannot be read or written.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl From<String> for Error {
    fn from(why: String) -> Self {
        Self::Usage(why)
    }
}
