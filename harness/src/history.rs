//! The events of a run, the logs of its nodes, and the checkers that read all events after the run.
//!
//! | Checker | What must hold |
//! |---|---|
//! | `order` | messages from one sender to one receiver arrive in order |
//! | `delivery` | each message was sent, and arrives at most once and unchanged |
//! | `down-once` | each monitor fires at most once, and does fire when the process has ended |
//! | `names` | at the end, connected nodes agree on the owner of each global name, and the owner's node runs |
//! | `linearizable` | the operations on a register are linearizable |
//! | `jepsen` | the operations that programs print fit their model |
//! | `no-panic` | no process panics |
//!
//! A run is invalid if a checker cannot judge it: the history has more than 200,000 events (2 million operations for a
//! checker of clients), `order` or `delivery` meets
//! a load, `answered` stands beside a checker of something other than linearizability, a fault is in force when
//! `answers-again` is judged, or a check of linearizability reaches no verdict.
//!
//! It is also invalid if a checker could not have failed, such as `finished` in a history without work. A file that
//! tolerates `missing-evidence` gets a warning instead.

#[doc(inline)]
pub use regatta_node::history::{
    AppliedFault, Checker, Event, EventKind, FinishedRun, History, LostPacket, MessageEvent,
    RegisterOperation, Violation,
};
