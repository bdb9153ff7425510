//! What a process can receive.

use bytes::Bytes;
use regatta_proto::id::{Incarnation, Name, Pid, Reference};
use regatta_proto::reason::ExitReason;

/// An entry of a process's mailbox.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Received {
    /// A message.
    Message(Bytes),
    /// An exit signal, to a process that [traps exits](super::Context::trap_exit).
    Exit {
        /// The linked process that ended, or the sender of the signal. Serial 0 is the node itself.
        from: Pid,
        /// The exit reason.
        reason: ExitReason,
    },
    /// A monitored process has ended, or the connection to its node was lost. The monitor is removed.
    Down {
        /// The monitor, as returned by [`Context::monitor`](super::Context::monitor).
        reference: Reference,
        /// The monitored process.
        pid: Pid,
        /// Its exit reason.
        reason: ExitReason,
    },
    /// Processes joined a group that this process monitors.
    GroupJoined {
        /// The monitor, as returned by [`Context::monitor_group`](super::Context::monitor_group).
        reference: Reference,
        /// The group.
        group: Name,
        /// Each process as many times as it has joined.
        pids: Vec<Pid>,
    },
    /// Processes left a group that this process monitors, or ended, or their node was lost.
    GroupLeft {
        /// The monitor, as returned by [`Context::monitor_group`](super::Context::monitor_group).
        reference: Reference,
        /// The group.
        group: Name,
        /// Each process as many times as it has left.
        pids: Vec<Pid>,
    },
}

impl Received {
    /// The memory that it holds, if another node than `here` can cause any number of its kind. Otherwise 0.
    pub(super) fn bytes_from_peer(&self, here: Incarnation) -> u64 {
        let (cause, bytes) = match self {
            Self::Exit { from, reason } => (Some(from), reason.payload_len()),
            Self::GroupJoined { pids, .. } | Self::GroupLeft { pids, .. } => {
                (pids.first(), size_of_val(&pids[..]))
            }
            Self::Message(_) | Self::Down { .. } => return 0,
        };
        // Besides its box, there is its place in the queue.
        if cause.is_some_and(|pid| pid.incarnation() != here) {
            (2 * size_of::<Self>() + bytes) as u64
        } else {
            0
        }
    }

    /// The message, if this is one.
    #[must_use]
    #[inline]
    pub fn message(self) -> Option<Bytes> {
        match self {
            Self::Message(payload) => Some(payload),
            _ => None,
        }
    }

    /// The sender and the reason, if this is an exit signal.
    #[must_use]
    pub fn exit(self) -> Option<(Pid, ExitReason)> {
        match self {
            Self::Exit { from, reason } => Some((from, reason)),
            _ => None,
        }
    }

    /// The monitor, the process and the reason, if this is a `Down`.
    #[must_use]
    pub fn down(self) -> Option<(Reference, Pid, ExitReason)> {
        match self {
            Self::Down { reference, pid, reason } => Some((reference, pid, reason)),
            _ => None,
        }
    }
}
