//! The events of a run, the logs of its nodes, and the checkers that read all events after the run.
//!
//! The module `history` of `regatta-harness` says what each checker demands.

mod answers;
mod archive;
mod built_in;
mod checker;
mod delivery;
mod downs;
mod entities;
mod event;
mod failure;
mod finished;
mod frames;
mod jepsen;
mod linearizable;
mod logs;
mod masked;
mod names;
mod operations;
mod order;
pub mod panics;
mod recorder;
mod register;
mod rules;
mod spawners;
mod tail;
pub mod testing;

pub use answers::{ANSWERS_AGAIN, OPERATIONS_OF, calm_since_ns, is_about_answers, outcomes, unanswered};
pub use archive::{Archive, ClientHistory, OPERATIONS_KEPT};
pub use built_in::Subject;
pub(crate) use built_in::{built_in, built_in_rules};
pub use checker::{Checker, History};
pub(crate) use entities::TimedNote;
pub use entities::{Cause, EntityEvent, EntityHistory, EventOutcome};
pub use event::{
    Event, EventKind, MessageEvent, RegisterOperation, SERVICE_FAILED, STATE_ENTERED, STATE_LEFT,
};
pub use failure::ServiceFailure;
pub use finished::{BEGUN, DONE, FINISHED, check as check_finished};
pub(crate) use jepsen::PrintedOperations;
pub(crate) use linearizable::ClientEvent;
pub use linearizable::Linearizability;
pub(crate) use logs::{Entered, PRINTED, current_node, enter, enter_for_good, subscriber};
pub use logs::{Logs, line_time, logged_by, said_by_service};
pub use masked::masked;
pub use operations::{CALL, ClientLog, End, Operation, Shows, client_logs};
pub use recorder::{Digest, EVENTS_KEPT, EVENTS_MAX, Recorder};
pub use register::LINEARIZABLE;
pub(crate) use register::checker as register_checker;
pub use rules::{AppliedFault, FinishedRun, LostPacket, Rules, Violation};
pub(crate) use spawners::Spawners;
pub use tail::Tail;
