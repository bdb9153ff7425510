//! Why a call failed, and why a server did not start.

use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::codec::CodecError;
use crate::actor::SendError;
use crate::actor::call_stats::Failure;

/// Why a call or cast failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CallError {
    /// The request did not reach the server's mailbox.
    #[error("not delivered: {0}")]
    NotDelivered(#[from] SendError),
    /// The process is not a server, or a server of another type. It did not see the request.
    #[error("the process is not a server of this type")]
    NoServer,
    /// A server called itself, which would never return. The request was not sent.
    #[error("a server cannot call itself")]
    CallingSelf,
    /// The runtime has 1,000,000 calls to other nodes pending. The request was not sent.
    #[error("too many calls to other nodes are pending")]
    TooManyCalls,
    /// The request cannot be encoded, and was not sent.
    #[error("the request cannot be encoded: {0}")]
    Encode(CodecError),
    /// The server's node could not decode the request: the two nodes disagree about its type. The server did not see it.
    #[error("the server's node could not decode the request: {0}")]
    BadRequest(CodecError),
    /// The server dropped the [`ReplyTo`](super::ReplyTo) without replying. It may have acted on the request.
    #[error("the server did not reply")]
    NoReply,
    /// The reply could not be encoded or decoded, or was too large. The server has acted on the request.
    #[error("the server has replied, but the reply is unusable: {0}")]
    BadReply(CodecError),
    /// The server ended before it replied. It may have acted on the request.
    #[error("the server ended: {0}")]
    Down(ExitReason),
    /// The connection to the server's node was lost before the reply arrived. The server may have acted on the request,
    /// and may still be alive.
    ///
    /// A server on another node that ends with the reason `NoConnection`, for example through a link, causes this too.
    #[error("the connection to the server's node was lost")]
    ConnectionLost,
    /// No reply arrived in time. The server may have acted on the request, or may still do so. A late reply is dropped.
    #[error("no reply in time")]
    Timeout,
}

impl CallError {
    /// Whether the server may have acted on the request, now or later.
    #[must_use]
    pub const fn may_have_happened(&self) -> bool {
        match self {
            Self::NotDelivered(_)
            | Self::NoServer
            | Self::CallingSelf
            | Self::TooManyCalls
            | Self::Encode(_)
            | Self::BadRequest(_) => false,
            Self::NoReply | Self::BadReply(_) | Self::Down(_) | Self::ConnectionLost | Self::Timeout => true,
        }
    }

    /// What it is counted as.
    pub(super) const fn failure(&self) -> Failure {
        match self {
            Self::NotDelivered(_) => Failure::NotDelivered,
            Self::NoServer => Failure::NoServer,
            Self::CallingSelf => Failure::CallingSelf,
            Self::TooManyCalls => Failure::TooManyCalls,
            Self::Encode(_) => Failure::Encode,
            Self::BadRequest(_) => Failure::BadRequest,
            Self::NoReply => Failure::NoReply,
            Self::BadReply(_) => Failure::BadReply,
            Self::Down(_) => Failure::Down,
            Self::ConnectionLost => Failure::ConnectionLost,
            Self::Timeout => Failure::Timeout,
        }
    }
}

/// Why a server did not start. Its process has ended.
#[derive(Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StartError {
    /// A live process has the name that the server was to register. The server does not run.
    #[error("the name is taken by {by}")]
    Taken {
        /// The process that has the name.
        by: Pid,
    },
    /// The name is not valid: it must have 1 to 255 bytes and no control characters. The server does not run.
    #[error("invalid name: use 1 to 255 bytes without control characters")]
    BadName,
    /// No node that could run the process is connected and ready. Contains each node with its error. A supervisor tries
    /// again, and does not count that as restarts. A process may still run on a node that has not answered, until its
    /// link ends it.
    #[error("no node that could run it is connected and ready: {0}")]
    Unreachable(String),
    /// `init` returned this reason or panicked, or the process was ended before `init` returned. The process has ended.
    #[error("the server did not start: {0}")]
    Init(ExitReason),
}
