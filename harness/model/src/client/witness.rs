//! The witness of a node: records its events, what it knows, and the ends of its processes.

use std::collections::BTreeSet;
use std::time::Duration;

use regatta::cluster::{
    self, DisconnectReason, DownCause, EventsError, MemberStatus, NodeChange, NodeEvents,
};
use regatta::{ClusterNode, Context, NodeId, Pid, ProcessHandle, Received};
use tokio::sync::{mpsc, watch};

use super::stage::Stage;
use crate::trace::{Cause, Change, Counters, Evidence, Group, Meter, Owner, Record, Sight, View};

/// How often it looks without being told of a change. Readiness also changes with time alone.
const LOOK_EVERY: Duration = Duration::from_millis(500);
const METER_EVERY: Duration = Duration::from_secs(2);

pub(super) fn start(stage: &Stage, node: &ClusterNode, mut adopted: mpsc::UnboundedReceiver<ProcessHandle>) {
    let runtime = node.runtime();
    runtime.spawn(|_| record_events(stage.clone(), runtime.node_pid(), node.node_events()));
    runtime.spawn(|context| record_sights(stage.clone(), context, node.changes()));
    runtime.spawn(|context| record_meters(stage.clone(), context));

    let stage = stage.clone();
    runtime.spawn(|context| async move {
        while let Some(process) = adopted.recv().await {
            let stage = stage.clone();
            context.spawn(|_| async move {
                let reason = process.join().await;
                stage.record(&Record::Ended { pid: process.pid(), reason });
            });
        }
    });
}

async fn record_events(stage: Stage, node: Pid, mut events: NodeEvents) {
    loop {
        let event = match events.next().await {
            Ok(event) => event,
            Err(EventsError::Ended) => return,
            Err(error) => {
                return stage.wrong("node events reach a subscriber that keeps up", error.to_string());
            }
        };
        let change = match event.change {
            NodeChange::Up => Change::Up,
            NodeChange::Suspect => Change::Suspect,
            NodeChange::Trusted => Change::Trusted,
            NodeChange::Unreachable { .. } => Change::Unreachable,
            NodeChange::Down { .. } => Change::Down,
            NodeChange::Left => Change::Left,
            _ => continue,
        };
        let evidence = match &event.change {
            NodeChange::Down { evidence } => Some(summary(evidence)),
            _ => None,
        };
        stage.record(&Record::Peer {
            node,
            peer: Pid::new(event.node.incarnation, 0),
            name: event.node.name.to_string(),
            change,
            evidence,
        });
    }
}

fn summary(evidence: &cluster::Evidence) -> Evidence {
    Evidence {
        cause: match evidence.cause {
            DownCause::Disconnected(DisconnectReason::Silence) => Cause::Silence,
            DownCause::Restarted => Cause::Restart,
            _ => Cause::Other,
        },
        silent_ns: evidence.silent_for.as_nanos() as u64,
        stall_ns: evidence.local_stall.as_nanos() as u64,
        timeout_multiplier: evidence.timeout_multiplier,
        asked: evidence.probes.iter().map(|(node, _)| node.to_string()).collect(),
        seen_by: evidence.seen_by.iter().map(ToString::to_string).collect(),
    }
}

async fn record_sights(stage: Stage, mut context: Context, mut changes: watch::Receiver<u64>) {
    let mut told = Vec::new();
    for group in Group::ALL {
        let members = context.monitor_group(group.name()).into_iter().flat_map(|(_, members)| members);
        told.extend(members.map(|pid| (*group, pid)));
    }

    let mut before = Vec::new();
    let mut names = BTreeSet::new();
    while let Some(node) = stage.node() {
        told.sort_unstable();
        names.extend(node.global_names().into_iter().map(|(name, _)| name));
        let mut now = look(&node, &told);
        now.push(misnamed(&node, &names));
        now.push(Sight::PatternLeases(stage.notes().leases(node.id().incarnation)));
        for sight in now.iter().filter(|sight| !before.contains(*sight)) {
            stage.record(&Record::Saw { node: node.runtime().node_pid(), sight: sight.clone() });
        }
        before = now;
        drop(node);

        tokio::select! {
            biased;
            received = context.recv_timeout(LOOK_EVERY) => {
                if let Some(received) = received {
                    follow(&stage, &mut told, received);
                }
            }
            Ok(()) = changes.changed() => {}
        }
    }
}

async fn record_meters(stage: Stage, mut context: Context) {
    while context.recv_timeout(METER_EVERY).await.is_none()
        && let Some(node) = stage.node()
    {
        let meters = node.connections().into_iter().map(|it| Meter {
            peer: Pid::new(it.peer.incarnation, 0),
            sent_packets: it.sent_packets,
            sent_bytes: it.sent_bytes,
            queued_bytes: it.queued_bytes,
            lanes: it.lanes,
        });
        stage
            .record(&Record::Saw { node: node.runtime().node_pid(), sight: Sight::Meters(meters.collect()) });
    }
}

/// Applies what a monitor of a group tells.
fn follow(stage: &Stage, told: &mut Vec<(Group, Pid)>, received: Received) {
    let has_joined = matches!(received, Received::GroupJoined { .. });
    let (Received::GroupJoined { group, pids, .. } | Received::GroupLeft { group, pids, .. }) = received
    else {
        return;
    };
    let Some(group) = Group::ALL.iter().find(|known| known.name() == group.as_str()) else { return };

    for pid in pids {
        match told.iter().position(|member| *member == (*group, pid)) {
            _ if has_joined => told.push((*group, pid)),
            Some(at) => drop(told.remove(at)),
            None => stage.wrong("only a member leaves a group", format!("{pid} left `{}`", group.name())),
        }
    }
}

/// Compares the local names with the global ones, of which `names` has all that the node has listed so far.
fn misnamed(node: &ClusterNode, names: &BTreeSet<String>) -> Sight {
    let differs = |name: &&String| {
        let own = node.whereis_global_pid(name).filter(|pid| pid.incarnation() == node.id().incarnation);
        node.runtime().whereis(name) != own
    };
    Sight::Misnamed(names.iter().filter(differs).cloned().collect())
}

fn look(node: &ClusterNode, told: &[(Group, Pid)]) -> Vec<Sight> {
    let names = node.global_names().into_iter().filter_map(|(name, _)| {
        let token = node.fencing_token(&name).map(|token| token.raw());
        let pid = node.whereis_global_pid(&name)?;
        Some((name, Owner { pid, token }))
    });

    let members_of = |group: &Group| {
        let group = *group;
        node.runtime().group_members(group.name()).into_iter().map(move |pid| (group, pid))
    };
    let mut listed: Vec<_> = Group::ALL.iter().flat_map(members_of).collect();
    listed.sort_unstable();

    let members = node.members().into_iter().filter_map(|member| {
        let status = match member.status {
            MemberStatus::Up => Change::Up,
            MemberStatus::Suspect => Change::Suspect,
            MemberStatus::Unreachable => Change::Unreachable,
            MemberStatus::Down => Change::Down,
            MemberStatus::Left => Change::Left,
            _ => return None,
        };
        Some((Pid::new(member.id.incarnation, 0), status))
    });

    let view = node.view();
    let pid = |node: &NodeId| Pid::new(node.incarnation, 0);
    let cuts = view.cuts.iter().map(|(one, other)| (pid(one).min(pid(other)), pid(one).max(pid(other))));
    let view = View { members: view.members.iter().map(pid).collect(), cuts: cuts.collect() };

    let stats = node.stats();
    let counters = Counters {
        connections_up: stats.connections_up,
        suspicions: stats.suspicions,
        false_suspicions: stats.false_suspicions,
        nodes_down: stats.nodes_down,
        strange: stats.forgeries + stats.unknown_received,
    };

    vec![
        Sight::Counters(counters),
        Sight::LeasesLost(stats.leases_lost),
        Sight::Names(names.collect()),
        Sight::Groups { listed, told: told.to_vec() },
        Sight::Members(members.collect()),
        Sight::View(view),
        Sight::Ready(node.readiness().is_ready()),
    ]
}
