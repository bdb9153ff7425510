//! Notices a command that is a fault, and has succeeded in no run of a search.
//!
//! Other faults can make any command fail once. A command that always fails has a mistake, and the search has not tested its fault.

use std::collections::{BTreeMap, BTreeSet};

use regatta_text::name_text;

use crate::run::{FAULT_FAILED, RunReport};

/// What has become of the commands of one source, by the name of their fault.
#[derive(Default)]
pub(super) struct FailedFaults {
    succeeded: BTreeSet<String>,
    /// The lowest seed with a failure, and its reason.
    failures: BTreeMap<String, (u64, String)>,
}

impl FailedFaults {
    pub(super) fn add(&mut self, report: &RunReport, seed: u64) {
        for fault in &report.scenario.command_faults {
            if report.effective_faults().contains_key(fault.name.as_str()) {
                self.succeeded.insert(fault.name.clone());
            } else if let Some(why) = why_failed(report, &fault.name)
                && self.failures.get(&fault.name).is_none_or(|(lowest, _)| seed < *lowest)
            {
                self.failures.insert(fault.name.clone(), (seed, why.replace('\n', "; ")));
            }
        }
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let untested = self.failures.iter().filter(|(name, _)| !self.succeeded.contains(*name));
        untested.map(|(name, (seed, why))| {
            format!(
                "the command of the fault `{}` has never succeeded; with seed {seed}: {why}",
                name_text(name)
            )
        })
    }
}

fn why_failed<'a>(report: &'a RunReport, name: &str) -> Option<&'a str> {
    let what = format!("fault `{}`", name_text(name));
    let start = format!("the {what} {FAULT_FAILED}: ");
    let not_started =
        report.findings.iter().find(|found| found.what == what).map(|found| found.message.as_str());
    report.warnings.iter().find_map(|warning| warning.strip_prefix(&start)).or(not_started)
}
