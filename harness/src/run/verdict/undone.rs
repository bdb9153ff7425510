//! The `run` steps that have not succeeded in a file that tolerates failed steps. Such a step may be meant as a check.

use regatta_node::history::{EventKind, is_about_answers};
use regatta_scenario::model::{Action, Tolerance};

use super::RunReport;
use crate::run::session::Session;

/// Why a step has not succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Undone {
    Failed,
    NotReached,
}

impl RunReport {
    /// The `run` steps that have not succeeded and have no finding, by their ids or else their numbers.
    pub(crate) fn undone_commands(&self) -> Vec<(String, Undone)> {
        let is_tolerant = self.scenario.tolerates(Tolerance::FailedSteps);
        let Some(evidence) = self.evidence.as_ref().filter(|_| is_tolerant) else { return Vec::new() };
        let reached = evidence.steps as usize + evidence.tolerated_steps.len();

        let steps = self.scenario.steps.iter().enumerate();
        let undone =
            steps.filter(|(_, step)| matches!(step.action, Action::Run(_))).filter_map(|(index, step)| {
                let has_failed = evidence.tolerated_steps.iter().any(|failed| failed.index == index);
                let why = has_failed
                    .then_some(Undone::Failed)
                    .or((index >= reached).then_some(Undone::NotReached))?;
                Some((step.id.clone().unwrap_or_else(|| format!("step {}", index + 1)), why))
            });
        undone.collect()
    }
}

/// Whether the clients may lack answers only because a `run` step has not succeeded. That is so if the command was to replace
/// a node that the file has taken down, or if it may have been the set-up, because no client ever got an answer.
pub(super) fn clients_need_undone_command(session: &Session) -> bool {
    let mut is_node_down = false;
    let mut lacks_command = false;
    let mut lacks_repair = false;
    for (step, state) in session.scenario.steps.iter().zip(&session.results.lock().steps) {
        match step.action {
            Action::Kill(_) | Action::Stop(_) => is_node_down = true,
            Action::Start(_) => is_node_down = false,
            Action::Run(_) if !state.has_succeeded() => {
                lacks_command = true;
                lacks_repair |= is_node_down;
            }
            _ => {}
        }
    }
    if !lacks_command {
        return false;
    }

    let events = session.shared.recorder.select(&is_about_answers);
    let mut operations = events.iter().filter_map(|event| match &event.kind {
        EventKind::Recorded { value, .. } => Some(value),
        _ => None,
    });
    let has_clients = operations.clone().next().is_some();
    has_clients && (lacks_repair || operations.all(|event| event.get("answered").is_none()))
}
