//! Which checks the runs of one source have judged, so that the report can name the others.

use std::collections::BTreeMap;

use regatta_node::history::masked;
use regatta_os::files::NOT_CUT;
use regatta_scenario::document::Outcome;
use regatta_scenario::document::explore::{self, UnjudgedCheck};
use regatta_text::plural;

use super::source::Source;
use crate::run::{RunReport, Skip};

/// The most expectations of one source that are counted. Only a generator that invents ids can have more.
const CHECKS_MAX: usize = 10_000;

/// What the runs of one source have judged.
#[derive(Default, Clone)]
pub(super) struct Coverage {
    /// By the id of the expectation.
    checks: BTreeMap<String, Counts>,
    has_added_faults: bool,
    /// The notes that all passing runs have had, apart from their numbers.
    notes: Option<Vec<String>>,
    /// The first note of any run that says why power cuts were turned off.
    not_cut: Option<String>,
}

#[derive(Default, Clone)]
struct Counts {
    judged: u64,
    skipped: BTreeMap<Skip, u64>,
    /// Whether a run with added faults had this expectation.
    met_added_faults: bool,
}

impl Coverage {
    pub(super) fn add(&mut self, report: &RunReport, has_added_faults: bool) {
        self.has_added_faults |= has_added_faults;
        for expectation in &report.scenario.expectations {
            if self.checks.len() == CHECKS_MAX && !self.checks.contains_key(&expectation.id) {
                continue;
            }
            let counts = self.checks.entry(expectation.id.clone()).or_default();
            counts.met_added_faults |= has_added_faults;
            match report.skipped(expectation) {
                Some((skip, _)) => *counts.skipped.entry(skip).or_default() += 1,
                None => counts.judged += 1,
            }
        }

        if self.not_cut.is_none() {
            self.not_cut = report.notes.iter().find(|note| note.starts_with(NOT_CUT)).cloned();
        }
        if report.outcome == Outcome::Pass {
            let is_own = |note: &&String| !note.starts_with(NOT_CUT);
            let own = report.notes.iter().filter(is_own);
            let common = self.notes.get_or_insert_with(|| own.cloned().collect());
            common.retain(|known| report.notes.iter().any(|note| masked(note) == masked(known)));
        }
    }

    /// Writes what was not judged into the document.
    pub(super) fn report(&self, source: &Source, shown: &mut explore::Source) {
        let mut omissions = source.snapshots();
        if let Some((file, rehearsal)) = source.rehearsed() {
            omissions.extend(rehearsal.omissions(file));
            for id in file.expectations.iter().map(|it| it.id.clone()) {
                if !rehearsal.judges(&id) {
                    shown.only_as_written.push(id);
                } else if self.has_added_faults && !self.checks.get(&id).is_some_and(|it| it.met_added_faults)
                {
                    omissions.push((
                        id,
                        "each run with added faults had a fault that `despite` does not list".to_owned(),
                    ));
                }
            }
        }

        for (id, counts) in &self.checks {
            // Runs that did not pass are reported anyway. They matter here only if no other run has judged the check.
            let skipped =
                counts.skipped.iter().filter(|(skip, _)| **skip != Skip::NoVerdict || counts.judged == 0);
            omissions.extend(
                skipped.map(|(skip, runs)| (id.clone(), format!("{skip} in {}", plural(*runs, "run")))),
            );
        }

        let check = |(id, reason): (String, String)| {
            let judged = self.checks.get(&id).map_or(0, |counts| counts.judged);
            UnjudgedCheck::new(id, reason, judged)
        };
        shown.unjudged_checks = omissions.into_iter().map(check).collect();
        shown.notes = self.notes.clone().unwrap_or_default();
        shown.notes.extend(self.not_cut.clone().or_else(|| source.untested_files()));
    }
}
