//! Makes a scenario file smaller: removes parts, simplifies values, and prints the result.
//!
//! A [`Draft`] is the TOML tree of one matrix cell. It may no longer be a valid scenario: the caller reads its text
//! like any other file, and drops what the reader refuses.

mod nodes;
mod simpler;
mod tokens;

use std::time::Duration;

use tokens::has_word;

use crate::model::{
    Fault, FaultKind, HEAVY_TAG, LONG_TAG, NodeFault, Scenario, Sides, Target, Tolerance, World,
};
use crate::read::matrix;
use crate::read::units::{self, written};
use crate::tree::{self, Node, Table, Value};
pub(crate) use tokens::words;

/// A kind of part that can be removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// `[[step]]`
    Step,
    /// `[[process]]`
    Process,
    /// `[[expect]]`
    Expect,
    /// `[[load]]`
    Load,
    /// The strikes of all nemeses, in order; for a nemesis that strikes at random, its faults.
    Strike,
}

/// The random choices of a run.
#[derive(Debug, Clone, Default)]
pub struct Chosen {
    /// When each nemesis began, counted from the first step.
    pub begun: Vec<Duration>,
    /// The strikes of each nemesis, with their times since its beginning.
    pub strikes: Vec<Vec<(Duration, Fault)>>,
    /// The faults of steps, by the step's index.
    pub steps: Vec<(usize, Fault)>,
}

/// A scenario file that is made smaller.
#[derive(Debug, Clone)]
pub struct Draft {
    tree: Table,
    /// The index in the first draft of each step.
    steps: Vec<usize>,
    /// When each nemesis began, counted from the first step.
    begun: Vec<Duration>,
}

impl Draft {
    /// One cell of a scenario, for one seed in the world of its search. Leaves out the matrix, gates, snapshots, and the tags
    /// that exclude long runs.
    pub fn of(scenario: &Scenario, seed: u64) -> Self {
        let mut draft = Self::with_steps(scenario, seed, scenario.searched_in(), &[]);
        draft.tree.retain("tags", |tag| ![Some(LONG_TAG), Some(HEAVY_TAG)].contains(&tag.as_text()));
        draft
    }

    /// One cell of a scenario for one seed and world, with more steps. Each is the text of a `[[step]]`, with the index
    /// of the step that it precedes.
    pub fn with_steps(scenario: &Scenario, seed: u64, world: World, added: &[(usize, String)]) -> Self {
        let mut tree = matrix::tree(scenario);
        let mut steps = tree.list("step").to_vec();
        for (before, text) in added.iter().rev() {
            steps.insert(*before, tree::parse(text, &tree::Problems::default()).into());
        }
        let indexes = (0..steps.len()).collect();
        // The accepted snapshots belong to the original file.
        tree.remove(&["gate", "snapshot"]);
        tree.set("seed", seed);
        tree.set("worlds", Node::from_iter([Node::text(world.name())]));
        if !added.is_empty() {
            tree.set("step", Node::from_iter(steps));
        }
        let draft = Self { tree, steps: indexes, begun: Vec::new() };
        draft.keep_where(Part::Step, |step| step.get("snapshot").is_none())
    }

    /// The text of the file.
    pub fn text(&self) -> String {
        tree::text(&self.tree)
    }

    /// A copy with another `about`.
    pub fn about(&self, about: &str) -> Self {
        let mut draft = self.clone();
        // It may quote any message, and `${` would name a value of the matrix.
        draft.tree.set("about", Node::text(about.replace("${", "$ {")));
        draft
    }

    /// A copy that tolerates this too.
    #[must_use]
    pub fn tolerating(&self, tolerance: Tolerance) -> Self {
        let mut draft = self.clone();
        let others = self.tree.texts("tolerate").filter(|word| *word != tolerance.name());
        draft.tree.set("tolerate", others.chain([tolerance.name()]).map(Node::text).collect::<Node>());
        draft
    }

    /// The tree, to add to it. The indices of [`step`](Self::step) do not follow such changes.
    pub(crate) const fn tree_mut(&mut self) -> &mut Table {
        &mut self.tree
    }

    /// The index that a step had in the first draft.
    pub fn step(&self, index: usize) -> Option<usize> {
        self.steps.get(index).copied()
    }

    /// How many parts of a kind there are.
    pub fn count(&self, part: Part) -> usize {
        let strikes = |nemesis| Table::list(nemesis, strikes_key(nemesis)).len();
        part.key()
            .map_or_else(|| self.tree.tables("nemesis").map(strikes).sum(), |key| self.tree.list(key).len())
    }

    /// A copy with only these parts of a kind. A nemesis whose `from` is gone begins at the first step, with its strikes
    /// delayed so that they keep their times; one whose `until` is gone ends at the last step.
    pub fn keep(&self, part: Part, kept: &[usize]) -> Self {
        let mut draft = self.clone();
        if let Some(key) = part.key() {
            draft.retain(key, kept);
            if part == Part::Step {
                draft.steps = kept.iter().map(|at| self.steps[*at]).collect();
            }
            draft.mend();
        } else {
            let mut at = 0..;
            for nemesis in draft.tables_mut("nemesis") {
                nemesis.retain(strikes_key(nemesis), |_| at.next().is_some_and(|at| kept.contains(&at)));
            }
            draft.drop_idle_nemeses();
        }
        draft
    }

    fn keep_where(&self, part: Part, stays: impl Fn(&Table) -> bool) -> Self {
        let all = part.key().into_iter().flat_map(|key| self.tree.tables(key)).enumerate();
        self.keep(part, &all.filter(|(_, table)| stays(table)).map(|(at, _)| at).collect::<Vec<_>>())
    }

    /// A copy in which the random choices of a run are written out.
    pub fn explicit(&self, chosen: &Chosen) -> Self {
        let mut draft = self.clone();
        draft.begun.clone_from(&chosen.begun);
        let has_disk_faults = self.tree.get("disk_faults").is_some();
        for (nemesis, strikes) in draft.tables_mut("nemesis").zip(&chosen.strikes) {
            nemesis.remove(&["every", "faults"]);
            let strike = |(at, fault): &(Duration, Fault)| {
                let mut strike = Table::default();
                strike.set("at", Node::text(written(*at)));
                strike.entries.extend(concrete(fault).entries.into_iter().filter(|entry| entry.key != "at"));

                // The sync of a real file takes no time, so only the aim can hit it again.
                let may_be_within_sync =
                    strike.get("during_write").is_some() && (has_disk_faults || fault.name == "power-cut");
                match fault.table.get("at").filter(|_| may_be_within_sync) {
                    Some(before_wait) => strike.set("at", before_wait.node.clone()),
                    // The time is that at which the fault began, after its wait.
                    None => strike.remove(&["during_write", "after_write", "skip_writes", "if_grown"]),
                }
                strike
            };
            nemesis.set("strikes", strikes.iter().map(|it| strike(it).into()).collect::<Node>());
        }
        let indices = draft.steps.clone();
        for (step, index) in draft.tables_mut("step").zip(indices) {
            if let Some((_, fault)) = chosen.steps.iter().find(|(of, _)| *of == index) {
                step.set("fault", concrete(fault));
            }
        }
        draft.drop_idle_nemeses();
        draft
    }

    /// A copy without faults, and without steps and expectations that refer to them.
    pub fn without_faults(&self) -> Self {
        let mut draft = self.clone();
        draft.tree.remove(&["nemesis", "fault_points"]);
        let stays = |table: &Table| {
            let heals = table.get("heal").is_some() && table.text("heal") != Some("all");
            let texts = table.entries.iter().filter_map(|entry| entry.node.as_text());
            !heals && table.get("fault").is_none() && !texts.into_iter().any(|text| has_word(text, "faults"))
        };
        draft.keep_where(Part::Step, stays).keep_where(Part::Expect, stays)
    }

    /// Whether steps or nemeses begin faults, or fault points may fire.
    pub fn has_faults(&self) -> bool {
        ["nemesis", "fault_points"].iter().any(|key| self.tree.get(key).is_some())
            || self.tree.tables("step").any(|step| step.get("fault").is_some())
    }

    /// A copy without `[network]`; `None` if it has no such table.
    pub fn without_network(&self) -> Option<Self> {
        self.without_key("network")
    }

    /// A copy in which no fault point fires; `None` if it has no `fault_points`.
    pub fn without_fault_points(&self) -> Option<Self> {
        self.without_key("fault_points")
    }

    /// A copy in which processes run first in, first out; `None` if it has no `process_order`.
    pub fn without_process_order(&self) -> Option<Self> {
        self.without_key("process_order")
    }

    /// A copy in which the runtime has its usual constants; `None` if it has no `constants`.
    pub fn without_constants(&self) -> Option<Self> {
        self.without_key("constants")
    }

    /// A copy in which tokio tasks run first in, first out; `None` if it has no `task_order`.
    pub fn without_task_order(&self) -> Option<Self> {
        self.without_key("task_order")
    }

    /// A copy in which no read or write of TCP is cut; `None` if it has no `tcp_chunks`.
    pub fn without_tcp_chunks(&self) -> Option<Self> {
        self.without_key("tcp_chunks")
    }

    /// A copy in which entities take their shortcuts; `None` if they already do.
    pub fn with_entity_shortcuts(&self) -> Option<Self> {
        let is_off = matches!(self.tree.get("entity_shortcuts")?.node.value, Value::Boolean(false));
        self.without_key("entity_shortcuts").filter(|_| is_off)
    }

    /// A copy in which disks have their usual speed; `None` if it has no `disk_latency`.
    pub fn without_disk_latency(&self) -> Option<Self> {
        self.without_key("disk_latency")
    }

    fn without_key(&self, key: &str) -> Option<Self> {
        self.tree.get(key)?;
        let mut draft = self.clone();
        draft.tree.remove(&[key]);
        Some(draft)
    }

    /// Removes nemeses without strikes.
    fn drop_idle_nemeses(&mut self) {
        let all = self.tree.tables("nemesis").enumerate();
        let busy = all.filter(|(_, nemesis)| !nemesis.list(strikes_key(nemesis)).is_empty());
        let kept: Vec<usize> = busy.map(|(at, _)| at).collect();
        self.begun = kept.iter().filter_map(|at| self.begun.get(*at).copied()).collect();
        self.retain("nemesis", &kept);
    }

    /// Removes references from nemeses to points that are gone.
    fn mend(&mut self) {
        let points = ["step", "expect", "load"].into_iter().flat_map(|key| self.tree.tables(key));
        let points: Vec<String> = points.filter_map(|table| table.text("id")).map(str::to_owned).collect();
        let gone = |nemesis: &Table, key| {
            nemesis.text(key).is_some_and(|point| !points.iter().any(|known| known == point))
        };
        let mut begun = std::mem::take(&mut self.begun);
        for (index, nemesis) in self.tables_mut("nemesis").enumerate() {
            if gone(nemesis, "until") {
                nemesis.remove(&["until"]);
            }
            if gone(nemesis, "from") {
                nemesis.remove(&["from"]);
                let later = begun.get_mut(index).map(std::mem::take).unwrap_or_default();
                let strikes = nemesis.list_mut("strikes").into_iter().flatten();
                for strike in strikes.filter_map(Node::as_table_mut) {
                    let at = strike.text("at").and_then(|at| units::duration(at).ok()).unwrap_or_default();
                    strike.set("at", Node::text(written(at + later)));
                }
            }
        }
        self.begun = begun;
    }

    fn tables_mut(&mut self, key: &str) -> impl Iterator<Item = &mut Table> {
        self.tree.tables_mut(key)
    }

    /// Keeps the elements of a list with these indices. Removes the list if it is then empty.
    fn retain(&mut self, key: &str, kept: &[usize]) {
        let mut at = 0..;
        self.tree.retain(key, |_| at.next().is_some_and(|at| kept.contains(&at)));
        if self.tree.list(key).is_empty() {
            self.tree.remove(&[key]);
        }
    }
}

impl Part {
    /// The key of its list.
    const fn key(self) -> Option<&'static str> {
        match self {
            Self::Step => Some("step"),
            Self::Process => Some("process"),
            Self::Expect => Some("expect"),
            Self::Load => Some("load"),
            Self::Strike => None,
        }
    }
}

/// The line of a scenario file that lists a known bug.
#[must_use]
pub fn known_line(signature: &str, reason: &str) -> String {
    let mut bugs = Table::default();
    bugs.set(signature, Node::text(reason));
    let mut file = Table::default();
    file.set("known", bugs);
    tree::text(&file).trim_end().to_owned()
}

/// The key of a nemesis that lists its faults.
fn strikes_key(nemesis: &Table) -> &'static str {
    if nemesis.get("strikes").is_some() { "strikes" } else { "faults" }
}

/// The table of a fault, with the chosen nodes written out.
fn concrete(fault: &Fault) -> Table {
    let mut table = fault.table.clone();
    let list = |nodes: &[String]| nodes.iter().map(Node::text).collect::<Node>();
    let target = |nodes: &[String]| if let [one] = nodes { Node::text(one) } else { list(nodes) };
    match &fault.kind {
        FaultKind::Partition { sides: Sides::Named(sides), .. } => {
            table.set(fault.name, sides.iter().map(|side| list(side)).collect::<Node>());
        }
        FaultKind::Nodes(NodeFault::Command { seed: Some(seed), .. }, Target::Nodes(nodes)) => {
            table.set("on", target(nodes));
            table.set("seed", *seed);
        }
        FaultKind::Isolate(Target::Nodes(nodes)) | FaultKind::Nodes(_, Target::Nodes(nodes)) => {
            table.set(fault.name, target(nodes));
        }
        FaultKind::Packets(_, path) => {
            for (key, nodes) in [("from", &path.from), ("to", &path.to)] {
                nodes.iter().for_each(|nodes| table.set(key, list(nodes)));
            }
        }
        _ => {}
    }
    if let Some(hold) = fault.hold {
        table.set("hold", Node::text(written(hold)));
    }
    table
}

#[cfg(test)]
mod tests;
