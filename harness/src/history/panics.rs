//! No process panics, and no task.

use super::event::EventKind;
use super::rules::{FinishedRun, Violation};

pub(crate) const NO_PANIC: &str = "no-panic";

/// Each message is a rule of its own, so that different panics are different findings.
pub(super) fn check(run: &FinishedRun<'_>) -> Vec<Violation> {
    let panics = run.history.events.iter().filter_map(|event| {
        let at = super::checker::seconds(event.at_ns);
        let (what, who, message) = match &event.kind {
            EventKind::Exited { node, label, reason, .. } => {
                ("process", format!("`{label}` on {node}"), reason.strip_prefix("panic: ")?)
            }
            EventKind::TaskPanicked { node, place, message } => {
                let on = node.as_ref().map(|node| format!(" on {node}")).unwrap_or_default();
                ("task", format!("a task{on}, in {place},"), message.as_str())
            }
            _ => return None,
        };
        let rule = format!("no {what} panics with \"{}\"", message.lines().next().unwrap_or_default());
        Some(Violation::new(rule, format!("{who} panicked at {at}: {message}")))
    });
    // Later panics are likely consequences.
    panics.take(1).collect()
}
