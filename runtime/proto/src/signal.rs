//! Signals between processes, local or remote.
//!
//! Signals from one process to another arrive in the order in which they were sent, whatever their kinds: the
//! signal ordering guarantee of the Erlang reference manual (chapter "Processes"). Between nodes, a process
//! sends all its signals over one lane, and changes lanes only behind a fence.

use bytes::Bytes;

use crate::id::{Name, Reference};
use crate::limits::SHORT_REASON_BYTES;
use crate::reason::ExitReason;

/// The target of a signal on the receiving node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Target {
    /// The process with this serial.
    Serial(u64),
    /// The process that has this local name when the signal arrives.
    Name(Name),
    /// Every process that is a member of this group when the message arrives.
    Group(Name),
}

/// A signal from one process to another.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Signal {
    /// A message: opaque bytes.
    Message(Bytes),
    /// A typed request to a server, encoded with the server's codec.
    Request {
        /// The caller's reference for the call; `None` if no reply is wanted.
        reference: Option<Reference>,
        /// The encoded request.
        body: Bytes,
    },
    /// The reply to the [`Request`](Signal::Request) with this reference. It ends the call, as a
    /// [`Down`](Signal::Down) with this reference would, and never reaches a mailbox.
    Reply {
        /// The call that ends.
        reference: Reference,
        /// The encoded reply, or why there is none.
        result: Result<Bytes, ReplyError>,
    },
    /// The sender links to the receiver.
    Link,
    /// The sender removes its link. `id` identifies this removal, so that a later link to the same process
    /// survives the acknowledgement.
    Unlink {
        /// Unique for the sender.
        id: u64,
    },
    /// Acknowledges an [`Unlink`](Signal::Unlink).
    UnlinkAck {
        /// The id of the unlink.
        id: u64,
    },
    /// The sender monitors the receiver.
    Monitor {
        /// The sender's reference for this monitor.
        reference: Reference,
    },
    /// The sender removes a monitor.
    Demonitor {
        /// The monitor to remove.
        reference: Reference,
    },
    /// A linked process ended. The receiver ends too, unless it traps exits or the reason is normal.
    LinkExit(ExitReason),
    /// An exit request (`exit/2` in Erlang). `Killed` cannot be trapped.
    Exit(ExitReason),
    /// A monitored process ended.
    Down {
        /// The monitor, which is removed.
        reference: Reference,
        /// Why the process ended.
        reason: ExitReason,
    },
    /// The sender's next signal belongs to a trace.
    TraceMark {
        /// The id of the trace.
        trace: u64,
        /// The number of that signal in the trace.
        number: u64,
    },
}

impl Signal {
    /// Whether this is an [answer](crate::limits::LONG_ANSWERS_BYTES_MAX).
    #[must_use]
    pub const fn is_answer(&self) -> bool {
        matches!(
            self,
            Self::Down { .. }
                | Self::LinkExit(_)
                | Self::UnlinkAck { .. }
                | Self::Reply { result: Err(_), .. }
        )
    }

    /// Cuts the exit reason of an answer to [`SHORT_REASON_BYTES`].
    pub fn shorten(&mut self) {
        if let Self::Down { reason, .. } | Self::LinkExit(reason) = self {
            reason.truncate(SHORT_REASON_BYTES);
        }
    }
}

/// Why a request that reached its node got no reply.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplyError {
    /// The server dropped the call without a reply.
    NoReply,
    /// The process is not a server. It did not see the request.
    NoServer,
    /// The server's mailbox rejected the request.
    MailboxFull,
    /// The server does not know this request. Its code did not see it.
    BadRequest,
    /// There is no such process.
    NoProc,
    /// The reply could not be encoded, or was too large.
    BadReply,
    /// The caller's node has no right to call the process.
    Denied,
    /// The caller's node has exceeded its rate limit.
    Limited,
}

/// A [`Target`] with borrowed names, as it stands in a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TargetRef<'a> {
    /// The process with this serial.
    Serial(u64),
    /// The process with this local name. Any text is allowed; an unknown name reaches no process.
    Name(&'a str),
    /// Every process that is a member of this group when the message arrives. Any text is allowed.
    Group(&'a str),
}

/// What happened to a message on the receiver's node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Delivery {
    /// It is in the receiver's mailbox.
    Delivered,
    /// No process has this serial or name.
    NoProc,
    /// The receiver's mailbox is full and rejects messages.
    MailboxFull,
    /// The sender's node has no right to send to the process.
    Denied,
}
