//! The certificates of running nodes, and of their operators.

use std::time::Duration;

use regatta::Identity;
use regatta::attach::{Listing, LocalNode};
use regatta_node::world::{NodeCommand, NodeError, NodeHandle, StartError};
use regatta_os::files::temporary_folder;

use super::nodes::{Cluster, no_identity, wrong_state};

impl Cluster {
    /// Gives a node a new certificate, with its usual validity unless `valid_for` is given.
    ///
    /// # Errors
    /// If it has a shared key, or refuses the certificate.
    pub(crate) async fn renew(&self, name: &str, valid_for: Option<Duration>) -> Result<(), NodeError> {
        self.state.lock().identities.issue(name, valid_for).map_err(no_identity(name))?;
        self.send_identity(name).await
    }

    /// Gives a node a new certificate, which it may refuse until [`repeat_renewal`](Self::repeat_renewal).
    ///
    /// # Errors
    /// If it has a shared key.
    pub(crate) async fn renew_under_wrong_clock(&self, name: &str) -> Result<(), NodeError> {
        {
            let mut state = self.state.lock();
            state.identities.issue(name, None).map_err(no_identity(name))?;
            state.unsure_renewals.insert(name.to_owned());
        }
        if let Err(error) = self.send_identity(name).await {
            tracing::warn!(node = name, %error, "a new certificate is refused, and is sent again when the clock is right");
        }
        Ok(())
    }

    /// Sends a node its identity again, if it has got one while its clock was wrong.
    ///
    /// # Errors
    /// If it refuses the certificate.
    pub(crate) async fn repeat_renewal(&self, name: &str) -> Result<(), NodeError> {
        let is_unsure = self.state.lock().unsure_renewals.remove(name);
        if is_unsure { self.send_identity(name).await } else { Ok(()) }
    }

    /// Revokes the certificates of a node, and tells all other nodes.
    ///
    /// # Errors
    /// If it has a shared key.
    pub(crate) async fn revoke(&self, name: &str) -> Result<(), NodeError> {
        let revoked = self.state.lock().identities.revoke(name);
        revoked.map_err(|error| wrong_state(name, &format!("cannot be revoked: {error}")))?;
        self.send_revocations(name).await
    }

    /// Revokes all certificates of a node but its current one, and tells all other nodes.
    ///
    /// # Errors
    /// If one of them refuses the revocation list.
    pub(crate) async fn revoke_replaced(&self, name: &str) -> Result<(), NodeError> {
        self.state.lock().identities.revoke_replaced(name);
        self.send_revocations(name).await
    }

    async fn send_revocations(&self, name: &str) -> Result<(), NodeError> {
        for other in self.nodes().iter().filter(|other| other.name != name) {
            self.send_identity(&other.name).await?;
        }
        Ok(())
    }

    /// Lets a node load its current identity, if it runs and that has not expired.
    async fn send_identity(&self, name: &str) -> Result<(), NodeError> {
        // A node in namespaces does not see the machine's temporary folder.
        let folder = if self.context.settings.in_namespaces {
            self.context.shared.folders.root().and_then(tempfile::tempdir_in)
        } else {
            temporary_folder()
        };
        let folder = folder.map_err(NodeError::new)?;
        let command = NodeCommand::Identity { folder: folder.path().to_owned() };
        {
            let mut state = self.state.lock();
            let identity = state.identities.of(name).map_err(no_identity(name))?;
            if identity.check(state.identities.now()).is_err() {
                return Ok(());
            }
            identity.save(&folder).map_err(NodeError::new)?;
            state.identity_folders.push(folder);
        }
        self.tell(name, command).await
    }

    /// Lets `regatta attach` find a node, as an operator that the node trusts.
    pub(crate) fn list_locally(&self, node: &NodeHandle) -> Result<Listing, StartError> {
        let folder = temporary_folder()?;
        let identity = Some(folder.path().to_owned());
        self.operator(&node.name)?.save(&folder)?;
        self.state.lock().identity_folders.push(folder);
        Ok(LocalNode { name: node.name.parse()?, addr: node.addr, identity }.list()?)
    }

    /// The identity of an operator that a node trusts.
    pub(super) fn operator(&self, name: &str) -> Result<Identity, StartError> {
        self.state.lock().identities.operator(name)
    }
}
