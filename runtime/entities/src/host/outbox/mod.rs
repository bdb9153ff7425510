//! The part of a host that runs its outbox.
//!
//! ```text
//!  handler ── stage ──► committer ── rows ──► store ◄── read ── courier ── delivery ──► receiver ── delete ──► committer
//!                           │                   ▲                ▲   ▲
//!                           │                   └── sweep ── key ┘   │ key
//!                           └── hint ──► clerk of the receiver's node┘
//! ```
//!
//! | File | Its one job |
//! |---|---|
//! | `start` | brings the store to format 2, and starts the helpers |
//! | `stage`, `commit` | turns what a handler has sent into writes; numbers events, and gives hints after the commit |
//! | `courier`, `visit` | reads the messages of entities and hands them over; whose turn it is within one entity |
//! | `sweep` | finds the entities whose hints were lost |
//! | `delivery`, `parked` | handles messages within their receiver; lists, retries and drops those that keep failing |
//! | `effects` | runs effects, and commits their results |
//! | `feed`, `heads`, `projector` | reads events; knows which shards have new ones; applies them to a program's tables |
//! | `once` | calls with an id of their caller |
//! | `janitor` | counts the backlog, and deletes what has expired |
//! | `shared`, `figures` | what all of them share; what they count |
//!
//! # Invariants
//! - **A message is inserted by its sender's commit, and deleted by its receiver's.** Nothing else records it.
//! - **A message is only ever taken from the store.** A hint names its receiver, so no hint can repeat or reorder it.
//! - **The messages of an entity are not read while it has a delivery**, and a delivery is void outside of the term in which
//!   it was read. So a read never sees a message whose deletion is still to be committed.
//! - **A read begins at the first message of a pair, or behind one that was handled.** A sender's commits follow each other, so
//!   no earlier message of the pair can appear later.

mod commit;
mod courier;
mod delivery;
mod effects;
pub(super) mod feed;
mod figures;
mod heads;
mod janitor;
mod once;
mod parked;
mod projector;
mod shared;
mod stage;
mod start;
mod sweep;
mod visit;

pub(super) use commit::{committed, writes_of};
pub(super) use delivery::Delivery;
pub(super) use once::Once;
pub(super) use parked::{Decision, Unpark, list_parked};
pub(super) use shared::Outbox;
pub(crate) use shared::OutboxSettings;
pub(super) use stage::{check_room, check_timer_data, stage};
pub(crate) use start::enable_outbox;
pub(super) use start::spawn_helpers;
