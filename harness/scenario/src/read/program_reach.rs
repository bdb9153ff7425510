//! Steps, loads and conditions that cannot reach a program.
//!
//! A process of the harness stands for each program, and ends with it. So names, links and monitors work. But a program has no
//! mailbox, and the harness does not see its connections. Whatever is about those would test only the harness.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::Fields;
use crate::condition::{Condition, OF_CONNECTIONS, OF_MAILBOXES};
use crate::model::{Action, Actor, Address, Round, Scenario, ScopedName};
use crate::swarm::CONVERGES;

/// The fields that show a program only if the file gives it a name or a group.
const OF_NAMES: [&str; 4] = ["names", "names_count", "names_digest", "groups"];
const USE_A_COMMAND: &str = "talk to a program with a step `run`, a client or an HTTP load";
const USE_A_PROBE: &str = "ask the program with a probe under `states`, or with an expectation `run`";

/// The programs of a file.
struct Programs<'a> {
    scenario: &'a Scenario,
    /// The label of the program behind each address that no other kind of process has.
    addresses: BTreeMap<Address, &'a str>,
    /// The groups that a program joins, each with the label of one.
    groups: BTreeMap<&'a str, &'a str>,
    /// The nodes that run only programs, and belong to no cluster.
    bare_nodes: BTreeSet<&'a str>,
    /// Whether the file has nothing but programs to test.
    are_alone: bool,
    /// Whether a program has a name or a group.
    have_names: bool,
}

/// Reports what would succeed or hold without the program's part in it.
pub(super) fn check(f: &Fields<'_>, scenario: &Scenario) {
    if scenario.programs().next().is_none() {
        return;
    }
    let programs = Programs::of(scenario);

    for (index, step) in scenario.steps.iter().enumerate() {
        let table = f.nth("step", index);
        if let Action::Await { condition, .. } = &step.action {
            programs.check_condition(&table, step.verb, condition);
        } else if let Some((what, help)) = programs.missed_by(&step.action) {
            table.flaw(step.verb, format!("`{}` cannot reach {what}", step.verb), help);
        }
    }
    // `explore` adds its expectation for any node without a program, such as one that sends a load.
    for (index, expectation) in scenario.expectations.iter().enumerate().filter(|(_, it)| it.id != CONVERGES)
    {
        if let Some(condition) = expectation.rule.condition() {
            programs.check_condition(&f.nth("expect", index), expectation.kind, condition);
        }
    }
    for (index, load) in scenario.loads.iter().enumerate() {
        let program = match &load.round {
            Round::Group(group) => programs.groups.get(group.as_str()),
            round => round.receivers().iter().find_map(|to| programs.addresses.get(to)),
        };
        if let Some(label) = program {
            f.nth("load", index).flaw(
                "to",
                format!("this load cannot reach {}", without_mailbox(label)),
                USE_A_COMMAND,
            );
        }
    }
}

impl<'a> Programs<'a> {
    fn of(scenario: &'a Scenario) -> Self {
        let nodes: BTreeMap<&str, &str> =
            scenario.programs().map(|(it, _)| (it.label.as_str(), it.on.as_str())).collect();
        let mut names: Vec<(&str, ScopedName)> = Vec::new();
        let mut groups: Vec<(&str, &str)> = Vec::new();
        let mut with_behaviours = BTreeSet::new();
        for process in &scenario.processes {
            let label = process.label.as_str();
            names.extend(process.name.clone().map(|name| (label, ScopedName::Local(name))));
            names.extend(process.global.clone().map(|name| (label, ScopedName::Global(name))));
            groups.extend(process.group.as_deref().map(|group| (group, label)));
            with_behaviours.extend(process.program.is_none().then_some(process.on.as_str()));
        }
        for step in &scenario.steps {
            match &step.action {
                Action::Register { process, name } => names.push((process, name.clone())),
                Action::Confirm { process, name, .. } => {
                    names.push((process, ScopedName::Global(name.clone())));
                }
                Action::Join { process, group } => groups.push((group, process)),
                Action::Spawn(spawn) => {
                    names.extend(
                        spawn.global.clone().map(|name| (spawn.label.as_str(), ScopedName::Global(name))),
                    );
                    with_behaviours.insert(spawn.on.as_str());
                }
                _ => {}
            }
        }

        groups.retain(|(_, label)| nodes.contains_key(label));
        let (own, others): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|(label, _)| nodes.contains_key(label));
        let have_names = !own.is_empty() || !groups.is_empty();
        let named = own.into_iter().map(|(label, name)| match name {
            ScopedName::Global(name) => (Address::Global(name), label),
            ScopedName::Local(name) => (Address::Local { name, node: nodes[label].to_owned() }, label),
        });
        let labelled = nodes.keys().map(|label| (Address::Label((*label).to_owned()), *label));
        let mut addresses: BTreeMap<_, _> = named.chain(labelled).collect();
        for (_, name) in others {
            if let ScopedName::Global(name) = name {
                addresses.remove(&Address::Global(name));
            }
        }

        let members: BTreeSet<&str> =
            scenario.nodes.iter().filter(|it| it.cluster).map(|it| it.name.as_str()).collect();
        let is_bare = |node: &&str| !members.contains(node) && !with_behaviours.contains(node);
        Self {
            scenario,
            addresses,
            groups: groups.into_iter().collect(),
            bare_nodes: nodes.values().copied().filter(is_bare).collect(),
            // A node is a member by default, also if it only sends a load. It takes two for a cluster.
            are_alone: with_behaviours.is_empty() && members.len() < 2 && nodes.values().all(is_bare),
            have_names,
        }
    }

    fn labelled(&self, label: &str) -> Option<&'a str> {
        self.addresses.get(&Address::Label(label.to_owned())).copied()
    }

    /// What a step cannot reach, and the remedy.
    fn missed_by(&self, action: &Action) -> Option<(String, &'static str)> {
        let receiver = |to: &Address| Some((without_mailbox(self.addresses.get(to)?), USE_A_COMMAND));
        let actor = |from: &Actor| {
            let Actor::Process(label) = from else { return None };
            Some((without_mailbox(self.labelled(label)?), "name a node in `from`"))
        };
        match action {
            Action::Send { from, to, .. } => receiver(to).or_else(|| actor(from)),
            Action::Call { to, .. } => receiver(to),
            Action::Act { process, .. } => receiver(&Address::Label(process.clone())),
            Action::Spawn(spawn) => actor(&spawn.from),
            Action::Monitor { from, .. } => actor(from),
            Action::Exit { to, reason, .. } if reason == "normal" && self.addresses.contains_key(to) => {
                Some(("a program with the reason `normal`".to_owned(), "use `kill`, or `stop` its node"))
            }
            Action::Exit { from, .. } => from.as_ref().and_then(actor),
            Action::Barrier if self.are_alone => Some((
                "programs: the harness does not see their queues".to_owned(),
                "use a step `run` with `retry = true`",
            )),
            _ => None,
        }
    }

    fn check_condition(&self, table: &Fields<'_>, key: &str, condition: &Condition) {
        if let Some(message) = condition.reads().iter().find_map(|chain| self.unseen(chain)) {
            table.flaw(key, message, USE_A_PROBE);
        }
    }

    /// Says why a [chain](Condition::reads) of a condition tells nothing about a program, if that is so.
    fn unseen(&self, chain: &[String]) -> Option<String> {
        let chain: Vec<&str> = chain.iter().map(String::as_str).collect();
        let is_unseen = |field: &&str| {
            OF_CONNECTIONS.contains(field)
                || OF_MAILBOXES.contains(field)
                || OF_NAMES.contains(field) && !self.have_names
        };
        let is_bare = |index: &str| {
            let node = index.parse().ok().and_then(|index: usize| self.scenario.nodes.get(index));
            node.is_some_and(|node| self.bare_nodes.contains(node.name.as_str()))
        };

        let field = match chain.as_slice() {
            // Their keys are ids, which may be any words.
            ["steps" | "faults" | "loads", ..] => None,
            ["received", label, ..] if self.labelled(label).is_some() => {
                return Some(format!("`received` cannot reach {}", without_mailbox(label)));
            }
            ["received", ..] => self.are_alone.then_some("received"),
            ["names", ..] => (self.are_alone && !self.have_names).then_some("names"),
            ["nodes", index, fields @ ..] if is_bare(index) => fields.iter().copied().find(is_unseen),
            [_, fields @ ..] if self.are_alone => fields.iter().copied().find(is_unseen),
            _ => None,
        }?;
        Some(format!(
            "`{field}` cannot reach a program: it describes only the harness's own runtime on the node"
        ))
    }
}

fn without_mailbox(label: &str) -> String {
    format!("the program `{label}`, which has no mailbox")
}
