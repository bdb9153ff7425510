//! Remote spawn, on the child's side: the factories of a node, and the processes that it starts with them.
//!
//! A request starts, links, monitors and registers its child atomically. The child is held at its first poll
//! until all of that is done and the reply is queued, so that nothing the child sends overtakes the reply.

use std::sync::Arc;

use regatta_proto::id::{Name, Pid};
use regatta_proto::limits::NEVER;
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::Signal;
use regatta_proto::spawn::{SpawnRefusal, SpawnRequest};

use crate::actor::cell::{ENDS_WITH_NODE, IS_SUPERVISOR};
use crate::actor::registry::GlobalUse;
use crate::actor::{ProcessHandle, Runtime, current, foreign};
use crate::cluster::access::Child;
use crate::cluster::core::Core;
use crate::cluster::error::RegisterGlobalError;
use crate::cluster::names::REFRESH_MAX;
use crate::cluster::node::ClusterNode;
pub use crate::cluster::state::factories::Spawnable;
use crate::cluster::state::factories::{Maker, ServerOrder};
use crate::cluster::state::work::{SpawnOrder, Spawner};
use crate::server::StartingServer;

impl ClusterNode {
    /// Registers a factory, so that peers can start a kind of process on this node by name. Replaces a
    /// factory of the same name. For a server, use [`offer_server`](Self::offer_server).
    ///
    /// The factory spawns one process and returns its pid. Processes that it spawns run only after it has
    /// returned and the caller's link and monitor are in place. If it panics, the caller gets an error.
    ///
    /// The factory may hold a clone of the node. It is dropped when the node or its runtime has shut down. Dropping
    /// your own handles then does not end the node, so call [`shutdown`](Self::shutdown) or [`leave`](Self::leave).
    ///
    /// # Panics
    /// If `name` is invalid: it must have 1 to 255 bytes and no control characters.
    pub fn register_spawnable(
        &self,
        name: impl Into<String>,
        factory: impl Fn(&Runtime, Vec<u8>) -> Pid + Send + Sync + 'static,
    ) {
        self.register_maker(name.into(), Maker::Process(Arc::new(factory)));
    }

    pub(super) fn register_maker(&self, name: String, maker: Maker) {
        let name = Name::new(name).unwrap_or_else(|error| panic!("{error}"));
        self.core().factories.register(name, maker);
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
    /// Whether it is a server that starts under the global name of its request.
    takes_its_name: bool,
    /// A new process has this even if it has ended.
    process: Option<ProcessHandle>,
    /// Set if it is a new server.
    pub(super) server: Option<StartingServer>,
}

impl Made {
    /// What a global name is to mean to the process. A new server then ends before its node does, as if it were started under it.
    pub(crate) fn prepare_for_name(&self) -> GlobalUse {
        let Some(server) = &self.server else { return GlobalUse::Registered };
        server.process.cell.set(ENDS_WITH_NODE);
        GlobalUse::Essential
    }
}

impl Core {
    /// Runs a factory for a peer and replies.
    pub(crate) fn spawn_for_peer(&self, peer: Spawner, order: SpawnOrder) {
        let refreshed = self.refresh_names(&order);
        if refreshed.is_none() && order.request.register.is_none() {
            if let Some(made) = self.make_for_peer(&peer, &order) {
                self.reply_and_release(&peer, &order, made);
            }
            return;
        }

        let core = self.this.clone();
        self.run_boxed(Box::pin(async move {
            if let Some(refreshed) = refreshed {
                refreshed.await;
            }
            let Some(core) = core.upgrade() else { return };
            let Some(made) = core.make_for_peer(&peer, &order) else { return };
            match core.name_child(&order, &made).await {
                Ok(()) => core.reply_and_release(&peer, &order, made),
                Err(refusal) => {
                    core.reply_to_spawn(peer.connection, order.caller, &order.request, Err(refusal));
                }
            }
        }));
    }

    /// Runs a factory for a caller on this node.
    pub(super) async fn spawn_for_itself(&self, order: &SpawnOrder) -> Result<Made, SpawnRefusal> {
        if let Some(refreshed) = self.refresh_names(order) {
            refreshed.await;
        }
        let made = self.make_child(None, order)?;
        self.name_child(order, &made).await?;

        let link = order.request.link && made.pid != order.caller;
        self.runtime.adopt_remote(order.caller.serial(), made.pid, link, order.request.monitor);
        self.runtime.bind_child(order.caller, made.pid, made.process.as_ref(), link, order.request.monitor);
        self.runtime.release(made.pid);
        Ok(made)
    }

    /// Asks for the latest names of the nodes of the child's predecessors, if there are any. The caller may have heard of the
    /// end of such a process before this node has.
    fn refresh_names(&self, order: &SpawnOrder) -> Option<impl Future<Output: Send> + Send + use<>> {
        self.factories.find(order.request.factory.as_str())?;
        let peers = self.peers_of(order.predecessors());

        // Half of the deadline is left for the request and the reply.
        (!peers.is_empty()).then(|| self.exchange_names(&peers, REFRESH_MAX.min(order.request.deadline / 2)))
    }

    /// Returns `None` if the peer is gone, or has been sent a refusal.
    fn make_for_peer(&self, peer: &Spawner, order: &SpawnOrder) -> Option<Made> {
        let made = self.peers.by_connection(peer.connection).map(|_| self.make_child(Some(peer), order));
        self.children.lock().release(&peer.principal);
        made?
            .map_err(|refusal| {
                self.reply_to_spawn(peer.connection, order.caller, &order.request, Err(refusal))
            })
            .ok()
    }

    fn reply_and_release(&self, peer: &Spawner, order: &SpawnOrder, made: Made) {
        let caller = order.caller;
        let SpawnRequest { link, monitor, .. } = order.request;
        let reply = |result| self.reply_to_spawn(peer.connection, caller, &order.request, result);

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

    /// Spawns the child, with its parent. It is held at its first poll.
    fn make_child(&self, peer: Option<&Spawner>, order: &SpawnOrder) -> Result<Made, SpawnRefusal> {
        let request = &order.request;
        // A global start would wait for this node's peers, and hold up a supervisor that can try another node.
        let would_wait = order.is_supervised && request.register.is_some() && !self.life.has_joined.get();
        if self.is_stopping() || would_wait {
            return Err(SpawnRefusal::Limited);
        }
        let factory = self.factories.find(request.factory.as_str()).ok_or(SpawnRefusal::NoFactory)?;
        if order.predecessors().any(|pid| self.is_in_the_way(pid, order.caller)) {
            return Err(SpawnRefusal::NameTaken);
        }

        let sent = match order.start {
            Some(_) => ServerOrder::Start {
                cbor: &request.args,
                global: request.register.as_ref().map(Name::to_string),
            },
            None => ServerOrder::Spawn { json: &request.args },
        };
        let made = self.call_factory(factory, sent)?;
        if let Some(peer) = peer {
            self.admit_child(peer, request, &made)?;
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

    pub(crate) fn call_factory(&self, factory: Maker, order: ServerOrder<'_>) -> Result<Made, SpawnRefusal> {
        // Otherwise a process on whose thread the factory runs would become the parent.
        let _outside = current::leave();
        let takes_its_name = matches!((&factory, &order), (Maker::Server(_), ServerOrder::Start { .. }));
        let make = |runtime: &Runtime| match (&factory, order) {
            (Maker::Server(start), order) => start(runtime, order),
            (
                Maker::Process(spawn),
                ServerOrder::Start { cbor: bytes, .. } | ServerOrder::Spawn { json: bytes },
            ) => Ok(spawn(runtime, bytes.to_vec())),
        };
        let call = || foreign::catch(|| self.runtime.hold_spawned(make));
        let (returned, servers) = StartingServer::collect(call);
        // It may have been replaced in the meantime.
        foreign::discard([factory]);
        let (pid, held) = returned.map_err(|panic| SpawnRefusal::Panicked(panic.to_string()))?;
        let pid = pid.map_err(|error| SpawnRefusal::BadArgs(error.bounded().to_string()))?;

        // Other processes that the factory spawned may run at once.
        for other in held.iter().filter(|other| other.pid() != pid) {
            self.runtime.release(other.pid());
        }
        let new = held.into_iter().find(|process| process.pid() == pid);
        Ok(Made {
            pid,
            is_new: new.is_some(),
            takes_its_name,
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

    /// Lets the child compete for its global name while it is held. A new child that loses never runs.
    async fn name_child(&self, order: &SpawnOrder, made: &Made) -> Result<(), SpawnRefusal> {
        let Some(name) = order.request.register.as_ref().filter(|_| !made.takes_its_name) else {
            return Ok(());
        };
        let mut unnamed = Unnamed { core: self, name, made: Some(made) };

        // Half of the deadline is left for the request and the reply.
        let clock = self.runtime.clock();
        let until = clock.now() + order.request.deadline.min(NEVER) / 2;
        let left = || until.saturating_duration_since(clock.now());
        match self.compete_for(name, made.pid, made.prepare_for_name(), left).await {
            Ok(holder) if holder == made.pid => {}
            // The child has ended at once, as its link or monitor will say.
            Err(RegisterGlobalError::NoProc) if made.is_new => {}
            _ => return Err(SpawnRefusal::NameTaken),
        }
        unnamed.made = None;
        Ok(())
    }
}

/// Takes a child out of its contest when it is dropped, as when the caller stops waiting.
struct Unnamed<'a> {
    core: &'a Core,
    name: &'a Name,
    made: Option<&'a Made>,
}

impl Drop for Unnamed<'_> {
    fn drop(&mut self) {
        let Some(&Made { pid, is_new, .. }) = self.made else { return };
        if is_new {
            self.core.runtime.kill(pid);
            self.core.runtime.release(pid);
        } else if self.core.owner(self.name.as_str()).is_none_or(|owner| owner.pid != pid) {
            self.core.unregister_global(self.name.as_str(), pid);
        }
    }
}
