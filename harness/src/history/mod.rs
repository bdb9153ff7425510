//! The events of a run, the logs of its nodes, and the checkers that read all events after the run.
//!
//! | Checker | What must hold |
//! |---|---|
//! | `order` | messages from one sender to one receiver arrive in order |
//! | `delivery` | each message was sent, and arrives at most once and unchanged |
//! | `down-once` | each monitor fires at most once, and does fire when the process has ended |
//! | `names` | at the end, connected nodes agree on the owner of each global name, and the owner's node runs |
//! | `linearizable` | the operations on a register are linearizable |
//! | `jepsen` | the operations that programs print are linearizable |
//! | `no-panic` | no process panics |
//!
//! A run is invalid if a checker cannot judge it: the history has more than 200,000 events, `order` or `delivery` meets
//! a load, `answered` stands beside a checker of something other than linearizability, a fault is in force when
//! `answers-again` is judged, or a check of linearizability reaches no verdict.
//!
//! `order`, `delivery`, `down-once`, `names` and `finished` pass if the history has none of their events. The report
//! then has a note.

mod answers;
mod built_in;
mod checker;
mod delivery;
mod downs;
mod entities;
mod event;
mod finished;
mod jepsen;
mod linearizable;
mod logs;
mod masked;
mod names;
mod order;
pub(crate) mod panics;
mod recorder;
mod register;
mod rules;
mod spawners;
#[cfg(test)]
pub(crate) mod testing;

pub(crate) use answers::{ANSWERS_AGAIN, OPERATIONS_OF, is_about_answers, outcomes, unanswered};
pub(crate) use built_in::{Subject, built_in, built_in_rules};
pub use checker::{Checker, History};
pub(crate) use entities::{Cause, EntityEvent, EntityHistory, EventOutcome, TimedNote};
pub use event::{Event, EventKind, MessageEvent, RegisterOperation};
pub(crate) use event::{SERVICE_FAILED, STATE_ENTERED, STATE_LEFT};
pub(crate) use finished::{BEGUN, DONE, FINISHED, check as check_finished};
pub(crate) use jepsen::PrintedOperations;
pub(crate) use linearizable::{ClientEvent, Linearizability, Progress};
pub(crate) use logs::{Entered, Logs, PRINTED, current_node, enter, enter_for_good, line_time, subscriber};
pub(crate) use masked::masked;
pub(crate) use panics::NO_PANIC;
pub(crate) use recorder::{Digest, EVENTS_MAX, Recorder};
pub(crate) use register::{LINEARIZABLE, checker as register_checker};
pub(crate) use rules::Rules;
pub use rules::{AppliedFault, FinishedRun, LostPacket, Violation};
pub(crate) use spawners::Spawners;
