//! Requests to the engine whose outcome a task awaits, by their numbers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_proto::host::{CallError, CallOutcome, ConnectError};
use regatta_proto::id::{NodeId, Reference};
use regatta_proto::limits::Limits;
use regatta_proto::registry::{ConfirmError, FencingToken};
use rustc_hash::FxHashMap;
use tokio::sync::oneshot;

use crate::actor::foreign;

pub(crate) type CallResult = Result<CallOutcome, CallError>;

type Waiters<T> = Mutex<FxHashMap<u64, oneshot::Sender<T>>>;

/// The dials, calls and confirmations of names that are under way.
pub(crate) struct Awaited {
    pub(crate) dials: Waiters<Result<NodeId, ConnectError>>,
    pub(crate) calls: Waiters<CallResult>,
    pub(crate) confirms: Waiters<Result<FencingToken, ConfirmError>>,
    /// Calls whose child is to be linked or monitored.
    pub(crate) relations: Mutex<FxHashMap<u64, Relation>>,
    /// How many calls may be pending at the same time.
    pub(crate) calls_max: usize,
    /// Deadline of a call that sets none. Each page of an attach is one call.
    pub(crate) call_timeout: Duration,
    numbers: AtomicU64,
}

impl Awaited {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self {
            dials: Mutex::default(),
            calls: Mutex::default(),
            confirms: Mutex::default(),
            relations: Mutex::default(),
            calls_max: limits.calls_max,
            call_timeout: limits.call_timeout,
            numbers: AtomicU64::new(1),
        }
    }

    /// A number for a request, never used before.
    pub(crate) fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Ends every wait: a sender that is dropped reports the end.
    pub(crate) fn end_all(&self) {
        let dials = std::mem::take(&mut *self.dials.lock());
        let calls = std::mem::take(&mut *self.calls.lock());
        let confirms = std::mem::take(&mut *self.confirms.lock());
        foreign::discard(dials);
        foreign::discard(calls);
        foreign::discard(confirms);
    }
}

/// How a caller will be related to its child.
pub(crate) struct Relation {
    pub(crate) caller: u64,
    pub(crate) link: bool,
    pub(crate) monitor: Option<Reference>,
}
