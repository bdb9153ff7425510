//! Notices a command that is a fault, and has succeeded in no run of a search.
//!
//! Other faults can make any command fail once. A command that always fails has a mistake, and the search has not tested its fault.

use std::collections::{BTreeMap, BTreeSet};

use regatta_scenario::document::finding::Subject;
use regatta_scenario::model::{Action, FaultKind, Nemesis, NodeFault, Scenario};
use regatta_text::name_text;

use crate::run::{RemarkKind, RunReport};

/// What has become of the commands of one source, by the name of their fault.
#[derive(Default)]
pub(super) struct FailedFaults {
    succeeded: BTreeSet<String>,
    /// The lowest seed with a failure, and its reason.
    failures: BTreeMap<String, (u64, String)>,
}

impl FailedFaults {
    pub(super) fn add(&mut self, report: &RunReport, seed: u64) {
        for (index, fault) in report.scenario.command_faults.iter().enumerate() {
            let effective = report.effective_faults();
            if ids_of(index, &report.scenario)
                .chain([fault.name.as_str()])
                .any(|id| effective.contains_key(id))
            {
                self.succeeded.insert(fault.name.clone());
            } else if let Some(why) = why_failed(report, &fault.name)
                && self.failures.get(&fault.name).is_none_or(|(lowest, _)| seed < *lowest)
            {
                self.failures.insert(fault.name.clone(), (seed, why.replace('\n', "; ")));
            }
        }
    }

    /// A sentence for each command that has never succeeded.
    pub(super) fn untested(&self) -> impl Iterator<Item = String> {
        let untested = self.failures.iter().filter(|(name, _)| !self.succeeded.contains(*name));
        untested.map(|(name, (seed, why))| {
            format!(
                "the command of the fault `{}` has never succeeded; with seed {seed}: {why}; \
                 mend the command, or explore more seeds",
                name_text(name)
            )
        })
    }
}

/// The ids under which steps and nemeses strike with the definition that has this index.
fn ids_of(defined: usize, scenario: &Scenario) -> impl Iterator<Item = &str> {
    let of_steps = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::Fault(fault) => Some(fault),
        _ => None,
    });
    of_steps.chain(scenario.nemeses.iter().flat_map(Nemesis::faults)).filter_map(move |fault| {
        match fault.kind {
            FaultKind::Nodes(NodeFault::Command { index, .. }, _) if index == defined => fault.id.as_deref(),
            _ => None,
        }
    })
}

fn why_failed<'a>(report: &'a RunReport, name: &str) -> Option<&'a str> {
    let subject = Subject::Fault { name: Some(name.to_owned()) };
    let not_started =
        report.findings.iter().find(|found| found.subject == subject).map(|found| found.message.as_str());
    let failed = report.notes.iter().find_map(|note| match &note.kind {
        RemarkKind::FailedFault { name: failed, why } if failed == name => Some(why.as_str()),
        _ => None,
    });
    failed.or(not_started)
}
