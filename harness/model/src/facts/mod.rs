//! The trace, indexed: nodes, processes and operations with their times, and what follows from the faults.
//!
//! The trace shows an effect a little after it happened, and shows an arrival only if a process was idle. So the facts answer with
//! bounds: by when a signal has certainly arrived, by when a process has certainly read its mailbox. Each bound errs on the
//! side of the runtime: a rule that uses it can miss a bug, but does not invent one.

mod bounds;
mod index;
mod network;
mod node;
mod operation;
mod process;
mod time;

pub(crate) use index::Facts;
pub(crate) use node::Node;
pub(crate) use operation::Op;
pub(crate) use process::Process;
pub(crate) use time::{MOMENT, MS, NEVER, SECOND, Span, TIMER_SLACK, Time, shown};
