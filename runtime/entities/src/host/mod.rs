//! The processes of a node that hosts one kind of entities.
//!
//! ```text
//!  keeper ── starts and ends ──► shard ── job ──► activation ── outcome ──► committer ── reply ──► caller
//!                                  ▲                   │ load                   │ commit    └ events ──► announcer
//!  alarm ── keys that are due ─────┘                   ▼                        ▼
//!                                                               store
//! ```
//!
//! | File | Its one job |
//! |---|---|
//! | `keeper`, `shedding` | which shards this node asks for, and gives up; when it does the latter |
//! | `alarm` | wakes the entities whose timers are due |
//! | `shard`, `opener` | holds a confirmed name, and starts and stops entities; gets the name and the epoch |
//! | `activation`, `live`, `failure` | the process of one entity; one step of its state; why one is undone |
//! | `stuck`, `cycles` | reports and ends handlers that take too long; finds handlers that wait for each other |
//! | `committer`, `backlog` | commits the outcomes of all shards in batches, and then replies and publishes; which come next |
//! | `steward` | answers other hosts |
//! | `clerk`, `scan` | takes hints and answers queries; a page of states |
//! | `outbox` | messages, effects, the feed and projections |
//! | `reach`, `blocked` | gives shards up when the node alone lacks the store; and when its workers are blocked |
//! | `desk`, `usage` | answers operators; the hot and the slow keys |
//! | `job` | a request on its way, and the entity and the term that it belongs to |
//! | `shared`, `figures`, `concerns` | what all of them share; what they count; what is wrong |
//!
//! # Invariants
//! - **A term is one epoch of one shard.** Its entities load after the claim, and end with it.
//! - **No reply leaves before the store has accepted its term's epoch**, after the handler ran. So an entity can run ahead of
//!   its commits: if one fails, the term ends, and nothing that it has computed is used.
//! - **A term has at most one commit under way.** One whose outcome is unknown ends the term, and the next claim fences it off.
//! - **An entity with a job is not stopped** within its term, so a load never misses a change that is still to be committed.
//! - **Nothing is committed of an entity whose change the store has refused.** It is spoiled, and starts again from the store.

mod activation;
mod alarm;
mod backlog;
mod blocked;
mod clerk;
mod committer;
mod concerns;
pub(crate) mod cycles;
mod desk;
mod failure;
mod figures;
mod job;
mod keeper;
mod live;
mod opener;
mod outbox;
mod reach;
mod scan;
mod shard;
mod shared;
mod shedding;
mod spans;
mod steward;
mod stuck;
mod usage;

pub(crate) use activation::activate;
pub(crate) use clerk::Clerk;
pub(crate) use keeper::start;
pub(crate) use outbox::{OutboxSettings, enable_outbox};
pub(crate) use reach::wait_for_store;
pub(crate) use shard::Shard;
pub(crate) use shared::Settings;
