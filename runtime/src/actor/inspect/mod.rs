//! What operators see of a runtime. Attach looks at processes only through this module, so cells, locks and tables can
//! change without it.
//!
//! Nothing here stops a process: each is read under its own lock, or without any.
//!
//! | File | Its one job |
//! |---|---|
//! | `process` | one process: what it does, its relations and its mailbox |
//! | `ranking` | the first processes by some measure, and messages counted from a moment on |
//! | `tables` | local names and groups |
//! | `traces` | takes the events of a trace |
//! | `deadlocks` | cycles among processes that wait in calls, on any nodes |

mod deadlocks;
mod process;
mod ranking;
mod tables;
mod traces;

pub use deadlocks::{Waiter, deadlocks};
pub use process::Activity;
pub(crate) use process::Observed;
pub use ranking::ProcessOrder;
pub(crate) use ranking::{MessageCounts, Place, Selection};
pub(crate) use traces::TraceBatch;

pub(crate) use super::arrivals::Waiting;
pub use super::message_kind::{CBOR_PREFIX, MessageKind};
pub(crate) use super::trace::{Record, TRACES_MAX, TraceSpec};
pub use super::trace::{TraceStage, TraceState};
