//! Remote spawn, on the caller's side.

use std::sync::Arc;
use std::time::Duration;

use regatta_proto::host::{CallError, CallOutcome, PeerConnectionId};
use regatta_proto::id::{Name, Pid, Reference};
use regatta_proto::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use tokio::time::Instant;

use super::report::{AwaitedReport, Init};
use crate::actor::SendError;
use crate::cluster::core::Core;
use crate::cluster::error::SpawnError;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::awaited::Relation;
use crate::cluster::state::outbox::Outbox;
use crate::cluster::state::work::SpawnOrder;

/// Options of a remote spawn.
#[derive(Debug, Clone, Default)]
pub struct SpawnRemote {
    /// Links the child to the calling process. Ignored outside of a process. Default `false`.
    pub link: bool,
    /// Monitors the child from the calling process. Ignored outside of a process. Default `false`.
    pub monitor: bool,
    /// Binds the child to the connection: its node kills it when the connection to this node ends. Unlike a link, this
    /// cannot be trapped, and outlasts the calling process. Default `false`.
    pub bound: bool,
    /// Gives the child this global name before it runs. Of the spawns that connected nodes make under one name, one succeeds.
    /// Default `None`.
    pub register: Option<String>,
    /// How long the call may take. Default: [`Limits::call_timeout`](crate::Limits::call_timeout), 5 s.
    pub deadline: Option<Duration>,
}

/// A process that was started on another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteChild {
    /// The process.
    pub pid: Pid,
    /// The monitor, if [`SpawnRemote::monitor`] was set.
    pub monitor: Option<Reference>,
}

impl ClusterNode {
    /// Starts a process on any node, also on this one, with a factory that is registered there
    /// ([`register_spawnable`](Self::register_spawnable)). The returned pid works like a local one. This does not wait
    /// for the `init` of a server, as [`start_on`](Self::start_on) does.
    ///
    /// The arguments for another node can have up to 64 KiB, or
    /// [`Limits::message_bytes_max`](crate::Limits::message_bytes_max) if that is smaller.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let bind = |name| ClusterNode::bind(name, Runtime::new(), ([127, 0, 0, 1], 0).into(), &identity);
    /// # let [london, tokyo] = [bind("london")?, bind("tokyo")?];
    /// # tokyo.connect(london.local_addr()?).await?;
    /// london.register_spawnable("idler", |runtime, _args| runtime.spawn(|_| std::future::pending::<()>()).pid());
    ///
    /// let pid = tokyo.spawn_remote("london", "idler", Vec::new()).await?;
    /// assert!(london.runtime().is_alive(pid));
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`SpawnError`], at the latest after [`Limits::call_timeout`](crate::Limits::call_timeout).
    /// [`may_have_happened`](SpawnError::may_have_happened) tells whether a process may have been started.
    pub async fn spawn_remote(&self, to_node: &str, factory: &str, args: Vec<u8>) -> Result<Pid, SpawnError> {
        let child = self.spawn_remote_with(to_node, factory, args, SpawnRemote::default()).await?;
        Ok(child.pid)
    }

    /// [`spawn_remote`](Self::spawn_remote) that can also link, monitor and register the child before it
    /// runs. The link and the monitor fire exactly once, however early the child ends. When this returns, this node knows the
    /// name, unless the deadline has passed or the connection was lost first.
    ///
    /// If the name is taken, the child is killed before it runs, and any other processes that the factory spawned keep
    /// running. If the factory panics, every process that it spawned is killed.
    ///
    /// A child can still start after the caller has stopped waiting. If the deadline has passed, the monitor is
    /// removed, and a child that was to be linked gets an exit signal with `NoConnection`, unless the caller has linked
    /// to it in the meantime. If the caller has ended, that signal has `NoProc`. A caller that has only dropped the
    /// future still gets its link and its monitor.
    ///
    /// The caller is not the child's parent, so a linked server that traps exits outlives the caller.
    ///
    /// # Errors
    /// As [`spawn_remote`](Self::spawn_remote), with the deadline from `options`.
    pub async fn spawn_remote_with(
        &self,
        to_node: &str,
        factory: &str,
        args: Vec<u8>,
        options: SpawnRemote,
    ) -> Result<RemoteChild, SpawnError> {
        Ok(self.core().spawn_remote(to_node, factory, args, options, Waiter::None).await?.child)
    }
}

/// Who waits for the start of a child.
pub(super) enum Waiter {
    None,
    Caller,
    /// It becomes the parent.
    Supervisor {
        predecessors: Vec<Pid>,
    },
}

/// A child that a node has spawned.
pub(super) struct Spawned {
    pub(super) child: RemoteChild,
    /// `None` if it is on this node.
    pub(super) connection: Option<PeerConnectionId>,
    pub(super) init: Init,
}

impl Core {
    /// Starts a process on `node` with `factory`.
    pub(super) async fn spawn_remote(
        &self,
        node: &str,
        factory: &str,
        args: Vec<u8>,
        options: SpawnRemote,
        waiter: Waiter,
    ) -> Result<Spawned, SpawnError> {
        let caller = self.caller();
        let request = SpawnRequest {
            call: self.awaited.number(),
            factory: Name::new(factory).map_err(SendError::from)?,
            register: options.register.map(Name::new).transpose().map_err(SendError::from)?,
            link: options.link && caller != 0,
            bound: options.bound,
            monitor: (options.monitor && caller != 0).then(|| self.runtime.new_reference()),
            deadline: options.deadline.unwrap_or(self.awaited.call_timeout),
            args: args.into(),
        };
        let is_supervised = matches!(waiter, Waiter::Supervisor { .. });
        let predecessors = match waiter {
            Waiter::None => None,
            Waiter::Caller => Some(Vec::new()),
            Waiter::Supervisor { predecessors } => Some(predecessors),
        };
        let order = SpawnOrder {
            caller: Pid::new(self.id.incarnation, caller),
            request,
            is_supervised,
            start: predecessors
                .map(|predecessors| ChildStart::new(self.runtime.new_reference(), predecessors)),
        };
        if node != self.id.name.as_str() {
            return self.spawn_on_peer(node, order).await;
        }

        let made = self.spawn_for_itself(&order).await?;
        Ok(Spawned {
            child: RemoteChild { pid: made.pid, monitor: order.request.monitor },
            connection: None,
            init: made.server.map_or(Init::None, Init::Local),
        })
    }

    async fn spawn_on_peer(&self, node: &str, mut order: SpawnOrder) -> Result<Spawned, SpawnError> {
        let begun = Instant::now();
        let within = order.request.deadline;
        let left = || within.saturating_sub(begun.elapsed());

        let outbox = self.reach_within(node, within).await.ok_or(SendError::NoConnection)?;
        // No end of a child there would count, so the supervisor could restart it without a limit.
        if order.is_supervised && self.read_engine(|engine| engine.is_lost_or_leaving(outbox.connection)) {
            return Err(SpawnRefusal::Limited.into());
        }
        order.request.deadline = left();

        let init = match &order.start {
            Some(start) => {
                let report = AwaitedReport::begin(&self.runtime, order.caller, &outbox.peer, start.report);
                Init::Remote(report.ok_or(SpawnError::TooManyCalls)?)
            }
            None => Init::None,
        };
        let pid = self.request_spawn(&outbox, &order).await?;

        // A start has not won its name yet.
        if let Some(name) = order.request.register.as_ref().filter(|_| order.start.is_none()) {
            self.learn_holder(name.as_str(), pid, left()).await;
        }
        let child = RemoteChild { pid, monitor: order.request.monitor };
        Ok(Spawned { child, connection: Some(outbox.connection), init })
    }

    /// Sends the request, and waits for its reply.
    async fn request_spawn(&self, outbox: &Arc<Outbox>, order: &SpawnOrder) -> Result<Pid, SpawnError> {
        let caller = order.caller.serial();
        let SpawnRequest { call, link, monitor, .. } = order.request;
        // From now on the call ends in `call_ended`, even if the caller stops waiting or is killed.
        let outcome = self.begin_call(call)?;
        if link || monitor.is_some() {
            self.awaited.relations.lock().insert(call, Relation { caller, link, monitor });
        }

        let queued = self.push(outbox, |outgoing| {
            outgoing.spawn(caller, outbox.peer.incarnation, &order.request, order.start.as_ref())
        });
        if let Err(error) = queued {
            self.call_ended(call, Err(CallError::NotSent));
            return Err(error.into());
        }

        match outcome.await.unwrap_or(Err(CallError::ConnectionLost))? {
            CallOutcome::Spawned(result) => Ok(result?),
            CallOutcome::Queried(_) | CallOutcome::Delivery(_) => Err(SpawnError::BadReply),
        }
    }
}
