//! Runs effects.
//!
//! | File | Its one job |
//! |---|---|
//! | `runner` | the process of one effect type: reads rows, and starts attempts |
//! | `queues` | which rows it reads next, and whose turn it is |
//! | `attempt` | one attempt, up to the commit of its outcome |
//! | `rate` | spaces the attempts of a type in the whole cluster |
//!
//! # Invariants
//! - **A commit replaces the row of an effect**: by its result as a message, or by its next attempt.
//! - **A row counts as known until no read can see it any more.** Otherwise it could run again, and have two results.
//! - **An attempt is listed in its term from its start to its commit.** An operator who cancels it takes it off the list, and its
//!   outcome is then dropped.

pub(crate) mod attempt;
pub(crate) mod queues;
pub(crate) mod rate;
pub(crate) mod runner;
