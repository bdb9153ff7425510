//! Inspects, traces and operates running nodes. `regatta attach` is built on this module.
//!
//! An [`Attach`] sends a [`Request`] to a node and gets an [`Answer`]. The node sorts and filters, and sends one page.
//!
//! `ClusterNode::remote_pids` and `remote_processes` fetch their lists in pages, each with a deadline of
//! `Limits::call_timeout`. A process that exists during the whole listing appears exactly once.
//!
//! ```
//! use regatta::attach::{ListProcesses, ProcessOrder};
//! use regatta::{ClusterClient, ClusterNode, Identity, Runtime};
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let identity = Identity::generate()?;
//! # let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &identity)?;
//! # let stuck = london.runtime().spawn(|_| std::future::pending::<()>()).pid();
//! # london.runtime().try_send(stuck, "unread")?;
//! let attach = ClusterClient::connect([london.local_addr()?], &identity).await?.attach();
//! let longest = ListProcesses { order: ProcessOrder::Mailbox.into(), max: 10, ..Default::default() };
//! let answer = attach.ask("london", &longest).await?;
//! assert_eq!(answer.reply.processes[0].mailbox, 1);
//! println!("that cost the node {:?}", answer.cost);
//! # Ok(())
//! # }
//! ```
//!
//! Requests and replies are protobuf messages. Texts in replies come from other programs: escape them before you print them.

// | File | Its one job |
// |---|---|
// | `client`, `error` | sends requests, and why that fails |
// | `request` | what all requests share |
// | `node`, `names`, `process`, `trace`, `operation`, `entity` | the requests and their replies |
// | `pages` | joins the pages of a list |
// | `words` | the values that replies carry as text |
// | `local` | the nodes of the current user on this machine |
//
// The answering side is in `cluster/attach`.

mod client;
mod entity;
mod error;
mod local;
mod names;
mod node;
mod operation;
mod pages;
mod process;
mod request;
mod trace;
mod words;

pub use client::{Answer, Attach};
pub use entity::{
    EntityAction, EntityReport, EntityTimer, EntityView, InspectEntities, KeyUsage, OperateEntity,
    ParkedMessage, ProjectionReport, WaitingWork, WorkFilter, WorkState, WorkType,
};
pub use error::AttachError;
pub use local::{Listing, LocalNode, state_dir};
pub use names::{DigestNames, ListNames, NAME_BUCKETS, NameDigests};
pub use node::{
    Concern, Connection, Counter, Entry, EntryPage, EntryTable, GetHealth, GetStatus, Health, ListEntries,
    ListPeers, LostVoters, Peer, PeerPage, Status,
};
pub use operation::{Action, Forget, JsonCall, Operate, Operated};
pub use pages::{Paged, Pages};
pub use process::{
    Inspect, Inspection, ListProcesses, ListTree, MailboxEntry, PendingCall, Process, ProcessPage, Rank,
    TreePage, TreeRow,
};
pub use request::{ProcessId, Request, Target, VERSION};
pub use trace::{ReadTrace, StartTrace, TRACE_DURATION_MAX, TRACE_MESSAGES_MAX, TraceEvent, TracePage};
pub use words::{Dropped, TreeState};

pub use crate::actor::inspect::{
    Activity, MessageKind, ProcessOrder, TraceStage, TraceState, Waiter, deadlocks,
};

// For Regatta's own crates, which carry requests, answer those about entities, and show payloads.
#[doc(hidden)]
pub use {
    crate::actor::inspect::CBOR_PREFIX,
    client::{Exchange, Transport},
    entity::{DeskAnswer, EntityDesk},
    regatta_proto::wire::query::{Query, QueryAnswer, QueryKind},
};
