//! The global name of a server that is started under it.
//!
//! It is an ordinary registration, followed by an exchange of names with all connected nodes. A rival has either registered
//! before its node answered, and then both nodes know which claim wins, or its node refuses the name from then on.

use std::sync::Weak;

use regatta_proto::id::{Name, Pid};
use regatta_proto::reason::ExitReason;

use super::conflict::OnConflict;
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

        let holder = core.compete_for(&name, server).await;
        if core.is_leaving() {
            return Err(ExitReason::Shutdown);
        }
        holder.map_err(|error| ExitReason::custom(error.to_string()))
    })
}

impl Core {
    /// Returns the process that has the name in the end.
    async fn compete_for(&self, name: &Name, server: Pid) -> Result<Pid, RegisterGlobalError> {
        if let Some(winner) = self.runtime.global_server(name.as_str()) {
            return Ok(winner);
        }

        let timeout = self.awaited.call_timeout;
        // The starter may know of an end of which this node has not heard yet.
        if let Some(holder) = self.owner(name.as_str()) {
            self.exchange_names(&self.peers_of([holder.pid]), timeout).await;
        }

        // Only a rival that wins and ends at once causes another round.
        loop {
            let timeout = match self.register_global(name.clone(), server, OnConflict::NotifyLoser) {
                Ok(()) => timeout,
                // The holder may itself be about to lose, and the starter will want to call the winner.
                Err(RegisterGlobalError::Taken { .. }) => timeout.min(REFRESH_MAX),
                Err(error) => return Err(error),
            };
            let mut nodes = self.peers.all();
            nodes.retain(|outbox| !outbox.peer.is_client());
            self.exchange_names(&nodes, timeout).await;

            if let Some(holder) = self.settle_holder(name, server) {
                return Ok(holder);
            }
        }
    }

    /// The process that has the name now. If that is `server`, it stops from now on if it loses the name.
    fn settle_holder(&self, name: &Name, server: Pid) -> Option<Pid> {
        // Under the engine's lock, so that no loss falls between the look and the mark.
        self.read_engine(|engine| {
            let claimant = || Some(Pid::new(self.id.incarnation, engine.local_claimant(name.as_str())?));
            let holder = engine.owner(name.as_str()).map(|owner| owner.pid).or_else(claimant);
            if holder == Some(server) {
                let _has_it_already =
                    self.runtime.add_global_name(name.clone(), server, GlobalUse::Essential);
            }

            let local_rival = || self.runtime.whereis(name).filter(|pid| *pid != server);
            holder.filter(|pid| !self.runtime.has_ended_here(*pid)).or_else(local_rival)
        })
    }
}
