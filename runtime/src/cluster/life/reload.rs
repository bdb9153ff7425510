//! Replaces the identity or the ACL of a running node, on request or when their files change.

use std::future::{Future, poll_fn};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::access::{Acl, read_acl};
use crate::cluster::core::Core;
use crate::cluster::debounce::Debounce;
use crate::cluster::node::ClusterNode;
use crate::cluster::state::concerns::Concern;
use crate::cluster::state::expiry::Expiry;
use crate::cluster::state::life::Stage;
use crate::cluster::trust::{FolderWatch, Identity, Revocations, SetIdentityError};

/// Time between two reads of the files. A change takes effect at the second read.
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
    /// A certificate that the node knows as revoked stays revoked, even if the new lists lack it. Only a later list of
    /// [another issuer](crate::Issuer::Other) can lift a revocation.
    ///
    /// # Errors
    /// [`SetIdentityError`]. Nothing was changed.
    pub fn set_identity(&self, identity: &Identity) -> Result<(), SetIdentityError> {
        self.core().set_identity(identity)
    }

    /// Replaces the node's ACL, or sets its first one. It applies to the next request of every peer.
    ///
    /// Global names and group memberships that a peer may no longer have are removed from this node's view at once.
    /// Those that it may now have appear within 2 s. Links, monitors and spawned processes stay.
    pub fn set_acl(&self, acl: Acl) {
        self.core().set_acl(acl);
    }
}

impl Core {
    pub(crate) fn set_acl(&self, acl: Acl) {
        self.with_engine(|_, engine, host| engine.set_acl(acl, host));
        tracing::info!(node = %self.id.name, "ACL loaded");
    }

    pub(crate) fn identity(&self) -> Identity {
        self.guard.credentials.lock().identity().clone()
    }

    fn set_identity(&self, identity: &Identity) -> Result<(), SetIdentityError> {
        // The engine's lock orders concurrent calls.
        self.with_engine(|now, engine, host| {
            let credentials = self.guard.credentials.lock().replacement(identity)?;
            *self.guard.credentials.lock() = credentials.clone();
            *self.guard.expiry.lock() = Expiry::of(identity);
            engine.set_credentials(now, Box::new(credentials), host);
            Ok::<_, SetIdentityError>(())
        })?;
        let (serial, trusted) = (identity.certificate().serial, identity.trusted().join(", "));
        tracing::info!(node = %self.id.name, serial, trusted, "identity replaced");
        self.check_certificate(self.runtime.clock().now());
        self.changed();
        Ok(())
    }

    /// Keeps the identity, and refuses these certificates too.
    fn add_revocations(&self, revocations: &Revocations) {
        let current = self.identity();
        let stricter = current.remembering(revocations);
        if stricter.unlisted_revocations() > current.unlisted_revocations()
            && let Err(error) = self.set_identity(&stricter)
        {
            tracing::warn!(node = %self.id.name, %error, "the new revocations are not in use");
        }
    }
}

/// Reloads the node's identity whenever its files change.
pub(crate) fn watch_identity(core: &Arc<Core>, mut folder: FolderWatch) -> impl Future<Output = ()> + use<> {
    let dir = folder.dir.clone();
    // An identity that was refused is tried again: this node's clock may be behind.
    let mut pending = None;
    let mut are_files_in_use = true;
    let mut revocations = None;
    poll_files(
        core,
        move || (folder.poll(), folder.poll_lists()),
        move |core, (change, listed)| {
            // A node that has lost all peers may have no other timer.
            core.check_certificate(core.runtime.clock().now());

            let is_new = change.is_some();
            if let Some(change) = change.or(pending.take().map(Ok)) {
                let taken = change.map_err(|error| error.to_string()).and_then(|identity| {
                    let taken = core.set_identity(&identity);
                    pending = taken.is_err().then_some(identity);
                    taken.map_err(|error| error.to_string())
                });
                are_files_in_use = taken.is_ok();
                match taken {
                    Ok(()) => core.concerns.clear(Concern::IdentityFiles),
                    Err(error) => report_unused_files(core, &dir, &error, is_new),
                }
            }

            revocations = listed.or(revocations.take());
            if !are_files_in_use && let Some(revocations) = revocations.take() {
                core.add_revocations(&revocations);
            }
        },
    )
}

fn report_unused_files(core: &Core, dir: &Path, error: &str, is_new: bool) {
    core.concerns.note(Concern::IdentityFiles, format!("its new files are not in use: {error}"));
    if is_new {
        let (node, dir) = (&core.id.name, dir.display());
        let remedy = "copy all files of this node from the CA again, and check the clock";
        tracing::warn!(%node, %dir, error, remedy, "the identity was not reloaded; the node keeps its current one");
    }
}

/// Reloads the node's ACL whenever its file changes.
pub(crate) fn watch_acl(
    core: &Arc<Core>,
    path: PathBuf,
    in_use: Option<Acl>,
) -> impl Future<Output = ()> + use<> {
    let mut changes = Debounce::new(in_use);
    poll_files(
        core,
        move || changes.poll(read_acl(&path)),
        |core, change| match change {
            None => {}
            Some(Ok(acl)) => {
                core.set_acl(acl);
                core.concerns.clear(Concern::AclFile);
            }
            Some(Err(error)) => {
                core.concerns.note(Concern::AclFile, format!("its new file is not in use: {error}"));
                tracing::warn!(node = %core.id.name, %error, "the ACL was not reloaded; the node keeps its current one");
            }
        },
    )
}

/// Calls `read` regularly on a thread that may block, and `apply` with its result, until the node shuts down.
fn poll_files<T, R, A>(core: &Arc<Core>, mut read: R, mut apply: A) -> impl Future<Output = ()> + use<T, R, A>
where
    T: Send + 'static,
    R: FnMut() -> T + Send + 'static,
    A: FnMut(&Core, T),
{
    let (mut life, clock) = (core.life.subscribe(), core.runtime.clock().clone());
    let core = Arc::downgrade(core);
    async move {
        let mut timer = clock.timer();
        loop {
            timer.set(clock.now() + POLL_INTERVAL);
            tokio::select! {
                biased;
                _ = life.wait_for(|life| *life >= Stage::Closing) => return,
                () = poll_fn(|cx| timer.poll(cx)) => {}
            }
            let polled = tokio::task::spawn_blocking(move || (read(), read)).await;
            let (Ok((result, returned)), Some(core)) = (polled, core.upgrade()) else { return };
            read = returned;
            apply(&core, result);
        }
    }
}
