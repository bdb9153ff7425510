//! What a [`Cluster`] can do only to nodes in containers.
//!
//! An engine may refuse a limit on memory that is below the current usage.

use std::net::SocketAddr;
use std::path::PathBuf;

use regatta::Identity;
use regatta_node::world::{ContainerChange, NodeError, StartError};
use regatta_os::NodeIndex;

use super::nodes::{Cluster, index_of};

/// A node that outlives its run.
#[derive(Debug, Clone)]
pub(crate) struct KeptNode {
    pub(crate) index: NodeIndex,
    pub(crate) addr: SocketAddr,
    /// The identity of an operator that it trusts.
    pub(crate) operator: Identity,
    /// The folder of its container that has a copy of it.
    pub(crate) operator_inside: PathBuf,
}

impl Cluster {
    /// Changes the container of a node.
    ///
    /// # Errors
    /// If the node does not run, or its engine refuses.
    pub(crate) async fn change_container(
        &self,
        name: &str,
        change: ContainerChange,
    ) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let node = self.node(name)?;
        if let Some(ip) = node.control.change_container(change).await? {
            self.moved(name, SocketAddr::new(ip, node.addr.port())).await;
        }
        Ok(())
    }

    /// Takes a change back. A node that has ended meanwhile needs nothing: each start has a new container.
    ///
    /// # Errors
    /// If its engine refuses.
    pub(crate) async fn restore_container(
        &self,
        name: &str,
        change: ContainerChange,
    ) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        let Ok(node) = self.node(name) else { return Ok(()) };
        match node.control.change_container(change).await {
            Err(error) if !node.control.is_gone() => Err(error),
            _ => Ok(()),
        }
    }

    /// Lets the kernel kill a node for the memory that it uses.
    ///
    /// # Errors
    /// If it does not run or is paused. Or its engine does not limit memory: the node has ended then too.
    pub(crate) async fn exhaust_memory(&self, name: &str) -> Result<(), NodeError> {
        let _lock = self.locks[name].lock().await;
        self.unpaused(name)?;
        let node = self.remove(name)?;
        self.keep_counts(&node).await;

        let killed = node.control.clone().exhaust_memory().await;
        node.control.abandon();
        killed.map_err(|error| NodeError::new(format!("node `{name}` did not run out of memory: {error}")))
    }

    /// Lets a node outlive the run, to which it no longer belongs then. A paused node goes on.
    ///
    /// # Errors
    /// If it does not answer. It still belongs to the run then.
    pub(crate) async fn keep(&self, name: &str) -> Result<KeptNode, StartError> {
        if self.unpaused(name).is_err() {
            self.pause(name, false).await?;
        }
        let operator = self.operator(name)?;
        let folder = tempfile::Builder::new().prefix("operator-").tempdir()?;
        operator.save(&folder)?;

        let operator_inside = self.node(name)?.control.outlive(folder.path()).await?;
        let index = index_of(&self.context().scenario, name);
        Ok(KeptNode { index, addr: self.remove(name)?.addr, operator, operator_inside })
    }
}
