//! The faults and conditions of a file that cannot reach what runs on their nodes. A run with one would pass without having tested it.
//!
//! These depend on the world or on the suite. What cannot reach a `command` in any case is refused when the file is read.

use std::collections::BTreeSet;

use regatta_node::behaviour::Behaviours;
use regatta_node::world::conditions;
use regatta_scenario::condition::{Condition, OF_CONNECTIONS, OF_MAILBOXES};
use regatta_scenario::model::{Action, Fault, FaultKind, NodeFault, Process, Target, Tolerance};
use regatta_scenario::{Scenario, World};

/// What a scenario runs, and where.
#[derive(Clone, Copy)]
pub(crate) struct Reach<'a> {
    pub(crate) scenario: &'a Scenario,
    pub(crate) world: World,
    pub(crate) behaviours: &'a Behaviours,
}

impl Reach<'_> {
    /// Why the run is unsupported; empty if it is not.
    pub(crate) fn refusals(self) -> Vec<String> {
        let refusal = |miss: Miss| {
            format!("{}; if that is intended, add \"{}\" to `tolerate`", miss.text, miss.allowed_by.name())
        };
        let is_refused = |miss: &Miss| miss.is_total && !self.scenario.tolerates(miss.allowed_by);
        self.misses().into_iter().filter(is_refused).map(refusal).collect()
    }

    /// What a run that takes place says about what it cannot reach.
    pub(crate) fn notes(self) -> Vec<String> {
        self.misses().into_iter().map(|miss| miss.text).collect()
    }

    fn misses(self) -> Vec<Miss> {
        let mut misses = Vec::from_iter(self.scenario.faults().filter_map(|fault| self.miss_of(fault)));
        let chains = conditions(self.scenario).flat_map(Condition::reads);
        let blind = chains.filter_map(|chain| self.why_blind(&chain));
        misses.extend(blind.map(|text| Miss {
            text,
            is_total: true,
            allowed_by: Tolerance::MissingEvidence,
        }));

        let mut seen = BTreeSet::new();
        misses.retain(|miss| seen.insert((miss.text.clone(), miss.is_total)));
        misses
    }

    /// Why a [chain](Condition::reads) of a condition has the same value whatever the service does, if that is so.
    fn why_blind(self, chain: &[String]) -> Option<String> {
        let Scenario { nodes, processes, steps, .. } = self.scenario;
        let is_service = |process: &Process| self.behaviours.services.contains(&process.behaviour);
        let has_cluster = || nodes.iter().any(|node| self.is_member(&node.name));
        let has_mailboxes = || {
            has_cluster()
                || !processes.iter().all(is_service)
                || steps.iter().any(|step| matches!(step.action, Action::Spawn(_)))
        };
        let no_mailbox = |field: &str| format!("`{field}` cannot reach a service, which reads no mailbox");

        let (variable, fields) = chain.split_first()?;
        match variable.as_str() {
            // Their keys are ids, which may be any words.
            "steps" | "faults" | "loads" => None,
            "received" => {
                let named = processes.iter().find(|process| fields.first() == Some(&process.label));
                (named.is_some_and(is_service) || !has_mailboxes()).then(|| no_mailbox(variable))
            }
            _ => fields.iter().map(String::as_str).find_map(|field| {
                if field == "restarts" && self.scenario.programs().all(|(_, it)| it.restart.is_none()) {
                    return Some("`restarts` cannot reach any process: no program has `restart`".to_owned());
                }
                if OF_CONNECTIONS.contains(&field) && !has_cluster() {
                    return Some(format!(
                        "`{field}` cannot reach a service: no node is in a Regatta cluster"
                    ));
                }
                (OF_MAILBOXES.contains(&field) && !has_mailboxes()).then(|| no_mailbox(field))
            }),
        }
    }

    fn miss_of(self, fault: &Fault) -> Option<Miss> {
        let miss = |whom: &str, why, is_total| Miss {
            text: format!("the fault `{}` cannot reach {whom}: {why}", fault.name),
            is_total,
            allowed_by: Tolerance::IdleFaults,
        };
        let mut all = self.scenario.nodes.iter().map(|node| &node.name);
        let FaultKind::Nodes(kind, target) = &fault.kind else {
            let has_packets =
                matches!(self.world, World::Sim | World::Namespace) || all.any(|node| self.is_member(node));
            let why = "faults of packets meet a service's own sockets only in `sim` and `namespace`";
            return (!has_packets).then(|| miss("any node", why, true));
        };

        let nodes: Vec<&String> = match target {
            Target::Nodes(nodes) => nodes.iter().collect(),
            _ => target.group().map_or_else(|| all.collect(), |nodes| nodes.iter().collect()),
        };
        let (first, why) = nodes.iter().find_map(|node| Some((node, self.obstacle(*kind, node)?)))?;
        let is_total = nodes.iter().all(|node| self.obstacle(*kind, node).is_some());
        // A kill that names no node chooses among those that it can reach.
        let is_spared = *kind == NodeFault::KillProcess && !matches!(target, Target::Nodes(_));
        (is_total || !is_spared).then(|| miss(&format!("`{first}`"), why, is_total))
    }

    /// What keeps a fault from the code on a node.
    fn obstacle(self, fault: NodeFault, node: &str) -> Option<&'static str> {
        let processes = || self.scenario.processes.iter().filter(|process| process.on == node);
        let has_command = processes().any(|process| process.program.is_some());
        match fault {
            NodeFault::Clock { .. } if has_command => (self.world != World::Sim)
                .then_some("outside of `sim`, a program reads the clock of the machine"),
            NodeFault::Clock { .. } => (self.world != World::Sim && !self.is_member(node))
                .then_some("the fault changes `SystemTime` only in `sim`"),
            NodeFault::CpuHog => {
                let has_threads =
                    processes().any(|process| self.behaviours.programs.contains(&process.behaviour));
                (has_command || has_threads).then_some("a program does not run on the workers of its node")
            }
            NodeFault::KillProcess => {
                let has_server = processes().any(|it| it.program.as_ref().is_some_and(|it| it.is_server()));
                (!has_server).then_some("the node runs no program but clients and jobs")
            }
            NodeFault::Rebind | NodeFault::Expire | NodeFault::Revoke | NodeFault::Hostile => {
                (!self.is_member(node)).then_some("the node is not in a Regatta cluster")
            }
            // These act on the whole machine, in each world that has them.
            NodeFault::Pause
            | NodeFault::Crash
            | NodeFault::Stop
            | NodeFault::Command { .. }
            | NodeFault::PowerCut
            | NodeFault::DiskFull { .. }
            | NodeFault::SyncError { .. }
            | NodeFault::Disconnect
            | NodeFault::CpuLimit { .. }
            | NodeFault::MemoryLimit { .. }
            | NodeFault::OutOfMemory => None,
        }
    }

    /// Whether a node can have a connection of the cluster. The step `connect` can give one to any node.
    fn is_member(self, node: &str) -> bool {
        self.scenario.node(node).is_some_and(|node| node.cluster)
            || self.scenario.steps.iter().any(|step| matches!(step.action, Action::Connect(_)))
    }
}

struct Miss {
    text: String,
    /// False for a fault that reaches some of the nodes that it may choose.
    is_total: bool,
    allowed_by: Tolerance,
}
