//! Keeps the tables of projections up to date.
//!
//! | File | Its one job |
//! |---|---|
//! | `projector` | the process of one projection: which sets it advances, and when it begins another |
//! | `step` | the statements that bring one set a page further |
//! | `checkpoint_copy` | notices a restore that has left the tables out |
//! | `hosts` | which hosts have the projection, and which of them runs it |
//! | `first_build` | brings a set up to date before its node hosts |
//! | `unused` | drops the sets that no reader uses |
//! | `status` | lag and trouble, for metrics, findings and operators |
//!
//! # Invariants
//! - **A step replaces the stored checkpoint only if that is still the one which it began with.** So it counts once, also if
//!   two hosts are at work, or the outcome of a transaction is unknown.
//! - **A change that no event tells leaves a [mark](crate::outbox::Mark) in the feed.** A set that meets one has a
//!   [defect](crate::outbox::Defect), and is rebuilt.

mod checkpoint_copy;
pub(crate) mod first_build;
pub(crate) mod hosts;
pub(crate) mod projector;
pub(crate) mod status;
pub(crate) mod step;
pub(crate) mod unused;
