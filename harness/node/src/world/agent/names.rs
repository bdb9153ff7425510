//! Names of this node's processes.

use std::time::Duration;

use regatta::Pid;
use regatta::cluster::{ConfirmName, ConfirmNameError};
use regatta_scenario::model::ScopedName;

use super::dispatch::Agent;
use crate::world::error::{Cause, NodeError};

impl Agent {
    /// The process with this name, as this node knows it.
    pub(super) fn whereis(&self, name: &ScopedName) -> Option<Pid> {
        match name {
            ScopedName::Local(name) => self.node.runtime().whereis(name),
            ScopedName::Global(name) => self.node.whereis_global_pid(name),
        }
    }

    pub(super) fn register(&self, pid: Pid, name: &ScopedName) -> Result<(), NodeError> {
        match name {
            ScopedName::Local(name) => {
                self.node.runtime().register(name, pid).map_err(NodeError::new)?;
                self.context.shared.registry.set_name(name, &self.setup.node, Some(pid));
                Ok(())
            }
            ScopedName::Global(name) => self.node.try_register_global(name, pid).map_err(NodeError::new),
        }
    }

    /// Takes a name from a process. Returns whether the process held it.
    pub(super) fn unregister(&self, pid: Pid, name: &ScopedName) -> bool {
        match name {
            ScopedName::Local(name) => {
                self.context.shared.registry.set_name(name, &self.setup.node, None);
                self.node.runtime().unregister(name, pid)
            }
            ScopedName::Global(name) => {
                self.node.whereis_global_pid(name) == Some(pid) && self.node.unregister_global(name)
            }
        }
    }

    /// Registers a global name that a majority confirms. Returns the fencing token.
    pub(super) async fn confirm(&self, pid: Pid, name: &str, deadline: Duration) -> Result<u64, NodeError> {
        let options = ConfirmName { deadline: Some(deadline), ..ConfirmName::default() };
        let confirmed = self.node.register_global_confirmed(name, pid, options).await;
        confirmed.map(|token| token.raw()).map_err(|error| {
            let is_refusal =
                matches!(error, ConfirmNameError::Taken { .. } | ConfirmNameError::NoQuorum { .. });
            NodeError::with_cause(if is_refusal { Cause::Refused } else { Cause::Other }, error)
        })
    }
}
