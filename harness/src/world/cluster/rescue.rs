//! Reaches the machine of a node that is down, as a rescue system does: with its disk and its address, but none of its processes.

use regatta_node::world::{NodeCommand, NodeError};
use serde::de::DeserializeOwned;

use super::nodes::{Cluster, index_of, wrong_state};

impl Cluster {
    /// Starts the machine of a node that is down, lets it carry out a command, and ends it. The node counts as down throughout,
    /// and a start of it waits.
    ///
    /// # Errors
    /// The node runs, has never run, or does not reply.
    pub(crate) async fn ask_while_down<T: DeserializeOwned>(
        &self,
        name: &str,
        command: NodeCommand,
    ) -> Result<T, NodeError> {
        let _lock = self.locks[name].lock().await;
        let index = index_of(&self.context.scenario, name);
        if self.is_running(name) {
            return Err(wrong_state(name, "was started again before the command could run"));
        }
        if !self.state.lock().launches.contains_key(&index) {
            return Err(wrong_state(name, "has never run, so it is not set up"));
        }

        let (launch, identity) = self.prepare(index)?;
        let launched = self.backend.launch(launch, identity).await;
        let machine = launched.map_err(|error| wrong_state(name, &format!("gets no machine: {error}")))?;
        // An interrupted run finds it there, and ends it.
        self.state.lock().stopping.insert(name.to_owned(), machine.clone());

        let reply = machine.ask(command).await;
        self.settle_threads();
        machine.control.kill().await;
        self.state.lock().stopping.remove(name);
        reply
    }
}
