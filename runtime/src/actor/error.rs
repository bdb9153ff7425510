//! Why an operation on a process failed: one enum per operation, one variant per cause.

use regatta_proto::id::{ParseIdError, Pid};
use thiserror::Error;

/// Why a message was not sent. The receiver does not get it.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SendError {
    /// The process has ended, or no process has the name. The message was not delivered.
    #[error("no such process")]
    NoProc,
    /// The receiver's mailbox is full, and its policy is to reject. It may have room again later. The message was not
    /// delivered.
    #[error("the receiver's mailbox is full")]
    MailboxFull,
    /// There is no connection to the receiver's node. The message was not sent.
    #[error("no connection to the receiver's node")]
    NoConnection,
    /// The pid is from an earlier start of its node. That process is gone for good. The message was not sent.
    #[error("the pid is from an earlier start of its node")]
    StaleIncarnation,
    /// Too much is queued for the receiver's node, or the node is being dialled
    /// ([`connect_all(false)`](crate::cluster::ClusterNodeBuilder::connect_all)). Only operations that do not wait, or
    /// wait with a timeout, fail with this. The message was not sent.
    #[error("the receiver's node is not ready for more messages")]
    Busy,
    /// The body is larger than the connection accepts. The message was not sent.
    #[error("a body of {len} bytes exceeds the limit of {max}")]
    TooLarge {
        /// The body's length in bytes.
        len: usize,
        /// The limit in bytes.
        max: usize,
    },
    /// This node has no right to send to the receiver, which may not exist. Only calls and acknowledged messages
    /// report this; the receiver's node drops other messages. The message was not delivered.
    #[error("access denied by the receiver's node")]
    Denied,
    /// This node has exceeded the rate of calls that the receiver's node allows it. A later call may succeed. This call
    /// was not delivered.
    #[error("the rate limit of the receiver's node is exceeded; try again later")]
    Limited,
    /// The name is not valid: it must have 1 to 255 bytes and no control characters. The message was not sent.
    #[error("invalid name: use 1 to 255 bytes without control characters")]
    BadName,
}

impl From<ParseIdError> for SendError {
    fn from(_: ParseIdError) -> Self {
        Self::BadName
    }
}

/// Why [`send_acked`](crate::Context::send_acked) could not confirm the delivery of a message.
///
/// After [`Timeout`](Self::Timeout) and [`ConnectionLost`](Self::ConnectionLost) the message may have been delivered:
/// send it again only if the receiver tolerates duplicates.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AckError {
    /// The message was not delivered.
    #[error("not delivered: {0}")]
    NotDelivered(#[from] SendError),
    /// No acknowledgement arrived in time. The message may have been delivered, or may still be.
    #[error("no acknowledgement in time; the message may have been delivered")]
    Timeout,
    /// The connection was lost before the acknowledgement arrived. The message may have been delivered.
    #[error("the connection was lost; the message may have been delivered")]
    ConnectionLost,
}

impl AckError {
    /// Whether the message may have been delivered.
    #[must_use]
    pub const fn may_have_happened(&self) -> bool {
        match self {
            Self::NotDelivered(_) => false,
            Self::Timeout | Self::ConnectionLost => true,
        }
    }
}

/// Why a name was not registered.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum RegisterError {
    /// A live process has the name. Nothing was registered.
    #[error("the name is taken by {by}")]
    Taken {
        /// The process that has it.
        by: Pid,
    },
    /// The process has ended, or belongs to another runtime. Nothing was registered.
    #[error("no such process in this runtime")]
    NoProc,
    /// The name is not valid: it must have 1 to 255 bytes and no control characters. Nothing was registered.
    #[error("invalid name: use 1 to 255 bytes without control characters")]
    BadName,
}
