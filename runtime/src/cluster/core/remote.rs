//! Passes signals of this runtime's processes to the right peer's queue.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use regatta_proto::connection::flow::Flow;
use regatta_proto::connection::outgoing::GroupMessage;
use regatta_proto::id::{Incarnation, Name, NodeName, Pid, Reference};
use regatta_proto::limits::{LONG_ANSWERS_BYTES_MAX, NEVER};
use regatta_proto::signal::{ReplyError, Signal, TargetRef};
use regatta_proto::wire::mark::Encoding;
use tokio::time::{Instant, timeout_at};

use super::body::Lent;
use super::shared::Core;
use crate::actor::message_kind::{MessageKind, Summary};
use crate::actor::{AckFuture, DeliveryMode, HolderFuture, Remote, RequestHead, SendError, foreign};
use crate::cluster::state::concerns::Concern;
use crate::cluster::state::life::Stage;

/// The node as the actor core sees it. The node owns the runtime, so this reference back is weak.
pub(crate) struct RemoteNodes {
    pub(crate) node: Weak<Core>,
    /// Does [`Remote::register_server`]. Names lie above this module.
    pub(crate) register_server: fn(Weak<Core>, Name, Pid) -> HolderFuture,
}

impl RemoteNodes {
    fn core(&self) -> Result<Arc<Core>, SendError> {
        self.node.upgrade().ok_or(SendError::NoConnection)
    }
}

impl Remote for RemoteNodes {
    fn signal(&self, from: u64, to: Pid, mut signal: Signal) -> Result<(), SendError> {
        let core = self.core()?;
        // Only messages wait for a dial or for room. Links, monitors and exits get through or fail at once.
        let is_message = matches!(signal, Signal::Message(_));
        let outbox =
            if is_message { core.outbox_to(to.incarnation())? } else { core.peers.find(to.incarnation())? };
        if let Signal::Message(body) = &signal
            && !outbox.admit(Flow::Ordered(from), body.len())
        {
            return Err(SendError::Busy);
        }
        if core.runtime.is_tracing()
            && let Some(summary) = Summary::of_signal(&signal)
        {
            core.trace_signal(&outbox, from, TargetRef::Serial(to.serial()), &summary, true);
        }
        if signal.is_answer() {
            if outbox.budget.answer_bytes() > LONG_ANSWERS_BYTES_MAX {
                signal.shorten();
            }
            // A supervisor must not take this exit for a failure of its child.
            if matches!(signal, Signal::LinkExit(_)) && core.is_stopping() {
                core.answer(&outbox, |outgoing| Ok(outgoing.leaving(from)))?;
            }
            return core.answer(&outbox, |outgoing| outgoing.signal(from, to, signal));
        }
        core.push(&outbox, |outgoing| outgoing.signal(from, to, signal))
    }

    fn request(&self, head: &RequestHead<'_>, body: &mut Vec<u8>) -> Result<(), SendError> {
        let RequestHead { from, to, name, reference, encoding, cause } = *head;
        let core = self.core()?;
        let outbox = core.outbox_to(to.incarnation())?;
        if !outbox.admit(Flow::Ordered(from), body.len()) {
            return Err(SendError::Busy);
        }

        let target = name.map_or(TargetRef::Serial(to.serial()), |name| TargetRef::Name(name.as_str()));
        if core.runtime.is_tracing() {
            let summary = Summary::of_request(reference.is_some(), None, body).encoded_as(encoding);
            core.trace_signal(&outbox, from, target, &summary, true);
        }
        core.push(&outbox, |outgoing| {
            // The context is added only now, because a request that was not admitted is offered again.
            let encoding = cause.map_or(encoding, |cause| outgoing.add_context(cause, encoding, body));
            outgoing.request(encoding, from, target, to.incarnation(), reference, Lent(body))
        })
    }

    fn reply(
        &self,
        from: u64,
        to: Pid,
        reference: Reference,
        encoding: Option<Encoding>,
        body: &mut Vec<u8>,
    ) -> Result<(), SendError> {
        let core = self.core()?;
        let outbox = core.peers.find(to.incarnation())?;

        if core.runtime.is_tracing() {
            let summary = Summary::new(MessageKind::Reply, None, body).encoded_as(encoding);
            core.trace_signal(&outbox, from, TargetRef::Serial(to.serial()), &summary, true);
        }
        core.push(&outbox, |outgoing| outgoing.reply(encoding, from, to.serial(), reference, Lent(body)))
    }

    fn refuse(&self, from: u64, to: Pid, reference: Reference, cause: &str) -> Result<(), SendError> {
        let core = self.core()?;
        let outbox = core.peers.find(to.incarnation())?;
        let reply = Signal::Reply { reference, result: Err(ReplyError::BadRequest) };
        if outbox.budget.answer_bytes() > LONG_ANSWERS_BYTES_MAX {
            // The peer reads too slowly to be sent causes.
            return self.signal(from, to, reply);
        }

        if core.runtime.is_tracing()
            && let Some(summary) = Summary::of_signal(&reply)
        {
            core.trace_signal(&outbox, from, TargetRef::Serial(to.serial()), &summary, true);
        }
        core.answer(&outbox, |outgoing| Ok(outgoing.refusal(from, to.serial(), reference, cause)))
    }

    fn node_name(&self, incarnation: Incarnation) -> Option<NodeName> {
        let core = self.core().ok()?;
        if core.id.incarnation == incarnation {
            return Some(core.id.name.clone());
        }
        Some(core.peers.find(incarnation).ok()?.peer.name.clone())
    }

    fn node(&self, name: &NodeName) -> Option<Incarnation> {
        let core = self.core().ok()?;
        if core.id.name == *name {
            return Some(core.id.incarnation);
        }
        core.peers.with(name.as_str(), |outbox| outbox.peer.incarnation).or_else(|| core.dialable(name))
    }

    fn whereis_global(&self, name: &Name) -> Option<Pid> {
        let core = self.core().ok()?;
        let names = core.names.read();
        names.get(name.as_str()).map(|owner| owner.pid)
    }

    fn message(&self, from: u64, to: Pid, payload: Bytes, mode: DeliveryMode) -> Result<(), SendError> {
        let core = self.core()?;
        let outbox = core.outbox_to(to.incarnation())?;
        let flow = match mode {
            DeliveryMode::Unordered => Flow::Unordered(from),
            DeliveryMode::Datagram => Flow::Datagrams(from),
        };
        if !outbox.admit(flow, payload.len()) {
            return Err(SendError::Busy);
        }
        let to = TargetRef::Serial(to.serial());
        core.trace_unordered(&outbox, from, to, &payload);
        core.push(&outbox, |outgoing| match mode {
            DeliveryMode::Unordered => outgoing.message_unordered(from, to, &payload),
            DeliveryMode::Datagram => outgoing.message_datagram(from, to, &payload),
        })
    }

    fn acked(&self, from: u64, to: Pid, payload: Bytes, timeout: Duration) -> AckFuture<'_> {
        Box::pin(async move {
            let deadline = Instant::now() + timeout.min(NEVER);
            let core = self.core()?;
            let outbox = match core.outbox_to(to.incarnation()) {
                Err(SendError::Busy) => {
                    let dialled = Core::dialled(self.node.clone(), to.incarnation());
                    timeout_at(deadline, dialled).await.map_err(|_| SendError::Busy)?;
                    core.peers.find(to.incarnation())?
                }
                found => found?,
            };
            core.acked(from, &outbox, TargetRef::Serial(to.serial()), payload, deadline).await
        })
    }

    fn ready(&self, to: Pid) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        // No reserve has room for this.
        self.ready_for(to, Flow::Ordered(0), usize::MAX)
    }

    fn ready_for(&self, to: Pid, flow: Flow, len: usize) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(async move {
            // Does not keep the node alive during the wait.
            let outbox = self.core().and_then(|core| core.outbox_to(to.incarnation()));
            match outbox {
                Ok(outbox) => outbox.ready(flow, len).await,
                Err(SendError::Busy) => Core::dialled(self.node.clone(), to.incarnation()).await,
                Err(_) => {}
            }
        })
    }

    fn membership(&self, group: &Name, serial: u64, count: u32) {
        if let Ok(core) = self.core() {
            core.queues.membership(group.clone(), serial, count);
        }
    }

    fn broadcast(&self, from: u64, group: &Name, payload: &Bytes, to: &[Pid]) -> Vec<Result<(), SendError>> {
        let core = match self.core() {
            Ok(core) => core,
            Err(error) => return vec![Err(error); to.len()],
        };
        let from = if planted!(GroupOvertakes) { 0 } else { from };
        let message = GroupMessage::new(from, group.clone(), payload.clone());
        let send = |pid: &Pid| {
            let outbox = core.peers.find(pid.incarnation())?;
            if !outbox.admit(Flow::Ordered(from), payload.len()) {
                return Err(SendError::Busy);
            }
            core.trace_message(&outbox, from, TargetRef::Group(group.as_str()), payload);
            core.push(&outbox, |outgoing| outgoing.group_message(&message))
        };
        to.iter().map(send).collect()
    }

    fn ending(&self, serial: u64) {
        // So the turn of the loop that sends the exits also withdraws the names, and returns the quota.
        if let Ok(core) = self.core() {
            core.queues.process_ended(serial);
        }
    }

    fn ended(&self, _: u64) {}

    fn register_server(&self, name: Name, server: Pid) -> HolderFuture {
        (self.register_server)(self.node.clone(), name, server)
    }

    fn is_leaving(&self) -> bool {
        self.node.upgrade().is_none_or(|core| core.is_leaving())
    }

    fn joining(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send>>> {
        let core = self.core().ok().filter(|core| !core.life.has_joined.get() && !core.is_leaving())?;
        let mut has_joined = core.life.has_joined.subscribe();
        let leaving = core.reached(Stage::Leaving);
        Some(Box::pin(async move {
            tokio::select! {
                biased;
                _ = has_joined.wait_for(|has_joined| *has_joined) => {}
                () = leaving => {}
            }
        }))
    }

    fn application_failed(&self, cause: String) {
        // A node that leaves takes away what children need.
        let Some(core) = self.core().ok().filter(|core| !core.is_leaving()) else { return };
        if core.life.failure.set(cause.clone()).is_ok() {
            core.concerns.note(Concern::Application, cause);
            let _panic = foreign::catch(|| core.changed());
        }
    }

    fn connect_members(&self) -> usize {
        self.core().map_or(0, |core| core.dial_all_members())
    }

    fn runtime_ended(&self) {
        if let Ok(core) = self.core() {
            core.factories.clear();
        }
    }
}
