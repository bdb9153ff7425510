//! The words that stand for values, in replies and in the output of commands.
//!
//! Replies carry some values as text, which nodes of all releases send alike. Each word is spelled here once, and
//! programs compare the values. A word of a later release reads as `None`.

use std::fmt;

use regatta_proto::engine::MemberStatus;

use super::node::{Counter, Peer};
use super::operation::Action;
use super::process::{Process, TreeRow};
use crate::actor::inspect::{Activity, MessageKind};

/// The state of a row of a supervision tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TreeState {
    /// The process runs.
    Running,
    /// It has ended, and will be started again.
    Restarting,
    /// It has ended, and stays so.
    Stopped,
    /// It is a supervisor that did not reply in time.
    Busy,
}

/// What a node drops or refuses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Dropped {
    /// Messages to full mailboxes.
    Messages,
    /// Signals that were queued for a connection when it was lost.
    Signals,
    /// Messages in datagrams, for lack of room in a connection's buffer.
    Datagrams,
    /// Requests that the ACL denies.
    Requests,
    /// Handshakes.
    Handshakes,
    /// UDP datagrams that did not fit into the socket's receive buffer.
    Packets,
    /// Requests and replies of servers that could not be encoded or decoded.
    Typed,
}

impl Peer {
    /// Its [`status`](Self::status) as a value.
    #[must_use]
    pub fn member_status(&self) -> Option<MemberStatus> {
        MemberStatus::parse(&self.status)
    }
}

impl Process {
    /// Its [`status`](Self::status) as a value.
    #[must_use]
    pub fn activity(&self) -> Option<Activity> {
        Activity::parse(&self.status)
    }
}

impl TreeRow {
    /// Its [`state`](Self::state) as a value.
    #[must_use]
    pub fn tree_state(&self) -> Option<TreeState> {
        TreeState::parse(&self.state)
    }
}

impl Counter {
    /// What one of [`Status::drops`](super::Status::drops) counts.
    #[must_use]
    pub fn dropped(&self) -> Option<Dropped> {
        Dropped::parse(&self.name)
    }
}

/// Gives enums `as_str`, `parse` and `Display`.
macro_rules! words {
    ($($type:ident { $($variant:ident = $word:literal,)* })*) => {$(
        impl $type {
            /// The word for it.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }

            /// The opposite of [`as_str`](Self::as_str). `None` for any other text.
            #[must_use]
            pub fn parse(text: &str) -> Option<Self> {
                match text {
                    $($word => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }

        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    )*};
}

words! {
    Activity {
        Waiting = "waiting",
        Running = "running",
        Calling = "calling",
        Suspended = "suspended",
    }
    TreeState {
        Running = "running",
        Restarting = "restarting",
        Stopped = "stopped",
        Busy = "busy",
    }
    Dropped {
        Messages = "messages to full mailboxes",
        Signals = "signals on lost connections",
        Datagrams = "datagrams",
        Requests = "requests that its ACL denies",
        Handshakes = "handshakes",
        Packets = "packets at its full socket buffer",
        Typed = "requests and replies of servers (the log has the causes)",
    }
    MessageKind {
        Message = "message",
        Call = "call",
        Cast = "cast",
        Reply = "reply",
        Exit = "exit",
        Down = "down",
        Notification = "notification",
    }
    Action {
        Unknown = "unknown",
        Send = "send",
        Call = "call",
        Exit = "exit",
        Kill = "kill",
        Suspend = "suspend",
        Resume = "resume",
        Spawn = "spawn",
        Drain = "drain",
        Log = "log",
    }
}
