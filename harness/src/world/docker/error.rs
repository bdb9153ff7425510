//! Why a run has no containers, or has lost control of them.

use std::io;

use regatta_scenario::document::Outcome;
use thiserror::Error;

/// Why a run has no containers, or has lost control of them.
#[derive(Debug, Error)]
pub(crate) enum DockerError {
    /// The machine or its engines lack something. The text says what, and how to get it. Nothing was created.
    #[error("{0}")]
    Unsupported(String),
    /// A command failed, or was given up. It may have taken effect.
    #[error("`{command}` failed: {reason}")]
    Command { command: String, reason: String },
    /// The container has started, and its program has not answered. It is removed.
    #[error(
        "the program in the container does not answer ({0}); it must be a suite that has the world `docker`, built for \
         the host's processor"
    )]
    Silent(String),
    /// A file of this machine cannot be used.
    #[error("{what}: {source}")]
    Io { what: String, source: io::Error },
    /// The run was stopped, or is over.
    #[error("the run ended while its containers started")]
    Interrupted,
}

impl DockerError {
    /// For `map_err`.
    pub(super) fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { what: what.into(), source }
    }

    /// The outcome of a run that cannot start for this reason.
    pub(crate) const fn outcome(&self) -> Outcome {
        match self {
            Self::Unsupported(_) => Outcome::Unsupported,
            Self::Interrupted => Outcome::Interrupted,
            Self::Command { .. } | Self::Silent(_) | Self::Io { .. } => Outcome::Internal,
        }
    }
}
