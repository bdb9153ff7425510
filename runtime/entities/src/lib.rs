//! Sharded, durable entities for [Regatta](regatta): millions of stateful things, each addressed by a key.
//!
//! An entity starts on first use, lives on one node, handles one request at a time, and stops when it is idle. Its state is committed to
//! a [store] before it replies, and each call takes effect at most once, whatever fails. The same commit can send messages to other
//! entities, request an [`Effect`], and add events to a [`Feed`], which a [`Projection`] turns into tables.
//!
//! **Begin with the module [`typed`]**, which has an example.
//!
//! In the repository, `docs/ENTITIES.md`, `docs/OUTBOX.md` and `docs/PROJECTIONS.md` state the guarantees and the limits.
//! `docs/STORES.md` says how to run the database.
//! `docs/PATTERNS.md` shows work that spans entities, and `docs/VERSIONS.md` how to change their types.
//!
//! # Cargo features
//!
//! `sqlite`, `postgres` and `simulated` each add a [store].
//! `axum` adds the module `http`, for an HTTP front. `json` and `uuid` let SQL bind such values.
//! `transfer` adds exports and imports, and `command` the program `regatta-store` for them.
//!
//! # For contributors
//!
//! No row uses a row above it, except that `operation::client` builds on `caller` and `host`, and `placement` names
//! `StoreId`.
//!
//! | File or folder | Its one job |
//! |---|---|
//! | `transfer` | exports a kind from a store, and imports it |
//! | `http` | errors, idempotency keys and feeds for axum |
//! | `typed` | a service of several kinds, its client, and an entity in a unit test |
//! | `builder` | checks the store and the other nodes, and starts to host |
//! | `query` | reads the feed and the states, through any host; reads the tables of projections |
//! | `caller` | finds the shard of a key, and tries again while that is safe |
//! | `routes` | finds the owner of a shard for a caller |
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
#[cfg(feature = "axum")]
pub mod http;
mod operation;
mod outbox;
mod placement;
mod protocol;
mod query;
mod record;
mod routes;
pub mod store;
mod time;
#[cfg(feature = "transfer")]
pub mod transfer;
pub mod typed;

pub use builder::EntitiesBuilder;
pub use caller::Entities;
pub use entity::{Effect, EffectAttempt, EffectError, Projection, Rate, StoredState};
pub use error::{Cause, EntityError, HostError, QueryError, WaitError};
pub use operation::Erased;
pub use outbox::Cursor;
pub use query::{Feed, FeedEvent, ScanPage, Start, Tables, TablesStatus};
