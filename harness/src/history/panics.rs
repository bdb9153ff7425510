//! No process panics.

use super::event::EventKind;
use super::rules::{FinishedRun, Violation};

/// Each message is a rule of its own, so that different panics are different findings.
pub(super) fn check(run: &FinishedRun<'_>) -> Vec<Violation> {
    let panics = run.history.events.iter().filter_map(|event| {
        let EventKind::Exited { node, label, reason, .. } = &event.kind else { return None };
        let message = reason.strip_prefix("panic: ")?;
        let rule = format!("no process panics with \"{}\"", message.lines().next().unwrap_or_default());
        let at = super::checker::seconds(event.at_ns);
        Some(Violation::new(rule, format!("`{label}` on {node} panicked at {at}: {message}")))
    });
    // Later panics are likely consequences.
    panics.take(1).collect()
}
