//! Requests about entities by key. The node checks the right and writes the audit log; an [`EntityDesk`] answers.
//!
//! They have the kinds of requests about processes, with other tags.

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
        /// The last key of the previous page. For parked messages and waiting work, its [`next`](EntityReport::next).
        19 after: String = (string),
        /// Keys at most, from 1 to 1,000.
        20 max: u32 = (uint32),
        /// Where the [part of the state](EntityReport::state) starts.
        21 offset: u64 = (uint64),
        /// For a kind that no node hosts: a kind of this node that has the same store.
        22 through: String = (string),
        /// The [waiting work](EntityView::Waiting) to list. Absent for all.
        23 filter: Option<WorkFilter> = (message, optional),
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
        /// For a kind that no node hosts: a kind of this node that has the same store.
        21 through: String = (string),
        /// The waiting work to retry now or to cancel. Absent for all.
        22 filter: Option<WorkFilter> = (message, optional),
        /// The effect to pause or resume, or the projection to rebuild. The key is empty then.
        23 name: String = (string),
        /// A random number. If the report has [`more`](EntityReport::more), the action goes on; repeat the request with the
        /// same number to wait for it. With 0, each request is a new action.
        24 id: u64 = (fixed64),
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
        /// Where the search for parked messages or waiting work goes on, if there may be [`more`](Self::more).
        17 next: String = (string),
        /// A page of waiting work. It may be empty although more follows.
        18 waiting: Vec<WaitingWork> = (message, repeated),
        /// How many messages, effects and timers an action has retried, cancelled or erased.
        19 changed: u64 = (uint64),
        /// The projections of the kind. After an erasure, those that may still have the key.
        20 projections: Vec<ProjectionReport> = (message, repeated),
    }

    /// Chooses among the messages, effects and timers that wait. The default chooses all.
    #[non_exhaustive]
    WorkFilter {
        /// Only work of this type.
        1 work: i32 = (enumeration = "WorkType"),
        /// Only work with this [name](WaitingWork::name).
        2 name: String = (string),
        /// Only the message or the effect with this [id](WaitingWork::id).
        3 id: String = (string),
    }

    /// A message, an effect or a timer in the store.
    #[non_exhaustive]
    WaitingWork {
        /// Which of them.
        1 work: i32 = (enumeration = "WorkType"),
        /// The key of its entity. That is the receiver of a message, unless the message is [`Sent`](WorkType::Sent).
        2 key: String = (string),
        /// The name of the effect or the timer. For a message, the entity at its other end, such as `cart/alice`.
        3 name: String = (string),
        /// Tells a message or an effect from the others of its key and name.
        4 id: String = (string),
        /// What it waits for.
        5 state: i32 = (enumeration = "WorkState"),
        /// The time since it was sent or requested; for a timer, since it was due. Release 0.1.3 stored none for messages.
        6 age_us: Option<u64> = (uint64, optional),
        /// How many attempts have failed.
        7 attempts: u32 = (uint32),
        /// Why the last attempt has failed, or why no attempt is made.
        8 error: Option<String> = (string, optional),
        /// The time until the next attempt. Absent if that is due, or needs an operator.
        9 next_try_in_us: Option<u64> = (uint64, optional),
        /// The request, the reply or the data in CBOR, [on request](super::Attach::with_payloads) and up to 8 KiB.
        10 payload: Vec<u8> = (bytes = "vec"),
        /// The size of the payload, also if it is left out.
        11 payload_bytes: u64 = (uint64),
    }

    /// One set of tables of a projection.
    #[non_exhaustive]
    ProjectionReport {
        /// The name of the projection.
        1 name: String = (string),
        /// Its version.
        2 version: u32 = (uint32),
        /// The names of the tables, if the library has chosen them.
        3 tables: Vec<String> = (string, repeated),
        /// Why the tables may differ from the entities, apart from their lag. Absent if they are complete.
        4 trouble: Option<String> = (string, optional),
        /// The age of the oldest event that the tables lack.
        5 lag_us: u64 = (uint64),
        /// How many hosts have this version.
        6 hosts: u32 = (uint32),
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
    /// The messages, effects and timers of one entity, or of all of the kind if the key is empty.
    Waiting = 5,
    /// The projections of the kind.
    Projections = 6,
}

/// The type of [`WaitingWork`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[non_exhaustive]
pub enum WorkType {
    /// In a filter, every type. In a report, one of a later version.
    Any = 0,
    /// A message to the entity. Replies and the results of effects are messages too.
    Message = 1,
    /// An effect that the entity has requested.
    Effect = 2,
    /// A timer of the entity.
    Timer = 3,
    /// A message from the entity. Only a request with a key finds these.
    Sent = 4,
}

/// What [`WaitingWork`] waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[non_exhaustive]
pub enum WorkState {
    /// Something of a later version.
    Unknown = 0,
    /// Its turn.
    Due = 1,
    /// The end of an attempt. Only the owner of the shard reports this, and only for effects.
    Running = 2,
    /// The time of a timer.
    Scheduled = 3,
    /// Its next attempt, after one that has failed.
    Failed = 4,
    /// An operator, or a build that can handle it.
    Parked = 5,
    /// An operator who resumes its effect type.
    Paused = 6,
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
    /// Has work tried at once that has failed or is parked.
    RetryNow = 7,
    /// Deletes waiting work. An entity that waits for its result gets the cancellation instead.
    Cancel = 8,
    /// Deletes all that the store has of the key.
    Erase = 9,
    /// Begins no more attempts of an effect type of the kind.
    Pause = 10,
    /// Ends that pause.
    Resume = 11,
    /// Has a projection of the kind rebuilt.
    Rebuild = 12,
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
