//! How diagrams name what happened.

use regatta::Pid;
use regatta_node::history::{Event, EventKind, MessageEvent, STATE_ENTERED, STATE_LEFT};
use regatta_scenario::Scenario;

use crate::run::Artifacts;

/// Something that happened to a node.
pub(super) struct NodeEvent<'a> {
    /// The node's name.
    pub(super) node: &'a str,
    /// What happened.
    pub(super) text: String,
    /// Whether something was lost.
    pub(super) is_loss: bool,
}

impl<'a> NodeEvent<'a> {
    /// The event, if it happened to a node. Messages are not such events.
    pub(super) fn of(artifacts: &'a Artifacts, event: &'a EventKind) -> Option<Self> {
        let (node, text, is_loss) = match event {
            EventKind::Node { node, runs } => (node, if *runs { "runs" } else { "gone" }.to_owned(), false),
            EventKind::Connection { node, peer, up: true } => (node, format!("+ connection {peer}"), false),
            EventKind::Connection { node, peer, up: false } => (node, format!("− connection {peer}"), true),
            EventKind::Name { node, name, owner } => {
                (node, format!("{name} → {}", owner.as_deref().unwrap_or("none")), false)
            }
            EventKind::Notified { watcher, process, reason, .. } => {
                let node = artifacts.node(watcher.incarnation())?;
                (node, format!("† {} ({reason})", label(artifacts, *process)), false)
            }
            EventKind::Recorded { node, kind, value, .. }
                if [STATE_ENTERED, STATE_LEFT].contains(&kind.as_str()) =>
            {
                (
                    node,
                    format!("{} {}", if kind == STATE_ENTERED { '+' } else { '−' }, value.as_str()?),
                    false,
                )
            }
            _ => return None,
        };
        Some(Self { node, text, is_loss })
    }
}

/// The label of a process, or else its pid.
pub(super) fn label(artifacts: &Artifacts, pid: Pid) -> String {
    artifacts.labels.get(&pid).cloned().unwrap_or_else(|| pid.to_string())
}

/// A message with its sender and receiver.
pub(super) fn message_name(artifacts: &Artifacts, message: &MessageEvent) -> String {
    let [from, to] = [message.from, message.to].map(|pid| label(artifacts, pid));
    format!("{} {} {from} → {to}", message.kind, message.number)
}

/// The message that an event is about.
pub(super) const fn message_of(event: &Event) -> Option<&MessageEvent> {
    match &event.kind {
        EventKind::Sent(message) | EventKind::Received(message) => Some(message),
        _ => None,
    }
}

/// A step's verb and id.
pub(super) fn step_name(scenario: &Scenario, step: usize) -> String {
    let Some(of) = scenario.steps.get(step) else { return format!("step {}", step + 1) };
    match &of.id {
        Some(id) => format!("{} {id}", of.verb),
        None => of.verb.to_owned(),
    }
}
