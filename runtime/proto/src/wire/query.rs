//! Queries and their replies. The engine authorises a query by its kind; only the host reads its body.

use prost::{Enumeration, Message, Oneof};
use serde::{Deserialize, Serialize};

/// A query to a node, on its own stream.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
pub struct Query {
    /// The version of the bodies.
    #[prost(uint32, tag = "1")]
    pub version: u32,
    /// What is asked.
    #[prost(enumeration = "QueryKind", tag = "2")]
    pub kind: i32,
    /// The request of that kind.
    #[prost(bytes = "vec", tag = "3")]
    pub body: Vec<u8>,
    /// Whether the answer may contain the payloads of messages. That needs an additional right.
    #[prost(bool, tag = "4")]
    pub payloads: bool,
}

/// The kinds of queries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum QueryKind {
    /// A kind of a later version.
    Unknown = 0,
    /// The node's identity and counters.
    Status = 1,
    /// Its processes.
    List = 2,
    /// One process and its mailbox.
    Inspect = 3,
    /// Its members and connections.
    Peers = 4,
    /// Its names, groups or factories.
    Entries = 5,
    /// Its supervision trees.
    Tree = 6,
    /// Starts a trace.
    Trace = 7,
    /// Reads or ends a trace.
    TraceRead = 8,
    /// Changes something on the node.
    Operate = 9,
}

/// The reply to a query.
#[derive(Clone, PartialEq, Message)]
pub struct QueryReply {
    /// The reply; `None` if its kind is unknown.
    #[prost(oneof = "QueryReplyKind", tags = "1, 2, 3")]
    pub kind: Option<QueryReplyKind>,
}

/// The kinds of replies.
#[derive(Clone, PartialEq, Oneof)]
pub enum QueryReplyKind {
    /// The query was carried out.
    #[prost(message, tag = "1")]
    Answer(QueryAnswer),
    /// The node could not carry it out, for this reason.
    #[prost(string, tag = "2")]
    Refused(String),
    /// The node's ACL does not allow the query.
    #[prost(message, tag = "3")]
    Denied(QueryDenied),
}

/// The result of a query.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
pub struct QueryAnswer {
    /// The reply that belongs to the query's kind.
    #[prost(bytes = "vec", tag = "1")]
    pub body: Vec<u8>,
    /// How long the node worked on it, without waits, in nanoseconds.
    #[prost(uint64, tag = "2")]
    pub cost_ns: u64,
}

/// Why a query is not allowed.
#[derive(Clone, PartialEq, Message)]
pub struct QueryDenied {
    /// Whether the sender has the right, but has exceeded a limit.
    #[prost(bool, tag = "1")]
    pub limited: bool,
}
