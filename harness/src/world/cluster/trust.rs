//! The certificates of running nodes, and of their operators.

use std::time::Duration;

use regatta::Identity;
use regatta::attach::{Listing, LocalNode};
use regatta_node::world::{NodeCommand, NodeError, NodeHandle, StartError};
use regatta_os::files::temporary_folder;

use super::nodes::{Cluster, no_identity, wrong_state};

/// Whether other nodes accept a new certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Standing {
    Trusted,
    Revoked,
}

impl Cluster {
    /// Lets a node use a new certificate with its usual validity.
    ///
    /// # Errors
    /// If it has a shared key, or refuses the certificate.
    pub(crate) async fn rotate(&self, name: &str) -> Result<(), NodeError> {
        self.state.lock().identities.issue(name, None).map_err(no_identity(name))?;
        self.send_identity(name).await
    }

    /// Gives a node a new certificate, with its usual validity unless `valid_for` is given. A node whose clock is wrong may
    /// refuse it until [`repeat_renewal`](Self::repeat_renewal).
    ///
    /// # Errors
    /// If it has a shared key, or refuses the certificate although its clock is right.
    pub(crate) async fn renew(
        &self,
        name: &str,
        valid_for: Option<Duration>,
        standing: Standing,
    ) -> Result<(), NodeError> {
        self.state.lock().identities.issue(name, valid_for).map_err(no_identity(name))?;
        if standing == Standing::Revoked {
            // First, so that the node cannot connect in between.
            self.revoke(name).await?;
        }
        self.offer_identity(name).await
    }

    /// Sends a node its identity again, if it has got one while its clock was wrong.
    ///
    /// # Errors
    /// If it refuses the identity although its clock is right.
    pub(crate) async fn repeat_renewal(&self, name: &str) -> Result<(), NodeError> {
        let is_unsure = self.state.lock().unsure_renewals.remove(name);
        if is_unsure { self.offer_identity(name).await } else { Ok(()) }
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

    /// Revokes the certificates of a node that are replaced or have expired, and tells all other nodes if that is news.
    ///
    /// # Errors
    /// If one of them refuses the revocation list.
    pub(crate) async fn revoke_outdated(&self, name: &str) -> Result<(), NodeError> {
        let is_news = self.state.lock().identities.revoke_outdated(name);
        if is_news { self.send_revocations(name).await } else { Ok(()) }
    }

    async fn send_revocations(&self, name: &str) -> Result<(), NodeError> {
        for other in self.nodes().iter().filter(|other| other.name != name) {
            self.offer_identity(&other.name).await?;
        }
        Ok(())
    }

    /// Like [`send_identity`](Self::send_identity), but a node whose clock is wrong may refuse it.
    async fn offer_identity(&self, name: &str) -> Result<(), NodeError> {
        match self.send_identity(name).await {
            Err(error) if self.state.lock().unsure_renewals.contains(name) => {
                tracing::warn!(node = name, %error, "an identity is refused, and is sent again when the clock is right");
                Ok(())
            }
            sent => sent,
        }
    }

    /// Lets a node load its current identity, if it runs and that has not expired.
    async fn send_identity(&self, name: &str) -> Result<(), NodeError> {
        // First, because a short certificate may expire while the node is busy.
        let _lock = self.locks[name].lock().await;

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

        if self.has_wrong_clock(name) {
            self.state.lock().unsure_renewals.insert(name.to_owned());
        }
        let sent = self.tell_locked(name, command).await;
        sent.map_err(|error| wrong_state(name, &format!("refuses its new identity: {error}")))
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
