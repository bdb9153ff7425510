//! What a node records about a service or a program that has failed.

use std::fmt;

use regatta_scenario::document::finding::{Ending, Kind};
use serde::{Deserialize, Serialize};

/// The value of an event of the kind [`SERVICE_FAILED`](super::SERVICE_FAILED).
///
/// It is untagged, because an error is recorded as a plain text. A node of release 0.1.6 records each failure that way.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ServiceFailure {
    /// An entry function has returned this error, or a program could not be followed.
    Error(String),
    /// A program has ended.
    Exit {
        /// Which program, and how.
        ending: Ending,
        /// The last lines of its output.
        output: String,
    },
}

impl From<ServiceFailure> for Kind {
    fn from(failure: ServiceFailure) -> Self {
        match failure {
            ServiceFailure::Error(error) => Self::Error(error),
            ServiceFailure::Exit { ending, output } => Self::Exit { ending, output },
        }
    }
}

impl fmt::Display for ServiceFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Error(error) => f.write_str(error),
            Self::Exit { ending, output } if output.is_empty() => write!(f, "{ending}"),
            Self::Exit { ending, output } => write!(f, "{ending}\n{output}"),
        }
    }
}
