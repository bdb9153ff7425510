//! What a handler has left for others.

use regatta::{Bytes, Name};

use crate::outbox::Body;

/// An encoded event, and the group of its topic.
pub(crate) type Event = (Name, Bytes);

/// Something that is committed with the state.
pub(crate) enum Output {
    Message {
        kind: &'static str,
        key: String,
        body: Body,
    },
    /// To the sender of the `ask` that is being handled.
    Reply {
        kind: String,
        key: String,
        body: Body,
        asked_us: Option<u64>,
    },
    Effect {
        name: &'static str,
        request: Vec<u8>,
        idempotency_key: Option<String>,
    },
    /// For the feed.
    Event(Vec<u8>),
}
