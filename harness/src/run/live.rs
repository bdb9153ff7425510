//! Writes frames for a live view.
//!
//! Frames are made from the monitor's own observations, without another task or timer. So a watched simulation is the same
//! run as an unwatched one.

use std::fs::File;
use std::io::{self, Write};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use regatta_scenario::document::live::{
    Belief, FRAME_NAMES_MAX, Frame, NodeState, PathState, RunState, Stage, Update,
};
use regatta_scenario::judge::Verdict;
use regatta_scenario::model::Effect;
use regatta_scenario::{Words, World};
use rustix::process::{Signal, getpid, kill_process};

use super::observe::Views;
use super::session::Session;
use crate::fault::network::Rule;
use crate::world::NodeView;

/// The time between two frames if nothing happens, and the same while a load needs the machine.
const EVERY: Duration = Duration::from_millis(100);
const EVERY_UNDER_LOAD: Duration = Duration::from_millis(400);

/// Writes a line. If the reader has gone, the command is interrupted.
pub(crate) fn write(mut out: &File, update: &Update) {
    if out.write_all(update.line().as_bytes()).is_err() {
        let _ = kill_process(getpid(), Signal::TERM);
    }
}

/// The last frame that was written.
#[derive(Default)]
pub(super) struct LastFrame {
    at: Duration,
    state: RunState,
}

impl LastFrame {
    /// Writes the next frame, if the run is watched and one is due.
    pub(super) fn advance(&mut self, session: &Session, views: &Views, verdicts: &[Verdict]) {
        let Some(out) = &session.options.live else { return };
        let (at, state) = (session.points.now(), state(session, views, verdicts));
        let every = if session.loads_running.load(Relaxed) > 0 { EVERY_UNDER_LOAD } else { EVERY };
        if state == self.state && at < self.at + every {
            return;
        }
        *self = Self { at, state: state.clone() };
        let gauges = state.nodes.iter().map(|node| views.get(&node.name)?.counted.gauges.clone());
        let gauges = gauges.map(Option::unwrap_or_default).collect();
        let received = session.shared.tallies.total().values().map(|counts| counts.messages).sum();
        write(out, &Update::Frame(Frame { at_s: at.as_secs_f64(), state, gauges, received }));
        if session.world == World::Sim {
            // At the end of the input, it goes on without waiting.
            let _ = io::stdin().read_line(&mut String::new());
        }
    }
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
            node.beliefs = all.iter().map(|other| belief(view, &other.name)).collect();
            node.names = view.names().iter().take(FRAME_NAMES_MAX).cloned().collect();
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
            .map(|step| Stage::from_name(step.outcome).unwrap_or(Stage::Passed))
            .collect(),
        expectations: verdicts
            .iter()
            .zip(&session.scenario.expectations)
            .map(|(verdict, expectation)| verdict.stage(expectation))
            .collect(),
    }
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
