//! Counts runs and situations, and groups equal findings.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use regatta_node::instrument::declared_situations;
use regatta_node::instrument::library_situations;
use regatta_scenario::Scenario;
use regatta_scenario::document::explore::{self, Discovery, Exploration, Runs};
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome, WrongFile};
use regatta_scenario::model::Rule;
use regatta_scenario::swarm::Swarm;

use super::coverage::Coverage;
use super::known;
use super::source::Source;
use crate::run::{RunReport, Signature, Undone, line_to_set_aside, why_not_known};

/// The most findings that are told apart. Runs with others are only counted.
const FINDINGS_MAX: usize = 100;
/// The most seeds that a finding lists.
const SEEDS_MAX: usize = 10;
/// The most situations, and the most reasons for runs that were not judged.
const NAMES_MAX: usize = 10_000;

/// One seed with one source.
pub(super) struct Trial {
    pub(super) source: usize,
    pub(super) seed: u64,
    pub(super) origin: Origin,
    /// Whether it was to run again if it passed.
    pub(super) twice: bool,
    /// The run, or why the seed has no scenario.
    pub(super) result: Result<RunReport, String>,
}

/// How the scenario of a run was made.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// Before the seeds of a file, and with the file's own seed. Such a run is counted only if it fails.
    Rehearsal,
    /// As the file or the generator has it.
    AsWritten,
    AddedFaults,
}

/// The results so far.
pub(crate) struct Tally {
    pub(crate) document: Exploration,
    /// For each finding, the run that its file is made from.
    pub(super) examples: Vec<Example>,
    /// The number of runs that stood still.
    pub(super) standstills: u64,
    /// The index of each finding.
    groups: BTreeMap<Group, usize>,
    /// One for each source.
    pub(super) coverage: Vec<Coverage>,
    /// The situations in Regatta's own code, which say nothing about the user's tests.
    left_out: BTreeSet<&'static str>,
}

/// A run with a finding.
pub(super) struct Example {
    pub(super) scenario: Arc<Scenario>,
    /// The name of its source.
    pub(super) source: String,
    /// The seed that made the scenario.
    pub(super) seed: u64,
    virtual_time: Duration,
    /// The run itself, if it was in real time and may not fail again.
    pub(super) report: Option<RunReport>,
}

/// What equal findings share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    /// The source, if the finding means something only in its file.
    source: Option<usize>,
    /// `None` for all runs that did not repeat.
    signature: Option<Signature>,
}

impl Group {
    fn of(finding: &Finding, source: usize) -> Self {
        match &finding.subject {
            Subject::Digest => Self { source: None, signature: None },
            subject => Self {
                source: matches!(subject, Subject::Step { .. } | Subject::Timeout).then_some(source),
                signature: Some(Signature::of(finding)),
            },
        }
    }
}

impl Tally {
    pub(super) fn new(first_seed: u64, sources: &[Source]) -> Self {
        let mut document = Exploration::new(first_seed);
        for source in sources {
            let mut shown = explore::Source::default();
            shown.name.clone_from(&source.name);
            document.sources.push(shown);
            document.faults.extend(source.kinds_of_faults().into_iter().map(|kind| (kind.to_owned(), 0)));
        }

        let left_out = library_situations();
        let situations = declared_situations().into_iter().filter(|it| !left_out.contains(it.name));
        document.situations.extend(situations.map(|it| (it.name.to_owned(), 0)));
        let coverage = sources.iter().map(Coverage::of).collect();
        Self { document, examples: Vec::new(), standstills: 0, groups: BTreeMap::new(), coverage, left_out }
    }

    /// Adds to the document what the runs of each source have not judged.
    pub(super) fn close(&mut self, sources: &[Source]) {
        for ((shown, source), coverage) in self.document.sources.iter_mut().zip(sources).zip(&self.coverage) {
            coverage.report(source, shown);
        }
    }

    /// Makes the search invalid for each source whose seeds have faults, and that has finished none of those runs.
    pub(super) fn name_unfinished(&mut self, sources: &[Source], seeds: &Range<u64>) {
        for ((shown, source), coverage) in self.document.sources.iter_mut().zip(sources).zip(&self.coverage) {
            let has_faults = |seed| source.is_generator() || source.adds_faults(seed);
            if !coverage.has_tried_faults() && seeds.clone().any(has_faults) {
                let why = "the time was over before a run with faults had finished; raise `--for`";
                shown.untested_faults.push(why.to_owned());
            }
        }
    }

    /// Counts a run. A run that was interrupted is only named, because it may be one that never ends.
    pub(super) fn add(&mut self, Trial { source, seed, origin, twice, result }: Trial) {
        let report = match result {
            Ok(report) if report.outcome == Outcome::Interrupted => {
                let name = &self.document.sources[source].name;
                let reason = format!("seed {seed} of {name} was still running when the search ended");
                return add(&mut self.document.unjudged, &reason, 1);
            }
            Ok(report) => report,
            Err(mistakes) => return self.add_mistakes(source, seed, mistakes),
        };
        self.coverage[source].add(&report, seed, origin == Origin::AddedFaults);
        let document = &mut self.document;
        if origin != Origin::Rehearsal {
            document.end_seed = document.end_seed.max(seed + 1);
        }
        document.virtual_ms += report.virtual_time.unwrap_or_default().as_millis() as u64;
        for (name, held) in
            report.situations.iter().filter(|(name, _)| !self.left_out.contains(name.as_str()))
        {
            add(&mut document.situations, name, u64::from(*held));
        }
        for (name, count) in report.effective_faults() {
            add(&mut document.faults, kind_of(name, &report.scenario), count);
        }
        for (name, count) in &report.fault_points {
            add(&mut document.fault_points, name, *count);
        }

        known::count(&mut document.sources[source].known, &report);

        let failure = failure(&report);
        let limit = report.findings.iter().find(|finding| finding.subject == Subject::Limit);
        let is_known = report.is_known() && limit.is_none();
        let is_unjudged = failure.is_none() && report.outcome != Outcome::Pass && !is_known;
        let count = |runs: &mut Runs| {
            runs.total += 1;
            runs.failed += u64::from(failure.is_some());
            runs.known += u64::from(is_known);
            runs.unjudged += u64::from(is_unjudged);
            runs.partly_judged += u64::from(report.outcome == Outcome::Pass && report.is_partly_judged);
            runs.repeated +=
                u64::from(twice && report.findings.iter().all(|it| it.subject == Subject::Digest));
        };
        count(&mut document.runs);
        count(&mut document.sources[source].runs);

        if let Some(finding) = failure {
            self.add_finding(finding, source, seed, &report);
        } else if let Some(limit) = limit {
            self.add_limit(limit, source, seed, &report);
        } else if let Some(Finding { what, message, .. }) = report.new_findings().first() {
            let reason = format!("{what}: {}", message.lines().next().unwrap_or_default());
            add(&mut document.unjudged, &reason, 1);
        }
    }

    fn add_mistakes(&mut self, source: usize, seed: u64, mistakes: String) {
        if self.document.wrong.is_empty() {
            let file = format!("{} with seed {seed}", self.document.sources[source].name);
            self.document.wrong.push(WrongFile { file, mistakes });
        }
    }

    fn add_limit(&mut self, limit: &Finding, source: usize, seed: u64, report: &RunReport) {
        // Without a digest, the run was given up while a thread blocked.
        self.standstills += u64::from(report.digest.is_none());

        let limits = &mut self.document.limits;
        let is_same = |known: &Discovery| known.finding.kind == limit.kind;
        let index = limits.iter().position(is_same).unwrap_or_else(|| {
            limits.push(Discovery::new(limit.clone(), self.document.duration_ms));
            limits.len() - 1
        });
        count_run(&mut limits[index], self.document.sources[source].name.clone(), seed);
    }

    fn add_finding(&mut self, finding: &Finding, source: usize, seed: u64, report: &RunReport) {
        self.standstills += u64::from(finding.subject == Subject::Standstill);
        let name = self.document.sources[source].name.clone();
        let example = Example {
            scenario: report.scenario.clone(),
            source: name.clone(),
            seed,
            virtual_time: report.virtual_time.unwrap_or_default(),
            report: report.artifacts.is_some().then(|| report.clone()),
        };

        let group = Group::of(finding, source);
        let findings = &mut self.document.findings;
        let index = match self.groups.get(&group) {
            Some(&index) => {
                // The shortest run is the quickest to shrink. The choice does not depend on the order of the threads.
                let known = &mut self.examples[index];
                if (example.virtual_time, seed, &name) < (known.virtual_time, known.seed, &known.source) {
                    *known = example;
                    describe(&mut findings[index], finding, report);
                }
                index
            }
            None if findings.len() == FINDINGS_MAX => return,
            None => {
                self.groups.insert(group, findings.len());
                self.examples.push(example);
                let mut discovery = Discovery::new(finding.clone(), self.document.duration_ms);
                describe(&mut discovery, finding, report);
                findings.push(discovery);
                findings.len() - 1
            }
        };

        count_run(&mut findings[index], name, seed);
    }
}

fn count_run(discovery: &mut Discovery, source: String, seed: u64) {
    discovery.runs += 1;
    insert_sorted(&mut discovery.sources, source);
    insert_sorted(&mut discovery.seeds, seed);
    discovery.seeds.truncate(SEEDS_MAX);
}

/// The finding that stands for a run, if it has a failure that is not known, or did not repeat.
pub(super) fn failure(report: &RunReport) -> Option<&Finding> {
    report
        .failure()
        .filter(|_| !report.is_known())
        .or_else(|| report.findings.iter().find(|finding| finding.subject == Subject::Digest))
}

/// Shows a finding as this run has it.
pub(super) fn describe(discovery: &mut Discovery, finding: &Finding, report: &RunReport) {
    discovery.finding = finding.clone();
    discovery.set_aside_with = line_to_set_aside(finding, &report.scenario);

    let failed = report.undone_commands().into_iter().filter(|(_, why)| *why == Undone::Failed);
    let failed = failed.map(|(step, _)| format!("the command of `{step}` has failed in this run"));
    let notes =
        report.notes.iter().filter(|note| !note.kind.is_usual_under_faults()).map(|note| note.text.clone());
    let advice = [how_to_narrow(finding, &report.scenario), why_not_known(finding).map(str::to_owned)];
    discovery.run_notes = notes.chain(failed).chain(advice.into_iter().flatten()).collect();
}

/// The `despite` that would exempt an `always` or a `never` from the faults of this run.
fn how_to_narrow(finding: &Finding, scenario: &Scenario) -> Option<String> {
    let id = finding.subject.expectation()?;
    let expectation = scenario.expectations.iter().find(|it| it.id == id)?;
    let has_faults =
        scenario.has_added_faults() && (scenario.faults().next().is_some() || scenario.fault_points > 0.0);
    if !has_faults
        || expectation.despite.is_some()
        || !matches!(expectation.rule, Rule::Always(_) | Rule::Never(_))
    {
        return None;
    }

    let others = Swarm::families_besides(scenario).into_iter().map(|it| format!("\"{}\"", it.name()));
    Some(format!(
        "`{}` must hold under all faults; if it need not hold under those of this run, give it `despite = [{}]`, or `despite = []` for none",
        expectation.kind,
        Vec::from_iter(others).join(", ")
    ))
}

/// The kind of the fault that a timeline calls by this name, which is its id if it has one.
pub(super) fn kind_of<'a>(name: &'a str, scenario: &Scenario) -> &'a str {
    scenario.faults().find(|fault| fault.id.as_deref() == Some(name)).map_or(name, |fault| fault.name)
}

fn add(counts: &mut BTreeMap<String, u64>, name: &str, more: u64) {
    if let Some(count) = counts.get_mut(name) {
        *count += more;
    } else if counts.len() < NAMES_MAX {
        counts.insert(name.to_owned(), more);
    }
}

fn insert_sorted<T: Ord>(all: &mut Vec<T>, one: T) {
    if let Err(at) = all.binary_search(&one) {
        all.insert(at, one);
    }
}
