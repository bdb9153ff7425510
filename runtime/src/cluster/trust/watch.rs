//! Notices when the files of an identity change.
//!
//! It compares contents, so it works however the files are replaced: in place, by a rename, or behind a symbolic
//! link.

use std::path::PathBuf;

use super::error::IdentityError;
use super::files::IdentityFiles;
use super::identity::Identity;

/// The folder of an identity, and what it contained.
pub(in crate::cluster) struct FolderWatch {
    pub(in crate::cluster) dir: PathBuf,
    /// The files at the last poll, or the error.
    last: Option<Result<IdentityFiles, String>>,
    is_reported: bool,
}

impl FolderWatch {
    /// `None` unless the identity is from [`Identity::watch`].
    pub(in crate::cluster) fn of(identity: &Identity) -> Option<Self> {
        Some(Self { dir: identity.watched.as_deref()?.to_owned(), last: None, is_reported: false })
    }

    /// Reads the files for the start of a node: they may have changed since the identity was loaded.
    pub(in crate::cluster) fn start(&mut self) -> Option<Identity> {
        let files = IdentityFiles::read(&self.dir).ok()?;
        let identity = parse(&files).ok()?;
        (self.last, self.is_reported) = (Some(Ok(files)), true);
        Some(identity)
    }

    /// Reads the files. Reports each change once, when two polls in a row agree: a copy may be in progress.
    pub(in crate::cluster) fn poll(&mut self) -> Option<Result<Identity, IdentityError>> {
        let files = IdentityFiles::read(&self.dir);
        let seen = Some(files.as_ref().cloned().map_err(ToString::to_string));
        if seen != self.last {
            (self.last, self.is_reported) = (seen, false);
            return None;
        }
        (!std::mem::replace(&mut self.is_reported, true)).then(|| parse(&files?))
    }
}

fn parse(files: &IdentityFiles) -> Result<Identity, IdentityError> {
    // Skipping the last root would disconnect all nodes of that CA.
    if files.roots.is_cut_off() {
        return Err(IdentityError::CutOff { path: files.roots.path.clone() });
    }
    Identity::parse(files)
}
