//! What a run has not judged, as `explore` counts it.

use regatta_scenario::document::Finding;
use regatta_scenario::document::evidence::CheckResult;
pub(crate) use regatta_scenario::document::evidence::Skip;
use regatta_scenario::model::Expectation;

use super::RunReport;

impl RunReport {
    /// Why the run says nothing about an expectation, also as a sentence. `None` if it has held or failed.
    pub(crate) fn skipped(&self, expectation: &Expectation) -> Option<(Skip, &str)> {
        let mut checks = self.evidence.iter().flat_map(|evidence| &evidence.checks);
        match checks.find(|check| check.id == expectation.id).map(|check| &check.result) {
            Some(CheckResult::Held(_) | CheckResult::Failed) => None,
            Some(CheckResult::Unjudged { cause, reason }) => Some((*cause, reason)),
            None => Some((Skip::NoVerdict, "the run has ended before its checks")),
        }
    }
}

/// The first finding about the expectation with this id.
pub(crate) fn finding_about<'a>(report: &'a RunReport, id: &str) -> Option<&'a Finding> {
    report.findings.iter().find(|finding| finding.subject.expectation() == Some(id))
}
