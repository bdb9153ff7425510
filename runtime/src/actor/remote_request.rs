//! A typed request from another node.

use std::sync::Arc;

use bytes::Bytes;
use regatta_proto::id::{Pid, Reference};
use regatta_proto::signal::{ReplyError, Signal, TargetRef};
use regatta_proto::wire::mark::{Encoding, Mark};

use super::cell::{ENDING, ProcessCell, STOP};
use super::error::SendError;
use super::message_kind::Summary;
use super::monitors;
use super::runtime::Runtime;
use super::typed_message::{Encoded, TypedMessage};
use super::wind_down::Servers;
use crate::sync::atomic::{AtomicU64, Ordering};

/// An encoded request. If it is dropped without a reply, its caller gets an error.
pub(crate) struct RemoteRequest {
    server: Arc<ProcessCell>,
    /// The process that sent it.
    pub(crate) from: Pid,
    /// The reference of the call. 0 for a cast, and after the reply.
    reference: AtomicU64,
    pub(crate) body: Encoded,
    /// Where it is counted. A server can get its global name while it has requests.
    counted_for: Servers,
}

impl RemoteRequest {
    pub(crate) fn new(
        server: Arc<ProcessCell>,
        from: Pid,
        reference: Option<Reference>,
        body: Encoded,
    ) -> Self {
        let reference = AtomicU64::new(reference.map_or(0, Reference::raw));
        let counted_for = Servers::of(&server);
        server.runtime().inner.intake.begin(counted_for);
        Self { server, from, reference, body, counted_for }
    }

    /// Whether the caller waits for a reply.
    pub(crate) fn is_call(&self) -> bool {
        self.reference.load(Ordering::Relaxed) != 0
    }

    /// Whether its caller has neither given up nor lost its connection, as far as this node knows.
    pub(crate) fn is_awaited(&self) -> bool {
        let rt = self.runtime();
        let reference = Reference::from_raw(self.reference.load(Ordering::Relaxed));
        self.is_from_operator()
            || !rt.inner.abandoned.contains(self.from, reference) && rt.node_of(self.from).is_some()
    }

    pub(crate) fn runtime(&self) -> &Runtime {
        self.server.runtime()
    }

    pub(crate) fn server(&self) -> Pid {
        self.server.pid()
    }

    /// Whether the node has made the call for an operator.
    pub(crate) fn is_from_operator(&self) -> bool {
        self.runtime().is_here(self.from)
    }

    /// Sends the reply, and may leave `body` empty. Only the first one counts.
    ///
    /// # Errors
    /// It is too large. The caller was told.
    pub(crate) fn reply(&self, encoding: Option<Encoding>, body: &mut Vec<u8>) -> Result<(), SendError> {
        let Some(reference) = self.take_reference() else { return Ok(()) };
        let sent = match self.runtime().remote() {
            Some(remote) if !self.is_from_operator() => {
                remote.reply(self.server.serial(), self.from, reference, encoding, body)
            }
            _ => self.send(reference, Ok(std::mem::take(body).into()), encoding.map(Mark::Encoding)),
        };

        match sent {
            Err(error @ SendError::TooLarge { .. }) => {
                let _lost = self.send(reference, Err(ReplyError::BadReply), None);
                Err(error)
            }
            // The loss of a connection has ended the call.
            _ => Ok(()),
        }
    }

    /// Tells the caller, if there is one, why the request could not be decoded.
    pub(crate) fn refuse(&self, cause: String) {
        if let Some(reference) = self.take_reference() {
            let _lost = self.send(reference, Err(ReplyError::BadRequest), Some(Mark::Cause(cause)));
        }
    }

    fn take_reference(&self) -> Option<Reference> {
        let reference = self.reference.swap(0, Ordering::Relaxed);
        (reference != 0).then(|| Reference::from_raw(reference))
    }

    fn send(
        &self,
        reference: Reference,
        result: Result<Bytes, ReplyError>,
        mark: Option<Mark>,
    ) -> Result<(), SendError> {
        let rt = self.runtime();
        let reply = Signal::Reply { reference, result };
        if self.is_from_operator() {
            return rt.deliver_typed(self.server(), TargetRef::Serial(0), reply, mark);
        }

        let remote = rt.remote().ok_or(SendError::NoConnection)?;
        match mark {
            Some(Mark::Cause(cause)) => remote.refuse(self.server.serial(), self.from, reference, &cause),
            // Replies with an encoding take the way of `reply`.
            _ => remote.signal(self.server.serial(), self.from, reply),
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
        self.body.bytes.len() as u64
    }

    fn summary(&self) -> Summary<'_> {
        Summary::of_request(self.is_call(), Some(self.from), &self.body.bytes).encoded_as(self.body.encoding)
    }

    fn unanswered(&self, why: ReplyError) {
        let Some(reference) = self.take_reference() else { return };
        // A panic may be about to end the server.
        let server_ends = self.server.has(ENDING | STOP) || std::thread::panicking();
        if why == ReplyError::NoReply && server_ends {
            self.runtime().inner.intake.note_server_ended_in_call();
            self.reply_with_exit_reason(reference);
        } else {
            let _lost = self.send(reference, Err(why), None);
        }
    }
}

impl Drop for RemoteRequest {
    fn drop(&mut self) {
        if self.is_call() {
            self.unanswered(ReplyError::NoReply);
        }
        self.server.runtime().inner.intake.end(self.counted_for);
    }
}
