//! The scenario as a whole, and the worlds that it can run in.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use regatta_types::{FileSystem, Words, words};

use super::{
    Action, Build, Cell, CommandFault, DiskFault, Expectation, Fault, FaultKind, Gate, Load, Nemesis,
    NetworkShape, Node, Process, Program, Snapshot, Step, Template, Trust,
};
use crate::condition::Condition;
use crate::diagnostic::suggestion;
use crate::name_text;

/// The tag that excludes a scenario from ordinary runs.
pub const LONG_TAG: &str = "long";
/// The tag of scenarios that are long in every world.
pub const HEAVY_TAG: &str = "heavy";

/// The time that a scenario has when its file does not say.
pub const TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);
/// The longest time of most syncs of a simulated disk, unless the file says otherwise.
pub const DISK_LATENCY_DEFAULT: Duration = Duration::from_millis(10);

/// One cell of a scenario file, checked.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// The file, as the caller named it.
    pub file: PathBuf,
    /// The file's stem: `registry-partition`.
    pub name: String,
    /// The file's text, so that a report can keep it and another process can read it again.
    pub source: Arc<str>,
    /// The cell of the matrix.
    pub cell: Cell,
    /// Which of the file's cells it is, from 0.
    pub cell_index: usize,
    /// Why the scenario exists and what must come out.
    pub about: String,
    /// Words for filters. `long` excludes it from ordinary runs.
    pub tags: Vec<String>,
    /// The seed in the file; the command line can override it.
    pub seed: Option<u64>,
    /// The time after which the run is given up.
    pub timeout: Duration,
    /// The longest time for which the run goes on without faults after its last step; no such phase if absent.
    pub calm: Option<Duration>,
    /// How long the checks must hold, once the clients have answers, for that phase to end; its usual end if absent.
    pub settled_for: Option<Duration>,
    /// What does not keep the run from passing.
    pub tolerate: Vec<Tolerance>,
    /// The worlds that it can run in; the first is the default. Never empty.
    pub worlds: Vec<World>,
    /// Whether its file has the key `worlds`.
    pub lists_worlds: bool,
    /// Which of a node's ready processes runs next in `sim`.
    pub process_order: ProcessOrder,
    /// The sizes of the runtime's logs, pages and batches in `sim`.
    pub constants: Constants,
    /// The order of a node's tokio tasks in `sim`.
    pub task_order: TaskOrder,
    /// Where the reads and writes of a service's TCP sockets end in `sim`.
    pub tcp_chunks: TcpChunks,
    /// Whether entities take direct messages, and new ids stay on their creator's node.
    pub entity_shortcuts: bool,
    /// The longest time of most syncs of a simulated disk; from 1 ms to 10 s.
    pub disk_latency: Duration,
    /// Whether the first syncs of a node with threads take no time at its first start in `sim`.
    pub instant_first_start: bool,
    /// The faults of a disk that `explore` may add.
    pub disk_faults: Vec<DiskFault>,
    /// Whether its file has that key. Otherwise `explore` adds power cuts if the service has files.
    pub lists_disk_faults: bool,
    /// The faults that the file defines as commands.
    pub command_faults: Vec<CommandFault>,
    /// What a power cut must leave of real files.
    pub file_system: FileSystem,
    /// The paths of the machine that programs, and all nodes in `namespace`, may change.
    pub shared_paths: Vec<Template>,
    /// Where each `{{env.NAME}}` comes from.
    pub environment: super::Environment,
    /// The bugs that `explore` sets aside: the reason for each signature.
    pub known: BTreeMap<String, String>,
    /// The entries of `[trust]`; `member` is always there.
    pub trust: BTreeMap<String, Trust>,
    /// Every node, `count` written out, in the order in which they start.
    pub nodes: Vec<Node>,
    /// What the network does from the first packet on.
    pub network: NetworkShape,
    /// Processes that start with their node, `count` and groups of nodes written out.
    pub processes: Vec<Process>,
    /// What happens, in order.
    pub steps: Vec<Step>,
    /// Faults between two points.
    pub nemeses: Vec<Nemesis>,
    /// The chance that a `fault_point!` fires when it is reached, if the seed has switched it on; from 0 to 1.
    ///
    /// A seed enables the same points in every world, but they fire at the same moments again only in `sim`.
    pub fault_points: f64,
    /// What must hold.
    pub expectations: Vec<Expectation>,
    /// Views that are compared with an accepted text.
    pub snapshots: Vec<Snapshot>,
    /// Measured traffic.
    pub loads: Vec<Load>,
    /// Bounds on figures.
    pub gates: Vec<Gate>,
    /// What a world must be able to do to run it.
    pub needs: BTreeSet<Capability>,
}

/// Something that a world must be able to do: a choice that the file made, by what it is and its word, such as
/// `("query", "run")` or `("fault kind", "cpu-hog")`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Capability(pub &'static str, pub &'static str);

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the {} `{}`", self.0, self.1)
    }
}

/// A moment of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Point {
    /// The step with this index is done.
    Step(usize),
    /// The expectation with this index is met.
    Expectation(usize),
    /// The load with this index has ended.
    Load(usize),
}

impl Scenario {
    /// The scenario's name with its cell: `registry-partition[nodes=3,loss=0.02]`.
    #[must_use]
    pub fn title(&self) -> String {
        format!("{}{}", self.name, self.cell)
    }

    /// The folder of its file and its name, which all cells share: `partition/heal`.
    #[must_use]
    pub fn area_and_name(&self) -> String {
        match self.file.parent().and_then(Path::file_name) {
            Some(area) => format!("{}/{}", name_text(area), self.name),
            _ => self.name.clone(),
        }
    }

    /// The same with its cell: `partition/heal[nodes=3]`.
    #[must_use]
    pub fn full_title(&self) -> String {
        format!("{}{}", self.area_and_name(), self.cell)
    }

    /// The same with the world it runs in, as in the names of tests: `partition/heal[nodes=3]@sim`.
    #[must_use]
    pub fn title_in(&self, world: World) -> String {
        format!("{}@{world}", self.full_title())
    }

    /// The name of the file with the accepted text of a snapshot. Each cell has its own text.
    #[must_use]
    pub fn snapshot_file(&self, id: &str) -> String {
        format!("{}@{}.snap", self.title(), name_text(id)).replace(['/', '\\'], "_")
    }

    /// Whether its name, cell or one of its tags contains `text`.
    #[must_use]
    pub fn matches(&self, text: &str) -> bool {
        self.full_title().contains(text) || self.tags.iter().any(|tag| tag.contains(text))
    }

    /// Whether it can run in a world: its file lists that, or it is `docker` or `namespace` and the file lists `process`.
    /// A file with programs that lists no world can also run in `sim`.
    #[must_use]
    pub fn runs_in(&self, world: World) -> bool {
        let encloses_processes = matches!(world, World::Docker | World::Namespace);
        self.worlds.contains(&world)
            || encloses_processes && self.worlds.contains(&World::Process)
            || !self.lists_worlds && self.simulates_programs(world)
    }

    /// The world in which `explore` and `shrink` run it: `sim`, unless its file lists `namespace` and not `sim`.
    #[must_use]
    pub fn searched_in(&self) -> World {
        let is_real = self.worlds.contains(&World::Namespace) && !self.worlds.contains(&World::Sim);
        if is_real { World::Namespace } else { World::Sim }
    }

    /// Whether a load sends to a server outside the run. Such a scenario runs only if a command names its file.
    #[must_use]
    pub fn has_url(&self) -> bool {
        self.loads.iter().filter_map(Load::http).any(|http| http.url.is_some())
    }

    /// The programs among its processes.
    pub fn programs(&self) -> impl Iterator<Item = (&Process, &Program)> {
        self.processes.iter().filter_map(|process| Some((process, process.program.as_deref()?)))
    }

    /// Whether it is excluded from ordinary runs in this world. In `sim`, time passes quickly: a scenario that also runs
    /// in real time is long only there.
    #[must_use]
    pub fn is_long(&self, world: World) -> bool {
        let heavy = self.has_tag(HEAVY_TAG);
        heavy || self.has_tag(LONG_TAG) && (world != World::Sim || self.worlds == [World::Sim])
    }

    /// The tag that makes it [long](Self::is_long).
    #[must_use]
    pub fn long_tag(&self) -> &'static str {
        if self.has_tag(HEAVY_TAG) { HEAVY_TAG } else { LONG_TAG }
    }

    /// Whether this does not keep a run from passing.
    #[must_use]
    pub fn tolerates(&self, tolerance: Tolerance) -> bool {
        self.tolerate.contains(&tolerance)
    }

    /// Whether `explore` may have drawn its faults, which is what it writes these two tolerances for.
    #[must_use]
    pub fn has_added_faults(&self) -> bool {
        self.tolerates(Tolerance::FailedSteps) && self.tolerates(Tolerance::IdleFaults)
    }

    /// Whether a condition or a gate says how many requests this load may lose.
    #[must_use]
    pub fn bounds_loss_of(&self, load: &Load) -> bool {
        let awaited = self.steps.iter().filter_map(|step| match &step.action {
            Action::Await { condition, .. } => Some(condition),
            _ => None,
        });
        let expected = self.expectations.iter().filter_map(|it| it.rule.condition());
        // A chain that begins with the variable of a macro may stand for any load.
        let is_of_load = |chain: &[String]| chain[0] != "loads" || [&load.id, ""].contains(&&*chain[1]);
        let is_loss = |figure: &str| figure.rsplit('.').next() == Some("errors");

        let mut chains = awaited.chain(expected).flat_map(Condition::reads);
        chains.any(|chain| chain[1..].iter().any(|field| is_loss(field)) && is_of_load(&chain))
            || self.gates.iter().any(|gate| gate.load == load.id && is_loss(&gate.figure))
    }

    /// Whether the scenario has this tag.
    #[must_use]
    pub fn has_tag(&self, tag: &str) -> bool {
        self.tags.iter().any(|own| own == tag)
    }

    /// The point with this id. Every `since`, `until`, `from` and `after` of the scenario has one.
    #[must_use]
    pub fn point(&self, id: &str) -> Option<Point> {
        let step = self.steps.iter().position(|step| step.id.as_deref() == Some(id)).map(Point::Step);
        let expectation = || self.expectations.iter().position(|e| e.id == id).map(Point::Expectation);
        let load = || self.loads.iter().position(|load| load.id == id).map(Point::Load);
        step.or_else(expectation).or_else(load)
    }

    /// The node with this name.
    #[must_use]
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// The place among the nodes of one that stays on one core; none for any other node.
    pub fn pinned(&self, node: &str) -> Option<usize> {
        self.nodes.iter().position(|one| one.name == node && one.pin)
    }

    /// How long this node's I/O loop spins before it sleeps; the runtime's default if absent.
    pub fn spin(&self, node: &str) -> Option<Duration> {
        self.node(node)?.spin
    }

    /// Whether the scenario has faults, or a network that affects packets.
    #[must_use]
    pub fn has_faults(&self) -> bool {
        let by_step = |step: &Step| matches!(step.action, Action::Fault(_) | Action::Pause(_));
        self.network.is_shaped() || !self.nemeses.is_empty() || self.steps.iter().any(by_step)
    }

    /// The faults of its steps and of its nemeses.
    pub fn faults(&self) -> impl Iterator<Item = &Fault> {
        let of_steps = self.steps.iter().filter_map(|step| match &step.action {
            Action::Fault(fault) => Some(fault),
            _ => None,
        });
        of_steps.chain(self.nemeses.iter().flat_map(Nemesis::faults))
    }

    /// Whether it has or allows a fault of a disk, or aims a fault at a write.
    #[must_use]
    pub fn tests_disks(&self) -> bool {
        let is_of_disk =
            |fault: &Fault| matches!(fault.kind, FaultKind::Nodes(it, _) if it.of_disk().is_some());
        !self.disk_faults.is_empty() || self.faults().any(|fault| fault.aim.is_some() || is_of_disk(fault))
    }

    /// Whether a node starts on the previous build, or a step moves one to it.
    #[must_use]
    pub fn uses_previous_build(&self) -> bool {
        let rolls_back = |step: &Step| matches!(step.action, Action::Upgrade { to: Build::Previous, .. });
        self.nodes.iter().any(|node| node.build == Build::Previous) || self.steps.iter().any(rolls_back)
    }

    /// The behaviour and the arguments of every process that starts with its node, or that a step spawns.
    #[doc(hidden)]
    pub fn started(&self) -> impl Iterator<Item = (&str, Option<&serde_json::Value>)> {
        let listed = self.processes.iter().map(|process| (process.behaviour.as_str(), process.args.as_ref()));
        let spawned = self.steps.iter().filter_map(|step| match &step.action {
            Action::Spawn(spawn) => Some((spawn.factory.as_str(), spawn.args.as_ref())),
            _ => None,
        });
        listed.chain(spawned)
    }

    /// The ids of all faults that steps and nemeses may begin, in order, each once.
    #[must_use]
    pub fn fault_ids(&self) -> Vec<&str> {
        let of_steps = self.steps.iter().filter_map(|step| match &step.action {
            Action::Fault(fault) => Some(fault),
            _ => None,
        });
        let of_nemeses = self.nemeses.iter().flat_map(Nemesis::faults);
        let ids = of_steps.chain(of_nemeses).filter_map(|fault| fault.id.as_deref());
        let mut seen = BTreeSet::new();
        let ids = ids.chain(self.command_faults.iter().map(|fault| fault.name.as_str()));
        ids.filter(|id| seen.insert(*id)).collect()
    }
}

words! {
    /// Something that keeps a run from passing, unless its file tolerates it.
    pub enum Tolerance {
        /// A fault has no effect.
        IdleFaults = "idle-faults",
        /// A step or a load fails, or the steps take longer than the `timeout`. The run goes on.
        ///
        /// Expectations that may depend on the failed step are skipped. These are still judged: every `history`
        /// checker; `always` and `never` without `since` or `until`; and `finally` without `after`, if each step that
        /// failed or never ran is an `await`, `barrier`, `sleep`, `snapshot`, `send`, `call`, `monitor`, `load`,
        /// `fault`, `heal`, or an `attach` with `list`. A failed load has no figures, so a condition on them does not
        /// hold.
        FailedSteps = "failed-steps",
        /// In a run with two builds, a node refuses a request or reply that it cannot read.
        RefusedMessages = "refused-messages",
        /// A check could not have failed, as when no read was answered.
        ///
        /// `idle-faults` and `failed-steps` together imply this.
        MissingEvidence = "missing-evidence",
        /// A load loses requests although no fault is in force.
        LostRequests = "lost-requests",
        /// The answers of a client violate its model, and no expectation names that client.
        WrongAnswers = "wrong-answers",
    }
}

words! {
    /// Where a scenario runs.
    pub enum World {
        /// All nodes in one OS process, UDP on loopback, real time.
        Inproc = "inproc",
        /// One OS process per node, UDP on loopback, real time.
        Process = "process",
        /// All nodes in one thread, virtual network and time.
        Sim = "sim",
        /// One container per node, UDP on a network of Docker, real time.
        Docker = "docker",
        /// Linux namespaces for each node, all its packets through the harness, real time.
        Namespace = "namespace",
    }
}

words! {
    /// Which of a node's ready processes runs next in `sim`. In the other worlds, the runtime's schedulers decide.
    pub enum ProcessOrder {
        /// The one that was woken first.
        Fifo = "fifo",
        /// The one that the seed chooses.
        Seeded = "seeded",
    }
}

words! {
    /// The sizes of the runtime's logs, pages and batches in `sim`.
    pub enum Constants {
        /// As in production.
        Usual = "usual",
        /// The seed makes some of them tiny.
        Seeded = "seeded",
    }
}

words! {
    /// The order of a node's tokio tasks in `sim`.
    pub enum TaskOrder {
        /// A task runs as soon as those that were woken before it wait.
        Fifo = "fifo",
        /// The seed delays tasks, and makes them yield early. It also preempts and starves simulated threads.
        Seeded = "seeded",
    }
}

words! {
    /// Where the reads and writes of a service's TCP sockets end in `sim`.
    pub enum TcpChunks {
        /// A write takes all bytes that fit, and a segment can be read as soon as it arrives.
        Whole = "whole",
        /// The seed makes some writes short, and splits or merges what reads return.
        Seeded = "seeded",
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl std::str::FromStr for World {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let known = Self::ALL.iter().map(|world| world.name());
        Self::from_name(text)
            .ok_or_else(|| format!("unknown world `{text}`; {}", suggestion(text, known, "worlds")))
    }
}
