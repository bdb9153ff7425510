//! Requests about entities by key. The node checks the right and writes the audit log; an [`EntityDesk`] answers.
//!
//! They have the kinds of requests about processes, with other tags. A node of an earlier release refuses them.

use std::pin::Pin;
use std::sync::Arc;

use prost::Enumeration;

use super::request::{ProcessId, messages};

messages! {
    /// Asks about the entities of a node. It needs `attach:observe`.
    #[non_exhaustive]
    InspectEntities: Inspect -> EntityReport {
        /// What to report.
        16 view: i32 = (enumeration = "EntityView"),
        /// The kind of entities.
        17 kind: String = (string),
        /// The key. For a list, the start of its keys.
        18 key: String = (string),
        /// The last key of the previous page. For parked messages, its [`next`](EntityReport::next).
        19 after: String = (string),
        /// Keys at most, from 1 to 1,000.
        20 max: u32 = (uint32),
        /// Where the [part of the state](EntityReport::state) starts.
        21 offset: u64 = (uint64),
    }

    /// Changes an entity. It needs `attach:operate`, and is audited.
    #[non_exhaustive]
    OperateEntity: Operate -> EntityReport {
        /// Only checks the right, the key and the request.
        6 dry_run: bool = (bool),
        /// What to do.
        16 action: i32 = (enumeration = "EntityAction"),
        /// The kind of the entity.
        17 kind: String = (string),
        /// Its key.
        18 key: String = (string),
        /// The request of a call: a JSON value, encoded with [`Codec::Cbor`](crate::server::Codec::Cbor).
        19 cbor: Vec<u8> = (bytes = "vec"),
        /// The [sender](ParkedMessage::sender) of the parked message to retry or drop.
        20 sender: String = (string),
    }

    /// What a node says about entities. The request decides which fields are set.
    #[non_exhaustive]
    EntityReport {
        /// The name of the key's shard.
        1 shard: String = (string),
        /// The node that owns the shard. Only that one changes the entity, and knows its process.
        2 owner: Option<String> = (string, optional),
        /// The process, if the entity is in memory.
        3 process: Option<ProcessId> = (message, optional),
        /// Its calls and timers that are under way.
        4 queue: u64 = (uint64),
        /// For how long its handler has waited.
        5 handler_ns: Option<u64> = (uint64, optional),
        /// Why it does not answer, if the node knows.
        6 trouble: Option<String> = (string, optional),
        /// The version of its state. Absent if it has never had one, or was deleted.
        7 version: Option<u32> = (uint32, optional),
        /// The size of its state in CBOR. 0 for the default.
        8 state_bytes: u64 = (uint64),
        /// Up to 16 KiB of the state, [on request](super::Attach::with_payloads).
        9 state: Vec<u8> = (bytes = "vec"),
        /// Equal for parts of the same state.
        10 state_digest: u64 = (fixed64),
        /// Its timers.
        11 timers: Vec<EntityTimer> = (message, repeated),
        /// The reply to a call, in CBOR.
        12 reply: Vec<u8> = (bytes = "vec"),
        /// A page of keys, in the order of their bytes.
        13 keys: Vec<String> = (string, repeated),
        /// Whether more follow.
        14 more: bool = (bool),
        /// The keys with the most calls, and those with the slowest handlers.
        15 busiest: Vec<KeyUsage> = (message, repeated),
        /// A page of parked messages.
        16 parked: Vec<ParkedMessage> = (message, repeated),
        /// Where the search for parked messages goes on, if there may be [`more`](Self::more).
        17 next: String = (string),
    }

    /// A durable message that has failed too often. It holds back the later ones of its sender to its receiver.
    #[non_exhaustive]
    ParkedMessage {
        /// The key of its receiver.
        1 key: String = (string),
        /// Its sender, such as `cart/alice`.
        2 sender: String = (string),
        /// How often it has failed.
        3 attempts: u32 = (uint32),
        /// Why it failed the last time.
        4 reason: String = (string),
    }

    /// A timer of an entity.
    #[non_exhaustive]
    EntityTimer {
        /// Its name.
        1 name: String = (string),
        /// The time until it is due. Negative if it is late.
        2 due_in_us: i64 = (sint64),
    }

    /// How one key was used in the last 5 to 10 s.
    #[non_exhaustive]
    KeyUsage {
        /// The kind of the entity.
        1 kind: String = (string),
        /// Its key.
        2 key: String = (string),
        /// The calls and timers that it has handled.
        3 calls: u64 = (uint64),
        /// The time in which they were counted.
        4 window_ns: u64 = (uint64),
        /// The longest time in one handler, also in one that has not ended.
        5 longest_ns: u64 = (uint64),
        /// Its calls and timers that are under way.
        6 queue: u64 = (uint64),
    }
}

/// What an [`InspectEntities`] asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[non_exhaustive]
pub enum EntityView {
    /// None, or one of a later version.
    Unknown = 0,
    /// One entity.
    Entity = 1,
    /// The keys in the store.
    Keys = 2,
    /// The hot and the slow keys of all kinds on the node.
    Busiest = 3,
    /// The parked messages to one entity, or to all of the kind if the key is empty.
    Parked = 4,
}

/// What an operator can do to an entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[non_exhaustive]
pub enum EntityAction {
    /// None, or one of a later version.
    Unknown = 0,
    /// Calls it.
    Call = 1,
    /// Ends its process, whatever that does. Stored state stays.
    Stop = 2,
    /// Deletes its state and its timers.
    Delete = 3,
    /// Has it handle a parked message again.
    Retry = 4,
    /// Deletes a parked message to it.
    Drop = 5,
    /// Deletes a parked message to it, and all that this one holds back.
    DropAll = 6,
}

/// The answer of an [`EntityDesk`], or the reason of a refusal. The node drops it after 4 s.
pub type DeskAnswer = Pin<Box<dyn Future<Output = Result<EntityReport, String>> + Send>>;

/// Answers operators about one kind of entities: see [`ClusterNode::add_entity_desk`](crate::ClusterNode::add_entity_desk).
/// The crate `regatta-entities` implements it.
pub trait EntityDesk: Send + Sync + 'static {
    /// The kind.
    fn kind(&self) -> &str;

    /// Its hot and slow keys. This must not wait.
    fn busiest(&self) -> Vec<KeyUsage>;

    /// Reports an entity, or lists keys. The report may have state only with `payloads`.
    fn inspect(self: Arc<Self>, request: InspectEntities, payloads: bool) -> DeskAnswer;

    /// Changes an entity.
    fn operate(self: Arc<Self>, request: OperateEntity) -> DeskAnswer;
}
