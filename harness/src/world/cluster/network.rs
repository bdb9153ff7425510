//! The addresses of the nodes, the rules of their network, and what was counted and captured there.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use regatta_node::fault::emulator::{Counts, LostPacket};
use regatta_node::fault::network::{Key, OWN, Rule};
use regatta_node::world::{Capture, NodeCommand, NodeError, NodeHandle, Running};

use super::nodes::{Cluster, Refused, index_of};

/// How long a node may take to hand over its last datagrams for a report.
const CAPTURED_WITHIN: Duration = Duration::from_secs(60);
/// The same when it is stopped or killed, which a step waits for.
const CAPTURED_AT_END_WITHIN: Duration = Duration::from_secs(2);

impl Cluster {
    /// Gives a node another address.
    ///
    /// # Errors
    /// If it does not run, is paused, or gets none.
    pub(crate) async fn rebind(&self, name: &str) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let node = self.unpaused(name)?;
        let bound: SocketAddr = node.ask(NodeCommand::Rebind).await?;
        // A node in a container binds all of its addresses.
        let ip = if bound.ip().is_unspecified() { node.addr.ip() } else { bound.ip() };
        self.moved(name, SocketAddr::new(ip, bound.port())).await;
        Ok(())
    }

    /// Notes the new address of a node, so that the rules of the network apply to it.
    pub(super) async fn moved(&self, name: &str, addr: SocketAddr) {
        {
            let mut state = self.state.lock();
            state.network.addresses.push((addr, index_of(&self.context.scenario, name)));
            if let Some(node) = state.running.get_mut(name) {
                node.handle.addr = addr;
            }
        }
        self.send_network().await;
    }

    /// Changes the rules of the network. All nodes follow them when this returns, except for paused ones.
    pub(crate) async fn change_rules(&self, change: impl FnOnce(&mut Vec<Rule>)) {
        change(&mut self.state.lock().network.rules);
        self.send_network().await;
    }

    /// The rules of the active faults.
    pub(crate) fn fault_rules(&self) -> Vec<Rule> {
        self.state.lock().network.rules.iter().filter(|rule| rule.key != OWN).cloned().collect()
    }

    /// What the rules have done so far, by fault.
    pub(crate) fn counts(&self) -> BTreeMap<Key, Counts> {
        let mut all = self.state.lock().past_counts.clone();
        for node in self.nodes() {
            Counts::add_all(&mut all, node.control.counts());
        }
        Counts::add_all(&mut all, self.backend.counts());
        all
    }

    /// What the file's network has lost, if that is known.
    pub(crate) fn lost(&self) -> Option<Vec<LostPacket>> {
        self.backend.lost()
    }

    /// The last datagrams of all nodes, ordered by time, and how many older ones there were.
    pub(crate) async fn captured(&self) -> Capture {
        let mut parts = std::mem::take(&mut self.state.lock().past_captured);
        parts.push(self.backend.captured());
        for node in self.nodes() {
            parts.push(node.control.captured(CAPTURED_WITHIN).await);
        }
        let dropped = parts.iter().map(|(_, dropped)| dropped).sum();
        let mut all: Vec<_> = parts.into_iter().flat_map(|(kept, _)| kept).collect();
        all.sort_by_key(|datagram| datagram.at_ns);
        (all, dropped)
    }

    /// What the nodes have refused so far, without those that have refused nothing.
    pub(crate) fn refused(&self) -> Refused {
        let mut all = self.state.lock().past_refused.clone();
        for (node, view) in self.views() {
            let build = self.build(&node);
            *all.entry((node, build)).or_default() += view.counted.refused_typed;
        }
        all.retain(|_, count| *count > 0);
        all
    }

    pub(super) async fn keep_counts(&self, node: &NodeHandle) {
        let counts = node.control.counts();
        let captured = node.control.clone().captured(CAPTURED_AT_END_WITHIN).await;
        // Taking the whole view would affect a simulation, which has only one build and does without this count.
        let refused = node.control.membership().counted.refused_typed;
        let mut state = self.state.lock();
        let build = state.builds[&node.name];
        *state.past_refused.entry((node.name.clone(), build)).or_default() += refused;
        Counts::add_all(&mut state.past_counts, counts);
        state.past_captured.push(captured);
    }

    /// Sends the rules of the network to every node.
    pub(super) async fn send_network(&self) {
        let network = self.state.lock().network.clone();
        if self.backend.set_network(&network) {
            return;
        }
        let nodes = self.state.lock().running.clone();
        let mut pending = Vec::new();
        for Running { handle, paused } in nodes.into_values() {
            let applied = handle.ask::<()>(NodeCommand::Network(network.clone()));
            // A paused node applies them when it goes on.
            if !paused {
                pending.push(applied);
            }
        }
        let _ended = join_all(pending).await;
    }
}
