//! The global name of a server that is started under it, or of the child of a remote spawn.
//!
//! The server first only competes for the name, and its node exchanges names with all connected nodes. A rival has either claimed
//! the name before its node answered, and then both nodes know which claim wins, or its node refuses the name from then on. Only the
//! winner then makes the name resolve, and a second exchange tells the other nodes so.

use std::sync::Weak;
use std::time::Duration;

use regatta_proto::id::{Name, Pid};
use regatta_proto::reason::ExitReason;

use super::exchange::REFRESH_MAX;
use crate::actor::HolderFuture;
use crate::actor::registry::GlobalUse;
use crate::cluster::core::Core;
use crate::cluster::error::RegisterGlobalError;

/// See [`Remote::register_server`](crate::actor::Remote::register_server).
pub(crate) fn register_server(node: Weak<Core>, name: Name, server: Pid) -> HolderFuture {
    Box::pin(async move {
        let core = node.upgrade().filter(|core| !core.is_leaving()).ok_or(ExitReason::Shutdown)?;
        if core.id.is_client() {
            return Err(ExitReason::custom(
                "a client cannot register global names; start the server on a node",
            ));
        }

        let holder =
            core.compete_for(&name, server, GlobalUse::Essential, || core.awaited.call_timeout).await;
        if core.is_leaving() {
            return Err(ExitReason::Shutdown);
        }
        holder.map_err(|error| ExitReason::custom(error.to_string()))
    })
}

impl Core {
    /// Returns the process that has the name in the end. `timeout` says how long the next wait for a node may take.
    pub(crate) async fn compete_for(
        &self,
        name: &Name,
        server: Pid,
        usage: GlobalUse,
        timeout: impl Fn() -> Duration,
    ) -> Result<Pid, RegisterGlobalError> {
        if let Some(winner) = self.runtime.global_server(name.as_str()) {
            return Ok(winner);
        }

        // The starter may know of an end of which this node has not heard yet.
        if let Some(leader) = self.read_engine(|engine| engine.leader(name.as_str())) {
            self.exchange_names(&self.peers_of([leader.pid]), timeout()).await;
        }

        // Only a rival that leads and then ends causes another round.
        loop {
            let wait = match self.register_global(name.clone(), server, GlobalUse::Competing) {
                Ok(()) => timeout(),
                // The holder may itself be about to lose, and the starter will want to call the winner.
                Err(RegisterGlobalError::Taken { .. }) => timeout().min(REFRESH_MAX),
                Err(error) => return Err(error),
            };
            let mut nodes = self.peers.all();
            nodes.retain(|outbox| !outbox.peer.is_client());
            let answered = self.exchange_names(&nodes, wait).await;

            let holder = match self.settle(name, server, usage) {
                Contest::Won => {
                    // A silent node must not hold the start up twice.
                    self.exchange_names(&answered, timeout()).await;
                    Some(server)
                }
                Contest::Taken(holder) => Some(holder),
                Contest::LedBy(rival) => self.await_win(name, rival, timeout()).await,
                Contest::Open => None,
            };
            if let Some(holder) = holder {
                return Ok(holder);
            }
        }
    }

    /// Makes `server` the owner if its claim has lasted. From then on, it stops if it loses the name.
    fn settle(&self, name: &Name, server: Pid, usage: GlobalUse) -> Contest {
        // Under the engine's lock, so that no loss falls between the look and the mark.
        self.with_engine(|now, engine, host| {
            let is_alive = |pid: &Pid| !self.runtime.has_ended_here(*pid);
            let leader = engine.leader(name.as_str()).map(|leader| leader.pid).filter(is_alive);
            if leader == Some(server) {
                engine.win(now, name, server.serial(), host);
                let _has_it_already = self.runtime.add_global_name(name.clone(), server, usage);
                return Contest::Won;
            }
            if let Some(rival) = leader.filter(|_| engine.owner(name.as_str()).is_none()) {
                return Contest::LedBy(rival);
            }

            let claimant = || Some(Pid::new(self.id.incarnation, engine.local_claimant(name.as_str())?));
            let local_rival = || self.runtime.whereis(name);
            let holder = leader.or_else(claimant).filter(is_alive).or_else(local_rival);
            holder.filter(|holder| *holder != server).map_or(Contest::Open, Contest::Taken)
        })
    }

    /// Returns the rival once the name resolves to it here, so that the starter can call it at once. Returns `None` if it no longer
    /// leads.
    async fn await_win(&self, name: &Name, rival: Pid, timeout: Duration) -> Option<Pid> {
        // The rival waits that long for a node that does not answer.
        let until = self.runtime.clock().now() + timeout + timeout.min(REFRESH_MAX);
        let mut changes = self.changes.subscribe();
        loop {
            let (leader, is_won) = self
                .read_engine(|engine| (engine.leader(name.as_str()), engine.owner(name.as_str()).is_some()));
            if leader.is_none_or(|leader| leader.pid != rival) || self.runtime.has_ended_here(rival) {
                return None;
            }
            let now = self.runtime.clock().now();
            let is_cut_off = !self.runtime.is_here(rival) && self.peers_of([rival]).is_empty();
            if is_won || is_cut_off || now >= until || self.is_leaving() {
                return Some(rival);
            }

            // A competing claim that goes away changes no owner, so no event tells of it.
            tokio::select! {
                biased;
                _ = changes.changed() => {}
                () = self.sleep_until(until.min(now + LOOK_AGAIN)) => {}
            }
        }
    }
}

/// How a start stands after an exchange of names.
enum Contest {
    Won,
    Taken(Pid),
    /// Another start has the better claim, and has not won yet.
    LedBy(Pid),
    /// No living process claims the name.
    Open,
}

const LOOK_AGAIN: Duration = Duration::from_millis(100);
