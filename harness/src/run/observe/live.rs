//! Writes frames for a live view.
//!
//! Frames are made from the monitor's own observations, without another task or timer. So a watched simulation is the same
//! run as an unwatched one. A simulation that is slower than real time gets further frames between its tasks.

use std::fs::File;
use std::io::{self, Write};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use regatta_node::fault::network::Rule;
use regatta_node::observe::Views;
use regatta_node::world::NodeView;
use regatta_os::linked;
use regatta_scenario::document::live::{
    Belief, FRAME_NAMES_MAX, Frame, NodeState, PathState, RunState, Stage, Update,
};
use regatta_scenario::judge::Verdict;
use regatta_scenario::model::Effect;
use regatta_scenario::{Words, World};
use rustix::process::{Signal, kill_process};

use crate::run::session::{Session, StepOutcome, command};

/// The time between two frames if nothing happens, and the same while a load needs the machine.
const EVERY: Duration = Duration::from_millis(100);
const EVERY_UNDER_LOAD: Duration = Duration::from_millis(400);
/// The real time after which a simulation writes a frame without an observation.
const REFRESH_AFTER: Duration = Duration::from_millis(60);

/// Writes a line. If the reader has gone, the command is interrupted.
pub(crate) fn write(mut out: &File, update: &Update) {
    if out.write_all(update.line().as_bytes()).is_err() {
        let _ = kill_process(command::pid(), Signal::TERM);
    }
}

/// The last frame that was written.
#[derive(Default)]
pub(super) struct LastFrame {
    frame: Frame,
    /// The time of its observation.
    observed: Duration,
    /// When a simulation went on after it.
    resumed: Option<Instant>,
}

impl LastFrame {
    /// Writes the next frame, if the run is watched and one is due.
    pub(super) fn advance(&mut self, session: &Session, views: &Views, verdicts: &[Verdict]) {
        let Some(out) = &session.options.live else { return };
        let (at, state) = (session.points.now(), state(session, views, verdicts));
        let every = if session.loads_running.load(Relaxed) > 0 { EVERY_UNDER_LOAD } else { EVERY };
        if state == self.frame.state && at < self.observed + every {
            return;
        }
        let gauges = state.nodes.iter().map(|node| views.get(&node.name)?.counted.gauges.clone());
        let gauges = gauges.map(Option::unwrap_or_default).collect();
        self.frame = Frame { at_s: at.as_secs_f64(), state, gauges, received: received(session) };
        self.observed = at;
        self.send(session, out);
    }

    /// Writes the frame again with the current time and beliefs, if a simulation has long been busy.
    pub(super) fn refresh(&mut self, session: &Session) {
        let is_due = self.resumed.is_some_and(|resumed| linked::real(|| resumed.elapsed()) >= REFRESH_AFTER);
        let Some(out) = session.options.live.as_ref().filter(|_| is_due) else { return };
        let running = session.cluster.nodes();
        for node in self.frame.state.nodes.iter_mut().filter(|node| !node.beliefs.is_empty()) {
            if let Some(handle) = running.iter().find(|handle| handle.name == node.name) {
                node.beliefs = beliefs(session, &handle.control.membership());
            }
        }
        self.frame.at_s = session.points.now().as_secs_f64();
        self.frame.received = received(session);
        self.send(session, out);
    }

    fn send(&mut self, session: &Session, out: &File) {
        session.cluster.context().pulse.rest(|| {
            write(out, &Update::Frame(self.frame.clone()));
            if session.world == World::Sim {
                // At the end of the input, it goes on without waiting.
                let _ = io::stdin().read_line(&mut String::new());
                self.resumed = Some(linked::real(Instant::now));
            }
        });
    }
}

fn received(session: &Session) -> u64 {
    session.shared.tallies.total().values().map(|counts| counts.messages).sum()
}

fn state(session: &Session, views: &Views, verdicts: &[Verdict]) -> RunState {
    let (all, faults) = (&session.scenario.nodes, session.faults.active());
    let (paused, rules) = (session.cluster.paused(), session.cluster.fault_rules());
    let mut nodes = Vec::new();
    for (from, name) in all.iter().map(|node| &node.name).enumerate() {
        let mut node =
            NodeState { name: name.clone(), trouble: Some("stopped".to_owned()), ..NodeState::default() };
        if let Some(view) = views.get(name) {
            let fault = faults.iter().find(|(_, nodes)| nodes.contains(name)).map(|(fault, _)| fault.clone());
            node.trouble = paused.contains(name).then(|| "paused".to_owned()).or(fault);
            node.beliefs = beliefs(session, view);
            node.names = view.name_texts().take(FRAME_NAMES_MAX).collect();
        }
        if !rules.is_empty() {
            node.paths = (0..all.len()).map(|to| path(&rules, from, to)).collect();
        }
        nodes.push(node);
    }
    RunState {
        nodes,
        faults: faults.into_iter().map(|(name, _)| name).collect(),
        steps: session
            .results
            .lock()
            .steps
            .iter()
            .map(|step| match step.outcome {
                StepOutcome::Pending => Stage::Pending,
                StepOutcome::Running => Stage::Running,
                StepOutcome::Ok | StepOutcome::Expected(_) => Stage::Passed,
                StepOutcome::Failed => Stage::Failed,
            })
            .collect(),
        expectations: verdicts
            .iter()
            .zip(&session.scenario.expectations)
            .map(|(verdict, expectation)| verdict.stage(expectation))
            .collect(),
    }
}

fn beliefs(session: &Session, view: &NodeView) -> Vec<Belief> {
    session.scenario.nodes.iter().map(|other| belief(view, &other.name)).collect()
}

fn belief(view: &NodeView, other: &String) -> Belief {
    match view.statuses.binary_search_by(|(name, _)| name.cmp(other)) {
        Ok(at) => Belief::from_name(&view.statuses[at].1).unwrap_or_default(),
        Err(_) if view.members.binary_search(other).is_ok() => Belief::Up,
        Err(_) => Belief::Unknown,
    }
}

fn path(rules: &[Rule], from: usize, to: usize) -> PathState {
    let state = |rule: &Rule| if rule.effect == Effect::Cut { PathState::Cut } else { PathState::Impaired };
    rules.iter().filter(|rule| rule.pairs.hold(from, to)).map(state).max().unwrap_or_default()
}
