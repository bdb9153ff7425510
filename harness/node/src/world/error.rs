//! Why a node did not do what it was asked.

use std::fmt::Display;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::load::LoadError;

/// Why a node did not do what it was asked, or was not started or stopped.
#[derive(Debug, Clone, Error, Serialize, Deserialize)]
#[error("{message}")]
pub struct NodeError {
    /// The kind of the error.
    pub cause: Cause,
    /// What the report says. If it fails a step, the start or the calm, it is a part of a signature that users may list in `known`.
    pub message: String,
}

/// What kind of failure it was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cause {
    /// The other side refused.
    Refused,
    /// There is no such process.
    NoProc,
    /// There was no connection, or it was lost.
    NoConnection,
    /// There was no answer in time.
    Timeout,
    /// The node ended before it replied.
    Gone,
    /// The load generator could not keep up.
    Late,
    /// Anything else.
    Other,
}

impl NodeError {
    /// An error that no step can expect.
    pub fn new(message: impl Display) -> Self {
        Self::with_cause(Cause::Other, message)
    }

    /// An error of a known kind.
    pub fn with_cause(cause: Cause, message: impl Display) -> Self {
        Self { cause, message: message.to_string() }
    }

    /// What was asked needs a container.
    pub(crate) fn no_container() -> Self {
        Self::new("the node has no container; that needs the world `docker`")
    }

    /// The node ended before it replied.
    pub(crate) fn gone() -> Self {
        Self::with_cause(Cause::Gone, "the node ended before it replied")
    }
}

impl From<LoadError> for NodeError {
    fn from(error: LoadError) -> Self {
        let cause = match error {
            LoadError::Input(_) => Cause::Refused,
            LoadError::Late { .. } => Cause::Late,
            _ => Cause::Other,
        };
        Self::with_cause(cause, error)
    }
}

impl Cause {
    /// The word for it in the `expect` of a step.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Refused => "refused",
            Self::NoProc => "no-proc",
            Self::NoConnection => "no-connection",
            Self::Timeout => "timeout",
            Self::Gone | Self::Late | Self::Other => "failed",
        }
    }
}

/// Any error of starting a node: it is only shown.
pub type StartError = Box<dyn std::error::Error + Send + Sync>;
