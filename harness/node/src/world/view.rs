//! What one node shows of itself and the cluster at one moment.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::Duration;

use regatta::actor::ProcessInfo;
use regatta::cluster::{ClusterView, MemberInfo, MemberStatus};
use regatta::{ClusterNode, Name, NodeName, Pid};
use regatta_os::platform::resident_kib;
use regatta_scenario::document::live::Gauges;
use serde::{Deserialize, Serialize};

use super::view_parts::ViewParts;
use crate::behaviour::HARNESS_LABEL;
use crate::program::NodePrograms;

/// Processes that are read at a time.
const PAGE: usize = 1_000;
/// The resolution of `memory_kib`: smaller changes do not make a new view.
const MEMORY_STEP_KIB: u64 = 1_024;
/// How much two starts of the same call may differ.
const CLOCKS_DIFFER: Duration = Duration::from_millis(100);

/// One node at one moment. Large parts are empty if the scenario does not read them ([`ViewParts`]).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeView {
    /// The nodes that it is connected to, sorted; one entry for each connection.
    pub connections: Vec<String>,
    /// The nodes that it regards as members, sorted, itself included: those that are up, suspected or
    /// unreachable.
    pub members: Vec<String>,
    /// The nodes that it knows and that are not up, sorted, each with its status.
    pub statuses: Vec<(String, String)>,
    /// The agreed view: the members that can be reached, then the pairs that are cut off from each other.
    pub view: String,
    /// How many global names it knows.
    pub(crate) names_count: u64,
    /// Equal on nodes that know the same names with the same owners.
    pub names_digest: u64,
    /// Global names and the nodes of their owners, sorted by name; `None` if there are too many to show.
    names: Option<Vec<(Name, NodeName)>>,
    /// How far those names are up to date, for the node's next view.
    #[serde(skip)]
    names_seen: u64,
    /// What can change without a [change notification](ClusterNode::changes).
    pub counted: Counted,
}

/// The part of a view that has to be read each time.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Counted {
    /// Whether it is [ready](ClusterNode::ready), and so are its programs.
    #[serde(default)]
    pub(crate) is_ready: bool,
    /// Nodes that it found to be down so far.
    pub(crate) nodes_down: u64,
    /// Connections that ended.
    pub connections_down: u64,
    /// Dials to it that failed.
    pub(crate) handshakes_refused: u64,
    /// Requests of peers that it denied.
    pub requests_denied: u64,
    /// Messages that it dropped.
    pub messages_dropped: u64,
    /// Requests and replies of servers that it could not read or write.
    pub refused_typed: u64,
    /// Groups and their members, sorted by name. A process is listed as often as it has joined.
    pub(crate) groups: Vec<(String, Vec<Pid>)>,
    /// The scenario's processes, in the order of their start.
    pub(crate) processes: Vec<ProcessView>,
    /// Resident memory of the node's OS process, and of its programs.
    pub(crate) memory_kib: u64,
    /// How often its programs have ended to be restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restarts: Option<NonZeroU64>,
    /// The calls that its processes have waited for long.
    pub calls: Vec<LongCall>,
    /// The states that its service reports.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) states: BTreeSet<String>,
    /// Whether a process of another node has sent it anything.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_received_signals: bool,
    /// What it has measured, if the run is watched.
    pub gauges: Option<Gauges>,
}

/// One process.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct ProcessView {
    /// Its label in the scenario.
    pub(crate) label: String,
    /// Its names on its node.
    pub(crate) names: Vec<String>,
    /// Messages in its mailbox.
    pub(crate) mailbox: u64,
}

/// A call that a process has waited for long.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LongCall {
    /// The process that waits.
    pub process: Pid,
    /// Its label; without one, its pid.
    pub label: String,
    /// Its names on its node.
    pub names: Vec<String>,
    /// The server. Its serial is 0 if the call went to a local name.
    pub to: Pid,
    /// That name.
    pub name: Option<String>,
    /// The label of the server, if its node is in the same OS process.
    #[serde(default)]
    pub to_label: Option<String>,
    /// When the wait started, since the run's start.
    pub since: Duration,
    /// How long the process waits at most.
    pub timeout: Duration,
}

impl LongCall {
    /// The call of a process that waits now.
    pub fn of(caller: &ProcessInfo, now: Duration) -> Option<Self> {
        let call = caller.waits_for.as_ref()?;
        Some(Self {
            process: caller.pid,
            label: caller.label.as_ref().map_or_else(|| caller.pid.to_string(), ToString::to_string),
            names: caller.names.iter().map(ToString::to_string).collect(),
            to: call.to,
            to_label: None,
            name: call.name.as_ref().map(ToString::to_string),
            since: now.saturating_sub(call.waited),
            timeout: call.timeout,
        })
    }

    /// Whether this is the same call. Its start is computed from two clocks, and so not exact.
    pub(crate) fn is(&self, other: &Self) -> bool {
        (self.process, self.to, &self.name) == (other.process, other.to, &other.name)
            && self.since.abs_diff(other.since) < CLOCKS_DIFFER
    }
}

impl NodeView {
    /// The node's view now, with what was counted. `before` is an earlier view of this start of the node.
    pub fn of(node: &ClusterNode, parts: ViewParts, counted: Counted, before: Option<&Self>) -> Self {
        let names_count = node.global_names_count();
        let mut names =
            parts.names(names_count).then(|| before.map(Self::names).unwrap_or_default().to_vec());
        let seen = before.map_or(0, |before| before.names_seen);
        let names_seen = names.as_mut().map_or(0, |names| node.update_global_names(names, seen));

        Self {
            connections: node.peers(),
            view: if parts.view { agreed_view(node) } else { String::new() },
            names_count: names_count as u64,
            names_digest: node.global_names_digest(),
            names,
            names_seen,
            counted,
            ..Self::membership(node)
        }
    }

    /// Only the node's members and statuses.
    pub fn membership(node: &ClusterNode) -> Self {
        let known = node.members();
        Self { members: members(node, &known), statuses: statuses(&known), ..Self::default() }
    }

    /// Global names and the nodes of their owners, sorted by name; empty if there are too many to show.
    pub fn names(&self) -> &[(Name, NodeName)] {
        self.names.as_deref().unwrap_or_default()
    }

    /// The same as texts.
    pub fn name_texts(&self) -> impl Iterator<Item = (String, String)> {
        self.names().iter().map(|(name, owner)| (name.to_string(), owner.to_string()))
    }

    /// Whether the node knows too many names to show them.
    pub(crate) const fn omits_names(&self) -> bool {
        self.names.is_none()
    }

    /// The node of a global name's owner.
    pub(crate) fn owner(&self, name: &str) -> Option<&str> {
        let names = self.names();
        let at = names.binary_search_by(|(of, _)| of.as_str().cmp(name)).ok()?;
        Some(names[at].1.as_str())
    }
}

impl Counted {
    pub(crate) fn of(node: &ClusterNode, programs: &NodePrograms, parts: ViewParts) -> Self {
        let (runtime, stats) = (node.runtime().stats(), node.stats());
        Self {
            is_ready: parts.readiness && programs.is_node_ready(node.readiness().is_ready()),
            nodes_down: stats.nodes_down,
            connections_down: stats.connections_down,
            handshakes_refused: stats.handshakes_refused,
            requests_denied: stats.requests_denied,
            messages_dropped: stats.signals_dropped
                + stats.datagrams_dropped
                + runtime.refused_full
                + runtime.refused_no_proc
                + runtime.dropped_overflow,
            refused_typed: runtime.refused_typed,
            groups: if parts.groups { groups(node) } else { Vec::new() },
            processes: if parts.processes { processes(node) } else { Vec::new() },
            memory_kib: if parts.memory {
                (resident_kib() + programs.memory_kib()) / MEMORY_STEP_KIB * MEMORY_STEP_KIB
            } else {
                0
            },
            restarts: NonZeroU64::new(programs.restarts()),
            calls: Vec::new(),
            states: BTreeSet::new(),
            has_received_signals: stats.signals_received > 0,
            gauges: None,
        }
    }
}

fn statuses(known: &[MemberInfo]) -> Vec<(String, String)> {
    let not_up = known.iter().filter(|member| member.status != MemberStatus::Up);
    not_up.map(|member| (member.id.name.to_string(), format!("{:?}", member.status).to_lowercase())).collect()
}

fn members(node: &ClusterNode, known: &[MemberInfo]) -> Vec<String> {
    let is_member = |member: &&MemberInfo| {
        matches!(member.status, MemberStatus::Up | MemberStatus::Suspect | MemberStatus::Unreachable)
    };
    let others = known.iter().filter(is_member).map(|member| member.id.name.to_string());
    let mut members: Vec<String> = others.chain([node.name().to_owned()]).collect();
    members.sort_unstable();
    members
}

fn agreed_view(node: &ClusterNode) -> String {
    let ClusterView { members, cuts } = node.view();
    let members: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    let cuts: Vec<String> = cuts.iter().map(|(one, other)| format!("{}/{}", one.name, other.name)).collect();
    if cuts.is_empty() {
        members.join(" ")
    } else {
        format!("{}; cut: {}", members.join(" "), cuts.join(" "))
    }
}

fn groups(node: &ClusterNode) -> Vec<(String, Vec<Pid>)> {
    let runtime = node.runtime();
    let members = |group| runtime.group_members(group).into_iter().collect();
    runtime.which_groups().iter().map(|group| (group.to_string(), members(group))).collect()
}

fn processes(node: &ClusterNode) -> Vec<ProcessView> {
    let mut all = Vec::new();
    let mut after = 0;
    loop {
        let page = node.runtime().process_infos(after, PAGE);
        let Some(last) = page.last() else { return all };
        after = last.pid.serial();
        for info in page {
            let label = info.label.as_deref().unwrap_or_default();
            if !label.starts_with(HARNESS_LABEL) {
                all.push(ProcessView {
                    label: label.to_owned(),
                    names: info.names.iter().map(ToString::to_string).collect(),
                    mailbox: info.mailbox_depth,
                });
            }
        }
    }
}
