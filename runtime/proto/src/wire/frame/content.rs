//! The decoded content of a frame.

use bytes::Bytes;
use thiserror::Error;

use crate::id::Reference;
use crate::signal::{Delivery, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use crate::wire::mark::{Encoding, Mark};

/// Why a frame is invalid. The frame is not delivered, and the connection ends.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The frame ends before its last field.
    #[error("a frame ends within its {0}")]
    Short(&'static str),
    /// There are bytes after the last field.
    #[error("a frame has {0} extra bytes")]
    Long(usize),
    /// The kind is unknown, and the frame must not be skipped.
    #[error("unknown required frame kind {0:#04x}")]
    Unknown(u8),
    /// A name is invalid.
    #[error("a frame has an invalid name")]
    Name,
    /// The exit reason is unknown.
    #[error("unknown exit reason {0}")]
    Reason(u8),
    /// The status of a reply or acknowledgement is unknown.
    #[error("unknown reply status {0}")]
    Status(u8),
    /// The kind of a large body is unknown.
    #[error("unknown kind {0} of large body")]
    BulkKind(u8),
    /// A fence has content, or is on a stream without fences.
    #[error("a fence with content, or on a stream without fences")]
    Fence,
    /// The encoding of a request or reply is unknown.
    #[error("unknown encoding {0}")]
    Encoding(u8),
}

/// What a large body is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BulkKind {
    /// A message.
    Message,
    /// A typed request.
    Request(Option<Reference>),
    /// The reply to a request.
    Reply(Reference),
    /// A typed request with its encoding.
    MarkedRequest(Option<Reference>, Encoding),
    /// The reply to a request, with its encoding.
    MarkedReply(Reference, Encoding),
    /// Whole frames of the sender, as they would have been on its lane.
    Batch,
}

impl BulkKind {
    /// The signal that the complete body makes. The receiver splits a batch into its frames instead.
    pub(crate) fn with(self, body: Bytes) -> Signal {
        match self {
            Self::Message | Self::Batch => Signal::Message(body),
            Self::Request(reference) | Self::MarkedRequest(reference, _) => {
                Signal::Request { reference, body }
            }
            Self::Reply(reference) | Self::MarkedReply(reference, _) => {
                Signal::Reply { reference, result: Ok(body) }
            }
        }
    }

    /// The encoding of the body, if the stub names one.
    pub(crate) const fn encoding(self) -> Option<Encoding> {
        match self {
            Self::MarkedRequest(_, encoding) | Self::MarkedReply(_, encoding) => Some(encoding),
            Self::Message | Self::Request(_) | Self::Reply(_) | Self::Batch => None,
        }
    }
}

/// The content of a frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FrameBody<'a> {
    /// A signal to a process.
    Signal {
        /// The receiver.
        to: TargetRef<'a>,
        /// What is done to it.
        signal: Signal,
    },
    /// The stub of a large body, which is sent on a stream of its own. The sender's later signals wait for
    /// it.
    Bulk {
        /// The receiver.
        to: TargetRef<'a>,
        /// The number of the body.
        bulk: u64,
        /// The length of the body, in bytes.
        len: u64,
        /// What the body is.
        bulk_kind: BulkKind,
    },
    /// A remote spawn.
    Spawn {
        /// The spawn.
        request: SpawnRequest,
        /// Set if the caller waits until the child has started.
        start: Option<ChildStart>,
    },
    /// The reply to a remote spawn. If a child was started, this is the first frame from the child.
    SpawnReply {
        /// The caller's number for the request.
        call: u64,
        /// Whether a child was started.
        result: Result<(), SpawnRefusal>,
    },
    /// Requests an acknowledgement for the sender's next message.
    AckRequest {
        /// The sender's number for the message.
        call: u64,
    },
    /// Acknowledges a message.
    Ack {
        /// The sender's number for the message.
        call: u64,
        /// What happened to the message.
        delivery: Delivery,
    },
    /// An unknown frame that may be skipped.
    Skipped,
    /// A request or reply with a mark.
    Marked {
        /// The receiver.
        to: TargetRef<'a>,
        /// The request or reply.
        signal: Signal,
        /// What the frame says about it.
        mark: Mark,
    },
    /// The sender's node or its runtime has begun to shut down.
    Leaving,
}

/// A decoded frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame<'a> {
    /// Serial of the sender on the peer; 0 for the peer itself.
    pub from: u64,
    /// The content.
    pub body: FrameBody<'a>,
}
