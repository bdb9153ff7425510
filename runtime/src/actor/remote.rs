//! The interface between a runtime and its node.
//!
//! Signals to other nodes go through [`Remote`]. It is never called with a cell locked, but
//! [`Remote::signal`] may be called from within [`Runtime::deliver`]. Signals from other nodes arrive through
//! [`Runtime::deliver`] and [`Runtime::deliver_named`].
//!
//! When a connection is lost, the node delivers [`Signal::LinkExit`] and [`Signal::Down`] with `NoConnection`
//! for the links and monitors across it, and calls [`Runtime::forget_remote_watcher`] for the monitors of the
//! other node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use regatta_proto::connection::flow::Flow;
use regatta_proto::id::{Incarnation, Name, NodeName, Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::Signal;
use regatta_proto::wire::mark::Encoding;
use regatta_proto::wire::trace_context::TraceContext;

use super::cell::TRACKED;
use super::error::{AckError, SendError};
use super::runtime::Runtime;

/// How a message is sent that keeps no order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeliveryMode {
    /// Reliably, as long as the connection lives.
    Unordered,
    /// In one datagram, which may be lost.
    Datagram,
}

/// A typed request to another node, without its body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestHead<'a> {
    /// The serial of the sender.
    pub(crate) from: u64,
    /// The server, or with a `name`, any pid of its node.
    pub(crate) to: Pid,
    /// The name under which the server is registered on that node.
    pub(crate) name: Option<&'a Name>,
    /// Makes the request a call: if the connection is lost, the runtime gets a `Down` with this reference.
    pub(crate) reference: Option<Reference>,
    /// The mark of the body.
    pub(crate) encoding: Option<Encoding>,
    /// The distributed trace that the request belongs to.
    pub(crate) cause: Option<&'a TraceContext>,
}

/// The result of [`Remote::acked`].
pub(crate) type AckFuture<'a> = Pin<Box<dyn Future<Output = Result<(), AckError>> + Send + 'a>>;

/// The result of [`Remote::register_server`]: the process that has the name in the end, or why the server cannot have it.
/// That reason is `Shutdown` if the node is leaving.
pub(crate) type HolderFuture = Pin<Box<dyn Future<Output = Result<Pid, ExitReason>> + Send>>;

/// The way of a runtime to processes of other nodes.
pub(crate) trait Remote: Send + Sync + 'static {
    /// Queues a signal of the local process `from` (0 for the node itself) to a process of another node.
    /// Never blocks.
    ///
    /// # Errors
    /// [`SendError::Busy`] and [`SendError::TooLarge`] apply only to messages. Any other signal is queued,
    /// unless there is no connection ([`SendError::NoConnection`], [`SendError::StaleIncarnation`]).
    fn signal(&self, from: u64, to: Pid, signal: Signal) -> Result<(), SendError>;

    /// Queues a typed request. Never blocks. The caller uses the buffer of the body again, which may be left empty, except
    /// after [`SendError::Busy`].
    ///
    /// # Errors
    /// [`SendError`]; the request was not queued.
    fn request(&self, head: &RequestHead<'_>, body: &mut Vec<u8>) -> Result<(), SendError>;

    /// Queues a reply. The caller uses the buffer of the body again, which may be left empty.
    ///
    /// # Errors
    /// [`SendError`]; the reply was not queued.
    fn reply(
        &self,
        from: u64,
        to: Pid,
        reference: Reference,
        encoding: Option<Encoding>,
        body: &mut Vec<u8>,
    ) -> Result<(), SendError>;

    /// Queues the reply that a request could not be decoded, for this cause.
    ///
    /// # Errors
    /// There is no connection.
    fn refuse(&self, from: u64, to: Pid, reference: Reference, cause: &str) -> Result<(), SendError>;

    /// The name of the connected node with this incarnation, for the log. The default knows none.
    fn node_name(&self, incarnation: Incarnation) -> Option<NodeName> {
        let _ = incarnation;
        None
    }

    /// The current incarnation of a node: of this one, of a connected one, or of one that is dialled on
    /// demand.
    fn node(&self, name: &NodeName) -> Option<Incarnation>;

    /// The process that has a global name, as this node sees it.
    fn whereis_global(&self, name: &Name) -> Option<Pid>;

    /// Queues a message that keeps no order with others. Never blocks.
    ///
    /// # Errors
    /// [`SendError`]; the message was not queued.
    fn message(&self, from: u64, to: Pid, payload: Bytes, mode: DeliveryMode) -> Result<(), SendError>;

    /// Sends a message and waits for its acknowledgement, for at most `timeout`.
    fn acked(&self, from: u64, to: Pid, payload: Bytes, timeout: Duration) -> AckFuture<'_>;

    /// Waits until the node of `to` is ready for more messages, or cannot be reached.
    fn ready(&self, to: Pid) -> Pin<Box<dyn Future<Output = ()> + Send + '_>>;

    /// Waits until `flow` may queue a body of `len` bytes for the node of `to`, or that cannot be reached. The default waits
    /// until the node is [`ready`](Self::ready) for any sender.
    fn ready_for(&self, to: Pid, flow: Flow, len: usize) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        let _ = (flow, len);
        self.ready(to)
    }

    /// A local process is now `count` times a member of a group. Called in the order of the changes, while
    /// the groups are locked: it must only take note.
    fn membership(&self, group: &Name, serial: u64, count: u32);

    /// Queues a message for the members of a group on other nodes. `to` has one member of each node. Never
    /// blocks.
    ///
    /// The results are those of [`signal`](Self::signal), in the order of `to`.
    fn broadcast(&self, from: u64, group: &Name, payload: &Bytes, to: &[Pid]) -> Vec<Result<(), SendError>>;

    /// A process that is [tracked](Runtime::track) has ended. Its exit signals and `Down`s are queued
    /// already.
    fn ended(&self, serial: u64);

    /// Like [`ended`](Self::ended), but called before the links and monitors of the process fire. The default does nothing.
    fn ending(&self, serial: u64) {
        let _ = serial;
    }

    /// Registers a starting server under a global name, for [`Runtime::start_global`]. The default refuses.
    fn register_server(&self, name: Name, server: Pid) -> HolderFuture {
        let _ = (name, server);
        Box::pin(async { Err(ExitReason::custom("the node of this runtime has no global names")) })
    }

    /// Whether the node is leaving its cluster or has left. The default is `false`.
    fn is_leaving(&self) -> bool {
        false
    }

    /// Waits until the node has found the peers that it is configured to have, or leaves. `None` if that is so already, as by
    /// default.
    fn joining(&self) -> Option<Pin<Box<dyn Future<Output = ()> + Send>>> {
        None
    }

    /// A supervisor has given up, and no process or task learns of its end. The default does nothing.
    fn application_failed(&self, cause: String) {
        drop(cause);
    }

    /// Dials the members that the node does not connect to by itself, so that it learns their groups. Returns how many are not
    /// connected yet. The default is 0.
    fn connect_members(&self) -> usize {
        0
    }

    /// The runtime has shut down, and runs no more processes. The default does nothing.
    fn runtime_ended(&self) {}
}

// What a node calls to attach itself.
impl Runtime {
    /// Connects the runtime to its node. Returns `false` if it had one already.
    pub(crate) fn attach_remote(&self, remote: Arc<dyn Remote>) -> bool {
        let is_first = self.set_remote(remote);
        if is_first {
            self.inner.groups.announce(self);
        }
        is_first
    }

    /// Makes the runtime call [`Remote::ended`] once when the process ends. Returns `false` if the process is
    /// not alive.
    pub(crate) fn track(&self, pid: Pid) -> bool {
        let Some(cell) = self.local(pid) else { return false };
        let state = cell.lock();
        let alive = state.relations().is_ok();
        if alive {
            cell.set(TRACKED);
        }
        alive
    }

    /// Queues a signal to another node.
    pub(crate) fn try_signal(&self, from: u64, to: Pid, signal: Signal) -> Result<(), SendError> {
        self.remote().ok_or(SendError::NoConnection)?.signal(from, to, signal)
    }

    /// Queues a signal to another node. Without a connection the signal is lost, and the loss of the
    /// connection has notified both ends.
    pub(crate) fn signal(&self, from: u64, to: Pid, signal: Signal) {
        let _lost = self.try_signal(from, to, signal);
    }
}

/// The exit reason of a link or monitor whose signal could not be sent.
pub(crate) fn reason_of(error: &SendError) -> ExitReason {
    match error {
        SendError::NoProc | SendError::StaleIncarnation => ExitReason::NoProc,
        _ => ExitReason::NoConnection,
    }
}
