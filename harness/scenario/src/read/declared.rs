//! The names that a file declares.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};

use super::limits::{GROUP_NODES_MAX, PROCESS_COUNT_MAX};
use crate::condition::Ids;
use crate::diagnostic::Problem;
use crate::tree::{Problems, Table};

/// The most names that a misspelt one is compared with.
pub(super) const SUGGESTED_MAX: usize = 200;

/// Every name that a file declares.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// Names of nodes and groups, with the nodes that each stands for.
    pub(super) nodes: BTreeMap<String, Vec<String>>,
    /// All nodes, in order.
    pub(super) all_nodes: Vec<String>,
    /// Those with a process that is a command.
    pub(super) with_programs: BTreeSet<String>,
    /// Entries of `[trust]`.
    pub(super) trusts: BTreeSet<String>,
    /// Labels of processes.
    pub(super) labels: BTreeSet<String>,
    /// Global names that a process of the file takes.
    pub(super) globals: BTreeSet<String>,
    /// What else the `args.to` of a behaviour can name: groups, local names, and names that behaviours take.
    others: BTreeSet<String>,
    /// Ids of steps, expectations and loads.
    pub(super) points: BTreeSet<String>,
    /// What conditions can refer to.
    pub(super) ids: Ids,
}

/// One of the processes that a `[[process]]` table stands for.
pub(super) struct Instance {
    pub(super) label: String,
    pub(super) node: String,
    /// Its place among those on its node, from 0.
    pub(super) index: u64,
}

impl Names {
    /// What `document` declares. A name that is used twice is reported; any other mistake is left to the readers.
    pub(super) fn declared(document: &Table, problems: &Problems) -> Self {
        let ids =
            |key| document.tables(key).filter_map(|table| table.text("id")).map(str::to_owned).collect();
        let once = |known: &mut BTreeSet<String>, what: &str, table: &Table| {
            if let Some(id) = table.text("id")
                && !known.insert(id.to_owned())
            {
                problems.report(twice(what, id, table, "id"));
            }
        };
        let mut names = Self::default();
        names.trusts.insert("member".to_owned());
        let trusts = document.table("trust").into_iter().flat_map(|trust| &trust.entries);
        names.trusts.extend(trusts.map(|entry| entry.key.clone()));
        document.tables("node").for_each(|table| names.nodes_of(table, problems));
        let mut locals = BTreeSet::new();
        document.tables("process").for_each(|table| names.processes_of(table, &mut locals, problems));
        names.others.extend(locals.into_iter().map(|(_, name)| name));
        for table in ["step", "expect", "load"].into_iter().flat_map(|key| document.tables(key)) {
            once(&mut names.points, "id", table);
        }
        let mut snapshots = BTreeSet::new();
        document.tables("snapshot").for_each(|table| once(&mut snapshots, "snapshot id", table));
        let mut faults = BTreeSet::new();
        for step in document.tables("step") {
            if let Some(spawn) = step.table("spawn")
                && let Some((key, label)) = label(spawn, "factory")
                && !names.labels.insert(label.to_owned())
            {
                problems.report(label_twice(label, spawn, key));
            }
            let named = ["spawn", "register"].into_iter().filter_map(|verb| step.table(verb)?.text("global"));
            names.globals.extend(named.map(str::to_owned));
            for verb in ["spawn", "register", "join"].into_iter().filter_map(|verb| step.table(verb)) {
                names.others_of(verb);
            }
            if let Some(fault) = step.table("fault") {
                once(&mut faults, "fault id", fault);
            }
        }
        for nemesis in document.tables("nemesis") {
            let of_nemesis = nemesis.tables("faults").chain(nemesis.tables("strikes"));
            faults.extend(of_nemesis.filter_map(|fault| fault.text("id")).map(str::to_owned));
        }
        // The name of a command is the id of its strikes, unless they have their own.
        let commands = document.table("command_faults").into_iter().flat_map(|all| &all.entries);
        faults.extend(commands.map(|entry| entry.key.clone()));
        let labels = Some(names.labels.clone());
        names.ids = Ids { steps: ids("step"), loads: ids("load"), faults, labels };
        names
    }

    fn nodes_of(&mut self, table: &Table, problems: &Problems) {
        let Some(group) = table.text("name") else { return };
        let count = table.integer("count").map(|count| count.min(GROUP_NODES_MAX));
        for index in 0..count.unwrap_or(1) {
            let name = numbered(group, count, index);
            if self.nodes.contains_key(&name) {
                return problems.report(twice("node name", &name, table, "name"));
            }
            self.all_nodes.push(name.clone());
            self.nodes.insert(name.clone(), vec![name.clone()]);
            if name != group {
                self.nodes.entry(group.to_owned()).or_default().push(name);
            }
        }
    }

    fn processes_of(&mut self, table: &Table, locals: &mut BTreeSet<(String, String)>, problems: &Problems) {
        let of_program = program_name(table).map(|name| ("command", name));
        let Some((key, label)) = label(table, "behaviour").or(of_program) else { return };
        let count = table.integer("count").map(|count| count.min(PROCESS_COUNT_MAX));
        let on: Vec<&str> = table.texts("on").collect();
        self.others_of(table);
        for Instance { label, node, index } in self.instances(&on, label, key == "command", count) {
            if self.nodes.contains_key(&label) {
                let clash =
                    Problem::new(table.place(key), format!("the label `{label}` is also the name of a node"));
                return problems.report(clash.help("give the process another `label`"));
            }
            if !self.labels.insert(label.clone()) {
                return problems.report(label_twice(&label, table, key));
            }
            self.with_programs.extend(of_program.map(|_| node.clone()));
            self.globals.extend(table.text("global").map(|global| numbered(global, count, index)));
            if let Some(name) = table.text("name").map(|name| numbered(name, count, index))
                && !locals.insert((node.clone(), name.clone()))
            {
                let message = format!("two processes on `{node}` have the name `{name}`");
                return problems.report(Problem::new(table.place("name"), message));
            }
        }
    }

    fn others_of(&mut self, table: &Table) {
        let of_args =
            table.table("args").into_iter().flat_map(|args| [args.text("name"), args.text("prefix")]);
        let names = [table.text("name"), table.text("group")].into_iter().chain(of_args);
        self.others.extend(names.flatten().map(str::to_owned));
    }

    /// Whether a process or group of the file can be meant by the `args.to` of a behaviour.
    pub(super) fn may_receive(&self, to: &str) -> bool {
        let local = to.rsplit_once('@').filter(|(_, node)| self.nodes.contains_key(*node));
        // A `holder`, `churn` or `supervisor` appends a slash and more to a name.
        let names = [Some(to), local.map(|(name, _)| name), to.rsplit_once('/').map(|(prefix, _)| prefix)];
        let sets = [&self.labels, &self.globals, &self.others];
        names.into_iter().flatten().any(|name| sets.iter().any(|set| set.contains(name)))
    }

    /// The processes and groups that a misspelt `args.to` is compared with.
    pub(super) fn receivers_around(&self, to: &str) -> BTreeSet<&str> {
        [&self.labels, &self.globals, &self.others].into_iter().flat_map(|set| around(set, to)).collect()
    }

    /// The processes of a `[[process]]` table: `count` of them on each of the nodes `on`. Their labels name the node,
    /// unless `on` is a single one. The name of a program, which the file has not chosen as a label, also gives way to a node.
    pub(super) fn instances(
        &self,
        on: &[impl AsRef<str>],
        label: &str,
        is_of_program: bool,
        count: Option<u64>,
    ) -> Vec<Instance> {
        let alone =
            matches!(on, [one] if self.nodes.get(one.as_ref()).is_some_and(|nodes| nodes == &[one.as_ref()]));
        let mut instances = Vec::new();
        for node in on.iter().filter_map(|name| self.nodes.get(name.as_ref())).flatten() {
            for index in 0..count.unwrap_or(1) {
                let label = numbered(label, count, index);
                let is_taken = is_of_program && self.nodes.contains_key(&label);
                let label = if alone && !is_taken { label } else { format!("{label}@{node}") };
                instances.push(Instance { label, node: node.clone(), index });
            }
        }
        instances
    }
}

/// The names that a misspelt one is compared with: its neighbours in the alphabet, in order.
pub(super) fn around<'a>(known: &'a BTreeSet<String>, name: &str) -> Vec<&'a str> {
    let before = known.range::<str, _>((Unbounded, Excluded(name))).rev().take(SUGGESTED_MAX / 2);
    let after = known.range::<str, _>((Excluded(name), Unbounded)).take(SUGGESTED_MAX / 2);

    let mut names: Vec<&str> = before.chain(after).map(String::as_str).collect();
    names.sort_unstable();
    names
}

/// The name of one of several: `n1` … `nN`, or `n` itself where they are not counted.
pub(crate) fn numbered(name: &str, count: Option<u64>, index: u64) -> String {
    if count.is_some() { format!("{name}{}", index + 1) } else { name.to_owned() }
}

/// What the file calls a process, and the key that says so.
fn label<'t>(process: &'t Table, last: &'static str) -> Option<(&'static str, &'t str)> {
    ["label", "global", "name", last].into_iter().find_map(|key| Some((key, process.text(key)?)))
}

/// The name of the file that the `command` of a process starts. Services often share an image, so with one it is that of the node.
pub(super) fn program_name(process: &Table) -> Option<&str> {
    if process.get("image").is_some() {
        return process.texts("on").next();
    }
    process.texts("command").next()?.rsplit('/').next()
}

fn label_twice(label: &str, process: &Table, key: &str) -> Problem {
    twice("label", label, process, key).help("give the process a `label` of its own")
}

fn twice(what: &str, name: &str, table: &Table, key: &str) -> Problem {
    Problem::new(table.place(key), format!("the {what} `{name}` is used twice")).label("declared before")
}
