//! Counts the runs of one source that have met each of its known bugs.

use regatta_scenario::document::explore::KnownBug;

use crate::run::RunReport;

/// The most known bugs of a source, and the most consequences of each. Only a generator that invents names can have more.
const NAMES_MAX: usize = 1_000;

/// Adds a run. A bug that it has not met gets an entry too, so that the report can name a bug that no longer occurs.
pub(super) fn count(bugs: &mut Vec<KnownBug>, report: &RunReport) {
    for (signature, reason) in &report.scenario.known {
        if bugs.len() < NAMES_MAX && bugs.iter().all(|bug| bug.signature != *signature) {
            bugs.push(KnownBug::new(signature.clone(), reason.clone()));
        }
    }

    let Some(met) = &report.known else { return };
    for bug in bugs.iter_mut().filter(|bug| met.bugs.contains(&bug.signature)) {
        bug.runs += 1;
        for name in &met.consequences {
            if bug.consequences.len() < NAMES_MAX || bug.consequences.contains_key(name) {
                *bug.consequences.entry(name.clone()).or_default() += 1;
            }
        }
    }
}
