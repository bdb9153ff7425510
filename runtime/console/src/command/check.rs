//! `check`: watches all nodes for a moment, and reports what is wrong in at most 24 lines.
//!
//! The constants below are the thresholds of the findings. A certificate is a finding when it has less than a quarter of its
//! lifetime left, and less than 30 days.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use regatta::attach::{
    Activity, Dropped, GetHealth, GetStatus, Health, ListProcesses, ListTree, LostVoters, Peer, Process,
    ProcessId, ProcessOrder, Status, TreeState,
};
use regatta::cluster::MemberStatus;
use regatta_text::plural;

use super::nodes::{change, loss_percent};
use super::processes::callee;
use super::{deadlocks, diff};
use crate::inquiry::{ByNode, Inquiry};
use crate::response::{FAILURE_LINES_MAX, Response, first_of, some_of};
use crate::table::Value::{Bytes, Nanos, Percent};
use crate::table::{Table, row};

/// The other lines are the heading, the number of findings left out, failures, and the cost. One about TCP replaces a finding.
const FINDINGS_SHOWN: usize = 24 - 3 - FAILURE_LINES_MAX;
/// Processes of each node that are considered for each kind of problem.
const PROCESSES_MAX: u32 = 50;
/// A process is busy if it is running at each of so many looks.
const LOOKS: u32 = 8;
const MAILBOX_LONG: u64 = 1_000;
const CALL_LONG_NS: u64 = 2_000_000_000;
const RESTARTS_MANY: u64 = 3;
const RESTART_RECENT_NS: u64 = 60_000_000_000;
const QUEUE_LONG_BYTES: u64 = 1_000_000;
/// Packet loss counts from this share and this number on.
const LOSS_HIGH: (f64, u64) = (5.0, 5);

type Processes = BTreeMap<ProcessId, Process>;

/// The cluster at one moment.
struct Look {
    statuses: ByNode<Status>,
    peers: ByNode<Vec<Peer>>,
    /// The processes with the longest mailboxes.
    backlogs: Processes,
}

struct Finding {
    problem: &'static str,
    evidence: String,
    /// The command that shows more.
    more: String,
}

struct Check<'a> {
    inquiry: &'a Inquiry,
    window_ns: u64,
    before: Look,
    now: Look,
    findings: Vec<Finding>,
    /// Processes that have a finding. Each gets only the first.
    explained: BTreeSet<ProcessId>,
}

pub(super) async fn run(inquiry: &Inquiry, window: Duration) -> Response {
    let before = Look::at(inquiry).await;
    let Some(busy) = always_running(inquiry, window).await else {
        inquiry.fail("interrupted".to_owned().into());
        return Response::default();
    };
    let (now, window_ns) = (Look::at(inquiry).await, window.as_nanos() as u64);
    let mut check =
        Check { inquiry, window_ns, before, now, findings: Vec::new(), explained: BTreeSet::new() };
    check.connections();
    check.calls().await;
    check.processes(&busy, &processes(inquiry, Some(Activity::Suspended)).await);
    check.disagreements().await;
    check.nodes();
    let healths = inquiry.ask_all(&GetHealth {}).await;
    let paths = check.paths(&healths);
    check.voters(&healths);
    check.concerns(healths);
    // Last, because a node whose workers are blocked does not answer it.
    check.restarts().await;
    check.response(paths)
}

impl Look {
    async fn at(inquiry: &Inquiry) -> Self {
        let statuses = inquiry.ask_all(&GetStatus {}).await;
        Self { statuses, peers: inquiry.all_peers().await, backlogs: processes(inquiry, None).await }
    }
}

async fn processes(inquiry: &Inquiry, activity: Option<Activity>) -> Processes {
    let status = activity.map_or("", Activity::as_str).to_owned();
    let order = ProcessOrder::Mailbox.into();
    let request = ListProcesses { order, status, max: PROCESSES_MAX, ..ListProcesses::default() };
    let pages = inquiry.ask_all(&request).await;
    pages.into_values().flat_map(|page| page.processes).map(|process| (process.pid, process)).collect()
}

/// Waits for the window. Returns the processes that ran at each look, with their messages in between.
async fn always_running(inquiry: &Inquiry, window: Duration) -> Option<Vec<(Process, u64)>> {
    let first = processes(inquiry, Some(Activity::Running)).await;
    let mut left = first.clone();
    for _ in 1..LOOKS {
        inquiry.wait(window / (LOOKS - 1)).await.then_some(())?;
        if !left.is_empty() {
            let mut running = processes(inquiry, Some(Activity::Running)).await;
            running.retain(|pid, _| left.contains_key(pid));
            left = running;
        }
    }
    Some(
        left.iter()
            .map(|(pid, last)| (last.clone(), last.messages.saturating_sub(first[pid].messages)))
            .collect(),
    )
}

/// How many more voters a node can lose and keep its majority. `None` if it has no majority.
const fn spare_voters(lost: &LostVoters) -> Option<u64> {
    lost.connected.checked_sub(majority_of(lost.voters))
}

const fn majority_of(voters: u64) -> u64 {
    voters / 2 + 1
}

impl Check<'_> {
    fn connections(&mut self) {
        let mut lost: BTreeMap<&str, Vec<(&str, &Peer)>> = BTreeMap::new();
        for (node, peers) in &self.now.peers {
            for peer in peers {
                if let Some(MemberStatus::Suspect | MemberStatus::Unreachable | MemberStatus::Down) =
                    peer.member_status()
                {
                    lost.entry(&peer.name).or_default().push((node, peer));
                }
                let Some((change, _)) = change(&self.before.peers[node], peer) else { continue };
                let mut add = |problem, what| {
                    let (evidence, more) =
                        (format!("{what} from {node} to {}", peer.name), format!("connections {node}"));
                    self.findings.push(Finding { problem, evidence, more });
                };
                if loss_percent(&change) >= LOSS_HIGH.0 && change.lost_packets >= LOSS_HIGH.1 {
                    add("packet loss", format!("{} of the packets", Percent(loss_percent(&change))));
                }
                if change.queued_bytes >= QUEUE_LONG_BYTES {
                    add("send queue", format!("{} wait to go", Bytes(change.queued_bytes)));
                }
            }
        }
        let lost = lost.into_iter().map(|(name, views)| {
            let observers: Vec<&str> = views.iter().map(|(node, _)| *node).collect();
            let (_, peer) = views[0];
            let since = match peer.member_status() {
                Some(MemberStatus::Suspect) => String::new(),
                _ => format!(", lost {} ago", Nanos(peer.since_ns)),
            };
            let evidence = format!("{name} is {} for {}{since}", peer.status, some_of(&observers));
            Finding { problem: "lost node", evidence, more: format!("why-down {name}") }
        });
        self.findings.splice(..0, lost);
    }

    async fn calls(&mut self) {
        let waits = deadlocks::waits(self.inquiry).await;
        for cycle in deadlocks::cycles(&waits) {
            let pids: Vec<String> = cycle.iter().map(|(process, _)| self.inquiry.pid(process.pid)).collect();
            let evidence = format!("{} wait for each other", some_of(&pids));
            self.findings.push(Finding { problem: "deadlock", evidence, more: "deadlocks".to_owned() });
            self.explained.extend(cycle.iter().map(|(process, _)| process.pid));
        }
        for (process, call) in waits.iter().filter(|(_, call)| call.waited_ns >= CALL_LONG_NS) {
            let evidence = format!("has waited {} for {}", Nanos(call.waited_ns), callee(self.inquiry, call));
            self.add(process, "slow call", &evidence, "info");
        }
    }

    fn processes(&mut self, busy: &[(Process, u64)], suspended: &Processes) {
        let window = Nanos(self.window_ns);
        for (process, messages) in busy {
            let evidence = format!("ran for {window}, for {}", plural(*messages, "message"));
            self.add(process, "busy", &evidence, if *messages == 0 { "info" } else { "trace" });
        }
        // A child of a remote spawn is held for a moment.
        let window_ns = self.window_ns;
        for process in suspended.values().filter(|process| process.age_ns >= window_ns) {
            self.add(process, "suspended", &format!("has {}", plural(process.mailbox, "message")), "info");
        }
        for (pid, process) in std::mem::take(&mut self.now.backlogs) {
            let Some(before) = self.before.backlogs.get(&pid) else { continue };
            let (messages, backlog) =
                (plural(process.mailbox, "message"), before.mailbox.min(process.mailbox));
            if backlog > 0 && before.messages == process.messages && process.call.is_none() {
                self.add(&process, "stuck", &format!("has {messages}, took none in {window}"), "mailbox");
            } else if backlog >= MAILBOX_LONG {
                self.add(&process, "long mailbox", &format!("has {messages}"), "mailbox");
            }
        }
    }

    fn add(&mut self, process: &Process, problem: &'static str, evidence: &str, command: &str) {
        if self.explained.insert(process.pid) {
            let evidence = format!("{} {evidence}", self.inquiry.title(process));
            self.findings.push(Finding {
                problem,
                evidence,
                more: format!("{command} {}", self.inquiry.pid(process.pid)),
            });
        }
    }

    /// A change that is still spreading is none: it must be older than the window, and still there at a second look.
    async fn disagreements(&mut self) {
        let look = || diff::of_names_and_groups(self.inquiry, &self.now.statuses, &self.now.peers);
        let old = look().await.into_iter().filter(|difference| difference.since_ns >= self.window_ns);
        let old: BTreeSet<_> = old.map(|difference| (difference.kind, difference.name)).collect();
        if old.is_empty() {
            return;
        }
        self.inquiry.wait(Duration::from_nanos(self.window_ns / 2)).await;
        for difference in look().await {
            if old.contains(&(difference.kind, difference.name.clone())) {
                let evidence =
                    format!("{} {} is {}", difference.kind, difference.name, difference.describe());
                self.findings.push(Finding { problem: "disagreement", evidence, more: "diff".to_owned() });
            }
        }
    }

    fn nodes(&mut self) {
        for (node, status) in &self.now.statuses {
            if status.expires_soon {
                let left = Nanos(status.expires_in_s.saturating_mul(1_000_000_000));
                let evidence = format!("that of {node} expires in {left}");
                self.findings.push(Finding { problem: "certificate", evidence, more: "nodes".to_owned() });
            }
            for (now, before) in status.drops.iter().zip(&self.before.statuses[node].drops) {
                if now.value > before.value {
                    let evidence = format!("{node} dropped {}: {}", now.name, now.value - before.value);
                    let more = if now.dropped() == Some(Dropped::Messages) {
                        format!("ps {node} --sort mailbox")
                    } else {
                        format!("connections {node}")
                    };
                    self.findings.push(Finding { problem: "drops", evidence, more });
                }
            }
        }
    }

    /// How many connections between members use TCP, if any does. That is no finding: a setting has allowed it.
    fn paths(&self, healths: &ByNode<Health>) -> Option<String> {
        let mut is_tcp = BTreeMap::new();
        for (node, health) in healths {
            let peers = self.now.peers.get(node).into_iter().flatten();
            for peer in peers.filter(|peer| peer.connection.is_some()) {
                let pair = (node.min(&peer.name), node.max(&peer.name));
                is_tcp.insert(pair, health.over_tcp.contains(&peer.incarnation));
            }
        }

        let count = is_tcp.values().filter(|is_tcp| **is_tcp).count();
        (count > 0)
            .then(|| format!("TCP carries {count} of {} between nodes", plural(is_tcp.len(), "connection")))
    }

    /// One finding, before all others, for the node that lost voters leave with the least to spare.
    fn voters(&mut self, healths: &ByNode<Health>) {
        let losses = healths.iter().filter_map(|(node, health)| Some((node, health.lost_voters.as_ref()?)));
        let Some((node, lost)) = losses.min_by_key(|(_, lost)| spare_voters(lost)) else { return };

        let (problem, consequence) = match spare_voters(lost) {
            None => ("no majority", "no unique process can start there".to_owned()),
            Some(0) => ("lost voters", "one more loss costs the majority".to_owned()),
            Some(spare) => ("lost voters", format!("{} more losses cost the majority", spare + 1)),
        };
        let remedy = match lost.expected {
            Some(expected) if lost.connected < majority_of(expected) => {
                format!("start more nodes, because `expect_nodes` is {expected}, and")
            }
            _ => "start them again, or".to_owned(),
        };
        let evidence = format!(
            "{node} reaches {} of {} and has lost {}: {consequence}; {remedy} `forget` those that have ended",
            lost.connected,
            plural(lost.voters, "voter"),
            first_of(&lost.names, lost.count),
        );
        self.findings.insert(0, Finding { problem, evidence, more: "forget --lost --dry-run".to_owned() });
    }

    fn concerns(&mut self, healths: ByNode<Health>) {
        for (node, health) in healths {
            for concern in health.concerns {
                let evidence = format!("{} of {node}: {}", concern.kind, concern.text);
                let more = concern.command.unwrap_or_else(|| "nodes".to_owned());
                self.findings.push(Finding { problem: "node", evidence, more });
            }
        }
    }

    async fn restarts(&mut self) {
        let request = ListTree { restarts_min: RESTARTS_MANY, skip: 0, max: u32::MAX };
        for (node, page) in self.inquiry.ask_all(&request).await {
            if page.more || page.rows.iter().any(|row| row.tree_state() == Some(TreeState::Busy)) {
                self.inquiry
                    .fail(format!("not all supervisors on {node} were checked; see `tree {node}`").into());
            }
            for child in page.rows.into_iter().filter(|child| child.restarts >= RESTARTS_MANY) {
                let Some(since) = child.since_restart_ns.filter(|since| *since < RESTART_RECENT_NS) else {
                    continue;
                };
                let evidence = format!(
                    "{} on {node}: {} restarts, the last {} ago",
                    child.id,
                    child.restarts,
                    Nanos(since)
                );
                self.findings.push(Finding {
                    problem: "restart loop",
                    evidence,
                    more: format!("tree {node}"),
                });
            }
        }
    }

    fn response(mut self, paths: Option<String>) -> Response {
        // The first of each problem comes before the second of any.
        let mut seen: BTreeMap<&str, u32> = BTreeMap::new();
        self.findings.sort_by_cached_key(|finding| {
            *seen.entry(finding.problem).and_modify(|count| *count += 1).or_default()
        });
        let mut table = Table::default();
        for Finding { problem, evidence, more } in self.findings {
            row!(table, problem = problem, evidence = evidence, see = more);
        }
        let processes =
            self.now.statuses.values().fold(0, |sum, status| status.processes.saturating_add(sum));
        let healthy = format!(
            "no findings on {} with {}",
            plural(self.now.statuses.len(), "node"),
            plural(processes, "process")
        );
        let room = if paths.is_some() { FINDINGS_SHOWN - 1 } else { FINDINGS_SHOWN };
        let shown = Table { keys: table.keys, rows: table.rows.iter().take(room).cloned().collect() };
        let left_out = table.rows.len() - shown.rows.len();
        let mut response = Response { table, ..self.inquiry.findings(shown, &healthy) };
        response.lines.extend((left_out > 0).then(|| format!("… and {left_out} more; --json lists all")));
        response.lines.extend(paths);
        response
    }
}
