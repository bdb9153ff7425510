//! Adds faults to a scenario: each seed makes another file of it, with another subset of the kinds of faults.
//!
//! A subset finds more than all kinds at once, because faults mask each other (Groce et al., "Swarm Testing", 2012).
//!
//! The file was not written for these faults. So the files of a swarm tolerate failed steps, end with a calm phase, and keep
//! only the expectations that must hold under their faults. A seed also draws what the file has fixed without need, such as the
//! length of the run and the clients' pace.
//!
//! Make a [`Swarm`] from a scenario; [`Swarm::text`] returns the file of a seed.

// | File | Job |
// |---|---|
// | `aims` | the states and writes at which faults are aimed |
// | `arguments` | the arguments of one seed |
// | `base` | what the files of all seeds share |
// | `despite` | which expectations must hold under which faults |
// | `growth` | the power cuts that wait for a file to grow |
// | `length` | whether the run of one seed is short or long |
// | `loads` | how long its loads last |
// | `pace` | how often its clients ask |
// | `sizes` | how many nodes it has |
// | `strikes` | its faults |
// | `timing` | the order of its tasks, the speed of its disk, and the shortcuts of its entities |

mod aims;
mod arguments;
mod base;
mod despite;
mod growth;
mod length;
mod loads;
mod pace;
mod sizes;
mod strikes;
#[cfg(test)]
mod tests;
mod timing;

use std::collections::BTreeSet;
use std::time::Duration;

use aims::Aims;
use despite::Claim;
use length::Length;
use loads::Loads;
use pace::Clients;
use strikes::Storm;

use crate::Words;
use crate::draft::{Draft, Part};
use crate::model::{self, CommandFault, DiskFault, FaultFamily, Scenario, StartMode, Tolerance, World};
use crate::random::Random;
use crate::read::units::written;
use crate::tree::{self, Node, Table};

/// The id of the added expectation that the nodes end up as one cluster.
pub const CONVERGES: &str = "explore-converges";
/// The id of the added expectation that clients get answers after the faults.
pub const ANSWERS_AGAIN: &str = "explore-answers-again";

/// The id of the added expectation that the condition of the last `await` holds again.
const LAST_AWAIT: &str = "explore-last-await";

/// Whether `explore` has added the expectation with this id.
#[must_use]
pub fn is_added(id: &str) -> bool {
    [CONVERGES, ANSWERS_AGAIN, LAST_AWAIT].contains(&id)
}

/// A scenario to which seeds add faults.
#[derive(Debug, Clone)]
pub struct Swarm {
    title: String,
    /// The file with all of its own expectations.
    written: Draft,
    base: Draft,
    /// One for each expectation of `base`.
    claims: Vec<Claim>,
    nodes: Vec<model::Node>,
    /// The behaviour of each process.
    behaviours: Vec<String>,
    clients: Clients,
    loads: Loads,
    /// Whether the file sets `calm`, which no seed shortens.
    has_calm: bool,
    is_simulated: bool,
    has_entities: bool,
    disk_faults: Vec<DiskFault>,
    command_faults: Vec<CommandFault>,
    /// When the steps of the rehearsal started, and when the last one ended.
    moments: Vec<Duration>,
    aims: Aims,
}

impl Swarm {
    /// The swarm of one cell of a file.
    #[must_use]
    pub fn new(scenario: &Scenario) -> Self {
        let mut base = base::of(scenario);
        let claims = despite::rewrite(scenario, &mut base);

        Self {
            title: scenario.title(),
            written: Draft::of(scenario, 0).tolerating(Tolerance::IdleFaults),
            base,
            claims,
            nodes: scenario.nodes.clone(),
            behaviours: scenario.processes.iter().map(|process| process.behaviour.clone()).collect(),
            clients: Clients::default(),
            loads: Loads::of(scenario),
            has_calm: scenario.calm.is_some(),
            is_simulated: scenario.searched_in() == World::Sim,
            has_entities: false,
            disk_faults: scenario.disk_faults.clone(),
            command_faults: scenario.command_faults.clone(),
            moments: Vec::new(),
            aims: Aims::default(),
        }
    }

    /// Lets the file allow the faults of a disk that are among these families, as if it listed them in `disk_faults`.
    pub fn allow(&mut self, families: &[FaultFamily]) {
        for fault in families.iter().filter_map(|family| family.of_disk()) {
            if !self.disk_faults.contains(&fault) {
                self.disk_faults.push(fault);
                let names: Node = self.disk_faults.iter().map(|fault| Node::text(fault.name())).collect();
                self.base.tree_mut().set("disk_faults", names);
            }
        }
    }

    /// The file as it is written, for this seed.
    #[must_use]
    pub fn as_written(&self, seed: u64) -> String {
        let mut draft = self.written.clone();
        draft.tree_mut().set("seed", seed);
        draft.text()
    }

    /// The file without added faults. A run of it tells [`learn`](Self::learn) what to expect.
    #[must_use]
    pub fn rehearsal(&self) -> String {
        self.judging(&[]).text()
    }

    /// Learns from a run of the rehearsal: when its steps started and ended, counted from the first one, and which
    /// expectations failed for a reason that lies in the file. Those are left out, unless the file asks for them.
    pub fn learn(&mut self, moments: Vec<Duration>, is_excused: impl Fn(&str) -> bool) {
        self.moments = moments;
        for claim in self.claims.iter_mut().filter(|claim| claim.is_assumed && is_excused(&claim.id)) {
            claim.despite.clear();
        }
    }

    /// Learns from that run which states the service reports, and which files it writes. Some faults are then aimed at those.
    pub fn learn_aims(&mut self, states: BTreeSet<String>, files: BTreeSet<String>) {
        self.aims.states = Vec::from_iter(states);
        // Each start syncs some folders, so those would get most of the faults. They have an aim of their own.
        self.aims.files = files.into_iter().filter(|file| !file.ends_with('/')).collect();
    }

    /// Learns from that run which nodes have real files. If the file allows faults of a disk, those strike the groups of these nodes.
    pub fn learn_real_files(&mut self, nodes: &BTreeSet<String>) {
        let nodes =
            self.nodes.iter().filter(|node| nodes.contains(&node.name) && !self.disk_faults.is_empty());
        self.aims.groups_with_files = nodes.map(|node| node.group.clone()).collect();
    }

    /// Learns from that run how many `writes` it has made, and how many of them were syncs of a real file that had grown. If
    /// those are the minority, some power cuts wait for them.
    pub fn learn_growth(&mut self, writes: u64, of_grown_files: u64) {
        self.aims.is_growth_rare = of_grown_files < writes.div_ceil(2);
    }

    /// Learns from that run which behaviours are clients. The seeds then draw their pace.
    pub fn learn_clients(&mut self, behaviours: BTreeSet<String>) {
        let count = self.behaviours.iter().filter(|behaviour| behaviours.contains(*behaviour)).count();
        self.clients = Clients { behaviours, count: count as u64 };
    }

    /// Learns from that run whether the service has entities. Some seeds then turn their shortcuts off.
    pub fn learn_entities(&mut self, has_entities: bool) {
        self.has_entities = has_entities;
    }

    /// The kinds of faults, such as `crash`, that a seed may draw from these families.
    #[must_use]
    pub fn kinds_of_faults(allowed: &[FaultFamily]) -> BTreeSet<&'static str> {
        strikes::kinds(allowed).collect()
    }

    /// The families that have none of the faults of a scenario.
    #[must_use]
    pub fn families_besides(scenario: &Scenario) -> Vec<FaultFamily> {
        let is_used = |family: &FaultFamily| match family {
            FaultFamily::All => true,
            _ if FaultFamily::OF_PROGRAMS.contains(family) && scenario.programs().next().is_none() => true,
            FaultFamily::FaultPoints => scenario.fault_points > 0.0,
            FaultFamily::StartCut => scenario.faults().any(|fault| fault.name == "partition"),
            _ => strikes::kinds(&[*family]).any(|kind| scenario.faults().any(|fault| fault.name == kind)),
        };
        FaultFamily::ALL.iter().copied().filter(|family| !is_used(family)).collect()
    }

    /// The ids of the expectations that are judged under some added faults.
    pub fn judged(&self) -> impl Iterator<Item = &str> {
        self.claims.iter().filter(|claim| !claim.despite.is_empty()).map(|claim| claim.id.as_str())
    }

    /// Whether an expectation must hold under the faults of at least one of these families.
    #[must_use]
    pub fn must_hold(&self, id: &str, families: &[FaultFamily]) -> bool {
        let mut claims = self.claims.iter().filter(|claim| claim.id == id);
        claims.any(|claim| families.iter().any(|family| family.is_among(&claim.despite)))
    }

    /// The file of a seed, with faults of some of the `allowed` families.
    #[must_use]
    pub fn text(&self, seed: u64, allowed: &[FaultFamily]) -> String {
        let mut random = Random::apart(seed, &format!("swarm {}", self.title));
        let has_real_files = !self.aims.groups_with_files.is_empty();
        let allowed = self.narrowed(FaultFamily::expand(allowed, &self.disk_faults), seed);
        let families = some_of(allowed, has_real_files, &mut random);
        let mut draft = self.judging(&families);

        let tree = draft.tree_mut();
        tree.set("seed", seed);
        if self.is_simulated {
            timing::draw(tree, &families, &mut random);
        }
        let first_nodes = self.draw_nodes(tree, &mut random);
        let length = Length::draw(&mut random);
        if !self.has_calm {
            length.end_calm(tree);
        }

        let mut storm = Storm::draw(&families, &first_nodes, &self.moments, length, &mut random);
        storm.name_commands(&self.command_faults, &mut random);
        let has_cuts = has_real_files && families.contains(&FaultFamily::PowerCut);
        let length = if has_cuts && storm.add_series_of_cuts(&mut random) { Length::Long } else { length };
        storm.faults_mut().for_each(|fault| self.aims.aim(fault, &mut random));
        self.clients.draw_pace(tree, length, storm.span, &mut random);
        arguments::draw(tree, &mut random);
        self.loads.prolong(tree, &mut storm, &self.moments, &mut Random::apart(seed, "loads"));
        storm.add_to(tree, &first_nodes);
        if has_cuts {
            growth::add_cuts(tree, &self.aims, &mut random);
            growth::spare_first_start(tree, &self.nodes);
        }
        if self.is_simulated && self.has_entities {
            timing::draw_shortcuts(tree, &mut random);
        }
        draft.text()
    }

    /// Every third seed keeps to the `despite` of one expectation, in turns. Otherwise, few runs would judge that expectation.
    fn narrowed(&self, allowed: Vec<FaultFamily>, seed: u64) -> Vec<FaultFamily> {
        let lists = self
            .claims
            .iter()
            .map(|claim| Vec::from_iter(allowed.iter().copied().filter(|it| it.is_among(&claim.despite))));
        let mut lists: Vec<_> = lists.filter(|list| (1..allowed.len()).contains(&list.len())).collect();
        if lists.is_empty() || !seed.is_multiple_of(3) {
            return allowed;
        }
        lists.swap_remove((seed / 3 % lists.len() as u64) as usize)
    }

    /// Draws the sizes of the groups that vary. Returns the nodes that start before the first step.
    fn draw_nodes(&self, tree: &mut Table, random: &mut Random) -> Vec<String> {
        let nodes = sizes::draw(tree, &self.nodes, random);

        // The added condition lists the nodes outside the cluster.
        let conditions = despite::converges(&self.nodes).zip(despite::converges(&nodes));
        if let Some((written, drawn)) = conditions {
            let added = tree.tables_mut("expect").filter(|it| it.text("finally") == Some(&written));
            added.for_each(|expectation| expectation.set("finally", Node::text(&drawn)));
        }
        nodes.into_iter().filter(|node| node.start == StartMode::Auto).map(|node| node.name).collect()
    }

    /// The file with the expectations that must hold under faults of all these families.
    fn judging(&self, families: &[FaultFamily]) -> Draft {
        let holds = |claim: &Claim| families.iter().all(|family| family.is_among(&claim.despite));
        let claims = self.claims.iter().enumerate().filter(|(_, claim)| !claim.despite.is_empty());
        let kept: Vec<usize> = claims.filter(|(_, claim)| holds(claim)).map(|(at, _)| at).collect();
        let draft = self.base.keep(Part::Expect, &kept);

        let mut left_out = self.claims.iter().enumerate().filter(|(at, _)| !kept.contains(at));
        let frees_clients = left_out.any(|(_, claim)| claim.has_checker);
        if frees_clients { draft.tolerating(Tolerance::WrongAnswers) } else { draft }
    }
}

/// Each of these families with a chance that is itself drawn, and at least one.
fn some_of(mut families: Vec<FaultFamily>, has_real_files: bool, random: &mut Random) -> Vec<FaultFamily> {
    random.shuffle(&mut families);
    // Most other families strike the network, which a storage engine never sees. So half of the runs surely have one for the disk.
    if let Some(of_disk) = families.iter().position(|family| family.of_disk().is_some())
        && has_real_files
        && random.happens(0.5)
    {
        families.swap(0, of_disk);
    }

    let chance = 0.1 + 0.6 * random.share();
    let mut is_first = true;
    families.retain(|_| std::mem::take(&mut is_first) || random.happens(chance));
    families
}

/// A table, from the text of its keys.
fn table(text: &str) -> Table {
    tree::parse(text, &tree::Problems::default())
}

/// Adds a table to the end of a list.
fn push(tree: &mut Table, key: &str, table: Table) {
    tree.set(key, tree.list(key).iter().cloned().chain([table.into()]).collect::<Node>());
}

fn pick<T: Copy>(all: &[T], random: &mut Random) -> T {
    all[random.below(all.len() as u64) as usize]
}

fn duration(duration: Duration) -> Node {
    Node::text(written(duration))
}
