//! Faults, and what the network does to packets.

use std::time::Duration;

use regatta_types::{DiskFault, Words, WriteMoment, words};
use serde::{Deserialize, Serialize};

use crate::tree::{self, Node, Table};

/// A fault.
#[derive(Debug, Clone, PartialEq)]
pub struct Fault {
    /// Its id, under which it is healed and observed (`faults.<id>`).
    pub id: Option<String>,
    /// The key that the file uses for its kind.
    pub name: &'static str,
    /// What goes wrong.
    pub kind: FaultKind,
    /// When it ends by itself; if absent, it stays until it is healed.
    pub hold: Option<Duration>,
    /// The write for which it waits.
    pub aim: Option<WriteAim>,
    /// The table that it was read from, to write it into another file.
    pub(crate) table: Table,
}

impl Fault {
    /// The fault as its file has it, on one line.
    #[must_use]
    pub fn to_inline_table(&self) -> String {
        tree::inline(&Node::from(self.table.clone()))
    }
}

/// A write to a node's data folder that makes something durable.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WriteAim {
    /// The path of the file, in which `*` stands for any text; any file if absent. That of a folder ends with `/`.
    pub file: Option<String>,
    /// When the fault begins.
    pub moment: WriteMoment,
    /// How many such writes it lets pass first.
    pub skip: u64,
    /// Whether it waits for the sync of a real file that is longer than at its last sync.
    pub if_grown: bool,
}

impl WriteAim {
    /// Whether it waits for this moment of a write to this path.
    #[must_use]
    pub fn meets(&self, path: &str, moment: WriteMoment) -> bool {
        self.moment == moment && self.file.as_deref().is_none_or(|pattern| matches(pattern, path))
    }
}

fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
    let between = text.strip_prefix(first).and_then(|text| text.strip_suffix(last));
    between
        .and_then(|text| middle.split('*').try_fold(text, |text, part| Some(text.split_once(part)?.1)))
        .is_some()
}

/// What goes wrong.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum FaultKind {
    /// Packets between different sides are dropped.
    Partition {
        /// The sides.
        sides: Sides,
        /// Which directions are cut.
        shape: PartitionShape,
    },
    /// Packets to and from these nodes are dropped.
    Isolate(Target),
    /// Something happens to packets on their way.
    Packets(Effect, Path),
    /// Something happens to nodes.
    Nodes(NodeFault, Target),
}

/// What happens to packets.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Effect {
    /// All are dropped.
    Cut,
    /// Each is dropped with this chance, from 0 to 1.
    Loss(f64),
    /// They are dropped in bursts.
    Burst {
        /// The share of packets that is dropped, from 0 to 1.
        share: f64,
        /// The mean length of a burst, in packets.
        mean: f64,
    },
    /// Each is delayed by this time.
    Latency(Duration),
    /// Each is delayed by a random time up to this.
    Jitter(Duration),
    /// Each is overtaken with this chance, from 0 to 1.
    Reorder(f64),
    /// Each arrives twice with this chance, from 0 to 1.
    Duplicate(f64),
    /// A bit of each is flipped with this chance, from 0 to 1.
    Corrupt(f64),
    /// So many bits pass a second, with a queue in front.
    Bandwidth(u64),
    /// Those with a larger body, in bytes, are dropped.
    Mtu(u64),
    /// The n-th datagram of a kind is dropped, in each direction; of a handshake's, in each handshake.
    Nth {
        /// Its number, from 1.
        nth: u64,
        /// Its kind.
        kind: PacketKind,
    },
}

impl Effect {
    /// Whether it changes no packet.
    pub(crate) fn is_nothing(&self) -> bool {
        match self {
            Self::Loss(share) | Self::Duplicate(share) | Self::Reorder(share) => *share == 0.0,
            Self::Latency(time) | Self::Jitter(time) => time.is_zero(),
            _ => false,
        }
    }
}

/// What happens to nodes.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum NodeFault {
    /// Their addresses change, as behind a NAT that forgot them.
    Rebind,
    /// They are suspended.
    Pause,
    /// They end without a message to their peers.
    Crash,
    /// They shut down gracefully, as in a deployment. What is left after its time is killed. They start again when the fault ends.
    Stop,
    /// One process of their programs is killed, as for lack of memory.
    KillProcess,
    /// Processes keep all of their workers busy.
    CpuHog,
    /// Their wall clocks are wrong.
    Clock {
        /// How far they are ahead, in milliseconds; negative if behind.
        offset_ms: i64,
        /// How much faster they run, as a share: 0.01 gains 10 ms a second.
        drift: f64,
    },
    /// Their certificates expire within three seconds. They get new ones when the fault ends.
    Expire,
    /// Their certificates are revoked. They get new ones when the fault ends.
    Revoke,
    /// They send their peers well-formed frames with random content.
    Hostile,
    /// Their containers leave the network. They return with other addresses when the fault ends.
    Disconnect,
    /// Their containers get less processor time.
    CpuLimit {
        /// The share of one processor that each gets: 0.1 is 10 ms in every 100 ms.
        share: f64,
    },
    /// Their containers get less memory.
    MemoryLimit {
        /// How much each may use.
        bytes: u64,
    },
    /// They use more memory than their containers may have, and the kernel kills them. They start again when the fault ends.
    OutOfMemory,
    /// They crash, and their real files lose what was not synced.
    PowerCut,
    /// Their disks have no room for more data.
    DiskFull {
        /// Whether a node whose disk has refused a write is restarted when the fault ends.
        restarts: bool,
    },
    /// Their syncs fail, and what those should have written is lost.
    SyncError {
        /// Whether a node whose sync has failed is restarted when the fault ends.
        restarts: bool,
    },
    /// They run a command of the file.
    Command {
        /// Its index in [`Scenario::command_faults`](super::Scenario::command_faults).
        index: usize,
        /// Whether the fault is over as soon as the command has ended.
        is_instant: bool,
        /// The value of `{{seed}}`; if absent, it is drawn when the fault begins.
        seed: Option<u64>,
    },
}

impl NodeFault {
    /// Whether it happens once, and leaves nothing to lift.
    #[must_use]
    pub const fn is_instant(self) -> bool {
        matches!(self, Self::Rebind | Self::KillProcess | Self::Command { is_instant: true, .. })
    }

    /// Whether it ends its nodes, and its end starts them again. A command may do so too, which only its definition says.
    #[must_use]
    pub const fn is_crash(self) -> bool {
        matches!(self, Self::Crash | Self::Stop | Self::PowerCut | Self::OutOfMemory)
    }

    /// The fault of a disk that this is, if it is one.
    #[must_use]
    pub const fn of_disk(self) -> Option<DiskFault> {
        match self {
            Self::PowerCut => Some(DiskFault::PowerCut),
            Self::DiskFull { .. } => Some(DiskFault::DiskFull),
            Self::SyncError { .. } => Some(DiskFault::SyncError),
            _ => None,
        }
    }
}

words! {
    /// A family of the faults that `explore` adds to a file.
    pub enum FaultFamily {
        /// Stands for all of the others, but for those of programs, commands and disks only where the file allows them.
        All = "all",
        /// Partitions in both directions: of a node, a minority or a majority, with a bridge, or as a ring.
        Partition = "partition",
        /// Partitions in one direction.
        OneWay = "one-way",
        /// A partition that is in force when the nodes start.
        StartCut = "start-cut",
        /// Nodes end at once, and start again.
        Crash = "crash",
        /// Nodes are suspended.
        Pause = "pause",
        /// Wall clocks are wrong.
        Clock = "clock",
        /// Packets are lost, damaged or repeated.
        Loss = "loss",
        /// Packets are late, or overtake each other.
        Delay = "delay",
        /// The `fault_point!`s of the service fire.
        FaultPoints = "fault-points",
        /// Nodes crash, and their real files lose what was not synced.
        PowerCut = "power-cut",
        /// Disks are full for a while.
        DiskFull = "disk-full",
        /// Syncs fail for a while.
        SyncError = "sync-error",
        /// The `command_faults` of the file strike.
        Command = "command",
        /// Programs shut down gracefully, and start again.
        Stop = "stop",
        /// Single processes of programs are killed.
        KillProcess = "kill-process",
    }
}

impl FaultFamily {
    /// The families that strike only the programs of a file.
    pub const OF_PROGRAMS: [Self; 2] = [Self::Stop, Self::KillProcess];

    /// Whether a list has this family, by its name or as one of `all`.
    #[must_use]
    pub fn is_among(self, families: &[Self]) -> bool {
        families.contains(&self) || families.contains(&Self::All)
    }

    /// The fault of a disk with which it strikes, if it has one.
    #[must_use]
    pub const fn of_disk(self) -> Option<DiskFault> {
        match self {
            Self::PowerCut => Some(DiskFault::PowerCut),
            Self::DiskFull => Some(DiskFault::DiskFull),
            Self::SyncError => Some(DiskFault::SyncError),
            _ => None,
        }
    }

    /// The families that a list stands for in a file with these `disk_faults`. `all` is not among them. `command` and
    /// [those of programs](Self::OF_PROGRAMS) are only if the list names them.
    #[must_use]
    pub fn expand(families: &[Self], disk_faults: &[DiskFault]) -> Vec<Self> {
        let is_of_all = |family: &Self| {
            *family != Self::Command
                && !Self::OF_PROGRAMS.contains(family)
                && family.of_disk().is_none_or(|fault| disk_faults.contains(&fault))
        };
        let has_all = families.contains(&Self::All);
        let each = Self::ALL.iter().copied().filter(|family| *family != Self::All);
        each.filter(|family| families.contains(family) || (has_all && is_of_all(family))).collect()
    }
}

impl FaultKind {
    /// Whether it can keep nodes from hearing of each other.
    #[must_use]
    pub const fn keeps_apart(&self) -> bool {
        matches!(
            self,
            Self::Partition { .. }
                | Self::Isolate(_)
                | Self::Nodes(
                    NodeFault::Pause
                        | NodeFault::Expire
                        | NodeFault::Revoke
                        | NodeFault::Hostile
                        | NodeFault::Disconnect
                        | NodeFault::CpuLimit { .. },
                    _
                )
        )
    }

    /// The nodes that something happens to, once they are chosen; empty for a fault of the network.
    #[must_use]
    pub fn nodes(&self) -> &[String] {
        if let Self::Nodes(_, Target::Nodes(nodes)) = self { nodes } else { &[] }
    }

    /// The nodes to name in a report; empty if all are concerned.
    #[must_use]
    pub fn about(&self) -> Vec<String> {
        match self {
            Self::Partition { sides: Sides::Named(sides), .. } => sides.first().cloned().unwrap_or_default(),
            Self::Isolate(Target::Nodes(nodes)) => nodes.clone(),
            Self::Packets(_, path) => path.from.iter().chain(&path.to).flatten().cloned().collect(),
            _ => self.nodes().to_vec(),
        }
    }
}

/// The sides of a partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sides {
    /// These; no node is on two.
    Named(Vec<Vec<String>>),
    /// Nodes chosen when the fault begins, against all others that run. In a ring, every node is a side, and the seed
    /// chooses their order.
    Against(Target),
}

/// The nodes that something happens to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    /// One node, chosen by the seed.
    One,
    /// The largest minority, chosen by the seed.
    Minority,
    /// The smallest majority, chosen by the seed.
    Majority,
    /// Every node.
    All,
    /// These nodes.
    Nodes(Vec<String>),
    /// One of these nodes, chosen by the seed.
    OneOf(Vec<String>),
    /// The largest minority of these nodes, chosen by the seed.
    MinorityOf(Vec<String>),
    /// The smallest majority of these nodes, chosen by the seed.
    MajorityOf(Vec<String>),
    /// One of the nodes whose service reports this state, chosen by the seed.
    InState(String),
}

impl Target {
    /// The words that choose nodes; no node can have such a name.
    pub const WORDS: [(&'static str, Self); 4] =
        [("one", Self::One), ("minority", Self::Minority), ("majority", Self::Majority), ("all", Self::All)];

    /// Whether a file uses this word to choose nodes, so that no node can have it as its name.
    #[must_use]
    pub fn is_word(name: &str) -> bool {
        Self::WORDS.iter().any(|(word, _)| *word == name) || ["rest", "first", "none"].contains(&name)
    }

    /// The nodes among which the seed chooses, if not among all.
    #[must_use]
    pub fn group(&self) -> Option<&[String]> {
        match self {
            Self::OneOf(nodes) | Self::MinorityOf(nodes) | Self::MajorityOf(nodes) => Some(nodes),
            _ => None,
        }
    }
}

/// The packets from one set of nodes to another, in this direction only.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Path {
    /// The senders; every node if absent.
    pub from: Option<Vec<String>>,
    /// The receivers; every node if absent.
    pub to: Option<Vec<String>>,
}

/// What the network does from the first packet on. Effects are in the order in which a packet meets them.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NetworkShape {
    /// To packets between any two nodes that have no entry in `paths`.
    pub default: Vec<Effect>,
    /// To packets from one node to another: all effects, those of the default included.
    pub paths: Vec<(String, String, Vec<Effect>)>,
}

impl NetworkShape {
    /// Whether it does anything.
    #[must_use]
    pub fn is_shaped(&self) -> bool {
        !self.default.is_empty() || self.paths.iter().any(|(.., effects)| !effects.is_empty())
    }
}

words! {
    /// The kind of a datagram's first packet.
    #[derive(Serialize, Deserialize)]
    pub enum PacketKind {
        /// Any part of a handshake.
        Opening = "opening",
        /// QUIC's Initial.
        Initial = "initial",
        /// QUIC's Handshake.
        Handshake = "handshake",
        /// QUIC's Retry.
        Retry = "retry",
        /// Anything after the handshake.
        Data = "data",
    }
}

words! {
    /// The directions that a partition cuts.
    #[derive(Serialize, Deserialize)]
    pub enum PartitionShape {
        /// Between any two sides.
        Symmetric = "symmetric",
        /// From the first side to the others, not back.
        OneWay = "one-way",
        /// Between any two sides, except the last one, which all others can reach.
        Bridge = "bridge",
        /// Between sides that are not neighbours in a ring.
        Ring = "ring",
    }
}
