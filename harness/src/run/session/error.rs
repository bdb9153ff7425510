//! Why a step failed.

use regatta_scenario::document::Outcome;
use regatta_scenario::document::finding::Kind;

/// Why a step failed. Any error that can be displayed becomes one.
#[derive(Debug)]
pub(crate) struct StepError {
    pub(crate) message: String,
    /// The values behind it: several lines.
    pub(crate) values: Option<String>,
    /// `Fail`; `Internal` if the harness could not do its part; `Invalid` if a load lacks an input.
    pub(crate) outcome: Outcome,
    /// The kind of its finding. Without one, the message is a part of the signature that users may have under `known`.
    pub(crate) kind: Option<Box<Kind>>,
    /// Whether the harness could not keep up with a load.
    pub(crate) harness_was_late: bool,
}

impl StepError {
    /// A failure whose signature does not depend on its message.
    pub(crate) fn of_kind(kind: Kind, message: String) -> Self {
        Self { kind: Some(Box::new(kind)), ..message.into() }
    }
}

impl<E: std::fmt::Display> From<E> for StepError {
    fn from(error: E) -> Self {
        Self {
            message: error.to_string(),
            values: None,
            outcome: Outcome::Fail,
            kind: None,
            harness_was_late: false,
        }
    }
}
