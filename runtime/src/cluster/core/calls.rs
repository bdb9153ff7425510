//! Calls between nodes, which the engine ends: spawns and acknowledged messages. Also what ends with a connection.

use std::sync::Arc;

use bytes::Bytes;
use regatta_proto::connection::flow::Flow;
use regatta_proto::host::{CallError, CallOutcome, PeerConnectionId};
use regatta_proto::id::Pid;
use regatta_proto::limits::NEVER;
use regatta_proto::signal::{Delivery, TargetRef};
use regatta_proto::spawn::{SpawnRefusal, SpawnRequest};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use super::shared::Core;
use crate::actor::{AckError, SendError};
use crate::cluster::state::awaited::{CallResult, Relation};
use crate::cluster::state::outbox::Outbox;

impl Core {
    /// Sends a message and waits for the acknowledgement until `deadline`, which includes the wait for room
    /// in the queue.
    pub(crate) async fn acked(
        &self,
        from: u64,
        outbox: &Arc<Outbox>,
        to: TargetRef<'_>,
        body: Bytes,
        deadline: Instant,
    ) -> Result<(), AckError> {
        let room_by = if planted!(AckedPastDeadline) { Instant::now() + NEVER } else { deadline };
        if timeout_at(room_by, outbox.admitted(Flow::Ordered(from), body.len())).await.is_err() {
            return Err(SendError::Busy.into());
        }
        let call = self.awaited.number();
        let outcome = self.begin_call(call).map_err(not_acked)?;
        self.trace_message(outbox, from, to, &body);
        let left = deadline.saturating_duration_since(Instant::now());
        if let Err(error) =
            self.push(outbox, |outgoing| outgoing.message_with_ack(from, to, body, call, left))
        {
            self.call_ended(call, Err(CallError::NotSent));
            return Err(error.into());
        }
        match outcome.await.unwrap_or(Err(CallError::ConnectionLost)).map_err(not_acked)? {
            CallOutcome::Delivery(Delivery::Delivered) => Ok(()),
            CallOutcome::Delivery(Delivery::NoProc) => Err(SendError::NoProc.into()),
            CallOutcome::Delivery(Delivery::MailboxFull) => Err(SendError::MailboxFull.into()),
            CallOutcome::Delivery(Delivery::Denied) => Err(SendError::Denied.into()),
            // The peer acknowledged something else: nothing is known about this message.
            _ => Err(AckError::ConnectionLost),
        }
    }

    /// Registers a pending call. Returns the receiver of its outcome.
    ///
    /// # Errors
    /// [`CallError::TooMany`] if too many calls are pending, [`CallError::NotSent`] if the node has shut
    /// down.
    pub(crate) fn begin_call(&self, call: u64) -> Result<oneshot::Receiver<CallResult>, CallError> {
        let (done, outcome) = oneshot::channel();
        {
            let mut calls = self.awaited.calls.lock();
            if calls.len() >= self.awaited.calls_max {
                return Err(CallError::TooMany);
            }
            calls.insert(call, done);
        }
        // Checked after the insertion: when the loop ends, it sets this first and then fails the calls that
        // it finds.
        if self.is_over() {
            self.awaited.calls.lock().remove(&call);
            return Err(CallError::NotSent);
        }
        Ok(outcome)
    }

    /// A call has ended. Links and monitors a new child before anything else from it is delivered, because
    /// its exit may be the next frame. If the caller has ended, the child is notified.
    pub(crate) fn call_ended(&self, call: u64, result: CallResult) {
        let relation = self.awaited.relations.lock().remove(&call);
        if let (Some(Relation { caller, link, monitor }), Ok(CallOutcome::Spawned(Ok(child)))) =
            (relation, &result)
        {
            self.runtime.adopt_remote(caller, *child, link, monitor);
        }
        if let Some(caller) = self.awaited.calls.lock().remove(&call) {
            // Fails if the caller has stopped waiting.
            let _ = caller.send(result);
        }
    }

    /// Queues the reply to a peer's spawn. Returns `false` if the connection has ended.
    pub(crate) fn reply_to_spawn(
        &self,
        connection: PeerConnectionId,
        caller: Pid,
        request: &SpawnRequest,
        started: Result<Pid, SpawnRefusal>,
    ) -> bool {
        let Some(peer) = self.peers.by_connection(connection) else { return false };
        let (child, result) = (started.as_ref().map_or(0, |child| child.serial()), started.map(drop));
        self.answer(&peer, |outgoing| Ok(outgoing.spawn_reply(child, caller, request, &result))).is_ok()
    }

    /// Kills the children that are bound to a connection.
    pub(crate) fn kill_bound(&self, connection: PeerConnectionId) {
        let bound = self.children.lock().bound_to(connection);
        for serial in bound {
            self.runtime.kill(Pid::new(self.id.incarnation, serial));
        }
    }

    /// Drops what the node keeps for a connection that has ended.
    pub(crate) fn detach(&self, connection: PeerConnectionId) {
        self.runtime.end_traces(connection.generation, None);
        self.attach.windows.lock().retain(|window| window.owner != connection.generation);
    }
}

/// Why a message was not acknowledged, by how its call ended.
fn not_acked(error: CallError) -> AckError {
    match error {
        CallError::NotSent => SendError::NoConnection.into(),
        CallError::TooMany => SendError::Busy.into(),
        CallError::Timeout => AckError::Timeout,
        CallError::ConnectionLost | CallError::Refused(_) => AckError::ConnectionLost,
    }
}
