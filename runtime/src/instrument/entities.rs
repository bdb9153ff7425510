//! What `regatta-entities` tells the test harness about each entity, for the folder of a run that fails.
//!
//! The types are here because neither of the two crates depends on the other. Without the feature `instrument`,
//! [`is_recorded`] is the constant `false`, so a production build contains no code that makes a [`Note`].
//!
//! A *job* is one piece of work of an entity, such as a call or a series of messages. Each of its handlers has a
//! [`Began`](What::Began) and then at most one end. The job's [`Commit`] decides on all of its handlers.
//!
//! A node in another OS process may be a previous build, and sends these types to the harness. So change them only as the
//! harness's protocol allows.

#[cfg(feature = "instrument")]
use serde::{Deserialize, Serialize};

/// Whether the observer of this thread wants notes.
#[cfg(feature = "instrument")]
#[must_use]
pub fn is_recorded() -> bool {
    super::observer().is_some_and(|observer| observer.records_entities())
}

/// Whether the observer of this thread wants notes.
#[cfg(not(feature = "instrument"))]
#[must_use]
pub const fn is_recorded() -> bool {
    false
}

/// Whether entities may take direct messages and keep new ids on their node. A scenario can turn that off.
#[cfg(feature = "instrument")]
#[must_use]
pub fn has_shortcuts() -> bool {
    super::observer().is_none_or(|observer| observer.allows_entity_shortcuts())
}

/// Whether entities may take direct messages and keep new ids on their node. A scenario can turn that off.
#[cfg(not(feature = "instrument"))]
#[must_use]
pub const fn has_shortcuts() -> bool {
    true
}

/// Passes a note to the observer of this thread.
#[cfg(feature = "instrument")]
pub fn record(note: Note) {
    if let Some(observer) = super::observer() {
        observer.entity(note);
    }
}

/// Passes a note to the observer of this thread.
#[cfg(not(feature = "instrument"))]
pub fn record(_: Note) {}

/// Tells the observer of this thread that the current handler rejects its request, with an error of this type.
#[cfg(feature = "instrument")]
pub fn record_rejection(type_name: &'static str) {
    if let Some(observer) = super::observer() {
        observer.rejection(type_name);
    }
}

/// Tells the observer of this thread that the current handler rejects its request, with an error of this type.
#[cfg(not(feature = "instrument"))]
#[inline]
pub fn record_rejection(_type_name: &'static str) {}

/// Something that has happened to an entity on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub struct Note {
    /// The entity, as `kind/key`.
    pub entity: String,
    /// The epoch with which this node owns the entity's shard, or 0 if that does not matter.
    pub epoch: u64,
    /// The number of the job since the entity was loaded, or the id of an effect.
    pub job: u64,
    /// What has happened.
    pub what: What,
}

/// What has happened to an entity.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub enum What {
    /// It was loaded from the store.
    Loaded(Contents),
    /// An operator has erased it.
    Erased,
    /// A handler begins, or an attempt of an effect.
    Began {
        /// The same for each attempt to handle this input.
        id: u64,
        /// What it handles.
        input: Input,
        /// `None` for an effect, and for an entity without a store.
        before: Option<Contents>,
    },
    /// The handler has violated the `always!` with this name.
    Violated(String),
    /// The handler rejects its request, with an error of the type that has this name.
    Rejected(String),
    /// The handler has returned.
    Returned(Returned),
    /// The request was handled before, and gets this stored reply.
    Repeated(Payload),
    /// The handler has failed for this reason, and is undone.
    Failed(String),
    /// The handler is undone for this reason, which lies with the store or the node.
    Refused(String),
    /// The commit of the job has come this far.
    Commit(Commit),
}

/// What a handler runs for.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub enum Input {
    /// A request of a caller.
    Call {
        /// The request.
        request: Payload,
        /// The id that the caller has given to `call_once`.
        once: Option<String>,
    },
    /// A durable message.
    Message {
        /// The sender, as `kind/key`.
        from: String,
        /// The request.
        request: Payload,
        /// Whether it is an `ask`.
        wants_reply: bool,
    },
    /// The reply to an `ask`.
    Reply {
        /// The entity that was asked, as `kind/key`.
        from: String,
        /// What it was asked.
        request: Payload,
        /// The reply, or why there is none.
        reply: Result<Payload, String>,
    },
    /// The result of an effect.
    Result {
        /// The name of the effect.
        name: String,
        /// Its output, or why it was given up.
        result: Result<Payload, String>,
    },
    /// The timer with this name.
    Timer(String),
    /// An attempt of an effect.
    Attempt {
        /// The name of the effect.
        name: String,
        /// The effect.
        request: Payload,
        /// The idempotency key that the attempt gets.
        idempotency_key: String,
    },
    /// An operator deletes the entity.
    Deletion,
}

/// What a handler has done.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub struct Returned {
    /// The reply to a call, or the output of an effect.
    pub reply: Option<Payload>,
    /// `None` if neither the state nor a timer has changed.
    pub after: Option<Contents>,
    /// What is committed with the state.
    pub outputs: Vec<Output>,
    /// The node's wall clock, in microseconds since 1970.
    pub now_us: u64,
}

/// The state and the timers of an entity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub struct Contents {
    /// `None` for the default state.
    pub state: Option<Payload>,
    /// The timers that are set.
    pub timers: Vec<Timer>,
}

/// A timer that is set.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub struct Timer {
    /// Its name.
    pub name: String,
    /// When it is due, in microseconds since 1970.
    pub due_us: u64,
    /// Its value, if it has one.
    pub data: Option<Payload>,
}

/// Something that a handler has sent.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub enum Output {
    /// A message, a reply or an effect.
    Work {
        /// The id with which its handler [begins](What::Began).
        id: u64,
        /// The entity that handles it, as `kind/key`.
        to: String,
        /// What that entity gets.
        input: Input,
    },
    /// An event of the feed.
    Event(Payload),
    /// An event of the topic with this name.
    Published(String, Payload),
}

/// How far the commit of a job has come.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub enum Commit {
    /// It was sent to the store.
    Sent,
    /// It has taken effect, or was not needed. The reply leaves.
    Accepted,
    /// It has had no effect, for this reason.
    Refused(String),
    /// The store has failed with this error, so the commit may have taken effect.
    Failed(String),
}

/// A value of the service.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "instrument", derive(Serialize, Deserialize))]
pub enum Payload {
    /// Its CBOR.
    Cbor(#[cfg_attr(feature = "instrument", serde(with = "as_text"))] Vec<u8>),
    /// It is too large to keep.
    Large {
        /// The size of its CBOR.
        bytes: usize,
        /// Tells it from other values of that size.
        hash: u64,
    },
}

/// Writes each byte as one character. CBOR is mostly text, so in JSON this is a third as long as a list of numbers.
#[cfg(feature = "instrument")]
mod as_text {
    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&bytes.iter().copied().map(char::from).collect::<String>())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.chars().map(|char| u8::try_from(char).map_err(D::Error::custom)).collect()
    }
}
