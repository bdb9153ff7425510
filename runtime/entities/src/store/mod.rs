//! Where entities keep their state.
//!
//! | Store | Cargo feature | For |
//! |---|---|---|
//! | `Sqlite` | `sqlite` | the nodes of one machine, which share one file |
//! | `Postgres` | `postgres` | nodes on several machines |
//! | `Simulated` | `simulated` | scenarios in `sim`, with faults |
//!
//! Leases choose the owner of a shard, and the [`Store`] makes that safe: each new owner raises the shard's [`Epoch`], and
//! the store refuses commits under an earlier one.
//!
//! Messages, effects and the feed also need an [`OutboxStore`], and projections an [`SqlStore`]. A [`JointStore`] makes
//! commits and messages cheaper. With a [`RosterStore`], the nodes can meet in the store too: pass a [`SharedStore`] to
//! [`roster`](regatta::cluster::ClusterNodeBuilder::roster). The three stores are all of these.
//!
//! To support another database, implement [`Store`] and [`OutboxStore`], and [`SqlStore`] for projections. Without the optional
//! [`JointStore`] and [`Store::timers`], each kind commits and polls by itself, and no message is direct. To test your store, copy
//! `stores.rs`, `outbox/contract.rs` and `outbox/joint.rs` from `runtime/entities/tests/entities` in the repository.

#[cfg(any(feature = "postgres", feature = "sqlite"))]
mod checkpoints;
mod contract;
pub(crate) mod counted;
pub(crate) mod erased;
mod joint;
mod outbox;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(all(feature = "simulated", feature = "sqlite"))]
mod replay;
pub(crate) mod roster;
mod shared;
#[cfg(feature = "simulated")]
mod simulated;
mod sql;
#[cfg(feature = "sqlite")]
mod sqlite;
mod upsert;
mod values;

pub(crate) use contract::Scope;
pub use contract::{Change, Commit, Epoch, Opened, Store, StoreError, StoreId, Timer};
pub use joint::{Condition, JointCommit, JointStore, Part, Sharing, Verdict};
pub use outbox::{OutboxStore, Row, Span, StoreFuture, Table, Write};
#[cfg(feature = "postgres")]
pub use postgres::Postgres;
#[cfg(all(feature = "postgres", feature = "simulated", feature = "sqlite"))]
pub use replay::difference::Difference;
#[cfg(all(feature = "simulated", feature = "sqlite"))]
pub use replay::recording::{Recording, RecordingError};
pub use roster::{RosterStore, StoreMode, use_majorities, use_roster};
pub use shared::SharedStore;
#[cfg(feature = "simulated")]
pub use simulated::Simulated;
pub use sql::{Sql, SqlRow, SqlStore};
#[cfg(feature = "sqlite")]
pub use sqlite::Sqlite;
pub use upsert::Upsert;
#[cfg(feature = "json")]
pub use values::json::Json;
pub use values::value::SqlValue;
