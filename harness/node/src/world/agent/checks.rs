//! What must hold on every node at the end of every run.
//!
//! The checks run after the last step, on the nodes that are running and not paused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::cluster::{ConnectionInfo, EventsError, MemberInfo, NodeChange, NodeEvents};
use regatta::{ClusterNode, NodeId};
use tokio::time::sleep;

use crate::behaviour::waiting_sends::Receiver;
use crate::behaviour::{Setup, SharedState};

/// How long a node has to correct what seems wrong. A dial on demand ends within 3 s.
const GRACE: Duration = Duration::from_secs(10);
/// How often it is looked at in that time.
const LOOKS: u32 = 200;

const WAITS: &str = "every wait ends";
const DIALS: &str = "no dial to a node that has left";
const MEMORY: &str = "memory accounted is memory held";

/// What seems wrong at one moment, by the check and what identifies the subject at a later moment.
type Problems = BTreeMap<(&'static str, String), String>;

/// The checks of one node.
#[derive(Debug, Default)]
pub(super) struct Checks {
    /// The nodes that have left. An incarnation alone would not do, because a hostile node can report it under another name.
    departed: Mutex<BTreeMap<NodeId, Departure>>,
}

/// A member at the moment when it was reported as left.
#[derive(Debug)]
struct Departure {
    member: MemberInfo,
    /// Whether it has said so itself. Any other member may only have been forgotten, and may be discovered anew.
    is_final: bool,
}

impl Checks {
    /// Notes which nodes leave, until this node ends.
    pub(super) async fn watch(self: Arc<Self>, mut events: NodeEvents, setup: Setup) {
        let mut connected = BTreeSet::new();
        loop {
            let event = match events.next().await {
                Ok(event) => event,
                Err(EventsError::Missed(_)) => continue,
                Err(EventsError::Ended) => return,
            };
            match event.change {
                NodeChange::Left => {
                    let is_final = connected.remove(&event.node);
                    let members = setup.cluster_node().map(|node| node.members()).unwrap_or_default();
                    if let Some(member) = members.into_iter().find(|member| member.id == event.node) {
                        self.departed.lock().insert(event.node, Departure { member, is_final });
                    }
                }
                NodeChange::Up => {
                    self.departed.lock().remove(&event.node);
                    connected.insert(event.node);
                }
                NodeChange::Unreachable { .. } | NodeChange::Down { .. } => {
                    connected.remove(&event.node);
                }
                _ => {}
            }
        }
    }

    /// The name of the check and a message for each problem that lasts for [`GRACE`].
    pub(super) async fn run(&self, node: &ClusterNode, setup: &Setup) -> Vec<(&'static str, String)> {
        let look = || -> Problems {
            // A process that the scenario keeps from running cannot notice that its wait is over.
            let is_blocked = setup.workers.as_ref().is_some_and(|workers| workers.are_blocked());
            let waits = if is_blocked { Problems::new() } else { waits(node, &setup.shared) };
            [waits, self.dials(node), memory(node, &setup.shared)].into_iter().flatten().collect()
        };
        let mut lasting = look();
        for _ in 0..LOOKS {
            if lasting.is_empty() {
                break;
            }
            sleep(GRACE / LOOKS).await;
            let now = look();
            lasting.retain(|key, _| now.contains_key(key));
        }
        lasting.into_iter().map(|((check, _), message)| (check, message)).collect()
    }

    fn dials(&self, node: &ClusterNode) -> Problems {
        let departed = self.departed.lock();
        let dialled = node.members().into_iter().filter_map(|member| {
            // A discovery changes `since`, also if the member has left again by now.
            let departure =
                departed.get(&member.id).filter(|it| it.is_final || it.member.since == member.since)?;
            let dials = member.dials.saturating_sub(departure.member.dials);
            let message = format!("dials to `{}` since it has left: {dials}", member.id.name);
            (dials > 0).then(|| ((DIALS, member.id.to_string()), message))
        });
        dialled.collect()
    }
}

/// Calls beyond their deadline, and sends that wait although nothing is queued before them.
fn waits(node: &ClusterNode, shared: &SharedState) -> Problems {
    let label = |pid| shared.registry.label(pid);
    let mut problems = Problems::new();
    for caller in node.runtime().callers(Duration::ZERO) {
        if let Some(call) = caller.waits_for.filter(|call| call.waited > call.timeout) {
            let (from, to, timeout) = (label(caller.pid), label(call.to), call.timeout);
            let message =
                format!("`{from}` still waits for a reply of `{to}` after its timeout of {timeout:?}");
            problems.insert((WAITS, caller.pid.to_string()), message);
        }
    }
    let connections = node.connections();
    for (number, (from, to)) in shared.sends.all() {
        let leads_to_it = |connection: &&ConnectionInfo| match to {
            Receiver::Process(pid) => connection.peer.incarnation == pid.incarnation(),
            Receiver::Group => true,
        };
        let although = match connections.iter().filter(leads_to_it).map(|it| it.queued_bytes).max() {
            _ if from.incarnation() != node.id().incarnation => continue,
            None => "there is no connection",
            Some(0) => "the queue is empty",
            Some(_) => continue,
        };
        let to = match to {
            Receiver::Process(pid) => format!("`{}`", label(pid)),
            Receiver::Group => "a group".to_owned(),
        };
        let message = format!("`{}` still waits to send to {to}, although {although}", label(from));
        problems.insert((WAITS, number.to_string()), message);
    }
    problems
}

/// Send queues and mailboxes that count other bytes against their limits than they hold.
fn memory(node: &ClusterNode, shared: &SharedState) -> Problems {
    let queues = node.peers().into_iter().filter_map(|peer| {
        let (counted, held) = node.queued_and_held_bytes(&peer)?;
        (counted != held).then(|| (format!("the queue to `{peer}`"), counted as u64, held))
    });
    let processes = node.runtime().process_infos(0, usize::MAX).into_iter();
    let mailboxes = processes.filter(|info| info.mailbox_depth == 0 && info.mailbox_bytes > 0);
    let mailboxes = mailboxes
        .map(|info| (format!("the mailbox of `{}`", shared.registry.label(info.pid)), info.mailbox_bytes, 0));
    let problems = queues.chain(mailboxes).map(|(what, counted, held)| {
        let message = format!("{what} counts {counted} bytes and holds {held}");
        ((MEMORY, what), message)
    });
    problems.collect()
}
