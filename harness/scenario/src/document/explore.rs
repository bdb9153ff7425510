//! The JSON document of an exploration: what `regatta explore --json` writes.

use std::collections::BTreeMap;

use regatta_types::words;
use serde::{Deserialize, Serialize};

use super::format::Format;
use super::{Deselected, Finding, Machine, WrongFile, revision};

/// The format and its version, which changes with the shape of the document.
pub const SCHEMA: &str = "regatta.explore/5";

/// Reads an [`Exploration`]. The sources of version 1 lack `unjudged_checks` and `notes`, which are then empty. So are
/// the `faults` and `fault_points` of versions 1 and 2, and what version 4 has added: known bugs, tolerated steps, the
/// counts of checks, limits, untested faults, and the notes of findings.
pub const FORMAT: Format = Format::new(SCHEMA);

/// The whole document.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Exploration {
    /// The format and its version: `regatta.explore/5`.
    pub schema: String,
    /// The commit of the working tree, followed by `-dirty` if files differ from it.
    pub revision: String,
    /// The machine.
    pub machine: Machine,
    /// How far it has come.
    pub phase: Phase,
    /// The first seed.
    pub first_seed: u64,
    /// The seed after the last one that was run.
    pub end_seed: u64,
    /// How long the runs took, without shrinking.
    pub duration_ms: u64,
    /// How much simulated time passed in them.
    pub virtual_ms: u64,
    /// The runs of all sources.
    pub runs: Runs,
    /// The generators and scenarios that were explored.
    pub sources: Vec<Source>,
    /// For each `sometimes!` of the project, the number of runs in which it held.
    pub situations: BTreeMap<String, u64>,
    /// For each kind of fault, how many reached a packet or a node. Each kind that seeds may add is listed.
    #[serde(default)]
    pub faults: BTreeMap<String, u64>,
    /// For each `fault_point!` that fired, how often it did.
    #[serde(default)]
    pub fault_points: BTreeMap<String, u64>,
    /// What went wrong. Equal findings of several runs are one entry.
    pub findings: Vec<Discovery>,
    /// The limits of the harness at which runs have ended. Those runs count as not judged, and get no file.
    #[serde(default)]
    pub limits: Vec<Discovery>,
    /// The number of runs that could not be judged, by reason.
    pub unjudged: BTreeMap<String, u64>,
    /// The cells that were not explored.
    pub deselected: Vec<Deselected>,
    /// Files with mistakes, also those that a generator wrote.
    pub wrong: Vec<WrongFile>,
}

words! {
    /// How far an exploration has come.
    #[derive(Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[serde(rename_all = "lowercase")]
    #[non_exhaustive]
    pub enum Phase {
        /// It runs seeds.
        Exploring = "exploring",
        /// It reduces what it has found.
        Shrinking = "shrinking",
        /// It has ended.
        Done = "done",
        /// It was stopped from outside.
        Interrupted = "interrupted",
    }
}

/// Numbers of runs.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Runs {
    /// All that have ended.
    pub total: u64,
    /// Those with a finding.
    pub failed: u64,
    /// Those that have failed only by known bugs and their consequences.
    #[serde(default)]
    pub known: u64,
    /// Those without a finding in which an expectation was not judged, because a step had failed.
    pub partly_judged: u64,
    /// Those that prove nothing.
    pub unjudged: u64,
    /// Those that were run twice, to compare their digests.
    pub repeated: u64,
}

/// A generator, or a cell of a scenario file.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Source {
    /// The name of the generator, or area, name and cell of the scenario.
    pub name: String,
    /// Its runs.
    pub runs: Runs,
    /// The ids of its expectations that are judged only in runs without added faults.
    pub only_as_written: Vec<String>,
    /// The checks that some or all of its runs left out or weakened. A check has one entry for each reason.
    #[serde(default)]
    pub unjudged_checks: Vec<UnjudgedCheck>,
    /// The notes of all its passing runs, or of all with one kind of fault. They limit what these runs prove.
    #[serde(default)]
    pub notes: Vec<String>,
    /// The number of its runs in which a fault reached something. For a file, only the runs with added faults count.
    #[serde(default)]
    pub runs_with_faults: u64,
    /// How often each expectation was judged, by id.
    #[serde(default)]
    pub checks: BTreeMap<String, JudgedRuns>,
    /// The bugs that it sets aside.
    #[serde(default)]
    pub known: Vec<KnownBug>,
    /// Its `run` steps that have not always succeeded, by id or number. Under added faults, that is no finding.
    #[serde(default)]
    pub tolerated_steps: BTreeMap<String, ToleratedStep>,
    /// What no run has tested, such as a fault whose command never succeeded. Each sentence makes the search invalid.
    #[serde(default)]
    pub untested_faults: Vec<String>,
}

/// The runs that have judged an expectation, with evidence.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct JudgedRuns {
    /// Their number.
    pub total: u64,
    /// Those among the source's runs with faults.
    pub with_faults: u64,
    /// Whether the search is invalid if no run with faults has judged it.
    pub is_required: bool,
}

/// A bug that a scenario lists in `known`.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct KnownBug {
    /// Its key in the file.
    pub signature: String,
    /// Why it is set aside.
    pub reason: String,
    /// The number of runs that have met it.
    pub runs: u64,
    /// The failures that were taken for its consequences, each with its number of runs.
    pub consequences: BTreeMap<String, u64>,
}

/// In how many runs a `run` step has not succeeded.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct ToleratedStep {
    /// Those in which it has failed.
    pub failed: u64,
    /// Those whose steps ended before it.
    pub not_reached: u64,
}

/// A check that was not fully judged.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct UnjudgedCheck {
    /// The id of the expectation or snapshot.
    pub id: String,
    /// What was left out, and why.
    pub reason: String,
    /// The number of runs that judged the check all the same, wholly or in part.
    pub judged_runs: u64,
}

/// A finding, with the runs that had it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Discovery {
    /// The finding, as a run of `file` has it.
    pub finding: Finding,
    /// The number of runs that had it.
    pub runs: u64,
    /// The time from the start to the first of them.
    pub found_after_ms: u64,
    /// The sources of these runs.
    pub sources: Vec<String>,
    /// The lowest of their seeds, ten at most.
    pub seeds: Vec<u64>,
    /// The scenario file that shows it.
    pub file: Option<String>,
    /// The command that runs this file.
    pub again: Option<String>,
    /// The folder that explains a run of the file.
    pub folder: Option<String>,
    /// The last events of the entities that the finding names, as lines of a report. The document leaves them to the folder.
    #[serde(skip)]
    pub entity_events: Option<String>,
    /// The size of the run that the file was made from.
    pub before: Option<Extent>,
    /// The size of the file, if it was shrunk.
    pub after: Option<Extent>,
    /// Why the file is missing or is not minimal.
    pub note: Option<String>,
    /// The notes of the run that `finding` is from. They may name its cause.
    #[serde(default)]
    pub run_notes: Vec<String>,
    /// The line of a scenario file that makes it a known bug, if it can be one.
    pub set_aside_with: Option<String>,
}

/// The size of a scenario.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Extent {
    /// Steps, those that begin a fault included.
    pub steps: u64,
    /// Strikes of nemeses.
    pub strikes: u64,
    /// Processes, as the file lists them.
    pub processes: u64,
    /// Nodes.
    pub nodes: u64,
}

impl Exploration {
    /// An exploration on this machine that begins with this seed.
    #[must_use]
    pub fn new(first_seed: u64) -> Self {
        Self {
            schema: SCHEMA.to_owned(),
            revision: revision(),
            machine: Machine::this(),
            phase: Phase::Exploring,
            first_seed,
            end_seed: first_seed,
            duration_ms: 0,
            virtual_ms: 0,
            runs: Runs::default(),
            sources: Vec::new(),
            situations: BTreeMap::new(),
            faults: BTreeMap::new(),
            fault_points: BTreeMap::new(),
            findings: Vec::new(),
            limits: Vec::new(),
            unjudged: BTreeMap::new(),
            deselected: Vec::new(),
            wrong: Vec::new(),
        }
    }

    /// Runs per second so far.
    #[must_use]
    pub fn rate(&self) -> f64 {
        self.runs.total as f64 * 1000.0 / self.duration_ms.max(1) as f64
    }

    /// The situations that no run has reached.
    pub fn unreached(&self) -> impl Iterator<Item = &str> {
        self.situations.iter().filter(|(_, runs)| **runs == 0).map(|(name, _)| name.as_str())
    }

    /// The sources that have run, and of whose runs none could be judged.
    pub fn unjudged_sources(&self) -> impl Iterator<Item = &Source> {
        self.sources
            .iter()
            .filter(|source| source.runs.total > 0 && source.runs.unjudged == source.runs.total)
    }

    /// The exit code of the command.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        use crate::exit;

        // A failure may be the reason for the missing evidence, and is the first thing to mend.
        let has_passed = self.findings.is_empty();
        if has_passed && !self.limits.is_empty() && self.wrong.is_empty() && self.phase != Phase::Interrupted
        {
            return exit::UNSUPPORTED;
        }
        let others = [
            (
                has_passed && self.sources.iter().any(|it| it.untested_checks().next().is_some()),
                exit::INVALID,
            ),
            (has_passed && self.sources.iter().any(|it| !it.untested_faults.is_empty()), exit::INVALID),
            (self.phase == Phase::Interrupted, exit::INTERRUPTED),
            (!self.wrong.is_empty(), exit::BAD_FILE),
            (self.runs.unjudged == self.runs.total, exit::INVALID),
            (self.unjudged_sources().next().is_some(), exit::INVALID),
        ];
        let others = others.into_iter().filter_map(|(applies, code)| applies.then_some(code));
        exit::combine(self.findings.iter().map(|found| found.finding.outcome.code()).chain(others))
    }
}

impl Source {
    /// The ids of the checks that should hold under faults, and that none of its runs with faults has judged.
    pub fn untested_checks(&self) -> impl Iterator<Item = &str> {
        let untested = self.checks.iter().filter(|(_, runs)| runs.is_required && runs.with_faults == 0);
        untested.map(|(id, _)| id.as_str())
    }
}

impl KnownBug {
    /// A bug that no run has met yet.
    #[must_use]
    pub const fn new(signature: String, reason: String) -> Self {
        Self { signature, reason, runs: 0, consequences: BTreeMap::new() }
    }
}

impl UnjudgedCheck {
    /// The check with this id.
    #[must_use]
    pub const fn new(id: String, reason: String, judged_runs: u64) -> Self {
        Self { id, reason, judged_runs }
    }
}

impl Discovery {
    /// A finding that no run is counted for yet.
    #[must_use]
    pub const fn new(finding: Finding, found_after_ms: u64) -> Self {
        Self {
            finding,
            runs: 0,
            found_after_ms,
            sources: Vec::new(),
            seeds: Vec::new(),
            file: None,
            again: None,
            folder: None,
            entity_events: None,
            before: None,
            after: None,
            note: None,
            run_notes: Vec::new(),
            set_aside_with: None,
        }
    }
}

impl std::fmt::Display for ToleratedStep {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counts = [(self.failed, "failed"), (self.not_reached, "was not reached")];
        let parts = counts.iter().filter(|(runs, _)| *runs > 0);
        let parts = parts.map(|(runs, what)| format!("{what} in {}", regatta_text::plural(*runs, "run")));
        write!(f, "this `run` step {}", parts.collect::<Vec<_>>().join(", and "))
    }
}

impl std::fmt::Display for Extent {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let counts = [
            (self.steps, "step"),
            (self.strikes, "strike"),
            (self.processes, "process"),
            (self.nodes, "node"),
        ];
        f.write_str(&counts.map(|(count, noun)| regatta_text::plural(count, noun)).join(", "))
    }
}
