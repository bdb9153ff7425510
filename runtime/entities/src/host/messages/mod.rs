//! Hands messages to their receivers. `docs/ARCHITECTURE.md` has the rules for direct messages.
//!
//! A lost hint only delays a message, because the sweep polls the store about once a second.
//!
//! ```text
//!     ┌───────────────────────────── early ─────────────────────────────┐
//!     │            ┌── push ──► operation server of the receiver ───────┤
//!     │            │                                                    ▼
//!  handler ──► committer ── rows ──► store ◄── read ── inboxes ──► receiver ── delete ──► committer
//!                  │                   ▲                ▲   ▲
//!                  │                   └── sweep ── key ┘   │ key
//!                  └── hint ──► query server of the receiver┘
//! ```
//!
//! # Invariants
//! - **A message is inserted by its sender's commit, and deleted by its receiver's.** If one commit is both, it does neither.
//! - **A message is read from the store, or its receiver's commit verifies it there.** So no hint can repeat or reorder it.
//! - **The messages of an entity are not read while it has a delivery**, and a delivery is void outside of the term in which
//!   it was read. So a read never sees a message whose deletion is still to be committed.
//! - **A read begins at the first message of a pair, or behind one that was handled.** A sender's commits follow each other, so
//!   no earlier message of the pair can appear later.

pub(crate) mod direct;
pub(crate) mod inboxes;
pub(crate) mod position;
pub(crate) mod sweep;
