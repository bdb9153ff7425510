//! The result of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use regatta_scenario::document::evidence::Evidence;
use regatta_scenario::document::finding::Subject;
use regatta_scenario::document::{
    Detection, Figures, Finding, Machine, Outcome, ProcessExit, ProcessWait, Timeline,
};
use regatta_scenario::{Scenario, World};

use super::artifacts::Artifacts;
use super::grounds;
use crate::run::session::Remark;
use crate::world::{HostClock, KeptNode, PreviousBuild};

/// The command with the built-in behaviours.
pub(crate) const COMMAND: &str = "regatta";

/// The result of a run.
#[derive(Debug, Clone)]
pub struct RunReport {
    /// The scenario.
    pub scenario: Arc<Scenario>,
    /// The world in which it ran.
    pub world: World,
    /// The seed of all random choices.
    pub seed: u64,
    /// The name of the bug that was planted in the runtime.
    pub planted: Option<&'static str>,
    /// How many times longer the time limits were, if not once.
    pub time_factor: Option<NonZeroU32>,
    /// The previous build, if the run had one and its scenario uses it.
    pub previous: Option<PreviousBuild>,
    /// The command that runs this scenario.
    pub command: Arc<str>,
    /// That of the worst finding, in the order of the exit codes.
    pub outcome: Outcome,
    /// How long the run took.
    pub duration: Duration,
    /// The time that passed in a simulation.
    pub virtual_time: Option<Duration>,
    /// In a simulation, equal for equal runs: over all datagrams and deliveries, records, logs and findings.
    pub digest: Option<u64>,
    /// What went wrong.
    pub findings: Vec<Finding>,
    /// The figures of the loads, by id, in the order of the file.
    pub figures: Vec<(String, Figures)>,
    /// Failure-detector quality.
    pub detection: Detection,
    /// When loads ran and faults were active.
    pub timeline: Timeline,
    /// The first processes that ended abnormally, in order of time.
    pub exits: Vec<ProcessExit>,
    /// How many more did.
    pub exits_left_out: u64,
    /// If the run did not pass: the processes that waited long for a reply, deadlocks first.
    pub waits: Vec<ProcessWait>,
    /// Snapshot files that were accepted.
    pub accepted: Vec<String>,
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
    /// Each `sometimes!` that was evaluated, and whether it ever held.
    pub(crate) situations: BTreeMap<String, bool>,
    /// In `sim` and `inproc`: how often each fault point has fired.
    pub(crate) fault_points: BTreeMap<String, u64>,
    /// Whether an expectation was not judged, because a step failed in a file that tolerates that.
    pub(crate) is_partly_judged: bool,
    /// The checks of HTTP bodies that have examined a response.
    pub(crate) judged_bodies: BTreeSet<String>,
    /// What the run has examined and reached, if it came as far as its checks.
    pub(crate) evidence: Option<Evidence>,
    /// What the file asks for and the run has not tested.
    pub(crate) warnings: Vec<Remark>,
    /// What limits the worth of a run that passes.
    pub(crate) notes: Vec<Remark>,
    /// In `sim`: what the service has used that cannot repeat, each as a sentence.
    pub(crate) escapes: Vec<String>,
    /// What explains a run that did not pass.
    pub(crate) artifacts: Option<Box<Artifacts>>,
    /// The folder to which that was written.
    pub folder: Option<PathBuf>,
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
            virtual_time: None,
            digest: None,
            findings: Vec::new(),
            figures: Vec::new(),
            detection: Detection::default(),
            timeline: Timeline::default(),
            exits: Vec::new(),
            exits_left_out: 0,
            waits: Vec::new(),
            accepted: Vec::new(),
            known: None,
            docker: Vec::new(),
            machine: None,
            hosts: Vec::new(),
            kept: Vec::new(),
            kept_commands: Vec::new(),
            situations: BTreeMap::new(),
            fault_points: BTreeMap::new(),
            is_partly_judged: false,
            judged_bodies: BTreeSet::new(),
            evidence: None,
            warnings: Vec::new(),
            notes: Vec::new(),
            escapes: Vec::new(),
            artifacts: None,
            folder: None,
        }
    }

    /// Each [`sometimes!`](regatta::sometimes) that the run evaluated, by name, and whether its condition ever held.
    /// [`declared_situations`](crate::run::declared_situations) also lists those whose code did not run.
    #[must_use]
    pub const fn situations(&self) -> &BTreeMap<String, bool> {
        &self.situations
    }

    /// What the file asks for and the run has not tested, such as a fault that no operation met. Each is a sentence.
    #[must_use]
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.iter().map(|warning| warning.text.clone()).collect()
    }

    /// The hosts that [`DockerOptions::hosts`](crate::world::DockerOptions::hosts) names, with their clocks. One on which no
    /// node has started is missing.
    #[must_use]
    pub fn hosts(&self) -> &[HostClock] {
        &self.hosts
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
        self.judge();
    }

    /// Adds notes of no particular kind.
    pub(crate) fn add_notes(&mut self, notes: impl IntoIterator<Item = String>) {
        self.notes.extend(notes.into_iter().map(Remark::from));
    }

    /// Sets the outcome from the findings and the evidence.
    pub(crate) fn judge(&mut self) {
        match grounds::outcome(&self.scenario, &self.findings, self.evidence.as_ref()) {
            Some(outcome) => self.outcome = outcome,
            None => {
                let message = "the run has neither a finding nor the evidence for a pass";
                self.add(Outcome::Internal, Subject::Harness, message.to_owned());
            }
        }
    }
}
