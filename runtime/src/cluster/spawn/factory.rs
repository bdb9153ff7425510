//! Remote spawn: factories for processes that peers may start here, and requests to start processes on peers.
//!
//! A request starts, links, monitors and registers its child atomically. The child is held at its first poll
//! until all of that is done and the reply is queued, so that nothing the child sends overtakes the reply.

use std::sync::Arc;
use std::time::Duration;

use regatta_proto::host::{CallError, CallOutcome, PeerConnectionId};
use regatta_proto::id::{Name, Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::Signal;
use regatta_proto::spawn::{SpawnRefusal, SpawnRequest};
use regatta_proto::wire::features::Feature;

use crate::actor::{Runtime, SendError, foreign};
use crate::cluster::access::{Child, Principal};
use crate::cluster::core::Core;
use crate::cluster::error::SpawnError;
use crate::cluster::names::conflict::OnConflict;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::awaited::Relation;
pub use crate::cluster::state::factories::Spawnable;

/// Options of a remote spawn.
#[derive(Debug, Clone, Default)]
pub struct SpawnRemote {
    /// Links the child to the calling process. Ignored outside of a process. Default `false`.
    pub link: bool,
    /// Monitors the child from the calling process. Ignored outside of a process. Default `false`.
    pub monitor: bool,
    /// Binds the child to the connection: its node kills it when the connection to this node ends. Unlike a link, this
    /// cannot be trapped, and outlasts the calling process. A node that cannot do this is not asked
    /// ([`SpawnError::Unsupported`]). Default `false`.
    pub bound: bool,
    /// Registers the child under this global name before it runs. Default `None`.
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
    /// Registers a factory, so that peers can start a kind of process on this node by name. Replaces a
    /// factory of the same name.
    ///
    /// The factory spawns one process and returns its pid. Processes that it spawns run only after it has
    /// returned and the caller's link and monitor are in place. If it panics, the caller gets an error.
    ///
    /// # Panics
    /// If `name` is invalid: it must have 1 to 255 bytes and no control characters.
    pub fn register_spawnable(
        &self,
        name: impl Into<String>,
        factory: impl Fn(&Runtime, Vec<u8>) -> Pid + Send + Sync + 'static,
    ) {
        let name = Name::new(name.into()).unwrap_or_else(|error| panic!("{error}"));
        self.core().factories.register(name, Arc::new(factory));
    }

    /// Starts a process on another node, with a factory that is registered there
    /// ([`register_spawnable`](Self::register_spawnable)). The returned pid works like a local one.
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
    /// runs.
    ///
    /// If the name is taken, the child is killed before it runs, and any other processes that the factory spawned keep
    /// running. If the factory panics, every process that it spawned is killed.
    ///
    /// A child can still start after the caller has stopped waiting. If the deadline has passed, the monitor is
    /// removed, and a child that was to be linked gets an exit signal with `NoConnection`, unless the caller has linked
    /// to it in the meantime. If the caller has ended, that signal has `NoProc`. A caller that has only dropped the
    /// future still gets its link and its monitor.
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
        self.core().spawn_remote(to_node, factory, args, options, false).await
    }
}

impl Core {
    /// Starts a process on `node` with `factory`; `is_supervised` if the calling process is to be its parent.
    pub(crate) async fn spawn_remote(
        &self,
        node: &str,
        factory: &str,
        args: Vec<u8>,
        options: SpawnRemote,
        is_supervised: bool,
    ) -> Result<RemoteChild, SpawnError> {
        let (begun, within) =
            (tokio::time::Instant::now(), options.deadline.unwrap_or(self.awaited.call_timeout));
        let outbox = self.reach_within(node, within).await.ok_or(SendError::NoConnection)?;
        if options.bound {
            let features = self.features_within(&outbox, within.saturating_sub(begun.elapsed())).await;
            if !features.ok_or(SendError::NoConnection)?.contains(Feature::BoundSpawns) {
                return Err(SpawnError::Unsupported(Feature::BoundSpawns));
            }
        }

        let caller = self.caller();
        let monitor = (options.monitor && caller != 0).then(|| self.runtime.new_reference());
        let request = SpawnRequest {
            call: self.awaited.number(),
            factory: Name::new(factory).map_err(SendError::from)?,
            register: options.register.map(Name::new).transpose().map_err(SendError::from)?,
            link: options.link && caller != 0,
            bound: options.bound,
            monitor,
            deadline: within.saturating_sub(begun.elapsed()),
            args: args.into(),
        };
        let call = request.call;
        // From now on the call ends in `call_ended`, even if the caller stops waiting or is killed.
        let outcome = self.begin_call(call)?;
        if request.link || monitor.is_some() {
            self.awaited.relations.lock().insert(call, Relation { caller, link: request.link, monitor });
        }
        let queued = self.push(&outbox, |outgoing| {
            if is_supervised {
                outgoing.spawn_supervised(caller, &request)
            } else {
                outgoing.spawn(caller, &request)
            }
        });
        if let Err(error) = queued {
            self.call_ended(call, Err(CallError::NotSent));
            return Err(error.into());
        }
        match outcome.await.unwrap_or(Err(CallError::ConnectionLost))? {
            CallOutcome::Spawned(Ok(pid)) => Ok(RemoteChild { pid, monitor }),
            CallOutcome::Spawned(Err(refusal)) => Err(refusal.into()),
            CallOutcome::Queried(_) | CallOutcome::Delivery(_) => Err(SpawnError::BadReply),
        }
    }

    /// Runs a factory for a peer and replies.
    pub(crate) fn run_factory(
        &self,
        connection: PeerConnectionId,
        spawner: &Principal,
        caller: Pid,
        request: &SpawnRequest,
        is_supervised: bool,
    ) {
        let bound_to = request.bound.then_some(connection);
        let entry = Child { spawner: spawner.clone(), factory: request.factory.clone(), bound_to };
        let started = self
            .peers
            .by_connection(connection)
            .map(|_| self.start(connection, caller, request, entry, is_supervised));
        self.children.lock().release(spawner);
        let Some(started) = started else { return };
        let is_sent = self.reply_to_spawn(connection, caller, request, started.clone());
        let Ok(child) = started else { return };
        // The connection has ended, and with it the caller's side of link and monitor. This undoes the child's.
        if !is_sent {
            if request.link {
                let _ =
                    self.runtime.deliver(caller, child.serial(), Signal::LinkExit(ExitReason::NoConnection));
            }
            if let Some(reference) = request.monitor {
                self.runtime.forget_remote_watcher(child.serial(), caller, reference);
            }
            self.kill_bound(connection);
        }
        self.runtime.release(child);
    }

    /// Returns the factory's process, and whether that is new. A new one is held at its first poll.
    pub(crate) fn call_factory(
        &self,
        factory: Spawnable,
        args: Vec<u8>,
    ) -> Result<(Pid, bool), SpawnRefusal> {
        let made = foreign::catch(|| self.runtime.hold_spawned(|runtime| factory(runtime, args)));
        // It may have been replaced in the meantime.
        foreign::discard([factory]);
        let (child, held) = made.map_err(|panic| SpawnRefusal::Panicked(panic.to_string()))?;
        // Other processes that the factory spawned may run at once.
        for other in held.iter().filter(|pid| **pid != child) {
            self.runtime.release(*other);
        }
        Ok((child, held.contains(&child)))
    }

    /// Starts the child with the caller's link, monitor and name. The child is held at its first poll.
    fn start(
        &self,
        connection: PeerConnectionId,
        caller: Pid,
        request: &SpawnRequest,
        entry: Child,
        is_supervised: bool,
    ) -> Result<Pid, SpawnRefusal> {
        if self.is_leaving() {
            return Err(SpawnRefusal::Limited);
        }
        let factory = self.factories.find(request.factory.as_str()).ok_or(SpawnRefusal::NoFactory)?;
        let (child, is_new) = self.call_factory(factory, request.args.to_vec())?;
        if is_new {
            self.children.lock().insert(child.serial(), entry);
            if !self.runtime.track(child) {
                self.children.lock().remove(child.serial());
            }
        } else {
            self.with_engine(|now, engine, host| {
                engine.check_existing(now, connection, request, child.serial(), host)
            })?;
        }
        if let Some(name) = &request.register
            && self.register_global(name.clone(), child, OnConflict::default()).is_err()
        {
            if is_new {
                self.runtime.kill(child);
                self.runtime.release(child);
            }
            return Err(SpawnRefusal::NameTaken);
        }
        // A process that ran before the request may serve others, and must not end with this caller.
        if is_supervised && is_new {
            self.runtime.set_remote_parent(child, caller);
        }
        if request.link {
            let _ = self.runtime.deliver(caller, child.serial(), Signal::Link);
        }
        if let Some(reference) = request.monitor {
            let _ = self.runtime.deliver(caller, child.serial(), Signal::Monitor { reference });
        }
        Ok(child)
    }
}
