//! Waits until this node and some of its peers know each other's global names.

use std::sync::Arc;
use std::time::Duration;

use regatta_proto::host::CallError;
use regatta_proto::id::Pid;

use crate::cluster::core::Core;
use crate::cluster::state::outbox::Outbox;

/// How long a start waits for names that only bring its own node up to date: enough for a far node and a lost packet, but little
/// beside the time that it takes to detect a crash.
pub(crate) const REFRESH_MAX: Duration = Duration::from_secs(1);

impl Core {
    /// The connected nodes of these processes, each once.
    pub(crate) fn peers_of(&self, processes: impl IntoIterator<Item = Pid>) -> Vec<Arc<Outbox>> {
        let mut peers = Vec::new();
        for peer in processes.into_iter().filter_map(|pid| self.peers.find(pid.incarnation()).ok()) {
            if !peers.iter().any(|known| Arc::ptr_eq(known, &peer)) {
                peers.push(peer);
            }
        }
        peers
    }

    /// Waits until this node has heard what the node of `holder` knows of the name. A reply can overtake the announcement of
    /// the name, and its withdrawal by an earlier holder.
    pub(crate) async fn learn_holder(&self, name: &str, holder: Pid, timeout: Duration) {
        let known = self.owner(name).map(|owner| owner.pid);
        if known != Some(holder) {
            self.exchange_names(&self.peers_of(known.into_iter().chain([holder])), timeout).await;
        }
    }

    /// Begins the exchanges at once. The future ends when each peer has answered or is disconnected, or after `timeout`.
    /// Returns the peers that have answered.
    pub(crate) fn exchange_names(
        &self,
        peers: &[Arc<Outbox>],
        timeout: Duration,
    ) -> impl Future<Output = Vec<Arc<Outbox>>> + Send + use<> {
        let mut exchanges = Vec::new();
        self.with_engine(|now, engine, host| {
            for outbox in peers {
                let call = self.awaited.number();
                let outcome = self.begin_call(call);
                if outcome.is_ok() {
                    engine.exchange_names(now, outbox.connection, call, timeout, host);
                }
                exchanges.push((outbox.clone(), outcome));
            }
        });

        let node = self.id.name.clone();
        async move {
            let mut answered = Vec::new();
            for (outbox, outcome) in exchanges {
                let result = match outcome {
                    Ok(outcome) => outcome.await.unwrap_or(Err(CallError::ConnectionLost)),
                    Err(error) => Err(error),
                };
                match result {
                    Ok(_) => answered.push(outbox),
                    Err(cause @ (CallError::Timeout | CallError::TooMany)) => {
                        let peer = &outbox.peer.name;
                        tracing::warn!(%node, %peer, %cause, "a start goes on although a peer may see other global names");
                    }
                    Err(_) => {}
                }
            }
            answered
        }
    }
}
