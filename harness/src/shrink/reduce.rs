//! Reduces one failing run: the result, its progress, and why it may be impossible.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Outcome};
use regatta_scenario::draft::{Chosen, Draft, Part};
use regatta_scenario::{Scenario, World};
use thiserror::Error;

use super::same::{Same, is_despite_faults, is_universal, recovery_steps};
use super::search::{Ended, Progress, Search, Size};
use crate::run::{FaultOrigin, Job, RunOptions, RunReport, STANDSTILL_MIN};

/// The most runs of a search by default.
const RUNS_DEFAULT: usize = 1000;
/// The same in real time, where a run takes about as long as a thousand simulated ones.
const REAL_RUNS_DEFAULT: usize = 12;
/// How often a run in real time is tried before it counts as one that does not fail.
const REAL_TRIES: usize = 3;

/// A reduced scenario.
#[derive(Debug, Clone)]
pub struct Shrunk {
    draft: Draft,
    /// The first finding of a run.
    pub finding: Finding,
    /// Its size before, with random choices written out.
    pub before: Size,
    /// Its size.
    pub after: Size,
    /// The number of runs.
    pub runs: usize,
    /// Why there were not more.
    pub ended: Ended,
    /// Whether it passes without its faults; `None` if that did not have to be known.
    pub passes_without_faults: Option<bool>,
    /// Whether its random choices could be written out.
    pub explicit: bool,
}

/// Why a run cannot be reduced.
#[derive(Debug, Error)]
pub enum ShrinkError {
    /// The run does not fail.
    #[error("the run is not one that fails: it came out as `{0}`")]
    DoesNotFail(&'static str),
    /// The run fails by a snapshot.
    #[error(
        "{0} is what fails: a view has to be compared with its accepted text, and cannot be made smaller"
    )]
    Snapshot(String),
    /// The same file, written again, does not fail in the same way.
    #[error(
        "the file does not fail in the same way when it is written anew, so nothing can be taken out of it"
    )]
    Unrepeatable,
    /// There were too few runs to find out whether it does.
    #[error(
        "there were too few runs to find out whether the file fails in the same way when it is written anew"
    )]
    TooFewRuns,
    /// The search was interrupted before the first run was over.
    #[error("interrupted before the first run was over")]
    Interrupted,
}

impl Shrunk {
    /// The text of the file, with this `about`.
    #[must_use]
    pub fn text(&self, about: &str) -> String {
        self.draft.about(about).text()
    }
}

/// The most runs of the search for this scenario by default.
pub(crate) fn runs_default(scenario: &Scenario) -> usize {
    if scenario.searched_in() == World::Sim { RUNS_DEFAULT } else { REAL_RUNS_DEFAULT }
}

/// Reduces a run that fails in [its world](Scenario::searched_in) with the seed of the options. Calls `report` after each run, and makes at most
/// `runs_max`. `options.stop` ends the search early, with the smallest scenario so far.
///
/// # Errors
/// The error says why the scenario cannot be reduced.
pub fn shrink(
    scenario: &Arc<Scenario>,
    options: &RunOptions,
    runs_max: usize,
    report: &mut dyn FnMut(&Progress),
) -> Result<Shrunk, ShrinkError> {
    reduce(scenario, options, runs_max, false, report)
}

/// Reduces a finding of `explore`. A run of programs takes seconds, so their search ends when further runs gain little.
pub(crate) fn shrink_finding(
    scenario: &Arc<Scenario>,
    options: &RunOptions,
    report: &mut dyn FnMut(&Progress),
) -> Result<Shrunk, ShrinkError> {
    reduce(scenario, options, runs_default(scenario), scenario.has_commands(), report)
}

fn reduce(
    scenario: &Arc<Scenario>,
    options: &RunOptions,
    runs_max: usize,
    is_brief: bool,
    report: &mut dyn FnMut(&Progress),
) -> Result<Shrunk, ShrinkError> {
    let world = scenario.searched_in();
    let tries = if world == World::Sim { 1 } else { REAL_TRIES };
    let job = Job { scenario: scenario.clone(), world, seed: options.seed, twice: false };
    let once = || job.run(&RunOptions { explain: true, ..options.clone() });
    let (mut first, mut runs) = (once(), 1);
    while first.outcome == Outcome::Pass && runs < tries {
        (first, runs) = (once(), runs + 1);
    }
    if first.outcome == Outcome::Interrupted {
        return Err(ShrinkError::Interrupted);
    }
    let finding = first.failure().ok_or(ShrinkError::DoesNotFail(first.outcome.name()))?.clone();
    if matches!(finding.subject, Subject::Snapshot { .. }) {
        return Err(ShrinkError::Snapshot(finding.what));
    }
    let plain = Draft::of(scenario, options.seed);
    let whole = plain.explicit(&chosen(&first));
    let wanted = [&finding]
        .into_iter()
        .chain(&first.findings)
        .map(|finding| Same::of(finding, scenario, None))
        .collect();
    // Most candidates stand still as well, and each would take the whole timeout.
    let standstill_max =
        options.standstill_max.or((finding.subject == Subject::Standstill).then_some(STANDSTILL_MIN));
    let mut search = Search {
        file: &scenario.file,
        options: &RunOptions { standstill_max, omits_packets: true, ..options.clone() },
        runs_max,
        runs,
        is_brief,
        idle_since: None,
        tried: HashSet::new(),
        warnings_max: None,
        wanted,
        controlled: false,
        recovery: recovery_steps(&finding, scenario),
        best: whole.clone(),
        report,
    };
    let explicit = (0..tries).any(|_| {
        search.tried.clear();
        search.takes(whole.clone())
    });
    if !explicit && !search.takes(plain) {
        return Err(match search.ended() {
            Ended::Interrupted => ShrinkError::Interrupted,
            Ended::Runs => ShrinkError::TooFewRuns,
            Ended::Minimal | Ended::Stalled => ShrinkError::Unrepeatable,
        });
    }
    let before = Size::of(&search.best);
    if world != World::Sim {
        // The runs are few, and the faults are most of what a reader has to understand.
        search.parts(Part::Strike);
    }
    let universal = is_universal(&finding, scenario);
    let expectation = finding.subject.expectation();
    let needs_control = is_despite_faults(&finding, scenario);
    let passes_without_faults = search.all(universal && !needs_control, expectation.filter(|_| universal));
    let after = Size::of(&search.best);
    Ok(Shrunk {
        finding,
        before,
        after,
        runs: search.runs,
        ended: search.ended(),
        passes_without_faults,
        explicit,
        draft: search.best,
    })
}

/// The random choices of a run.
fn chosen(report: &RunReport) -> Chosen {
    let Some(artifacts) = &report.artifacts else { return Chosen::default() };
    let count = report.scenario.nemeses.len();
    let mut chosen =
        Chosen { begun: vec![Duration::ZERO; count], strikes: vec![Vec::new(); count], steps: Vec::new() };
    for (nemesis, begun) in &artifacts.nemeses {
        chosen.begun[*nemesis] = begun.saturating_sub(artifacts.first_step);
    }
    for (_, record, _) in &artifacts.faults {
        match record.origin {
            FaultOrigin::Nemesis(nemesis) => {
                let since = artifacts.nemeses.get(&nemesis).copied().unwrap_or_default();
                chosen.strikes[nemesis].push((record.started.saturating_sub(since), record.with_duration()));
            }
            FaultOrigin::Manual => {}
            FaultOrigin::Step(step) => chosen.steps.push((step, record.fault.clone())),
        }
    }
    chosen
}
