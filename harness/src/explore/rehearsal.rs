//! The first run of a file, with a calm phase but without added faults. It shows where to aim faults, and which checks apply.
//!
//! A check that fails in this run is a finding, unless the file explains the failure. The check is then left out, with a reason
//! for the report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use regatta_node::history::{EventKind, OPERATIONS_OF, STATE_ENTERED};
use regatta_scenario::Scenario;
use regatta_scenario::model::{Expectation, FaultFamily, Rule};
use regatta_scenario::swarm::{self, Swarm};

use super::excuses::Rehearsed;
use super::source::read;
use crate::run::{Artifacts, Job, RunOptions, RunReport, StepOutcome, finding_about};

/// What is known of a file after its rehearsal.
pub(super) struct Rehearsal {
    pub(super) swarm: Swarm,
    /// For each id, why that expectation is left out or weakened, as far as the run has shown it.
    reasons: BTreeMap<String, String>,
    /// Whether a node has had a file in its data folder.
    pub(super) has_real_files: bool,
    /// The faults that its seeds add.
    pub(super) families: Vec<FaultFamily>,
}

impl Rehearsal {
    /// Rehearses a file for faults of these families, and for power cuts if it `may_cut` and the service turns out to have files.
    /// Also returns a run that has failed without added faults, if there is one.
    pub(super) fn of(
        file: &Scenario,
        families: &[FaultFamily],
        may_cut: bool,
        options: &RunOptions,
    ) -> (Self, Option<RunReport>) {
        let mut rehearsal = Self {
            swarm: Swarm::new(file),
            reasons: BTreeMap::new(),
            has_real_files: false,
            families: families.to_vec(),
        };
        rehearsal.swarm.allow(families);
        let failed = rehearsal.play(file, options);

        // Following each call on a file costs time, and only a run that does so sees the writes at which cuts are aimed.
        if may_cut && rehearsal.has_real_files {
            return Self::of(file, &[families, &[FaultFamily::PowerCut]].concat(), false, options);
        }
        (rehearsal, failed)
    }

    /// The checks that runs with added faults leave out or weaken, each with the reason.
    pub(super) fn omissions(&self, file: &Scenario) -> Vec<(String, String)> {
        let own = file.expectations.iter().filter(|it| !self.reasons.contains_key(&it.id));
        let own = own.filter_map(|it| Some((it.id.clone(), self.weakening(it)?.to_owned())));
        own.chain(self.reasons.clone()).collect()
    }

    /// Whether an expectation is judged under some added faults.
    pub(super) fn judges(&self, id: &str) -> bool {
        self.swarm.judged().any(|judged| judged == id)
    }

    fn weakening(&self, expectation: &Expectation) -> Option<&'static str> {
        match expectation.rule {
            _ if !self.judges(&expectation.id) => Some("judged only without added faults; see `despite`"),
            Rule::Eventually { within: Some(_), .. } => Some("`within` is judged only without added faults"),
            _ => expectation.answered.map(|_| "`answered` is judged only without added faults"),
        }
    }

    fn play(&mut self, file: &Scenario, options: &RunOptions) -> Option<RunReport> {
        let seed = file.seed.unwrap_or(1);
        let run = |text: &str| {
            // The file of each seed has the same mistakes, and reports them.
            let scenario = Arc::new(read(&file.file, text, 0, options).ok()?);
            let job = Job { scenario, world: file.searched_in(), seed, twice: false };
            Some(job.run_confirmed(&RunOptions { explain: true, ..options.clone() }))
        };
        let has_failed = |report: &RunReport| report.failure().is_some() && !report.is_known();

        let first_text = self.swarm.rehearsal();
        let first = run(&first_text)?;
        let Some(artifacts) = &first.artifacts else { return Some(first).filter(has_failed) };
        self.learn(file, &first, artifacts);

        // The rehearsal tolerates failed steps, and has judged the file's conditions at another time than the file does.
        let is_in_doubt = has_failed(&first) || successful_steps(artifacts) < first.scenario.steps.len();
        if !is_in_doubt {
            return None;
        }
        run(&self.swarm.as_written(seed)).filter(has_failed).or_else(|| {
            let text = self.swarm.rehearsal();
            if text == first_text { Some(first) } else { run(&text) }.filter(has_failed)
        })
    }

    fn learn(&mut self, file: &Scenario, report: &RunReport, artifacts: &Artifacts) {
        // Events refer to the steps that were run, but only the file has all of its expectations.
        let scenario = Scenario { steps: report.scenario.steps.clone(), ..file.clone() };
        let ended = report.virtual_time.unwrap_or(report.duration);
        let run = Rehearsed { scenario: &scenario, events: &artifacts.events, ended };
        self.note_what_is_not_added(&run);

        let excuse = |id: &str| run.excuse(id, finding_about(report, id)?);
        let mut excused: BTreeMap<String, String> =
            self.swarm.judged().filter_map(|id| Some((id.to_owned(), excuse(id)?))).collect();
        self.swarm.learn(moments(artifacts), |id| excused.contains_key(id));
        // The swarm keeps what the file asks for.
        excused.retain(|id, _| !self.judges(id));
        self.reasons.extend(excused);

        let states = artifacts.events.iter().filter_map(|event| match &event.kind {
            EventKind::Recorded { kind, value, .. } if kind == STATE_ENTERED => {
                value.as_str().map(str::to_owned)
            }
            _ => None,
        });
        self.swarm.learn_aims(states.collect(), artifacts.written.clone());
        self.swarm.learn_real_files(&artifacts.disks.nodes_with_files);
        self.swarm.learn_growth(artifacts.writes.all, artifacts.writes.of_grown_files);
        self.has_real_files = !artifacts.disks.nodes_with_files.is_empty();

        let clients = artifacts.events.iter().filter_map(|event| match &event.kind {
            EventKind::Recorded { kind, .. } => kind.strip_prefix(OPERATIONS_OF).map(str::to_owned),
            _ => None,
        });
        self.swarm.learn_clients(clients.collect());
        self.swarm.learn_entities(artifacts.has_entities);
    }

    /// Notes the usual checks that the swarm has not added, although they would have something to judge.
    fn note_what_is_not_added(&mut self, run: &Rehearsed<'_>) {
        let has_cluster = run.scenario.nodes.iter().filter(|node| node.cluster).count() > 1;
        if has_cluster && !self.judges(swarm::CONVERGES) {
            let reason = "the nodes may not reconnect by themselves";
            self.reasons.insert(swarm::CONVERGES.to_owned(), reason.to_owned());
        }

        let has_clients = run.has(
            |event| matches!(event, EventKind::Recorded { kind, .. } if kind.starts_with(OPERATIONS_OF)),
        );
        if has_clients && !self.judges(swarm::ANSWERS_AGAIN) {
            let reason = "a crash may undo a step, or the nodes may not reconnect by themselves";
            self.reasons.insert(swarm::ANSWERS_AGAIN.to_owned(), reason.to_owned());
        }
    }
}

fn successful_steps(artifacts: &Artifacts) -> usize {
    let is_success = |kind: &EventKind| matches!(kind, EventKind::StepEnded { outcome, .. } if outcome != StepOutcome::Failed.name());
    artifacts.events.iter().filter(|event| is_success(&event.kind)).count()
}

/// When the steps of a run started, and when the last step or load ended, counted from the first step.
fn moments(artifacts: &Artifacts) -> Vec<Duration> {
    let is_end = |kind: &EventKind| matches!(kind, EventKind::StepEnded { .. } | EventKind::LoadEnded { .. });
    let end = artifacts.events.iter().rfind(|event| is_end(&event.kind));

    let moments = artifacts.steps.iter().copied().chain(end.map(|event| Duration::from_nanos(event.at_ns)));
    moments.map(|at| at.saturating_sub(artifacts.first_step)).collect()
}
