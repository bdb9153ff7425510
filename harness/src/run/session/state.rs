//! What the parts of one run share: the one that plays the steps, the one that injects faults, and the one
//! that observes and judges.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::Incarnation;
use regatta_node::behaviour::SharedState;
use regatta_node::history::{Event, EventKind};
use regatta_node::load::RequestTotals;
use regatta_node::observe::Points;
use regatta_node::world::{NodeError, RunContext};
use regatta_scenario::document::{Figures, Finding, ProcessExit};
use regatta_scenario::model::Target;
use regatta_scenario::random::Random;
use regatta_scenario::{Scenario, World};
use regatta_text::name_text;

use super::error::StepError;
use super::faults::FaultLog;
use super::gap::{Gap, Part};
use super::options::RunOptions;
use super::remark::Remark;
use super::step::StepState;
use crate::world::Cluster;

/// More notes would hide the verdict. The others are counted.
const NOTES_MAX: usize = 40;

/// One run.
pub(crate) struct Session {
    pub(crate) scenario: Arc<Scenario>,
    pub(crate) options: RunOptions,
    pub(crate) world: World,
    pub(crate) cluster: Cluster,
    pub(crate) shared: Arc<SharedState>,
    pub(crate) points: Points,
    pub(crate) faults: FaultLog,
    pub(crate) results: Mutex<Results>,
    /// Kills that were not observed yet, with their times.
    pub(crate) kills: Mutex<Vec<(Duration, String)>>,
    pub(crate) loads_running: AtomicU32,
    /// The source of random choices.
    pub(crate) random: Mutex<Random>,
}

/// The results so far.
#[derive(Default)]
pub(crate) struct Results {
    pub(crate) steps: Vec<StepState>,
    /// What limits the worth of a run that passes.
    notes: Vec<Remark>,
    notes_left_out: u64,
    /// What the file asks for and the run has not tested, as far as that has shown before the verdict.
    pub(crate) gaps: Vec<Gap>,
    /// For each kill by a step or a fault: when it was complete, and the node.
    pub(crate) killed: Vec<(Duration, String)>,
    /// When each step started, as far as the run has come.
    pub(crate) step_starts: Vec<Duration>,
    /// When the last step ended.
    pub(crate) steps_ended: Option<Duration>,
    /// When the calm phase had ended all faults.
    pub(crate) calm_begun: Option<Duration>,
    /// The figures of loads that have ended, by id.
    pub(crate) loads: BTreeMap<String, Figures>,
    /// The counts of all their named requests, by the id of the load.
    pub(crate) request_totals: BTreeMap<String, RequestTotals>,
    /// Whether HTTP loads got an answer when they asked again at the end, by id.
    pub(crate) load_probes: BTreeMap<String, Result<(), String>>,
    pub(crate) findings: Vec<Finding>,
    /// How the commands that are expectations have ended, by id.
    pub(crate) commands: BTreeMap<String, Result<(), Finding>>,
    /// When the clients were stopped for those commands. An open operation does not wait any longer from then on.
    pub(crate) clients_stopped: Option<Duration>,
    /// When the first of those commands failed.
    pub(crate) audit_failed: Option<Duration>,
    /// Snapshot files that were accepted.
    pub(crate) accepted: Vec<String>,
    /// What checkers add to the folder of the run, by file name.
    pub(crate) files: BTreeMap<String, String>,
}

impl Results {
    pub(crate) fn take_notes(&mut self) -> Vec<Remark> {
        if self.notes_left_out > 0 {
            self.notes.push(format!("and {} more", std::mem::take(&mut self.notes_left_out)).into());
        }
        std::mem::take(&mut self.notes)
    }
}

impl Session {
    pub(crate) fn new(options: RunOptions, world: World, cluster: Cluster) -> Arc<Self> {
        let RunContext { scenario, shared, .. } = cluster.context();
        let (scenario, shared) = (scenario.clone(), shared.clone());
        let steps = vec![StepState::default(); scenario.steps.len()];
        let results = Results { steps, ..Results::default() };
        Arc::new(Self {
            random: Mutex::new(Random::new(options.seed)),
            points: Points::new(&scenario, shared.recorder.clone()),
            scenario,
            options,
            world,
            cluster,
            shared,
            faults: FaultLog::default(),
            results: Mutex::new(results),
            kills: Mutex::default(),
            loads_running: AtomicU32::new(0),
        })
    }

    pub(crate) fn record(&self, event: EventKind) {
        self.shared.recorder.record(event);
    }

    /// The number of the last step that had started by then, from 1.
    pub(crate) fn step_at(&self, at: Duration) -> Option<usize> {
        step_at(&self.results.lock().step_starts, at)
    }

    /// The processes that have ended abnormally, and how many more did.
    pub(crate) fn exits(&self) -> (Vec<ProcessExit>, u64) {
        let exits = self.shared.exits.lock();
        let shown = exits.events.iter().filter_map(|Event { at_ns, kind }| {
            let EventKind::Exited { node, label, reason, .. } = kind else { return None };
            let at = Duration::from_nanos(*at_ns);
            Some(ProcessExit {
                process: label.clone(),
                node: node.clone(),
                at_s: at.as_secs_f64(),
                step: self.step_at(at),
                reason: reason.clone(),
            })
        });
        let mut shown: Vec<_> = shown.collect();
        // Those of other OS processes arrive a little late.
        shown.sort_by(|one, other| one.at_s.total_cmp(&other.at_s));
        (shown, exits.left_out)
    }

    /// Adds something that went wrong.
    pub(crate) fn find(&self, finding: Finding) {
        self.results.lock().findings.push(finding);
    }

    /// Adds a limit on the worth of a run that passes, unless the run has that note already.
    pub(crate) fn note(&self, note: impl Into<Remark>) {
        let note = note.into();
        let mut results = self.results.lock();
        if results.notes.contains(&note) {
            return;
        }
        if results.notes.len() < NOTES_MAX {
            results.notes.push(note);
        } else {
            results.notes_left_out += 1;
        }
    }

    /// Adds something that the file asks for and the run has not tested.
    pub(crate) fn lack(&self, gap: Gap) {
        self.results.lock().gaps.push(gap);
    }

    /// The step that runs now.
    pub(crate) fn current_step(&self) -> Part {
        Part::Step(self.results.lock().step_starts.len().saturating_sub(1))
    }

    pub(crate) fn has_findings(&self) -> bool {
        !self.results.lock().findings.is_empty()
    }

    /// The running nodes, in the order of the scenario.
    pub(crate) fn running(&self) -> Vec<String> {
        let all = self.scenario.nodes.iter().map(|node| node.name.clone());
        all.filter(|name| self.cluster.is_running(name)).collect()
    }

    /// The running nodes among which a target chooses.
    pub(crate) fn candidates(&self, target: &Target) -> Vec<String> {
        let mut running = self.running();
        running.retain(|node| match target {
            Target::Nodes(nodes) => nodes.contains(node),
            Target::InState(state) => self.cluster.node(node).is_ok_and(|node| node.control.has_state(state)),
            _ => target.group().is_none_or(|group| group.contains(node)),
        });
        running
    }

    /// The nodes that a target stands for.
    ///
    /// # Errors
    /// If it stands for no node: such a step would prove nothing.
    pub(crate) fn targets(&self, target: &Target) -> Result<Vec<String>, StepError> {
        let running = self.candidates(target);
        let count = match target {
            Target::Nodes(nodes) => return Ok(nodes.clone()),
            Target::All => running.len(),
            Target::InState(state) if running.is_empty() => {
                let state = name_text(state);
                return Err(
                    format!("no node is meant: none reports the state `{state}`; `await` it first").into()
                );
            }
            Target::One | Target::OneOf(_) | Target::InState(_) => 1,
            Target::Minority | Target::MinorityOf(_) => running.len().saturating_sub(1) / 2,
            Target::Majority | Target::MajorityOf(_) => running.len() / 2 + 1,
        };
        if let Some(group) = target.group().filter(|_| count == 0 || running.is_empty()) {
            return Err(format!("no node is meant: {} of {} run", running.len(), group.join(", ")).into());
        }
        if count == 0 {
            return Err(format!("no node is meant: {} of the scenario's nodes run", running.len()).into());
        }
        Ok(if count == running.len() { running } else { self.random.lock().choose(&running, count) })
    }

    /// Kills a node.
    ///
    /// # Errors
    /// If it does not run.
    pub(crate) async fn kill(&self, node: &str) -> Result<(), NodeError> {
        self.kill_by(node, self.cluster.kill(node)).await
    }

    /// Like [`kill`](Self::kill), for the step with this index.
    pub(crate) async fn kill_in_step(&self, step: usize, node: &str) -> Result<(), NodeError> {
        self.kill(node).await?;
        self.record_ended(step, &[node.to_owned()]);
        Ok(())
    }

    /// Notes that the step with this index has ended these nodes, so that the verdict can ask what has tested that.
    pub(crate) fn record_ended(&self, step: usize, nodes: &[String]) {
        if let Some(step) = self.results.lock().steps.get_mut(step) {
            step.ended_nodes.extend_from_slice(nodes);
        }
    }

    /// Like [`kill`](Self::kill), with another way to end the node.
    pub(crate) async fn kill_by(
        &self,
        node: &str,
        killing: impl Future<Output = Result<(), NodeError>>,
    ) -> Result<(), NodeError> {
        let at = self.points.now();
        killing.await?;
        self.kills.lock().push((at, node.to_owned()));
        self.results.lock().killed.push((self.points.now(), node.to_owned()));
        Ok(())
    }

    /// The name of the node for each start of one.
    pub(crate) fn starts(&self) -> BTreeMap<Incarnation, String> {
        let labels = self.shared.registry.labels().into_iter();
        let control = labels.filter(|(_, label)| self.scenario.node(label).is_some());
        control.map(|(pid, label)| (pid.incarnation(), label)).collect()
    }
}

/// The number of the last step that had started by then, from 1, by the times at which steps started.
pub(crate) fn step_at(starts: &[Duration], at: Duration) -> Option<usize> {
    Some(starts.partition_point(|start| *start <= at)).filter(|number| *number > 0)
}
