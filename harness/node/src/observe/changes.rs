//! Records what has changed between two observations as events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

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

        let has_same_names = before.map(|view| view.names()) == now.map(|view| view.names());
        if has_same_names || now.is_some_and(|now| now.omits_names()) {
            continue;
        }
        let owners = |view: Option<&Arc<NodeView>>| -> BTreeMap<String, String> {
            view.into_iter().flat_map(|view| view.names().iter().cloned()).collect()
        };
        let (old, new) = (owners(before), owners(now));
        for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
            if old.get(name) != new.get(name) {
                let owner = new.get(name).cloned();
                recorder.record(EventKind::Name { node: node.clone(), name: name.clone(), owner });
            }
        }
    }
}
