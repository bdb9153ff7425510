//! Calls to other nodes that wait for a reply.
//!
//! Each call has its own reference. Its reply goes directly to the task that waits, never to a mailbox. So a
//! late reply is dropped, as with OTP's aliases.

use std::sync::Arc;
use std::task::{Poll, Waker};

use regatta_proto::id::{Name, Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::ReplyError;
use rustc_hash::FxHashMap;

use super::foreign;
use super::typed_message::Encoded;
use crate::sync::Mutex;
use crate::sync::atomic::{AtomicUsize, Ordering};

/// The pending calls of one runtime.
#[derive(Default)]
pub(crate) struct PendingCalls {
    calls: Mutex<FxHashMap<Reference, Arc<PendingCall>>>,
    /// The number of calls, readable without the lock.
    len: AtomicUsize,
}

/// How a call to another node ended.
#[derive(Debug)]
pub(crate) enum CallEnd {
    Reply(Encoded),
    /// The server's node could not decode the request, for this cause.
    Refused(String),
    /// The server did not reply.
    ReplyError(ReplyError),
    /// The server ended, or the connection to its node was lost.
    Down(ExitReason),
}

/// One call.
pub(crate) struct PendingCall {
    /// The server, or a pid with serial 0 and the local name on its node.
    to: (Pid, Option<Name>),
    /// The result, once it is there, and the waker of the caller.
    state: Mutex<(Option<CallEnd>, Option<Waker>)>,
}

impl PendingCall {
    #[inline]
    pub(crate) fn poll(&self, waker: &Waker) -> Poll<CallEnd> {
        let mut slot = self.state.lock();
        if let Some(ended) = slot.0.take() {
            return Poll::Ready(ended);
        }
        let before = match &slot.1 {
            Some(mine) if mine.will_wake(waker) => None,
            _ => slot.1.replace(waker.clone()),
        };
        drop(slot);
        drop(before);
        Poll::Pending
    }
}

impl PendingCalls {
    /// The number of pending calls.
    pub(crate) fn len(&self) -> usize {
        self.len.load(Ordering::Relaxed)
    }

    /// Adds a call. Returns `None` if [`CALLS_MAX`] are pending.
    #[inline]
    pub(crate) fn begin(
        &self,
        reference: Reference,
        to: Pid,
        name: Option<&Name>,
    ) -> Option<Arc<PendingCall>> {
        let mut calls = self.calls.lock();
        if calls.len() >= CALLS_MAX {
            return None;
        }
        let slot = Arc::new(PendingCall { to: (to, name.cloned()), state: Mutex::default() });
        calls.insert(reference, Arc::clone(&slot));
        self.len.store(calls.len(), Ordering::Relaxed);
        Some(slot)
    }

    /// Where a pending call went: to a server, or to a local name of another node.
    pub(crate) fn target(&self, reference: Reference) -> Option<(Pid, Option<Name>)> {
        self.calls.lock().get(&reference).map(|call| call.to.clone())
    }

    /// Removes a call. Returns whether it was pending.
    pub(crate) fn forget(&self, reference: Reference) -> bool {
        let mut calls = self.calls.lock();
        let slot = calls.remove(&reference);
        self.len.store(calls.len(), Ordering::Relaxed);
        drop(calls);
        slot.is_some()
    }

    /// Completes a call. Returns the result if no such call is pending.
    #[inline]
    pub(crate) fn end(&self, reference: Reference, ended: CallEnd) -> Result<(), CallEnd> {
        if self.len.load(Ordering::Relaxed) == 0 {
            return Err(ended);
        }
        let mut calls = self.calls.lock();
        let slot = calls.remove(&reference);
        self.len.store(calls.len(), Ordering::Relaxed);
        drop(calls);
        let Some(slot) = slot else { return Err(ended) };
        let mut state = slot.state.lock();
        state.0 = Some(ended);
        let waker = state.1.take();
        drop(state);
        waker.into_iter().for_each(foreign::wake);
        Ok(())
    }
}

/// Maximum number of pending calls in one runtime.
pub(crate) const CALLS_MAX: usize = 1_000_000;
