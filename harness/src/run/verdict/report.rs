//! The report of a run: how it was made, what it has produced, and its verdict.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{Finding, Machine, Outcome};
use regatta_scenario::{Scenario, World};

use super::grounds;
use super::result::RunResult;
use crate::run::session::Remark;
use crate::world::{HostClock, KeptNode, PreviousBuild};

/// The command with the built-in behaviours.
pub(crate) const COMMAND: &str = "regatta";

/// The report of a run. It dereferences to the [`RunResult`].
#[derive(Debug, Clone)]
pub struct RunReport {
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// The world in which it ran.
    pub world: World,
    /// The seed of all random choices.
    pub seed: u64,
    /// The name of the bug that was planted in the runtime.
    pub(crate) planted: Option<&'static str>,
    /// How many times longer the time limits were, if not once.
    pub(crate) time_factor: Option<NonZeroU32>,
    /// The previous build, if the run had one and its scenario uses it.
    pub(crate) previous: Option<PreviousBuild>,
    /// The command that runs this scenario.
    pub(crate) command: Arc<str>,
    /// That of the worst finding, in the order of the exit codes.
    pub outcome: Outcome,
    /// How long the run took.
    pub duration: Duration,
    /// What it has produced.
    pub result: RunResult,
    /// The known bugs that the run has met, if any.
    pub(crate) known: Option<KnownBugs>,
    /// In `docker`: the options of the command line that say where it ran.
    pub(crate) docker: Vec<String>,
    /// In `docker`: this machine with the hosts of the containers.
    pub(crate) machine: Option<Machine>,
    /// In `docker`: the clock of each host that was named.
    pub(crate) hosts: Vec<HostClock>,
    /// The nodes that outlive the run.
    pub(crate) kept: Vec<KeptNode>,
    /// What to type to reach and to end them, each with a label.
    pub(crate) kept_commands: Vec<(String, String)>,
    /// The folder to which its artifacts were written.
    pub(crate) folder: Option<PathBuf>,
}

/// What the key `known` explains of a run.
#[derive(Debug, Clone)]
pub(crate) struct KnownBugs {
    /// Their keys in the file.
    pub(crate) bugs: BTreeSet<String>,
    /// The names of the failures that follow from them.
    pub(crate) consequences: BTreeSet<String>,
    /// The number of other failures. Those are the first findings.
    pub(crate) new_failures: usize,
}

impl RunReport {
    /// The report of a run that has not started. Only [`judge`](Self::judge) can make it a pass.
    pub(crate) fn new(scenario: Arc<Scenario>, world: World, seed: u64) -> Self {
        Self {
            scenario,
            world,
            seed,
            planted: None,
            time_factor: None,
            previous: None,
            command: COMMAND.into(),
            outcome: Outcome::Internal,
            duration: Duration::ZERO,
            result: RunResult::default(),
            known: None,
            docker: Vec::new(),
            machine: None,
            hosts: Vec::new(),
            kept: Vec::new(),
            kept_commands: Vec::new(),
            folder: None,
        }
    }

    /// Why a simulation may not have repeated.
    pub(crate) fn why_it_differs(&self) -> String {
        if self.escapes.is_empty() {
            return "look for files, variables, addresses in memory, maps that `main` has made, or a clock of another kind".to_owned();
        }
        format!("that may be because {}", self.escapes.join("; "))
    }

    /// Whether another run is one of the same cell of the same file, in the same world.
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        let what = |run: &'_ Self| (run.scenario.cell_index, run.world);
        self.scenario.file == other.scenario.file && what(self) == what(other)
    }

    /// The first finding that shows something to be wrong. Others only say that the run proves nothing.
    pub(crate) fn failure(&self) -> Option<&Finding> {
        self.findings.iter().find(|finding| matches!(finding.outcome, Outcome::Fail | Outcome::Internal))
    }

    /// Whether the run has failed only by known bugs and their consequences.
    pub(crate) fn is_known(&self) -> bool {
        self.known.as_ref().is_some_and(|known| known.new_failures == 0)
    }

    /// The findings that no known bug explains.
    pub(crate) fn new_findings(&self) -> &[Finding] {
        self.known.as_ref().map_or(&self.findings, |known| &self.findings[..known.new_failures])
    }

    /// Adds a finding.
    pub(crate) fn add(&mut self, outcome: Outcome, subject: Subject, message: String) {
        self.findings.push(Finding::new(outcome, subject, message));
    }

    /// Adds a limit of the harness. The findings that may follow from its `cause` become its details, and count no longer.
    pub(crate) fn overrule(&mut self, limit: Finding, cause: &str) {
        let may_follow = |found: &mut Finding| matches!(found.outcome, Outcome::Fail | Outcome::Invalid);
        let following = self.findings.extract_if(.., may_follow).map(|Finding { what, message, .. }| {
            format!("this may follow from {cause}: {what}: {}", message.lines().next().unwrap_or_default())
        });
        let values = limit.values.into_iter().chain(following).reduce(|all, line| all + "\n" + &line);
        self.findings.push(Finding { values, ..limit });
        self.known = None;
    }

    /// Adds notes of no particular kind.
    pub(crate) fn add_notes(&mut self, notes: impl IntoIterator<Item = String>) {
        self.notes.extend(notes.into_iter().map(Remark::from));
    }

    /// Gives the verdict, from the findings and the evidence. Nothing else sets the outcome.
    ///
    /// A run is judged when it has ended, and again only if a second run with its seed has differed.
    pub(crate) fn judge(&mut self) {
        let outcome = grounds::outcome(&self.scenario, &self.findings, self.evidence.as_ref());
        if outcome.is_none() {
            let message = "the run has neither a finding nor the evidence for a pass";
            self.add(Outcome::Internal, Subject::Harness, message.to_owned());
        }
        self.outcome = outcome.unwrap_or(Outcome::Internal);
    }
}

impl Deref for RunReport {
    type Target = RunResult;

    fn deref(&self) -> &RunResult {
        &self.result
    }
}

impl DerefMut for RunReport {
    fn deref_mut(&mut self) -> &mut RunResult {
        &mut self.result
    }
}
