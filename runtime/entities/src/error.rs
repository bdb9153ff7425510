//! Why a call, a query or a wait failed, and why a node does not host.

use regatta::CallError;
use regatta::server::CodecError;
use thiserror::Error;

use crate::protocol::{KEY_BYTES_MAX, Refusal};
use crate::store::StoreError;

/// Why a call to an entity has no reply.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{cause}; the call {}", if *.may_have_happened { "may have taken effect" } else { "has had no effect" })]
pub struct EntityError {
    pub(crate) cause: Cause,
    pub(crate) may_have_happened: bool,
}

impl EntityError {
    /// What ended the last attempt.
    #[must_use]
    pub const fn cause(&self) -> &Cause {
        &self.cause
    }

    /// Whether any attempt may have changed the entity, or may still do so. To try again in that case, use a
    /// [`call_once`](crate::typed::Client::call_once).
    #[must_use]
    pub const fn may_have_happened(&self) -> bool {
        self.may_have_happened
    }

    /// The status with which an HTTP front can answer: 504 if the call may have happened, 400 for a bad key or id, 422 for an
    /// id that was reused, 503 if a later call may succeed, and 500 otherwise.
    #[must_use]
    pub const fn http_status(&self) -> u16 {
        match self.cause {
            _ if self.may_have_happened => 504,
            Cause::BadKey(_) | Cause::BadId(_) => 400,
            Cause::IdReused => 422,
            Cause::NoHost(_)
            | Cause::OtherStore(_)
            | Cause::NoOwner(_)
            | Cause::Overloaded
            | Cause::Store(_)
            | Cause::Forgotten => 503,
            Cause::BadRequest(_)
            | Cause::BadReply(_)
            | Cause::Failed(_)
            | Cause::Cycle(_)
            | Cause::Call(_) => 500,
        }
    }
}

/// What ended an attempt to call an entity.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Cause {
    /// The key is empty, or has more than 512 bytes.
    #[error("the key has {0} bytes; use 1 to {KEY_BYTES_MAX}")]
    BadKey(usize),
    /// The request cannot be encoded.
    #[error("the request cannot be encoded: {0}")]
    BadRequest(CodecError),
    /// The entity has handled the request, but its reply is not of the caller's type.
    #[error("the entity has replied, but the reply cannot be decoded: {0}")]
    BadReply(CodecError),
    /// No ready node that the caller reaches hosts this kind.
    #[error("no ready node hosts the entities `{0}`")]
    NoHost(&'static str),
    /// No node that the caller reaches had the shard of the key open. Its owner may be lost, or lack a majority.
    #[error("the shard `{0}` has no owner that this node reaches")]
    NoOwner(String),
    /// The owner of the shard is at one of its limits, too many calls wait for an owner on the caller's node, or the call
    /// would add to a full [backlog](crate::EntitiesBuilder::backlog_max) or to
    /// [too many ids](crate::EntitiesBuilder::request_bytes_max).
    #[error("too many calls, entities or messages are under way; try again later")]
    Overloaded,
    /// The store has failed, with this error.
    #[error("the store has failed: {0}")]
    Store(String),
    /// An attempt may have taken effect, and the entity no longer remembers whether it has.
    ///
    /// An entity remembers its last 32 requests and their replies, or fewer if they exceed 16 KiB. Reads do not count.
    ///
    /// A wrong clock can cause this too: if more than 16 nodes call the entity at about the same time, or if the clock is off by
    /// more than 10 minutes and the shard deletes entities. `call_once` has neither limit.
    #[error("the entity has handled too many other requests to remember this one")]
    Forgotten,
    /// The entity cannot handle the request: it has panicked, grown too large, or cannot read the request or its state.
    #[error("{0}")]
    Failed(String),
    /// The call was made by a handler, and would have waited for that handler. The text names the entities in between.
    ///
    /// A cycle is usually detected after 20 ms. It is not detected if it passes through a `Server` process, a spawned
    /// task or a `call_once`. A cycle of three or more entities can also be missed while many
    /// other entities wait for them, because the search visits at most 64 entities.
    #[error("the calls form a cycle: {0}")]
    Cycle(String),
    /// The call to the shard has failed.
    #[error(transparent)]
    Call(CallError),
    /// The [id of the request](crate::typed::Client::call_once) is empty, or has more than 512 bytes.
    #[error("the id of the request has {0} bytes; use 1 to {KEY_BYTES_MAX}")]
    BadId(usize),
    /// The entity has handled a different request with this id.
    #[error("the id was used for a different request; use a new one")]
    IdReused,
    /// The only ready hosts of this kind have another store than the caller's node, or than the hosts that the caller has used.
    #[error(
        "the hosts of `{0}` that this node reaches have another store, so they are taken for another environment; if the \
         store was replaced on purpose, restart this program"
    )]
    OtherStore(&'static str),
}

impl Cause {
    /// For spans, which must not have the text: that may quote a request.
    pub(crate) const fn name(&self) -> &'static str {
        match self {
            Self::BadKey(_) => "bad_key",
            Self::BadRequest(_) => "bad_request",
            Self::BadReply(_) => "bad_reply",
            Self::NoHost(_) => "no_host",
            Self::OtherStore(_) => "other_store",
            Self::NoOwner(_) => "no_owner",
            Self::Overloaded => "overloaded",
            Self::Store(_) => "store",
            Self::Forgotten => "forgotten",
            Self::Failed(_) => "failed",
            Self::Cycle(_) => "cycle",
            Self::Call(CallError::Timeout) => "timeout",
            Self::Call(_) => "call",
            Self::BadId(_) => "bad_id",
            Self::IdReused => "id_reused",
        }
    }
}

/// Why a feed, a scan, a query of [`Tables`](crate::Tables) or an erasure has no result.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum QueryError {
    /// Events after the cursor are past their retention, or the store was replaced or has another number of shards.
    ///
    /// A cursor also expires if it points beyond the end of the feed, or if the store now has a different event in
    /// place of the last one that was read. This detects most restores from a backup, but not all of them.
    /// The events of different shards are compared by their nodes' clocks, so a reader of all keys can miss a restore that loses
    /// only the last moments before its cursor.
    #[error("the cursor has expired, so events would be missed; read the state again, and start a new feed")]
    Expired,
    /// The text is no cursor, or the cursor is that of another kind or key.
    #[error("that is no cursor of this feed")]
    BadCursor,
    /// The key is empty, or has more than 512 bytes.
    #[error("the key has {0} bytes; use 1 to {KEY_BYTES_MAX}")]
    BadKey(usize),
    /// The query could not be served. The text gives the reason, such as no host in reach, a failed store, an
    /// overloaded host, a kind without a store, or that this node is leaving the cluster. Repeat the query once the
    /// cause is gone.
    #[error("{0}")]
    Unavailable(String),
    /// The state or an event of one entity cannot be read or migrated. The text names it.
    #[error("{0}")]
    Entity(String),
}

impl QueryError {
    /// The status with which an HTTP front can answer: 410 for a cursor that has expired, 400 for a bad one or a bad key, 503
    /// if a later query may succeed, and 500 otherwise.
    #[must_use]
    pub const fn http_status(&self) -> u16 {
        match self {
            Self::Expired => 410,
            Self::BadCursor | Self::BadKey(_) => 400,
            Self::Unavailable(_) => 503,
            Self::Entity(_) => 500,
        }
    }
}

impl From<Refusal> for QueryError {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Expired => Self::Expired,
            Refusal::BadCursor => Self::BadCursor,
            Refusal::Unavailable(reason) => Self::Unavailable(reason),
        }
    }
}

/// Why a [wait](crate::typed::Client::wait_until) has no result. The work that it has waited for goes on, and may be done.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WaitError {
    /// The state had not met the condition when it was last read.
    #[error("the entity has not reached the awaited state in time, and may still do so; wait again")]
    TimedOut,
    /// The node that waits leaves the cluster.
    #[error(
        "this node leaves the cluster, and the entity may still reach the awaited state; wait on another node"
    )]
    Leaving,
    /// The key is not valid, no host could read the state before the time was over, or this build cannot read the state.
    #[error("the awaited state cannot be read: {0}")]
    Query(#[from] QueryError),
}

impl WaitError {
    /// The status with which an HTTP front can answer: 400 for a bad key, and otherwise 504, because the outcome is unknown.
    #[must_use]
    pub const fn http_status(&self) -> u16 {
        match self {
            Self::Query(QueryError::BadKey(_)) => 400,
            _ => 504,
        }
    }
}

/// Why a node does not host a kind of entities. It has started nothing for that kind.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum HostError {
    /// The store cannot be opened, and the [time to wait for it](crate::EntitiesBuilder::start_timeout) is over.
    #[error("the store cannot be opened: {0}")]
    Store(#[from] StoreError),
    /// The number of shards is not from 1 to 4,096.
    #[error("{0} shards are not possible; use 1 to 4096")]
    BadShards(u32),
    /// The store has this kind with another number of shards, which cannot be changed.
    #[error("the store has `{kind}` in {stored} shards, and this node was given {given}; use {stored}")]
    OtherShards {
        /// The kind.
        kind: &'static str,
        /// The number in the store.
        stored: u32,
        /// That of the builder.
        given: u32,
    },
    /// Other nodes host this kind with another store, or another number of shards. The text names both.
    ///
    /// If hosts that disagree meet only later, the smaller group gives up its shards and logs the reason.
    #[error("{0}")]
    Disagreement(String),
    /// The node hosts a kind of this name already.
    #[error("this node hosts `{0}` already")]
    AlreadyHosted(&'static str),
    /// The node does not [know the size of its cluster](regatta::ClusterNode::knows_cluster_size).
    #[error(
        "the node does not know the size of its cluster, so each node could take all shards; give the nodes the store as \
         their roster, or set `expect_nodes` to their number"
    )]
    UnknownSize,
    /// The node began to leave before it was ready.
    #[error("the node leaves the cluster")]
    Leaving,
    /// A projection with [`TABLES`](crate::Projection::TABLES) has stood still for the [`start_timeout`](crate::EntitiesBuilder::start_timeout),
    /// and its tables are not up to date. Or the store has one of its tables for another projection. The text names it, and the cause.
    #[error("{0}")]
    Projection(String),
    /// An entity lacks something, such as a store or the function of an effect, or two projections list the same table.
    /// The text says what to change.
    #[error("{0}")]
    Declaration(String),
}
