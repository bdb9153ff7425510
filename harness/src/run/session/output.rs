//! Lets a node run a command of the file, and keeps the output for the folder of the run.

use std::time::Duration;

use regatta_node::world::{CommandFiles, CommandOf, NodeCommand};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::error::StepError;
use super::state::Session;

/// How long a node may take to say that its command was late.
const REPLY_WITHIN: Duration = Duration::from_secs(2);

/// Keeps the output of a command when it is dropped, and so also if the run's timeout ends the wait for the command.
struct OutputKeeper<'a> {
    session: &'a Session,
    command: CommandOf,
    node: &'a str,
}

impl Session {
    /// Sends the `request` that runs a command, for which the node has the time `within`.
    ///
    /// # Errors
    /// The node is down or paused, refuses, or does not answer.
    pub(crate) async fn run_on<T: DeserializeOwned>(
        &self,
        node: &str,
        command: CommandOf,
        request: NodeCommand,
        within: Duration,
    ) -> Result<T, StepError> {
        let _keeper = OutputKeeper { session: self, command, node };
        let asked = self.cluster.unpaused(node)?.ask(request);

        // The node knows best why it is late, unless a fault has paused it since.
        let patience = within.saturating_add(REPLY_WITHIN * self.cluster.context().settings.time_factor);
        let late = |_| format!("`{node}` has not answered, and the command may have had an effect");
        Ok(timeout(patience, asked).await.map_err(late)??)
    }

    pub(crate) fn keep_output(&self, command: CommandOf, node: &str) {
        // Without this folder, the command has not started either.
        let Ok(files) = CommandFiles::open(&self.shared) else { return };
        let output = files.output(command, node);
        if !output.is_empty() {
            self.results.lock().files.insert(command.file_name(node), output);
        }
    }
}

impl Drop for OutputKeeper<'_> {
    fn drop(&mut self) {
        self.session.keep_output(self.command, self.node);
    }
}
