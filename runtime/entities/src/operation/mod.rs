//! What an operator or a program can have done to the stored work of a key, and how the request finds the key's owner.
//!
//! These types travel as postcard, between builds too: add variants at the end, and change no existing one.

mod client;
mod filter;

use regatta::Pid;
use serde::{Deserialize, Serialize};

pub use client::Erased;
pub(crate) use client::{Caller, OperationError};
pub(crate) use filter::{Filter, WorkType};

/// Any operation can be repeated after it has failed half way.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Operation {
    /// Decides on the parked message from this sender.
    Unpark {
        sender: String,
        decision: Decision,
    },
    RetryNow(Filter),
    Cancel(Filter),
    Erase,
    /// Erases the messages from a sender that was erased, up to this epoch of its shard and this number.
    EraseFrom {
        sender: String,
        epoch: u64,
        number: u64,
    },
    /// For the whole kind. The key is empty.
    SetPaused {
        effect: String,
        is_paused: bool,
    },
    /// Commits the outcome of an attempt that was running when the shard moved.
    Settle {
        row: Vec<u8>,
        next: Successor,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Decision {
    Retry,
    Drop,
    /// Also the messages that it holds back.
    DropAll,
}

/// The row that takes the place of an effect's row.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Successor {
    /// Whether it is the message with the result. Otherwise it is the effect again.
    pub(crate) is_result: bool,
    pub(crate) key: Vec<u8>,
    #[serde(with = "serde_bytes")]
    pub(crate) value: Vec<u8>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Request {
    /// A request with the id of a running operation waits for that.
    pub(crate) id: u64,
    pub(crate) kind: String,
    pub(crate) key: String,
    pub(crate) operation: Operation,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Progress {
    Done(Done),
    Running,
    /// This is the server of the key's owner.
    Elsewhere(Pid),
    /// A later request may succeed.
    Interrupted(String),
    Refused(String),
    /// It has failed after it had run for a while. To repeat it without a bound could go on for ever.
    Failed(String),
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Done {
    /// Messages, effects and timers.
    pub(crate) changed: u64,
    /// After an erasure, the projections that may still have the key.
    pub(crate) projections: Vec<PendingProjection>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PendingProjection {
    pub(crate) name: String,
    pub(crate) version: u32,
    pub(crate) reason: String,
}
