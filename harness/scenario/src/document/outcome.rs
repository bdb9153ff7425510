//! The outcome of a run.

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
