//! How far a step has come, and what it has returned.

use regatta_node::world::Cause;
use serde_json::Value;

/// The state of a step, as the variable `steps` shows it.
#[derive(Debug, Clone, Default)]
pub(crate) struct StepState {
    pub(crate) outcome: StepOutcome,
    pub(crate) reply: Value,
    pub(crate) error: String,
    /// The nodes that it has killed, stopped or upgraded.
    pub(crate) ended_nodes: Vec<String>,
}

impl StepState {
    pub(crate) const fn has_succeeded(&self) -> bool {
        matches!(self.outcome, StepOutcome::Ok | StepOutcome::Expected(_))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum StepOutcome {
    #[default]
    Pending,
    Running,
    Ok,
    /// Its operation has failed in the way that the step expects.
    Expected(Cause),
    Failed,
}

impl StepOutcome {
    /// The word for it in conditions and events.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Running => "running",
            Self::Ok => "ok",
            Self::Expected(cause) => cause.name(),
            Self::Failed => "failed",
        }
    }
}
