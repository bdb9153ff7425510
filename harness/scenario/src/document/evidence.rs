//! What the checks of a run have examined, and what its faults have reached.
//!
//! The JSON is a stable format. These types are for the harness, and may grow.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

/// What a run has examined and reached.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Evidence {
    /// One for each expectation, in the order of the file, and then one for each implied check.
    pub checks: Vec<CheckEvidence>,
    /// The clients, in the order of their labels.
    pub clients: Vec<ClientEvidence>,
    /// The first 1,000 faults, and steps that kill nodes, in the order of their start.
    pub faults: Vec<FaultEvidence>,
    /// How many more there were.
    pub faults_left_out: u64,
    /// The answers that clients got after the start of the first fault that reached anything.
    pub answered_since_fault: u64,
    /// The replies of each load that has figures, by id.
    pub replies: BTreeMap<String, u64>,
    /// How many `[[snapshot]]` tables were compared.
    pub snapshots: u64,
    /// How many steps have succeeded.
    pub steps: u64,
    /// The steps that failed or ran out of time, in a file that tolerates that.
    pub tolerated_steps: Vec<ToleratedStep>,
    /// What else limits the run's worth and is harmless or tolerated, each as a sentence.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// What became of one expectation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckEvidence {
    /// The id of the expectation.
    pub id: String,
    /// Its result.
    pub result: CheckResult,
    /// Whether the run has this check although the file does not name it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_implied: bool,
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum CheckResult {
    /// It has examined this, and found nothing wrong.
    Held(Examined),
    /// It has failed. The findings say how.
    Failed,
    /// The run says nothing about it.
    Unjudged {
        /// The kind of reason.
        cause: Skip,
        /// The reason, as a sentence.
        reason: String,
    },
}

/// What a check has examined. That cannot be nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Examined {
    /// A condition was judged in this many observations.
    Observations(NonZeroU64),
    /// A built-in checker has read this many events of its kind.
    Events(NonZeroU64),
    /// This many answers to clients were checked.
    Answers(NonZeroU64),
    /// The check has run: `no-panic`, or one that the user has written.
    Ran,
}

/// Why a run says nothing about an expectation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Skip {
    /// It may depend on a step that has failed.
    FailedStep,
    /// The history lacks what could have made it fail.
    NoSubject,
    /// The checker could not decide, or the run had gone wrong before.
    NoVerdict,
}

impl fmt::Display for Skip {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::FailedStep => "skipped after a failed step",
            Self::NoSubject => "nothing to judge",
            Self::NoVerdict => "a failure or an invalid result came first",
        })
    }
}

/// What one client has done.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClientEvidence {
    /// The label of its process.
    pub label: String,
    /// The checker that can judge its operations.
    pub checker: String,
    /// Its operations by kind, such as `read`.
    pub operations: BTreeMap<String, OperationCounts>,
}

/// Operations, by how they ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OperationCounts {
    /// With an answer.
    pub answered: u64,
    /// Without an effect.
    pub failed: u64,
    /// The client stopped waiting, so they may have taken effect.
    pub unknown: u64,
    /// They had not ended when the run or their client did.
    pub open: u64,
}

impl OperationCounts {
    /// The operations that have ended in any way.
    #[must_use]
    pub const fn ended(&self) -> u64 {
        self.answered + self.failed + self.unknown
    }
}

/// What one fault has reached.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FaultEvidence {
    /// Its id, or else its kind.
    pub name: String,
    /// When it began, in seconds since the start of the run.
    pub begun_s: f64,
    /// When it ended; absent if it lasted to the end of the run.
    pub ended_s: Option<f64>,
    /// The packets that it affected.
    pub packets: u64,
    /// The nodes that it affected, if it is a fault of nodes.
    pub nodes: Vec<String>,
    /// For each client, the operations that were under way while it lasted.
    pub operations_during: BTreeMap<String, u64>,
    /// The operations of all clients that began after its end.
    pub operations_after: u64,
}

/// A step whose failure did not fail the run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ToleratedStep {
    /// Its place among the steps, from 0.
    pub index: usize,
    /// Its id.
    pub id: Option<String>,
    /// Its line in the file.
    pub line: usize,
    /// Its kind, such as `run`.
    pub verb: String,
    /// Why it failed.
    pub error: String,
}
