//! The search for a smaller scenario that fails the same way.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use regatta_scenario::document::Outcome;
use regatta_scenario::draft::{Draft, Part};
use regatta_scenario::model::Tolerance;

use super::ddmin::ddmin;
use super::same::Same;
use crate::run::{Job, RunOptions, RunReport};

/// Rounds over all kinds of parts: removing one may make another removable.
const ROUNDS_MAX: usize = 5;
/// How often one value is made simpler in a round.
const SIMPLER_MAX: usize = 4;
/// About what it takes to find that no process and no node of a small cluster can go.
const IDLE_RUNS_MAX: usize = 4;

/// How large a scenario is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    /// Strikes of nemeses.
    pub strikes: usize,
    /// Steps, those that begin a fault included.
    pub steps: usize,
    /// Processes, as the file lists them.
    pub processes: usize,
    /// Nodes.
    pub nodes: u64,
    /// Expectations.
    pub expectations: usize,
}

impl Size {
    /// The size of a draft.
    pub(crate) fn of(draft: &Draft) -> Self {
        Self {
            strikes: draft.count(Part::Strike),
            steps: draft.count(Part::Step),
            processes: draft.count(Part::Process),
            nodes: draft.nodes(),
            expectations: draft.count(Part::Expect),
        }
    }
}

/// The progress of a search.
#[derive(Debug, Clone, Copy)]
pub struct Progress {
    /// Runs so far.
    pub runs: usize,
    /// The most runs.
    pub runs_max: usize,
    /// The size of the smallest scenario so far that fails the same way.
    pub best: Size,
}

/// Why a search ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ended {
    /// Nothing else can be removed.
    Minimal,
    /// No run was left.
    Runs,
    /// Further runs have gained little, and the search was to be brief.
    Stalled,
    /// It was interrupted.
    Interrupted,
}

/// The search.
pub(super) struct Search<'a> {
    pub(super) file: &'a Path,
    pub(super) options: &'a RunOptions,
    pub(super) runs_max: usize,
    pub(super) runs: usize,
    /// Whether it ends after [`IDLE_RUNS_MAX`] runs that remove nothing, once strikes and steps have had their turn.
    pub(super) is_brief: bool,
    /// The number of runs at which that time has last begun.
    pub(super) idle_since: Option<usize>,
    /// The texts that were tried.
    pub(super) tried: HashSet<String>,
    /// The number of warnings about the first text that was tried.
    pub(super) warnings_max: Option<usize>,
    /// The failures of the first run. A candidate must fail first by the first of them, and have no new failure but these.
    pub(super) wanted: Vec<Same>,
    /// Whether a candidate must pass without its faults.
    pub(super) controlled: bool,
    /// The steps that stay as they are while there are faults, by their index in the first file.
    pub(super) recovery: Vec<usize>,
    /// The smallest scenario so far that fails the same way.
    pub(super) best: Draft,
    pub(super) report: &'a mut dyn FnMut(&Progress),
}

impl Search<'_> {
    /// Removes what it can, in rounds. Returns whether the file passes without its faults, if that had to be known. The
    /// condition of the expectation `as_written` does not change: a stricter one could fail for that alone.
    pub(super) fn all(&mut self, is_universal: bool, as_written: Option<&str>) -> Option<bool> {
        self.parts(Part::Expect);
        self.parts(Part::Load);
        let passes = if is_universal { None } else { self.passes_without_faults(&self.best.clone()) };
        self.controlled = passes == Some(true);
        for _ in 0..ROUNDS_MAX {
            let before = self.best.text();
            self.first_of(self.best.without_fault_points());
            self.parts(Part::Strike);
            if is_universal || self.controlled {
                // Fewer nodes make each later run cheaper.
                while self.first_of(self.best.with_half_a_group(as_written)) {}
                self.parts(Part::Step);
                self.idle_since.get_or_insert(self.runs);
                self.first_of(self.best.with_sleeps_joined());
                self.parts(Part::Process);
                while self.first_of(self.best.with_a_node_less(as_written)) {}
                self.first_of(self.best.without_network());
            }
            self.idle_since.get_or_insert(self.runs);
            self.first_of(self.best.without_process_order());
            self.first_of(self.best.without_constants());
            self.first_of(self.best.without_task_order());
            self.first_of(self.best.without_tcp_chunks());
            self.first_of(self.best.with_entity_shortcuts());
            self.first_of(self.best.without_disk_latency());
            for place in self.best.places() {
                let step = place.step().and_then(|step| self.best.step(step));
                if step.is_some_and(|step| self.recovery.contains(&step)) {
                    continue;
                }
                for _ in 0..SIMPLER_MAX {
                    if !self.first_of(self.best.simpler(&place)) {
                        break;
                    }
                }
            }
            if self.is_over() || self.best.text() == before {
                break;
            }
        }
        passes
    }

    /// Removes parts of one kind.
    pub(super) fn parts(&mut self, part: Part) {
        let from = self.best.clone();
        ddmin(from.count(part), |kept| self.takes(from.keep(part, kept)));
    }

    /// Takes the first candidate that fails the same way. Returns whether there is one.
    fn first_of(&mut self, candidates: impl IntoIterator<Item = Draft>) -> bool {
        candidates.into_iter().any(|draft| self.takes(draft))
    }

    /// Tries a candidate, and makes it the best one if it fails the same way.
    pub(super) fn takes(&mut self, draft: Draft) -> bool {
        let fails = self.can_recover(&draft)
            && self.fails_the_same(&draft)
            && (!self.controlled || self.passes_without_faults(&draft) == Some(true));
        if fails {
            if Size::of(&draft) != Size::of(&self.best) {
                self.idle_since = self.idle_since.and(Some(self.runs));
            }
            self.best = draft;
        }
        fails
    }

    /// Whether a draft has the steps that end its faults, if the best one has them.
    fn can_recover(&self, draft: &Draft) -> bool {
        let has =
            |draft: &Draft, first| (0..draft.count(Part::Step)).any(|step| draft.step(step) == Some(first));
        !draft.has_faults() || self.recovery.iter().all(|step| has(draft, *step) || !has(&self.best, *step))
    }

    fn fails_the_same(&mut self, draft: &Draft) -> bool {
        let Some(report) = self.play(draft) else { return false };
        let same = |finding| Same::of(finding, &report.scenario, Some(draft));
        report.failure().is_some_and(|first| same(first) == self.wanted[0])
            && report.new_findings().iter().all(|finding| self.wanted.contains(&same(finding)))
    }

    /// Whether a draft that fails passes without its faults; `None` if no run was left to find out.
    fn passes_without_faults(&mut self, draft: &Draft) -> Option<bool> {
        if !draft.has_faults() {
            return Some(false);
        }
        let control = draft.without_faults().tolerating(Tolerance::MissingEvidence);
        // Several candidates may have the same one.
        self.tried.remove(&control.text());
        self.play(&control).map(|report| {
            // Another bug, which is known, may occur without any fault.
            let is_wanted = |it| Same::of(it, &report.scenario, Some(&control)) == self.wanted[0];
            report.outcome == Outcome::Pass || report.is_known() && !report.findings.iter().any(is_wanted)
        })
    }

    /// Runs a draft; `None` if it is not a valid scenario, was tried before, or no run is left.
    fn play(&mut self, draft: &Draft) -> Option<RunReport> {
        let text = draft.text();
        if self.is_over() || self.tried.contains(&text) {
            return None;
        }
        let loaded = regatta_scenario::load_stored(self.file, &text, &self.options.behaviours.vocabulary());
        self.tried.insert(text);
        let mut loaded = loaded.ok()?;
        // A stored run may have conditions that `check` refuses today. A smaller file must not get more of them.
        if loaded.warnings.len() > *self.warnings_max.get_or_insert(loaded.warnings.len()) {
            return None;
        }
        let scenario = Arc::new(loaded.cells.swap_remove(0));
        let report = Job { world: scenario.searched_in(), scenario, seed: self.options.seed, twice: false }
            .run(self.options);
        self.runs += 1;
        let best = Size::of(&self.best);
        (self.report)(&Progress { runs: self.runs, runs_max: self.runs_max, best });
        Some(report)
    }

    fn is_over(&self) -> bool {
        self.ended() != Ended::Minimal
    }

    /// Why the search ends now.
    pub(super) fn ended(&self) -> Ended {
        if self.options.is_stopped() {
            Ended::Interrupted
        } else if self.runs >= self.runs_max {
            Ended::Runs
        } else if self.is_brief && self.idle_since.is_some_and(|since| self.runs >= since + IDLE_RUNS_MAX) {
            Ended::Stalled
        } else {
            Ended::Minimal
        }
    }
}
