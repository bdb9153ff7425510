//! The processes of a node that hosts one kind of entities.
//!
//! ```text
//!  balancer ── starts and ends ──► shard ── job ──► activation ── outcome ──► committer ── reply ──► caller
//!                                    ▲                   │ load                   │ commit    └ events ──► announcer
//!  alarm, inboxes ── what is due ────┘                   ▼                        ▼
//!                                                                 store
//! ```
//!
//! No row uses a row above it, except to send to that row's servers or hand it messages. There are two exceptions:
//! `upkeep` uses the `Editor` of `operator`, and `outbox`, `health` and `siblings` hold values of the types of `terms`.
//!
//! | Folder | Its one job |
//! |---|---|
//! | `ownership` | starts a host, and decides which shards it owns |
//! | `operator` | what an operator sees of a host, and can do to it |
//! | `upkeep` | keeps the tables of the outbox within their bounds |
//! | `projections` | keeps the tables of projections up to date |
//! | `queries` | reads the feed and the states, for any node or client |
//! | `peers` | what the hosts of a kind ask each other |
//! | `messages`, `effects` | hands messages to their receivers; runs effects |
//! | `shards` | the server of one shard |
//! | `handlers`, `commits` | runs the handlers of one entity; commits their outcomes in batches |
//! | `alarm` | wakes entities when their timers are due |
//! | `store_wait` | waits at the start until the store and the node can be used |
//! | `terms` | an open shard, and the jobs on their way through it |
//! | `outbox` | reads the rows of the outbox, and holds the hints about them |
//! | `health` | what is wrong with the host, and what it counts |
//! | `siblings` | what the kinds of a node share if they share a store |
//! | `state`, `settings` | the `Host`, through which every process reaches the rows above; what its builder has set |
//!
//! Operators and access control lists know some processes by these released names:
//!
//! | Label | Code |
//! |---|---|
//! | `keeper` | `ownership::balancer` |
//! | `steward`, `clerk` | `peers::peer_server`, `queries::query_server` |
//! | `courier`, `janitor` | `messages::inboxes`, `upkeep` |
//!
//! # Invariants
//! - **A term is one epoch of one shard.** Its entities load after the claim, and end with it.
//! - **No reply leaves before the store has accepted its term's epoch**, after the handler ran. So an entity can run ahead of
//!   its commits: if one fails, the term ends, and nothing that it has computed is used.
//! - **A term has at most one commit under way.** One whose outcome is unknown ends the term, and the next claim fences it off.
//! - **An entity with a job is not stopped** within its term, so a load never misses a change that is still to be committed.
//! - **Nothing is committed of an entity whose change the store has refused, or that is void.** It starts again from the store.

mod alarm;
mod commits;
mod effects;
mod handlers;
mod health;
mod messages;
mod operator;
mod outbox;
mod ownership;
mod peers;
mod projections;
mod queries;
mod settings;
mod shards;
mod siblings;
mod state;
mod store_wait;
mod terms;
mod upkeep;

pub(crate) use handlers::activation::{Activate, activate};
pub(crate) use operator::server::OperationServer;
pub(crate) use ownership::settled::wait_for_shards;
pub(crate) use ownership::start::Prepared;
pub(crate) use peers::cycles;
pub(crate) use queries::query_server::QueryServer;
pub(crate) use settings::{OutboxSettings, Settings};
pub(crate) use shards::shard::Shard;
pub(crate) use state::Host;
pub(crate) use store_wait::{wait_for_node, wait_for_store};
pub(crate) use terms::goodbyes::Goodbyes;
pub(crate) use terms::job::ActiveEntity;
pub(crate) use terms::waiters::HANDLING;
