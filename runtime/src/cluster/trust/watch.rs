//! Notices when the files of an identity change.
//!
//! It compares contents, so it works however the files are replaced: in place, by a rename, or behind a symbolic
//! link.

use std::path::PathBuf;

use super::error::IdentityError;
use super::files::IdentityFiles;
use super::identity::Identity;
use crate::cluster::debounce::Debounce;

/// The folder of an identity, and what it contained.
pub(in crate::cluster) struct FolderWatch {
    pub(in crate::cluster) dir: PathBuf,
    changes: Debounce<IdentityFiles>,
}

impl FolderWatch {
    /// `None` unless the identity is from [`Identity::watch`].
    pub(in crate::cluster) fn of(identity: &Identity) -> Option<Self> {
        Some(Self { dir: identity.watched.as_deref()?.to_owned(), changes: Debounce::new(None) })
    }

    /// Reads the files for the start of a node: they may have changed since the identity was loaded.
    pub(in crate::cluster) fn start(&mut self) -> Option<Identity> {
        let files = IdentityFiles::read(&self.dir).ok()?;
        let identity = parse(&files).ok()?;
        self.changes = Debounce::new(Some(files));
        Some(identity)
    }

    /// Reads the files. Returns the identity if they have changed.
    pub(in crate::cluster) fn poll(&mut self) -> Option<Result<Identity, IdentityError>> {
        self.changes.poll(IdentityFiles::read(&self.dir)).map(|files| parse(&files?))
    }
}

fn parse(files: &IdentityFiles) -> Result<Identity, IdentityError> {
    // Skipping the last root would disconnect all nodes of that CA.
    if files.roots.is_cut_off() {
        return Err(IdentityError::CutOff { path: files.roots.path.clone() });
    }
    Identity::parse(files)
}
