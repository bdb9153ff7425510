//! Sharded, durable entities for [Regatta](regatta): millions of stateful things, each addressed by a key.
//!
//! An [`Entity`] starts on first use, lives on one node, handles one call at a time, and stops when it is idle. With a
//! [store], its state is committed before it replies, and each call takes effect at most once, whatever fails.
//!
//! ```
//! use regatta::{ClusterNode, Identity, Runtime};
//! use regatta_entities::store::Sqlite;
//! use regatta_entities::{Entities, Entity, EntityContext};
//!
//! #[derive(Default, serde::Serialize, serde::Deserialize)]
//! struct Cart {
//!     items: Vec<String>,
//! }
//!
//! impl Entity for Cart {
//!     const KIND: &'static str = "cart";
//!     type Call = String;
//!     type Reply = usize;
//!
//!     async fn call(&mut self, item: String, _: &mut EntityContext<'_>) -> usize {
//!         self.items.push(item);
//!         self.items.len()
//!     }
//! }
//!
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! # let file = folder.path().join("shop.db");
//! let builder = ClusterNode::builder("london", Runtime::new(), &Identity::generate()?);
//! let node = builder.expect_nodes(1).bind("127.0.0.1:0".parse()?)?;
//!
//! let carts = Entities::<Cart>::builder().store(Sqlite::open(file)?).host(&node).await?;
//! assert_eq!(carts.call("alice", "tea".to_owned()).await?, 1);
//! assert_eq!(carts.call("alice", "milk".to_owned()).await?, 2);
//! # Ok(()) }
//! ```
//!
//! With an [outbox](EntitiesBuilder::outbox), a commit can also [send messages](EntityContext::send) to other entities, request
//! an [`Effect`], and add events to a [`Feed`], which a [`Projection`] turns into tables.
//!
//! In the repository, `docs/ENTITIES.md`, `docs/OUTBOX.md` and `docs/PROJECTIONS.md` state the guarantees and the limits.
//!
//! # Cargo features
//!
//! `sqlite`, `postgres` and `simulated` each add a [store]. `postgres-tls` adds TLS and the settings of libpq to the second.
//! `transfer` adds exports and imports, and `command` the program `regatta-store` for them.
//!
//! # For contributors
//!
//! Each row uses only rows below it.
//!
//! | File or folder | Its one job |
//! |---|---|
//! | `transfer` | exports a kind from a store, and imports it |
//! | `builder` | checks the store and the other nodes, and starts to host |
//! | `query` | reads the feed and the states, through any host; reads the tables of projections |
//! | `caller` | finds the shard of a key, and tries again while that is safe |
//! | `host` | the processes that hold shards and run entities |
//! | `operation` | has the owner of a key retry, cancel or erase its work |
//! | `entity`, `error` | what a program implements, and what it is told |
//! | `protocol`, `outbox`, `record` | what nodes say to each other; what is stored of messages and the like, and of one entity |
//! | `store` | where it is stored |
//! | `placement` | from a key to a shard, and from a shard to a node |
//! | `time` | the runtime's clock |

mod builder;
mod caller;
mod entity;
mod error;
mod host;
mod operation;
mod outbox;
mod placement;
mod protocol;
mod query;
mod record;
pub mod store;
mod time;
#[cfg(feature = "transfer")]
pub mod transfer;

pub use builder::EntitiesBuilder;
pub use caller::{Entities, Request};
pub use entity::{
    Effect, EffectAttempt, EffectError, Emits, Entity, EntityContext, Projection, Rate, StoredReply,
    StoredState,
};
pub use error::{Cause, EntityError, HostError, QueryError};
pub use operation::Erased;
pub use outbox::Cursor;
pub use query::{Feed, FeedEvent, ScanPage, Start, Tables, TablesStatus};
