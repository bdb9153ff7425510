//! Which process waited for which: the calls that took long, and the cycles among them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use regatta::Pid;
use regatta::attach::{Waiter, deadlocks};
use regatta_node::observe::{Views, long_calls};
use regatta_node::world::{LongCall, NodeCommand};
use regatta_scenario::document::ProcessWait;
use regatta_scenario::model::Build;
use tokio::time::timeout;

use crate::run::session::Session;

/// Calls that are kept; later ones are not.
const CALLS_MAX: usize = 100;
/// How long a node may take to tell a label.
const LABEL_WITHIN: Duration = Duration::from_secs(5);

/// The long calls of a run.
#[derive(Debug, Default)]
pub(super) struct Waits(Vec<Wait>);

#[derive(Debug)]
struct Wait {
    node: String,
    call: LongCall,
    /// The label of its server.
    to_label: Option<String>,
    is_deadlock: bool,
    /// When it was seen last.
    seen: Duration,
}

impl Waits {
    /// Notes the calls that processes wait for now.
    pub(super) fn look(&mut self, now: Duration, views: &Views) {
        let calls = long_calls(views);
        if calls.is_empty() {
            return;
        }
        let cycles = in_cycles(&calls);
        for ((node, call), is_deadlock) in calls.into_iter().zip(cycles) {
            if let Some(known) = self.0.iter_mut().find(|wait| wait.call == *call) {
                known.seen = now;
                known.is_deadlock |= is_deadlock;
            } else if self.0.len() < CALLS_MAX {
                self.0.push(Wait {
                    node: node.clone(),
                    call: call.clone(),
                    to_label: call.to_label.clone(),
                    is_deadlock,
                    seen: now,
                });
            }
        }
    }

    /// The servers of which only the pid is known.
    pub(super) fn unlabelled(&self) -> BTreeSet<Pid> {
        let waits = self.0.iter().filter(|wait| wait.call.name.is_none() && wait.to_label.is_none());
        waits.map(|wait| wait.call.to).collect()
    }

    pub(super) fn add_labels(&mut self, labels: &BTreeMap<Pid, String>) {
        for wait in self.0.iter_mut().filter(|wait| wait.to_label.is_none()) {
            wait.to_label = labels.get(&wait.call.to).cloned();
        }
    }

    /// The calls, deadlocks first. `until`: when the cluster was last looked at.
    pub(super) fn report(&self, session: &Session, until: Duration) -> Vec<ProcessWait> {
        let nodes = session.starts();
        let label_of = |pid: Pid| {
            let waiting = self.0.iter().find(|wait| wait.call.process == pid);
            waiting.map_or_else(|| session.shared.registry.label(pid), |wait| wait.call.label.clone())
        };
        let shown = |wait: &Wait| {
            let LongCall { process, to, name, since, .. } = &wait.call;
            ProcessWait {
                process: label_of(*process),
                node: wait.node.clone(),
                waits_for: name.clone().or_else(|| wait.to_label.clone()).unwrap_or_else(|| label_of(*to)),
                waits_for_node: nodes
                    .get(&to.incarnation())
                    .cloned()
                    .unwrap_or_else(|| to.incarnation().to_string()),
                since_s: since.as_secs_f64(),
                step: session.step_at(*since),
                until_s: (wait.seen < until).then_some(wait.seen.as_secs_f64()),
                is_deadlock: wait.is_deadlock,
            }
        };
        let mut all: Vec<_> = self.0.iter().map(shown).collect();
        all.sort_by_key(|wait| !wait.is_deadlock);
        all
    }
}

/// Asks the nodes of these processes for their labels. A previous build may not know the question.
pub(super) async fn ask_labels(session: &Session, processes: BTreeSet<Pid>) -> BTreeMap<Pid, String> {
    let cluster = &session.cluster;
    let mut nodes = cluster.nodes();
    nodes.retain(|node| {
        cluster.build(&node.name) != Build::Previous && !cluster.paused().contains(&node.name)
    });

    let replies = processes.into_iter().map(async |process| {
        let node = nodes.iter().find(|node| node.control_pid.incarnation() == process.incarnation())?;
        let reply = timeout(LABEL_WITHIN, node.ask::<Option<String>>(NodeCommand::Label { process })).await;
        let Ok(Ok(Some(label))) = reply else { return None };
        Some((process, label))
    });
    join_all(replies).await.into_iter().flatten().collect()
}

/// For each of the calls, whether it is part of a cycle.
fn in_cycles(calls: &[(&String, &LongCall)]) -> Vec<bool> {
    let waiters = calls.iter().map(|(_, call)| Waiter {
        pid: call.process,
        names: &call.names,
        to: call.to,
        to_name: call.name.as_deref(),
    });
    let mut in_cycle = vec![false; calls.len()];
    for index in deadlocks(&waiters.collect::<Vec<_>>()).into_iter().flatten() {
        in_cycle[index] = true;
    }
    in_cycle
}

#[cfg(test)]
mod tests {
    use regatta::Incarnation;

    use super::*;

    /// The processes that wait in a cycle, if each of these waits for another: `(process, called)`.
    fn cycles(calls: &[(u64, u64)]) -> Vec<u64> {
        let pid = |serial| Pid::new(Incarnation::from_raw(1), serial);
        let node = "n1".to_owned();
        let made = calls.iter().map(|(process, to)| LongCall {
            process: pid(*process),
            label: process.to_string(),
            names: vec![format!("name {process}")],
            // Even ones are called by name.
            to: if to % 2 == 0 { pid(0) } else { pid(*to) },
            name: (to % 2 == 0).then(|| format!("name {to}")),
            to_label: None,
            since: Duration::ZERO,
            timeout: Duration::MAX,
        });
        let made: Vec<_> = made.collect();
        let waiting: Vec<_> = made.iter().map(|call| (&node, call)).collect();
        let found = in_cycles(&waiting);
        calls.iter().zip(found).filter(|(_, found)| *found).map(|((process, _), _)| *process).collect()
    }

    #[test]
    fn a_cycle_is_told_from_the_processes_that_lead_to_it_and_from_a_chain() {
        assert_eq!(cycles(&[(1, 2), (2, 3), (3, 1), (4, 1), (5, 4), (6, 7), (7, 8)]), [1, 2, 3]);
        assert_eq!(cycles(&[(1, 2), (2, 1), (3, 4), (4, 3)]), [1, 2, 3, 4]);
        assert!(cycles(&[(1, 2), (2, 3)]).is_empty());
    }
}
