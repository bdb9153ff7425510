//! Remote spawn, on the child's side: the factories of a node, and the processes that it starts with them.
//!
//! A request starts, links, monitors and registers its child atomically. The child is held at its first poll
//! until all of that is done and the reply is queued, so that nothing the child sends overtakes the reply.

use std::sync::Arc;

use regatta_proto::id::{Name, Pid};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::Signal;
use regatta_proto::spawn::{SpawnRefusal, SpawnRequest};

use crate::actor::cell::IS_SUPERVISOR;
use crate::actor::registry::GlobalUse;
use crate::actor::{ProcessHandle, Runtime, current, foreign};
use crate::cluster::access::Child;
use crate::cluster::core::Core;
use crate::cluster::error::RegisterGlobalError;
use crate::cluster::names::REFRESH_MAX;
use crate::cluster::node::ClusterNode;
pub use crate::cluster::state::factories::Spawnable;
use crate::cluster::state::work::{SpawnOrder, Spawner};
use crate::server::StartingServer;

impl ClusterNode {
    /// Registers a factory, so that peers can start a kind of process on this node by name. Replaces a
    /// factory of the same name.
    ///
    /// The factory spawns one process and returns its pid. Processes that it spawns run only after it has
    /// returned and the caller's link and monitor are in place. If it panics, the caller gets an error.
    ///
    /// The factory may hold a clone of the node. It is dropped when the node or its runtime has shut down.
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
        // Checked afterwards, because a shutdown clears the factories only once.
        if self.core().life.is_closing() || self.runtime().is_closing() {
            self.core().factories.clear();
        }
    }
}

/// What a factory has returned.
pub(crate) struct Made {
    pub(crate) pid: Pid,
    /// Whether the factory has spawned the process. A new process is held at its first poll.
    pub(crate) is_new: bool,
    /// A new process has this even if it has ended.
    process: Option<ProcessHandle>,
    /// Set if it is a new server.
    pub(super) server: Option<StartingServer>,
}

impl Core {
    /// Runs a factory for a peer and replies.
    pub(crate) fn spawn_for_peer(&self, peer: Spawner, order: SpawnOrder) {
        let Some(refreshed) = self.refresh_names(&order) else { return self.spawn_and_reply(&peer, &order) };
        let core = self.this.clone();
        self.run_boxed(Box::pin(async move {
            refreshed.await;
            if let Some(core) = core.upgrade() {
                core.spawn_and_reply(&peer, &order);
            }
        }));
    }

    /// Runs a factory for a caller on this node.
    pub(super) async fn spawn_for_itself(&self, order: &SpawnOrder) -> Result<Made, SpawnRefusal> {
        if let Some(refreshed) = self.refresh_names(order) {
            refreshed.await;
        }
        let made = self.make_child(None, order)?;

        let link = order.request.link && made.pid != order.caller;
        self.runtime.adopt_remote(order.caller.serial(), made.pid, link, order.request.monitor);
        self.runtime.bind_child(order.caller, made.pid, made.process.as_ref(), link, order.request.monitor);
        self.runtime.release(made.pid);
        Ok(made)
    }

    /// Asks for the latest names of the nodes whose processes may be in the child's way, if there are any. The caller may have
    /// heard of the end of such a process before this node has.
    fn refresh_names(&self, order: &SpawnOrder) -> Option<impl Future<Output: Send> + Send + use<>> {
        self.factories.find(order.request.factory.as_str())?;
        let holder = order.request.register.as_ref().and_then(|name| self.owner(name.as_str()));
        let peers = self.peers_of(order.predecessors().chain(holder.map(|owner| owner.pid)));

        // Half of the deadline is left for the request and the reply.
        (!peers.is_empty()).then(|| self.exchange_names(&peers, REFRESH_MAX.min(order.request.deadline / 2)))
    }

    fn spawn_and_reply(&self, peer: &Spawner, order: &SpawnOrder) {
        let caller = order.caller;
        let SpawnRequest { link, monitor, .. } = order.request;
        let reply = |result| self.reply_to_spawn(peer.connection, caller, &order.request, result);

        let made = self.peers.by_connection(peer.connection).map(|_| self.make_child(Some(peer), order));
        self.children.lock().release(&peer.principal);
        let made = match made {
            Some(Ok(made)) => made,
            Some(Err(refusal)) => {
                reply(Err(refusal));
                return;
            }
            None => return,
        };

        // The reply comes first, because the caller ignores an exit or a `Down` before it. The engine's lock keeps the caller's
        // next signal and the loss of the connection from coming between the two.
        let bind = || self.runtime.bind_child(caller, made.pid, made.process.as_ref(), link, monitor);
        let is_sent = self.read_engine(|_| {
            if planted!(DownBeforeReply) {
                bind();
                return reply(Ok(made.pid));
            }
            let is_sent = reply(Ok(made.pid));
            bind();
            is_sent
        });

        if !is_sent {
            // The connection has ended, and with it the caller's side of link and monitor. This undoes the child's.
            if link {
                let _ = self.runtime.deliver(
                    caller,
                    made.pid.serial(),
                    Signal::LinkExit(ExitReason::NoConnection),
                );
            }
            if let Some(reference) = monitor {
                self.runtime.forget_remote_watcher(made.pid.serial(), caller, reference);
            }
            self.kill_bound(peer.connection);
        } else if let Some(start) = &order.start {
            self.report_start(caller, start.report, made.pid, made.server);
        }
        self.runtime.release(made.pid);
    }

    /// Spawns the child, with its name and its parent. It is held at its first poll.
    fn make_child(&self, peer: Option<&Spawner>, order: &SpawnOrder) -> Result<Made, SpawnRefusal> {
        let request = &order.request;
        if self.is_stopping() {
            return Err(SpawnRefusal::Limited);
        }
        let factory = self.factories.find(request.factory.as_str()).ok_or(SpawnRefusal::NoFactory)?;
        if order.predecessors().any(|pid| self.is_in_the_way(pid, order.caller)) {
            return Err(SpawnRefusal::NameTaken);
        }

        let made = self.call_factory(factory, request.args.to_vec())?;
        if let Some(peer) = peer {
            self.admit_child(peer, request, &made)?;
        }
        if let Some(name) = &request.register {
            self.name_child(name, &made)?;
        }
        // A process that ran before the request may serve others, and must not end with this caller.
        if order.is_supervised && made.is_new {
            self.runtime.set_remote_parent(made.pid, order.caller);
        }
        Ok(made)
    }

    /// Whether a child's predecessor, on any node, has a name that this node would refuse to the child.
    fn is_in_the_way(&self, predecessor: Pid, supervisor: Pid) -> bool {
        let Some(cell) = self.runtime.local(predecessor) else {
            return self.read_engine(|engine| engine.lists_names_of(predecessor));
        };
        // A supervisor stands for the names of its children, which end before it does.
        let has_names =
            cell.has(IS_SUPERVISOR) || self.runtime.has_names(cell.serial(), |names| !names.is_empty());
        // A process that ran before its supervisor asked for it is meant to run on.
        has_names && self.runtime.parent(&cell) == Some(supervisor)
    }

    pub(crate) fn call_factory(&self, factory: Spawnable, args: Vec<u8>) -> Result<Made, SpawnRefusal> {
        // Otherwise a process on whose thread the factory runs would become the parent.
        let _outside = current::leave();
        let call = || foreign::catch(|| self.runtime.hold_spawned(|runtime| factory(runtime, args)));
        let (returned, servers) = StartingServer::collect(call);
        // It may have been replaced in the meantime.
        foreign::discard([factory]);
        let (pid, held) = returned.map_err(|panic| SpawnRefusal::Panicked(panic.to_string()))?;

        // Other processes that the factory spawned may run at once.
        for other in held.iter().filter(|other| other.pid() != pid) {
            self.runtime.release(other.pid());
        }
        let new = held.into_iter().find(|process| process.pid() == pid);
        Ok(Made {
            pid,
            is_new: new.is_some(),
            process: new.or_else(|| self.runtime.process(pid)),
            server: servers.into_iter().find(|server| server.process.pid() == pid),
        })
    }

    /// Counts a new process as the peer's child, or checks the peer's rights over an existing process.
    fn admit_child(&self, peer: &Spawner, request: &SpawnRequest, made: &Made) -> Result<(), SpawnRefusal> {
        let serial = made.pid.serial();
        if !made.is_new {
            self.with_engine(|now, engine, host| {
                engine.check_existing(now, peer.connection, request, serial, host)
            })?;
            return Ok(());
        }

        let bound_to = request.bound.then_some(peer.connection);
        let child = Child { spawner: peer.principal.clone(), factory: request.factory.clone(), bound_to };
        self.children.lock().insert(serial, child);
        if !self.runtime.track(made.pid) {
            self.children.lock().remove(serial);
        }
        Ok(())
    }

    fn name_child(&self, name: &Name, made: &Made) -> Result<(), SpawnRefusal> {
        match self.register_global(name.clone(), made.pid, GlobalUse::Registered) {
            Ok(()) => Ok(()),
            // The child has ended at once, as its link or monitor will say.
            Err(RegisterGlobalError::NoProc) if made.is_new => Ok(()),
            Err(_) => {
                if made.is_new {
                    self.runtime.kill(made.pid);
                    self.runtime.release(made.pid);
                }
                Err(SpawnRefusal::NameTaken)
            }
        }
    }
}
