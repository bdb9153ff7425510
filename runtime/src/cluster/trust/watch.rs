//! Notices when the files of an identity change.
//!
//! It compares contents, so it works however the files are replaced: in place, by a rename, or behind a symbolic
//! link.

use std::path::PathBuf;

use super::error::IdentityError;
use super::files::{CRL_FILE, IdentityFiles, PemFile};
use super::identity::Identity;
use super::issuer::Issuer;
use super::remembered;
use super::revocation::Revocations;
use crate::cluster::debounce::Debounce;

/// The folder of an identity, and what it contained.
pub(in crate::cluster) struct FolderWatch {
    pub(in crate::cluster) dir: PathBuf,
    /// The last identity that could be read.
    latest: Identity,
    changes: Debounce<IdentityFiles>,
    list_changes: Debounce<PemFile>,
}

impl FolderWatch {
    /// `None` unless the identity is from [`Identity::watch`].
    pub(in crate::cluster) fn of(identity: &Identity) -> Option<Self> {
        let dir = identity.watched.as_deref()?.to_owned();
        Some(Self {
            dir,
            latest: identity.clone(),
            changes: Debounce::new(None),
            list_changes: Debounce::new(None),
        })
    }

    /// The identity for the start of a node. The files may have changed since it was loaded.
    pub(in crate::cluster) fn start(&mut self) -> Identity {
        let issuer = self.latest.issuer();
        if let Ok(files) = IdentityFiles::read(&self.dir, issuer)
            && let Ok(identity) = parse(&files, issuer)
        {
            self.changes = Debounce::new(Some(files));
            return self.take(&identity);
        }
        remembered::exchange(&self.latest)
    }

    /// Reads the files. Returns the identity if they have changed.
    pub(in crate::cluster) fn poll(&mut self) -> Option<Result<Identity, IdentityError>> {
        let issuer = self.latest.issuer();
        let files = self.changes.poll(IdentityFiles::read(&self.dir, issuer))?;
        Some(files.and_then(|files| parse(&files, issuer)).map(|identity| self.take(&identity)))
    }

    /// Reads only the revocation lists, which count even if the other files cannot be used. Returns what they revoke if they
    /// have changed. [`poll`](Self::poll) reports their errors.
    pub(in crate::cluster) fn poll_lists(&mut self) -> Option<Revocations> {
        let file = self.list_changes.poll(PemFile::read(self.dir.join(CRL_FILE)))?.ok()?;
        let revocations = self.latest.roots().revocations_in(&file);

        let known = self.latest.roots().revocations();
        if revocations.keys().any(|certificate| !known.contains_key(certificate)) {
            self.latest = remembered::exchange(&self.latest.remembering(&revocations));
        }
        Some(revocations)
    }

    fn take(&mut self, identity: &Identity) -> Identity {
        self.latest = remembered::exchange(&identity.remembering(&self.latest.roots().revocations()));
        self.latest.clone()
    }
}

fn parse(files: &IdentityFiles, issuer: Issuer) -> Result<Identity, IdentityError> {
    // Skipping the last root would disconnect all nodes of that CA.
    if files.roots.is_cut_off() {
        return Err(IdentityError::CutOff { path: files.roots.path.clone() });
    }
    Identity::parse(files, issuer)
}
