//! What a run produces. The process of a simulation sends it as it is, and every document and folder is made from it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta_scenario::document::evidence::Evidence;
use regatta_scenario::document::{Detection, Figures, Finding, ProcessExit, ProcessWait, Timeline};
use serde::{Deserialize, Serialize};

use super::artifacts::Artifacts;
use crate::run::session::Remark;

/// What a run has produced.
///
/// Its serialised form may hold secrets, and changes with any release. To store a result, use `regatta run --json`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RunResult {
    /// The time that passed in a simulation.
    pub virtual_time: Option<Duration>,
    /// In a simulation, equal for equal runs: over all datagrams and deliveries, records, logs and findings.
    pub digest: Option<u64>,
    /// What went wrong.
    #[serde(with = "with_kinds")]
    pub findings: Vec<Finding>,
    /// The figures of the loads, by id, in the order of the file.
    pub figures: Vec<(String, Figures)>,
    /// Failure-detector quality.
    pub(crate) detection: Detection,
    /// When loads ran and faults were active.
    pub(crate) timeline: Timeline,
    /// The first processes that ended abnormally, in order of time.
    pub(crate) exits: Vec<ProcessExit>,
    /// How many more did.
    pub(crate) exits_left_out: u64,
    /// If the run did not pass: the processes that waited long for a reply, deadlocks first.
    pub(crate) waits: Vec<ProcessWait>,
    /// Snapshot files that were accepted.
    pub(crate) accepted: Vec<String>,
    /// Each `sometimes!` that was evaluated, and whether it ever held.
    pub(crate) situations: BTreeMap<String, bool>,
    /// In `sim` and `inproc`: how often each fault point has fired.
    pub(crate) fault_points: BTreeMap<String, u64>,
    /// Whether an expectation was not judged, because a step failed in a file that tolerates that.
    pub(crate) is_partly_judged: bool,
    /// The checks of HTTP bodies that have examined a response.
    pub(crate) judged_bodies: BTreeSet<String>,
    /// What the run has examined and reached, if it came as far as its checks.
    pub(crate) evidence: Option<Evidence>,
    /// What limits the worth of a run that passes, and what may explain one that does not.
    pub(crate) notes: Vec<Remark>,
    /// In `sim`: what the service has used that cannot repeat, each as a sentence.
    pub(crate) escapes: Vec<String>,
    /// What explains a run that did not pass.
    pub(crate) artifacts: Option<Box<Artifacts>>,
}

/// Keeps the fields of findings that no document stores.
mod with_kinds {
    use regatta_scenario::document::Finding;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(all: &[Finding], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(all.iter().map(|found| (found, &found.kind, found.lead_bytes)))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
        let all = Vec::deserialize(deserializer)?.into_iter();
        Ok(all.map(|(stored, kind, lead_bytes)| Finding { kind, lead_bytes, ..stored }).collect())
    }
}
