//! Which checks the runs of one source have judged, so that the report can name the others.

use std::collections::BTreeMap;

use regatta_scenario::document::Outcome;
use regatta_scenario::document::evidence::{CheckResult, Examined};
use regatta_scenario::document::explore::{self, UnjudgedCheck};
use regatta_scenario::model::{DiskFault, NO_PANIC, Tolerance};
use regatta_scenario::swarm::ANSWERS_AGAIN;
use regatta_text::plural;

use super::failed_faults::FailedFaults;
use super::remarks::Remarks;
use super::source::Source;
use crate::run::{RemarkKind, RunReport, Skip, Undone, body_checks, finding_about};

/// The most expectations of one source that are counted. Only a generator that invents ids can have more.
const CHECKS_MAX: usize = 10_000;
/// In fewer runs, all added faults may miss a correct file by chance.
const IDLE_RUNS_MIN: u64 = 6;

/// What the runs of one source have judged.
#[derive(Default)]
pub(super) struct Coverage {
    is_of_generator: bool,
    runs: u64,
    runs_with_faults: u64,
    /// By the id of the expectation, or the name of the check of a body.
    checks: BTreeMap<String, Counts>,
    /// Whether or not those have reached anything.
    runs_with_added_faults: u64,
    /// In how many runs a `run` step has not succeeded, by its name and the reason.
    undone: BTreeMap<(String, Undone), u64>,
    failed_faults: FailedFaults,
    notes: Remarks,
    /// Why the first power cuts that could lose nothing were only crashes.
    not_cut: Option<String>,
    has_cut_files: bool,
}

#[derive(Default)]
struct Counts {
    judged: u64,
    judged_with_faults: u64,
    /// Whether a run with faults had this expectation.
    met_faults: bool,
    skipped: BTreeMap<Skip, u64>,
    /// Whether a run with added faults had this expectation.
    met_added_faults: bool,
    /// Whether `explore` has added it to a run to which it does not apply.
    is_needless: bool,
    /// Whether it is the model of a client, and the file does not name it.
    is_implied_model: bool,
}

impl Counts {
    fn add(&mut self, skip: Option<Skip>, has_faults: bool) {
        self.met_faults |= has_faults;
        if let Some(skip) = skip {
            *self.skipped.entry(skip).or_default() += 1;
        } else {
            self.judged += 1;
            self.judged_with_faults += u64::from(has_faults);
        }
    }
}

impl Coverage {
    pub(super) fn of(source: &Source) -> Self {
        Self { is_of_generator: source.is_generator(), ..Self::default() }
    }

    pub(super) fn add(&mut self, report: &RunReport, seed: u64, has_added_faults: bool) {
        self.runs += 1;
        self.runs_with_added_faults += u64::from(has_added_faults);
        let has_struck = !report.effective_faults().is_empty() || !report.fault_points.is_empty();
        let has_faults = has_struck && (has_added_faults || self.is_of_generator);
        self.runs_with_faults += u64::from(has_faults);

        for expectation in &report.scenario.expectations {
            let Some(counts) = self.counts_of(&expectation.id) else { continue };
            counts.met_added_faults |= has_added_faults;
            counts.is_implied_model = expectation.is_implied() && expectation.checker() != Some(NO_PANIC);
            if is_needless(report, &expectation.id) {
                counts.is_needless = true;
                continue;
            }

            // A check whose failure is blamed on a known bug says nothing about other bugs.
            let failure = finding_about(report, &expectation.id).zip(report.known.as_ref());
            let is_excused = failure
                .is_some_and(|(failure, known)| known.consequences.contains(&failure.subject.to_string()));
            let skip = report.skipped(expectation).map(|(skip, _)| skip);
            counts.add(skip.or(is_excused.then_some(Skip::NoVerdict)), has_faults);
        }
        for name in body_checks(&report.scenario) {
            let Some(counts) = self.counts_of(&name) else { continue };
            counts.add((!report.judged_bodies.contains(&name)).then_some(Skip::NoSubject), has_faults);
        }

        for key in report.undone_commands() {
            if self.undone.len() < CHECKS_MAX || self.undone.contains_key(&key) {
                *self.undone.entry(key).or_default() += 1;
            }
        }

        self.failed_faults.add(report, seed);
        let not_cut = report.notes.iter().find(|note| note.kind == RemarkKind::NotCut);
        self.not_cut = self.not_cut.take().or(not_cut.map(|note| note.text.clone()));
        self.has_cut_files |=
            not_cut.is_none() && report.effective_faults().contains_key(DiskFault::PowerCut.name());
        if report.outcome == Outcome::Pass {
            let notes = report.notes.iter().filter(|note| note.kind != RemarkKind::NotCut);
            self.notes.add(notes, report, seed, has_added_faults);
        }
    }

    /// Whether a run with added faults has finished, or any run of a generator.
    pub(super) const fn has_tried_faults(&self) -> bool {
        self.runs_with_added_faults > 0 || self.is_of_generator && self.runs > 0
    }

    /// Whether each check was judged under faults, or so many runs have failed at it that chance is no likely cause.
    pub(super) fn is_enough(&self, source: &Source) -> bool {
        if self.is_of_generator || self.runs_with_added_faults >= IDLE_RUNS_MIN {
            return self.has_tried_faults();
        }
        let is_judged = |id: &String| self.checks.get(id).is_some_and(|it| it.judged_with_faults > 0);
        self.runs_with_faults > 0 && source.checks_under_faults().iter().all(is_judged)
    }

    /// Writes what was not judged into the document.
    pub(super) fn report(&self, source: &Source, shown: &mut explore::Source) {
        self.report_counts(source, shown);

        let mut omissions = source.snapshots();
        if let Some((file, rehearsal)) = source.rehearsed() {
            omissions.extend(rehearsal.omissions(file));
            for id in file.expectations.iter().map(|it| it.id.clone()) {
                if !rehearsal.judges(&id) {
                    shown.only_as_written.push(id);
                } else if source.lacks_faults_for(&id) {
                    let why = "no seed adds a fault of its `despite`; that needs `command_faults`, or `disk_faults` in `sim`";
                    omissions.push((id, why.to_owned()));
                } else if self.runs_with_added_faults > 0
                    && !self.checks.get(&id).is_some_and(|it| it.met_added_faults)
                {
                    omissions.push((
                        id,
                        "each run with added faults had a fault that `despite` does not list".to_owned(),
                    ));
                }
            }
        }

        for (id, counts) in self.applicable_checks() {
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
        for ((step, why), runs) in &self.undone {
            let tolerated = shown.tolerated_steps.entry(step.clone()).or_default();
            match why {
                Undone::Failed => tolerated.failed = *runs,
                Undone::NotReached => tolerated.not_reached = *runs,
            }
        }
        self.report_gaps(source, shown);
    }

    /// Writes what no run has tested. That makes the search invalid, unless the file tolerates it.
    fn report_gaps(&self, source: &Source, shown: &mut explore::Source) {
        let tolerates = |tolerance| source.written().is_some_and(|file| file.tolerates(tolerance));
        let mut idle = Vec::from_iter(self.failed_faults.untested());
        let not_cut = self
            .not_cut
            .iter()
            .map(|why| format!("{why}; to explore without power cuts, write `disk_faults = []`"));
        // `disk_faults` only allows the cuts, and a service without files has nothing to lose.
        if self.has_cut_files || source.rehearsed().is_some_and(|(_, it)| !it.has_real_files) {
            shown.notes.extend(self.not_cut.clone());
        } else {
            idle.extend(not_cut);
        }
        if self.runs_with_added_faults > 0 && self.runs_with_faults == 0 {
            idle.push(format!(
                "no added fault has reached anything in {}; explore more seeds or other `--faults`, \
                 and keep clients working on nodes of their own",
                plural(self.runs_with_added_faults, "run")
            ));
        }

        // These are judged only without added faults, or `untested_checks` would name them.
        let own = source.written().into_iter().flat_map(|file| &file.expectations);
        let blind = own.filter(|it| !it.tolerate.contains(&Tolerance::MissingEvidence)).filter(|it| {
            let counts = self.checks.get(&it.id).filter(|counts| !counts.met_added_faults);
            counts.is_some_and(|counts| counts.judged == 0 && counts.skipped.contains_key(&Skip::NoSubject))
        });
        let blind = blind.map(|it| format!("the expectation `{}` could not have failed in any run", it.id));

        let idle = idle.into_iter().map(|text| (Some(Tolerance::IdleFaults), text));
        let blind = blind.map(|text| (Some(Tolerance::MissingEvidence), text));
        for (needs, text) in self.notes.shown().into_iter().chain(idle).chain(blind) {
            if needs.is_none_or(tolerates) {
                shown.notes.push(text);
            } else {
                shown.untested_faults.push(text);
            }
        }
    }

    fn counts_of(&mut self, id: &str) -> Option<&mut Counts> {
        let has_room = self.checks.len() < CHECKS_MAX || self.checks.contains_key(id);
        has_room.then(|| self.checks.entry(id.to_owned()).or_default())
    }

    fn applicable_checks(&self) -> impl Iterator<Item = (&String, &Counts)> {
        self.checks.iter().filter(|(_, counts)| !counts.is_needless || counts.judged > 0)
    }

    /// Writes how often each check was judged, and which checks the search needs.
    fn report_counts(&self, source: &Source, shown: &mut explore::Source) {
        shown.runs_with_faults = self.runs_with_faults;
        for id in source.checks_under_faults() {
            shown.checks.entry(id).or_default().is_required =
                self.runs_with_faults > 0 || self.runs_with_added_faults >= IDLE_RUNS_MIN;
        }
        for (id, counts) in self.applicable_checks() {
            let runs = shown.checks.entry(id.clone()).or_default();
            runs.total = counts.judged;
            runs.with_faults = counts.judged_with_faults;

            // An added check need not apply to the file. But no `run` step may switch off the check for recovery.
            let is_hindered = id == ANSWERS_AGAIN && counts.skipped.contains_key(&Skip::FailedStep);
            runs.is_required |=
                counts.met_faults && (self.is_of_generator || is_hindered || counts.is_implied_model);
        }
    }
}

/// Whether this is the check for recovery, which `explore` adds before it knows whether the file has clients, and there are none.
fn is_needless(report: &RunReport, id: &str) -> bool {
    // With a client, its evidence is a number of answers.
    let mut checks = report.evidence.iter().flat_map(|evidence| &evidence.checks);
    id == ANSWERS_AGAIN && checks.any(|it| it.id == id && it.result == CheckResult::Held(Examined::Ran))
}
