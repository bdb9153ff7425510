//! Why a request has no answer.

use regatta_proto::host::CallError;
use thiserror::Error;

/// Why a request has no answer. After `BadReply`, `ConnectionLost` and `Timeout`, an operation may have happened.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum AttachError {
    /// There is no connection to the node.
    #[error("no connection to the node")]
    NoConnection,
    /// [`Limits::calls_max`](crate::Limits::calls_max) calls are pending.
    #[error("too many calls to other nodes are pending")]
    TooManyCalls,
    /// This certificate lacks the right that the request needs.
    #[error("access denied")]
    Denied,
    /// This peer has exceeded its rate of queries, or has 64 of them pending on the node.
    #[error("the node's limit for queries is exceeded; try again later")]
    Limited,
    /// The node could not carry out the request, for this reason.
    #[error("{0}")]
    Refused(String),
    /// The request was not sent, because it is too large.
    #[error("the request has {bytes} bytes, and at most {max} fit")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// The node replied to something else than what was asked.
    #[error("the node's reply was not understood")]
    BadReply,
    /// The connection was lost before the reply arrived.
    #[error("the connection to the node was lost")]
    ConnectionLost,
    /// No reply arrived in time.
    #[error("no reply in time")]
    Timeout,
}

impl From<CallError> for AttachError {
    fn from(error: CallError) -> Self {
        match error {
            CallError::NotSent => Self::NoConnection,
            CallError::TooMany => Self::TooManyCalls,
            CallError::Refused(text) => Self::Refused(text),
            CallError::ConnectionLost => Self::ConnectionLost,
            CallError::Timeout => Self::Timeout,
        }
    }
}
