//! Notices when the files of an identity change.
//!
//! It compares contents, so it works however the files are replaced: in place, by a rename, or behind a symbolic
//! link.

use std::path::PathBuf;

use super::error::IdentityError;
use super::files::IdentityFiles;
use super::identity::Identity;
use super::issuer::Issuer;
use crate::cluster::debounce::Debounce;

/// The folder of an identity, and what it contained.
pub(in crate::cluster) struct FolderWatch {
    pub(in crate::cluster) dir: PathBuf,
    issuer: Issuer,
    changes: Debounce<IdentityFiles>,
}

impl FolderWatch {
    /// `None` unless the identity is from [`Identity::watch`].
    pub(in crate::cluster) fn of(identity: &Identity) -> Option<Self> {
        let dir = identity.watched.as_deref()?.to_owned();
        Some(Self { dir, issuer: identity.issuer(), changes: Debounce::new(None) })
    }

    /// Reads the files for the start of a node: they may have changed since the identity was loaded.
    pub(in crate::cluster) fn start(&mut self) -> Option<Identity> {
        let files = IdentityFiles::read(&self.dir, self.issuer).ok()?;
        let identity = parse(&files, self.issuer).ok()?;
        self.changes = Debounce::new(Some(files));
        Some(identity)
    }

    /// Reads the files. Returns the identity if they have changed.
    pub(in crate::cluster) fn poll(&mut self) -> Option<Result<Identity, IdentityError>> {
        self.changes
            .poll(IdentityFiles::read(&self.dir, self.issuer))
            .map(|files| parse(&files?, self.issuer))
    }
}

fn parse(files: &IdentityFiles, issuer: Issuer) -> Result<Identity, IdentityError> {
    // Skipping the last root would disconnect all nodes of that CA.
    if files.roots.is_cut_off() {
        return Err(IdentityError::CutOff { path: files.roots.path.clone() });
    }
    Identity::parse(files, issuer)
}
