//! What callers, shards and query servers say to each other.
//!
//! These types travel as postcard, between builds too: add variants at the end, and change no existing one. The request
//! and the reply of the entity are inside, as CBOR.

use regatta::Pid;
use serde::{Deserialize, Serialize};
use serde_bytes::ByteBuf;

use crate::outbox::{Cursor, StoredEvent, Witness};
use crate::store::StoreError;

/// What a shard is asked.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Ask {
    Call {
        key: String,
        attempt: Attempt,
    },
    /// A call from the handler of an entity. Only hosts with a peer server know it.
    Nested {
        key: String,
        attempt: Attempt,
        from: Box<Place>,
    },
    /// A call with an id of its caller. Only hosts with a query server know this and what follows.
    Once {
        key: String,
        id: String,
        #[serde(with = "serde_bytes")]
        body: Vec<u8>,
    },
    /// Store the state in this version, or in a later one.
    Migrate {
        key: String,
        version: u32,
    },
}

/// An entity, and the peer server of its host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Place {
    pub(crate) peer_server: Pid,
    pub(crate) kind: String,
    pub(crate) key: String,
}

/// One attempt to have a request handled.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) id: RequestId,
    /// Whether an earlier attempt with this id may have taken effect, or may still do so.
    pub(crate) is_retry: bool,
    #[serde(with = "serde_bytes")]
    pub(crate) body: Vec<u8>,
}

/// Identifies a request among those of all callers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct RequestId {
    /// About when it was made, in microseconds since 1970. A wrong time can get it refused, but never handled twice.
    pub(crate) stamp_us: u64,
    /// The incarnation of the caller's runtime.
    pub(crate) runtime: u64,
    /// Unique within that runtime.
    pub(crate) number: u64,
}

/// What a shard answers. With any answer but `Reply`, this attempt has had no effect.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Answer {
    Reply(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The shard is opening or closing.
    Moving,
    /// The node has as many entities or bytes as it may have.
    Overloaded,
    /// The store has failed, with this error.
    Store(String),
    /// The entity has forgotten requests with stamps up to this one, and this request may be among them.
    Forgotten {
        horizon_us: u64,
    },
    /// The entity cannot handle the request, for this reason. Another attempt would fail too.
    Failed(String),
    /// The nested attempt was withdrawn, because it closes this cycle.
    Cycle(String),
    /// The id of an [`Ask::Once`] belongs to a different request.
    IdReused,
}

/// What a query server learns after a commit. The store has the same, so a hint may be lost, late or repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Hint {
    /// These entities have messages.
    Messages(Vec<String>),
    /// These shards have events below these numbers.
    Heads(Vec<(u32, u64)>),
}

/// The new messages to one entity, for a host in the group of receivers. Like a [`Hint`], it may be lost, late or repeated.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Push {
    pub(crate) receiver: String,
    /// The keys and values of their rows. Without any, the receiver's host reads them.
    pub(crate) rows: Vec<(ByteBuf, ByteBuf)>,
}

/// What a query server is asked.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) enum Query {
    Scan {
        after: String,
        max: u32,
    },
    /// A page without events, with the cursor behind the latest event.
    Now {
        key: Option<String>,
    },
    /// The same, before the oldest event.
    Oldest {
        key: Option<String>,
    },
    Events {
        key: Option<String>,
        cursor: Cursor,
        waits: bool,
    },
    Snapshot {
        key: String,
    },
}

/// What a query server answers.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Found {
    States(StatePage),
    Events(EventPage),
    Snapshot(Snapshot),
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Snapshot {
    /// `None` for the default state. The error is the reason why its record cannot be read.
    pub(crate) state: Result<Option<State>, String>,
    /// Behind the events that the state includes.
    pub(crate) cursor: Cursor,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct StatePage {
    /// Each key with its state, or with the reason why its record cannot be read.
    pub(crate) states: Vec<(String, Result<State, String>)>,
    pub(crate) next: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) version: u32,
    #[serde(with = "serde_bytes")]
    pub(crate) bytes: Vec<u8>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct EventPage {
    pub(crate) events: Vec<(Witness, StoredEvent)>,
    /// Behind these events, and those of other keys that were passed over.
    pub(crate) end: Cursor,
}

/// Why a query server has found nothing.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Refusal {
    Expired,
    BadCursor,
    /// Another query server, or a later query, may succeed.
    Unavailable(String),
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Self::Unavailable(format!("the store has failed: {error}"))
    }
}

/// Whether a text may be a key. The empty one is that of a shard's own record.
pub(crate) fn is_key(key: &str) -> bool {
    (1..=KEY_BYTES_MAX).contains(&key.len())
}

pub(crate) const KEY_BYTES_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_between_nodes_stay_as_they_are() {
        let id = RequestId { stamp_us: 1, runtime: 2, number: 3 };
        let ask = Ask::Call { key: "k".to_owned(), attempt: Attempt { id, is_retry: true, body: vec![9] } };
        assert_eq!(postcard::to_allocvec(&ask), Ok(vec![0, 1, b'k', 1, 2, 3, 1, 1, 9]));

        let answers = [
            Answer::Reply(vec![9]),
            Answer::Moving,
            Answer::Overloaded,
            Answer::Store("s".to_owned()),
            Answer::Forgotten { horizon_us: 7 },
            Answer::Failed("f".to_owned()),
        ];
        assert_eq!(postcard::to_allocvec(&answers), Ok(vec![0, 1, 9, 1, 2, 3, 1, b's', 4, 7, 5, 1, b'f']));
    }
}
