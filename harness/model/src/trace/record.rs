//! What the client records: all that the model knows of the runtime.

use std::collections::{BTreeMap, BTreeSet};

use regatta::actor::AckError;
use regatta::cluster::{SpawnError, SpawnRefusal};
use regatta::{CallError, ExitReason, Pid, SendError};
use serde::{Deserialize, Serialize};

use super::act::{Act, Group, Mailbox, OpId};

/// The kind of these events in the history of a run.
pub(crate) const KIND: &str = "model";

/// A node is its pid with the serial 0.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Record {
    Started {
        node: Pid,
        name: String,
    },
    Peer {
        node: Pid,
        peer: Pid,
        name: String,
        change: Change,
        evidence: Option<Evidence>,
    },
    Saw {
        node: Pid,
        sight: Sight,
    },

    Born {
        pid: Pid,
        role: String,
        kind: Kind,
        mailbox: Option<Mailbox>,
    },
    /// `join` has returned.
    Ended {
        pid: Pid,
        reason: ExitReason,
    },
    Got {
        pid: Pid,
        entry: Entry,
    },

    Began {
        op: OpId,
        pid: Pid,
        act: Act,
        target: Option<Target>,
    },
    Returned {
        op: OpId,
        answer: Answer,
    },
    /// What has arrived of each sender of a flood, from when it had settled until it ended.
    Carried {
        op: OpId,
        bytes: Vec<u64>,
    },

    /// The client itself has met something that must not happen.
    Wrong {
        rule: String,
        details: String,
    },
    /// The same, unless a fault since the start of the operation explains it.
    WrongIfCalm {
        op: OpId,
        rule: String,
        details: String,
    },
}

/// How a process came to be.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Kind {
    Player,
    Server,
    /// The child of this remote spawn.
    Spawned(OpId),
    /// A child of the supervisor that this operation started.
    Placed(OpId),
    Unique {
        name: String,
        token: u64,
    },
}

/// What an act turned out to be about.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Target {
    Pid(Pid),
    Alias {
        alias: Pid,
        owner: Pid,
    },
    Name {
        node: String,
        name: String,
    },
    /// With the owner that the sender's node knew.
    Global {
        name: String,
        owner: Option<Pid>,
    },
    Node(String),
    Monitor(u64),
    Timer(OpId),
}

/// What a process received.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// A message, a call or a cast. A selective receive has `picked` it.
    Message {
        op: OpId,
        picked: bool,
    },
    Exit {
        from: Pid,
        reason: ExitReason,
    },
    Down {
        monitor: u64,
        pid: Pid,
        reason: ExitReason,
    },
    /// The `terminate` of a server was called.
    Terminate {
        reason: ExitReason,
    },
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    Done,
    Flag(bool),
    /// `uncertain` is what `may_have_happened` says.
    Failed {
        failure: Failure,
        uncertain: bool,
    },
    Monitor(u64),
    Alias(Pid),
    Child {
        pid: Pid,
        monitor: Option<u64>,
    },
    Token(u64),
    Pids(Vec<Pid>),
    /// Whether the supervisor did as asked, what its children did, and their states; none if it has ended.
    Supervised {
        done: bool,
        events: Vec<ChildEvent>,
        states: Option<Vec<ChildState>>,
    },
}

/// The errors of the API, without their wrappers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Failure {
    NoProc,
    MailboxFull,
    NoConnection,
    StaleIncarnation,
    Busy,
    TooLarge,
    Timeout,
    ConnectionLost,
    NoServer,
    NoReply,
    Down(ExitReason),
    Taken,
    NoQuorum,
    NoFactory,
    Limited,
    Panicked,
    Other(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ChildEvent {
    Started(usize),
    Stopped(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ChildState {
    Running,
    Stopped,
    Removed,
}

/// A node event, or the status of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    Up,
    Suspect,
    Trusted,
    Unreachable,
    Down,
    Left,
}

/// A part of what a node knows, recorded when it changes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Sight {
    Names(BTreeMap<String, Owner>),
    /// The members of the groups, sorted: as `group_members` lists them, and as `monitor_group` has told them.
    Groups {
        listed: Vec<(Group, Pid)>,
        told: Vec<(Group, Pid)>,
    },
    Members(Vec<(Pid, Change)>),
    View(View),
    Ready(bool),
    Counters(Counters),
    LeasesLost(u64),
    /// How many names were confirmed in patterns, whose steps the trace leaves out.
    PatternLeases(u64),
    /// Every two seconds.
    Meters(Vec<Meter>),
    /// The global names whose local name belongs to another process than it should, or to none.
    Misnamed(Vec<String>),
}

/// Why a node is down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Evidence {
    pub(crate) cause: Cause,
    pub(crate) silent_ns: u64,
    pub(crate) stall_ns: u64,
    pub(crate) timeout_multiplier: u32,
    pub(crate) asked: Vec<String>,
    pub(crate) seen_by: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cause {
    Silence,
    Restart,
    Other,
}

/// The part of `stats` that follows from the events of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counters {
    pub(crate) connections_up: u64,
    pub(crate) suspicions: u64,
    pub(crate) false_suspicions: u64,
    pub(crate) nodes_down: u64,
    /// Forged and unknown signals, which no honest peer of the same release sends.
    pub(crate) strange: u64,
}

/// What `connections` tells of one connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Meter {
    pub(crate) peer: Pid,
    pub(crate) sent_packets: u64,
    pub(crate) sent_bytes: u64,
    pub(crate) queued_bytes: usize,
    pub(crate) lanes: usize,
}

/// What `view` returns, with the lower node of each cut first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct View {
    pub(crate) members: BTreeSet<Pid>,
    pub(crate) cuts: BTreeSet<(Pid, Pid)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Owner {
    pub(crate) pid: Pid,
    pub(crate) token: Option<u64>,
}

impl Answer {
    /// An operation that certainly had no effect.
    pub(crate) const fn refused(failure: Failure) -> Self {
        Self::Failed { failure, uncertain: false }
    }

    /// The answer for a result without a value.
    pub(crate) fn of(result: Result<(), impl Into<Self>>) -> Self {
        result.map_or_else(Into::into, |()| Self::Done)
    }
}

impl From<SendError> for Failure {
    fn from(error: SendError) -> Self {
        match error {
            SendError::NoProc => Self::NoProc,
            SendError::MailboxFull => Self::MailboxFull,
            SendError::NoConnection => Self::NoConnection,
            SendError::StaleIncarnation => Self::StaleIncarnation,
            SendError::Busy => Self::Busy,
            SendError::TooLarge { .. } => Self::TooLarge,
            other => Self::Other(other.to_string()),
        }
    }
}

impl From<SendError> for Answer {
    fn from(error: SendError) -> Self {
        Self::refused(error.into())
    }
}

impl From<AckError> for Answer {
    fn from(error: AckError) -> Self {
        let uncertain = error.may_have_happened();
        let failure = match error {
            AckError::NotDelivered(error) => error.into(),
            AckError::Timeout => Failure::Timeout,
            AckError::ConnectionLost => Failure::ConnectionLost,
            other => Failure::Other(other.to_string()),
        };
        Self::Failed { failure, uncertain }
    }
}

impl From<CallError> for Answer {
    fn from(error: CallError) -> Self {
        let uncertain = error.may_have_happened();
        let failure = match error {
            CallError::NotDelivered(error) => error.into(),
            CallError::Timeout => Failure::Timeout,
            CallError::ConnectionLost => Failure::ConnectionLost,
            // A player that calls itself calls no server.
            CallError::NoServer | CallError::CallingSelf => Failure::NoServer,
            CallError::NoReply => Failure::NoReply,
            CallError::Down(reason) => Failure::Down(reason),
            other => Failure::Other(other.to_string()),
        };
        Self::Failed { failure, uncertain }
    }
}

impl From<SpawnError> for Answer {
    fn from(error: SpawnError) -> Self {
        let uncertain = error.may_have_happened();
        let failure = match error {
            SpawnError::NotSent(error) => error.into(),
            SpawnError::Timeout => Failure::Timeout,
            SpawnError::ConnectionLost => Failure::ConnectionLost,
            SpawnError::Refused(SpawnRefusal::NoFactory) => Failure::NoFactory,
            SpawnError::Refused(SpawnRefusal::Panicked(_)) => Failure::Panicked,
            SpawnError::Refused(SpawnRefusal::Limited) => Failure::Limited,
            SpawnError::Refused(SpawnRefusal::NameTaken) => Failure::Taken,
            other => Failure::Other(other.to_string()),
        };
        Self::Failed { failure, uncertain }
    }
}
