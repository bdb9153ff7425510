//! Answers about the supervision trees, and the unique processes.

use std::time::Duration;

use prost::Message;
use regatta_proto::id::Name;

use super::page::{cut, fill, nanos, rows_max};
use super::serve::{Body, ready};
use crate::attach::{ListTree, TreePage, TreeRow, TreeState};
use crate::cluster::core::Core;
use crate::supervisor::{ChildState, SupervisorTree, TreeChild};

/// How long each supervisor has to reply.
const REPLY_WITHIN: Duration = Duration::from_secs(1);
/// The same for all together, which is less than a client waits by default.
const WALK_WITHIN: Duration = Duration::from_secs(3);

impl Core {
    pub(super) fn list_tree(&self, request: ListTree) -> Body {
        let (runtime, supervisors) = (self.runtime.clone(), self.runtime.top_supervisors());
        let mut unique = self.life.unique_names.lock().clone();
        if supervisors.is_empty() && unique.is_empty() {
            return ready(&TreePage::default());
        }
        let (walk, until) = (self.attach.tree_walk.clone(), runtime.clock().now() + WALK_WITHIN);
        Body::Later(Box::pin(async move {
            let _walk = walk.lock().await;
            let timeout = || REPLY_WITHIN.min(until.saturating_duration_since(runtime.clock().now()));
            if timeout().is_zero() {
                return Err("other clients keep the supervisors busy; try again later".to_owned());
            }
            let mut all = Vec::new();
            for tree in runtime.trees_below(supervisors, &timeout).await {
                let label = || tree.label.as_deref().unwrap_or("supervisor").to_owned();
                let id = unique.remove(&tree.pid).map_or_else(label, |name| unique_id(&name));
                all.push(TreeRow {
                    id,
                    pid: Some(tree.pid.into()),
                    state: state(&tree).to_string(),
                    ..TreeRow::default()
                });
                add_children(&tree, 1, &mut all);
            }
            all.extend(unique.iter().map(|(pid, name)| TreeRow {
                id: unique_id(name),
                pid: Some((*pid).into()),
                state: TreeState::Running.to_string(),
                ..TreeRow::default()
            }));

            let mut rows = all
                .into_iter()
                .filter(|row| {
                    row.restarts >= request.restarts_min || row.tree_state() == Some(TreeState::Busy)
                })
                .skip(request.skip as usize);
            Ok(TreePage { rows: fill(&mut rows, rows_max(request.max)), more: rows.next().is_some() }
                .encode_to_vec())
        }))
    }
}

fn unique_id(name: &Name) -> String {
    cut(&format!("unique {name}"), 255)
}

fn add_children(tree: &SupervisorTree, depth: u32, rows: &mut Vec<TreeRow>) {
    for TreeChild { info, subtree } in tree.children.iter().flatten() {
        let state = match info.state {
            ChildState::Running(_) => subtree.as_ref().map_or(TreeState::Running, state),
            ChildState::Restarting => TreeState::Restarting,
            ChildState::Stopped => TreeState::Stopped,
        };
        rows.push(TreeRow {
            depth,
            id: cut(&info.id, 255),
            pid: info.pid().map(Into::into),
            state: state.to_string(),
            restarts: info.restarts,
            since_restart_ns: info.since_restart.map(nanos),
        });
        if let Some(subtree) = subtree {
            add_children(subtree, depth + 1, rows);
        }
    }
}

fn state(supervisor: &SupervisorTree) -> TreeState {
    if supervisor.children.is_ok() { TreeState::Running } else { TreeState::Busy }
}
