//! What a step can ask of a player: `with = { do = "send", to = "b" }`.

use std::time::Duration;

use regatta::ExitReason;
use serde::{Deserialize, Serialize};

/// How long a server takes for a `slow` or `late` reply.
pub(crate) const SLOW_MS: u64 = 300;

/// The promises about a flood hold from so long after its start.
pub(crate) const FLOOD_SETTLES_MS: u64 = 1_000;

/// The number of an operation, which is also that of its message. Unique in a run, and growing.
pub(crate) type OpId = u64;

/// The `args` of a `player`.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct RoleArgs {
    /// Whether it is a typed server. That only does the acts with names and groups.
    pub(crate) server: bool,
    pub(crate) mailbox: Option<Mailbox>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Mailbox {
    pub(crate) messages: usize,
    pub(crate) overflow: Overflow,
}

/// One use of the runtime's API. `to` is a role, or a global name with `via = "global"`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", deny_unknown_fields)]
pub(crate) enum Act {
    Send {
        to: String,
        #[serde(default)]
        via: Via,
        #[serde(default)]
        how: How,
        #[serde(default)]
        bytes: usize,
        /// How many more messages follow at once.
        #[serde(default)]
        more: u8,
        #[serde(default)]
        timeout_ms: Option<u64>,
    },
    Broadcast {
        group: Group,
        #[serde(default)]
        bytes: usize,
    },
    Call {
        to: String,
        #[serde(default)]
        via: Via,
        #[serde(default)]
        bytes: usize,
        #[serde(default)]
        then: Handling,
        #[serde(default)]
        timeout_ms: Option<u64>,
    },
    Cast {
        to: String,
        #[serde(default)]
        via: Via,
        #[serde(default)]
        bytes: usize,
    },
    /// Starts the process that takes the floods to this role.
    Sink,
    Flood(Flood),
    Timer {
        to: String,
        ms: u64,
        #[serde(default)]
        repeats: bool,
    },
    /// Cancels the latest timer.
    Cancel,
    Alias {
        #[serde(default)]
        once: bool,
    },
    /// Removes the latest alias.
    Unalias,

    Link {
        to: String,
        #[serde(default)]
        via: Via,
    },
    Unlink {
        to: String,
        #[serde(default)]
        via: Via,
    },
    Monitor {
        to: String,
        #[serde(default)]
        via: Via,
    },
    /// Removes the latest monitor, or the oldest.
    Demonitor {
        #[serde(default)]
        oldest: bool,
    },
    Exit {
        to: String,
        #[serde(default)]
        via: Via,
        reason: Ending,
    },
    Trap {
        on: bool,
    },
    End {
        reason: Ending,
    },

    /// Does nothing for a while. The acts that queue meanwhile then follow each other without a receive.
    Wait {
        ms: u64,
    },
    /// Goes on with its acts, but leaves the mailbox unread for a while.
    Ignore {
        ms: u64,
    },
    /// Takes one entry, if there is one. A selective receive takes a message with an even number.
    Receive {
        #[serde(default)]
        selective: bool,
    },

    Register {
        name: String,
    },
    Unregister {
        name: String,
    },
    /// Registers a global name.
    Claim {
        name: String,
    },
    /// Registers a confirmed name.
    Confirm {
        name: String,
        #[serde(default)]
        timeout_ms: Option<u64>,
    },
    /// Gives up a global or confirmed name.
    Release {
        name: String,
    },
    /// Makes the node a candidate for a unique process.
    Stand {
        name: String,
    },
    Join {
        group: Group,
    },
    Part {
        group: Group,
    },

    Spawn(Spawn),
    /// Starts a supervisor, which the next four acts are about.
    Supervise(Supervision),
    /// Ends these children at the same moment.
    FailChildren {
        children: Vec<usize>,
        reason: Ending,
    },
    TerminateChild {
        child: usize,
    },
    RestartChild {
        child: usize,
    },
    DeleteChild {
        child: usize,
    },
    /// Starts a supervisor with one child on the nodes of these roles.
    Place {
        on: Vec<String>,
    },

    /// Starts a process that checks a promise by itself.
    Drill {
        of: Drill,
        #[serde(default)]
        seed: u64,
    },

    Combine(Combination),

    /// Dials the node of a role.
    Connect {
        to: String,
    },
    /// Lists the processes on the node of a role.
    List {
        to: String,
    },
    /// The node leaves. Without a deadline, it shuts down.
    Leave {
        #[serde(default)]
        timeout_ms: Option<u64>,
        /// Whether its runtime shuts down a moment earlier.
        #[serde(default)]
        runtime_first: bool,
    },
}

impl Act {
    /// The deadline of an act that has one.
    pub(crate) fn timeout_ms(&self) -> Option<u64> {
        match self {
            Self::Send { how: How::Acked, timeout_ms, .. }
            | Self::Call { timeout_ms, .. }
            | Self::Confirm { timeout_ms, .. }
            | Self::Spawn(Spawn { timeout_ms, .. }) => Some(timeout_ms.unwrap_or(5_000)),
            _ => None,
        }
    }

    /// The size of the message that it sends.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Send { bytes, .. }
            | Self::Broadcast { bytes, .. }
            | Self::Call { bytes, .. }
            | Self::Cast { bytes, .. } => *bytes,
            _ => 0,
        }
    }

    /// Whether it sends a message that keeps its place among those of its sender.
    pub(crate) const fn is_ordered(&self) -> bool {
        matches!(
            self,
            Self::Send { how: How::Plain | How::Try | How::Acked, .. }
                | Self::Broadcast { .. }
                | Self::Call { .. }
                | Self::Cast { .. }
        )
    }
}

/// Processes that send to the sink of the role `to` for a while, as fast as they may.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Flood {
    pub(crate) to: String,
    pub(crate) senders: u8,
    pub(crate) bytes: usize,
    pub(crate) ms: u16,
    #[serde(default)]
    pub(crate) unordered: bool,
}

impl Flood {
    pub(crate) fn duration(&self) -> Duration {
        Duration::from_millis(self.ms.into())
    }
}

/// A remote spawn on the node of the role `on`. The child plays the role `<parent>/child`, and greets its parent.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Spawn {
    pub(crate) on: String,
    pub(crate) factory: Factory,
    pub(crate) link: bool,
    pub(crate) monitor: bool,
    pub(crate) bound: bool,
    /// A global name for the child.
    pub(crate) name: Option<String>,
    pub(crate) timeout_ms: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Supervision {
    pub(crate) strategy: Strategy,
    pub(crate) children: Vec<Restart>,
    /// How many restarts it allows within `within_ms`.
    pub(crate) restarts: u32,
    pub(crate) within_ms: u64,
    /// Whether the children take their time to stop: the later ones longer, and the second until it is killed.
    #[serde(default)]
    pub(crate) lingers: bool,
}

/// Processes that all follow a pattern at once, each with a different name.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Combination {
    pub(crate) pattern: Pattern,
    /// The roles whose nodes they use. The first is tried first.
    pub(crate) on: Vec<String>,
    pub(crate) callers: u8,
    /// How often each repeats the pattern after the first time.
    pub(crate) more: u8,
    pub(crate) seed: u64,
}

/// Declares enums of words, as a file writes them.
macro_rules! words {
    ($($(#[$about:meta])* $name:ident { $($(#[$doc:meta])* $word:ident),+ })+) => {$(
        $(#[$about])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub(crate) enum $name { #[default] $($(#[$doc])* $word),+ }

        impl $name {
            pub(crate) const ALL: &[Self] = &[$(Self::$word),+];
        }
    )+};
}

words! {
    /// How a receiver is addressed.
    Via {
        Pid,
        /// The pid of the role's previous process.
        Old,
        /// The role's latest alias.
        Alias,
        /// The role's node and local name.
        Name,
        Global
    }
    How { Plain, Try, Unordered, Datagram, Acked }
    /// What a server does with a call.
    Handling {
        Reply,
        /// Replies after a while, and handles nothing else until then.
        Slow,
        /// Lets another process reply after a while.
        Late,
        /// Drops the caller without a reply.
        Forget,
        /// Replies, and stops.
        Stop,
        Panic
    }
    Ending { Error, Normal, Kill, Shutdown, Panic }
    Group { Red, Blue }
    Factory { Player, Missing, Panics }
    Overflow { Reject, DropNewest, DropOldest, ExitReceiver }
    Strategy { OneForOne, OneForAll, RestForOne }
    Restart { Permanent, Transient, Temporary }
    Drill { Mailbox, Timers, Server, Supervisor, Groups }
    Pattern { Restart, StandBy, Spawn, RemoteChild, Contest, FindOrStart, Application }
}

impl Ending {
    /// The reason for an operation. Texts differ between operations, so that a reason tells where it came from.
    pub(crate) fn reason(self, op: OpId) -> ExitReason {
        match self {
            Self::Error => ExitReason::custom(format!("error {op}")),
            Self::Normal => ExitReason::Normal,
            Self::Kill => ExitReason::Killed,
            Self::Shutdown => ExitReason::Shutdown,
            Self::Panic => ExitReason::Panic(format!("panic {op}").into()),
        }
    }
}

impl Group {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Red => "red",
            Self::Blue => "blue",
        }
    }
}
