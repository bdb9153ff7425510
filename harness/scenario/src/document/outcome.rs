//! The outcome of a run, and what went wrong in it.

use std::fmt;
use std::sync::Arc;

use regatta_types::words;
use serde::{Deserialize, Serialize};

words! {
    /// The outcome of a run.
    #[derive(Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(rename_all = "lowercase")]
    pub enum Outcome {
        /// Every expectation was met.
        Pass = "pass",
        /// An expectation was not met, or a step failed.
        Fail = "fail",
        /// A load or fault did not take effect: the run proves nothing.
        Invalid = "invalid",
        /// The world cannot do what the scenario asks.
        Unsupported = "unsupported",
        /// The harness itself failed.
        Internal = "internal",
        /// It was stopped from outside.
        Interrupted = "interrupted",
    }
}

impl Outcome {
    /// The exit code for it.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Pass => crate::exit::PASS,
            Self::Fail => crate::exit::EXPECTATION_FAILED,
            Self::Invalid => crate::exit::INVALID,
            Self::Unsupported => crate::exit::UNSUPPORTED,
            Self::Internal => crate::exit::INTERNAL,
            Self::Interrupted => crate::exit::INTERRUPTED,
        }
    }
}

/// Something that went wrong in a run.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Finding {
    /// The outcome that it gives the run.
    pub outcome: Outcome,
    /// The line of the file, if it is about one.
    pub line: Option<usize>,
    /// What it is about: a step, an expectation, a load.
    pub what: String,
    /// What happened.
    pub message: String,
    /// The values that explain it, on several lines.
    pub values: Option<String>,
    /// What it said before secrets were hidden. That is never stored.
    #[serde(skip)]
    pub unhidden: Unhidden,
}

impl Finding {
    /// The finding with its secrets. Use it to tell failures apart, and never show it.
    #[must_use]
    pub fn real(&self) -> &Self {
        self.unhidden.0.as_deref().unwrap_or(self)
    }

    /// Replaces the texts by those that may be shown.
    pub fn show_as(&mut self, message: String, values: Option<String>) {
        let unhidden = Unhidden(Some(Arc::new(self.real().clone())));
        *self = Self { message, values, unhidden, ..self.clone() };
    }
}

/// Holds the [real](Finding::real) finding, and keeps it out of `Debug`.
#[derive(Clone, Default)]
pub struct Unhidden(Option<Arc<Finding>>);

impl fmt::Debug for Unhidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}
