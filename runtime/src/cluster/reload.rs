//! Replaces the identity of a running node, on request or when its files change.

use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::time::Duration;

use super::core::{Core, Life};
use super::expiry::Expiry;
use super::node::ClusterNode;
use super::trust::{FolderWatch, Identity, SetIdentityError};

/// Time between two reads of an identity's files. A change takes effect at the second read.
const POLL_INTERVAL: Duration = Duration::from_millis(400);

impl ClusterNode {
    /// The identity that the node uses now.
    #[must_use]
    pub fn identity(&self) -> Identity {
        self.core().identity()
    }

    /// Replaces the node's certificate, key, roots and revocation lists. [`Identity::watch`] does this whenever
    /// the files change.
    ///
    /// Peers that are now revoked, or whose CA is no longer trusted, are disconnected at once. All other
    /// connections stay up with their links, monitors and calls, and their peers are shown the new certificate.
    ///
    /// # Errors
    /// [`SetIdentityError`]. Nothing was changed.
    pub fn set_identity(&self, identity: &Identity) -> Result<(), SetIdentityError> {
        self.core().set_identity(identity)
    }
}

impl Core {
    pub(super) fn identity(&self) -> Identity {
        self.credentials.lock().identity().clone()
    }

    fn set_identity(&self, identity: &Identity) -> Result<(), SetIdentityError> {
        // The engine's lock orders concurrent calls.
        self.with_engine(|now, engine, host| {
            let credentials = self.credentials.lock().replacement(identity)?;
            *self.credentials.lock() = credentials.clone();
            *self.expiry.lock() = Expiry::new(identity.validity());
            engine.set_credentials(now, Box::new(credentials), host);
            Ok::<_, SetIdentityError>(())
        })?;
        let (serial, trusted) = (identity.certificate().serial, identity.trusted().join(", "));
        tracing::info!(node = %self.id.name, serial, trusted, "identity replaced");
        self.check_certificate(self.runtime.clock().now());
        self.changes.send_modify(|count| *count += 1);
        Ok(())
    }
}

/// Reloads the node's identity whenever its files change, until the node shuts down.
pub(super) fn watch(core: &Arc<Core>, mut folder: FolderWatch) -> impl Future<Output = ()> + use<> {
    let (mut life, clock) = (core.life.subscribe(), core.runtime.clock().clone());
    let core = Arc::downgrade(core);
    async move {
        let mut timer = clock.timer();
        // An identity that was refused is tried again: this node's clock may be behind.
        let mut pending = None;
        loop {
            timer.set(clock.now() + POLL_INTERVAL);
            tokio::select! {
                biased;
                _ = life.wait_for(|life| *life > Life::Running) => return,
                () = poll_fn(|cx| timer.poll(cx)) => {}
            }
            let polled = tokio::task::spawn_blocking(move || (folder.poll(), folder)).await;
            let (Ok((change, returned)), Some(core)) = (polled, core.upgrade()) else { return };
            folder = returned;
            let is_new = change.is_some();
            let error = match change.or(pending.take().map(Ok)) {
                None => continue,
                Some(Err(error)) => error.to_string(),
                Some(Ok(identity)) => {
                    let Err(error) = core.set_identity(&identity) else { continue };
                    pending = Some(identity);
                    error.to_string()
                }
            };
            if is_new {
                let (node, dir) = (&core.id.name, folder.dir.display());
                let remedy = "copy all files of this node from the CA again, and check the clock";
                tracing::warn!(%node, %dir, error, remedy, "the identity was not reloaded; the node keeps its current one");
            }
        }
    }
}
