//! A typed request from another node.

use std::sync::Arc;

use bytes::Bytes;
use regatta_proto::id::{Pid, Reference};
use regatta_proto::signal::{ReplyError, Signal};

use super::cell::{ENDING, ProcessCell, STOP};
use super::error::SendError;
use super::message_kind::Summary;
use super::monitors;
use super::typed_message::TypedMessage;
use crate::sync::atomic::{AtomicU64, Ordering};

/// An encoded request. If it is dropped without a reply, its caller gets an error.
pub(crate) struct RemoteRequest {
    server: Arc<ProcessCell>,
    /// The process that sent it.
    pub(crate) from: Pid,
    /// The reference of the call. 0 for a cast, and after the reply.
    reference: AtomicU64,
    pub(crate) body: Bytes,
}

impl RemoteRequest {
    pub(crate) fn new(
        server: Arc<ProcessCell>,
        from: Pid,
        reference: Option<Reference>,
        body: Bytes,
    ) -> Self {
        let reference = AtomicU64::new(reference.map_or(0, Reference::raw));
        server.runtime().inner.intake.begin();
        Self { server, from, reference, body }
    }

    /// Whether the caller waits for a reply.
    pub(crate) fn is_call(&self) -> bool {
        self.reference.load(Ordering::Relaxed) != 0
    }

    /// Sends the reply. Only the first one counts.
    pub(crate) fn reply(&self, result: Result<Bytes, ReplyError>) {
        if let Some(reference) = self.take_reference() {
            self.send(reference, result);
        }
    }

    fn take_reference(&self) -> Option<Reference> {
        let reference = self.reference.swap(0, Ordering::Relaxed);
        (reference != 0).then(|| Reference::from_raw(reference))
    }

    fn send(&self, reference: Reference, result: Result<Bytes, ReplyError>) {
        let (rt, from) = (self.server.runtime(), self.server.serial());
        if rt.is_here(self.from) {
            // The node has made the call for an operator.
            let _late = rt.deliver(self.server.pid(), 0, Signal::Reply { reference, result });
            return;
        }
        let sent = rt.try_signal(from, self.from, Signal::Reply { reference, result });
        if let Err(SendError::TooLarge { .. }) = sent {
            rt.signal(from, self.from, Signal::Reply { reference, result: Err(ReplyError::BadReply) });
        }
    }

    /// Makes the caller get the server's exit reason: as a `Down` of a monitor with the reference of the call.
    fn reply_with_exit_reason(&self, reference: Reference) {
        if !monitors::take_monitor(&self.server, self.from, reference) {
            let reason = self.server.lock().relations().err().cloned();
            if let Some(reason) = reason {
                let down = Signal::Down { reference, reason };
                self.server.runtime().signal(self.server.serial(), self.from, down);
            }
        }
    }
}

impl TypedMessage for RemoteRequest {
    fn bytes(&self) -> u64 {
        self.body.len() as u64
    }

    fn summary(&self) -> Summary<'_> {
        Summary::of_request(self.is_call(), Some(self.from), &self.body)
    }

    fn unanswered(&self, why: ReplyError) {
        let Some(reference) = self.take_reference() else { return };
        // A panic may be about to end the server.
        let server_ends = self.server.has(ENDING | STOP) || std::thread::panicking();
        if why == ReplyError::NoReply && server_ends {
            self.reply_with_exit_reason(reference);
        } else {
            self.send(reference, Err(why));
        }
    }
}

impl Drop for RemoteRequest {
    fn drop(&mut self) {
        self.unanswered(ReplyError::NoReply);
        self.server.runtime().inner.intake.end();
    }
}
