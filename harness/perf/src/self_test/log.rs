//! Each decision of a self-test, with its blocks and reasons.

use std::io;
use std::path::Path;

use serde::Serialize;
use serde_json::json;

use crate::results::write_lines;
use crate::tiers::Verdict;
use crate::tiers::counts::CountResult;
use crate::tiers::paired::PairedComparison;

/// The decisions of a self-test, in their order.
#[derive(Debug, Clone, Default)]
pub struct Log(pub(super) Vec<Decision>);

#[derive(Debug, Clone, Serialize)]
pub(super) struct Decision {
    /// `None` for identical builds.
    pub(super) slowdown: Option<Slowdown>,
    /// The work that was added to a message for a slower time, as a share of the time that it took before the self-test.
    pub(super) work: Option<f64>,
    pub(super) verdict: Verdict,
    pub(super) seconds: f64,
    /// The result of the tier that has decided.
    pub(super) result: Evidence,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Slowdown {
    /// The name of the metric that it is aimed at.
    pub(super) metric: String,
    /// How much longer a message takes, as a share.
    pub(super) injected: f64,
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Evidence {
    Paired(PairedComparison),
    Counts(CountResult),
}

impl Log {
    /// Writes `decisions.jsonl` into the folder of a run, with a line for each decision.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn store(&self, folder: &Path) -> io::Result<()> {
        write_lines(&folder.join("decisions.jsonl"), self.0.iter().map(|decision| json!(decision)))
    }
}

impl Decision {
    /// The verdict on one metric, and how much worse it was measured; `None` if this decision has not judged it.
    pub(super) fn on(&self, metric: &str) -> Option<(Verdict, Option<f64>)> {
        match &self.result {
            Evidence::Counts(result) => {
                (result.metric.name == metric).then_some((result.verdict, Some(result.worse)))
            }
            Evidence::Paired(comparison) => {
                let result = comparison.metrics.iter().find(|result| result.metric.name == metric)?;
                Some((result.verdict, result.worse.map(|worse| worse.estimate)))
            }
        }
    }
}
