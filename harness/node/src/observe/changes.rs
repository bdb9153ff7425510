//! Records what has changed between two observations as events.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::names::changed_names;
use super::views::Views;
use crate::history::{EventKind, Recorder};
use crate::world::NodeView;

/// Records each difference between two observations.
pub fn record_changes(before: &Views, now: &Views, recorder: &Recorder) {
    for node in before.keys().chain(now.keys()).collect::<BTreeSet<_>>() {
        let (before, now) = (before.get(node), now.get(node));
        if before.map(Arc::as_ptr) == now.map(Arc::as_ptr) {
            continue;
        }
        if before.is_some() != now.is_some() {
            recorder.record(EventKind::Node { node: node.clone(), runs: now.is_some() });
        }
        let peers = |view: Option<&Arc<NodeView>>| -> BTreeSet<String> {
            view.into_iter().flat_map(|view| view.connections.iter().cloned()).collect()
        };
        if before.map(|view| &view.connections) != now.map(|view| &view.connections) {
            let old = peers(before);
            let new = peers(now);
            for peer in old.symmetric_difference(&new) {
                let up = new.contains(peer);
                recorder.record(EventKind::Connection { node: node.clone(), peer: peer.clone(), up });
            }
        }

        if now.is_some_and(|now| now.omits_names()) {
            continue;
        }
        for (name, owner) in changed_names(before.map(Arc::as_ref), now.map(Arc::as_ref)) {
            let (name, owner) = (name.to_owned(), owner.map(str::to_owned));
            recorder.record(EventKind::Name { node: node.clone(), name, owner });
        }
    }
}
