//! Reads an ACL from a file.

use std::io;
use std::path::{Path, PathBuf};

use regatta_proto::access::{Acl, ParseAclError};
use regatta_text::Source;
use thiserror::Error;

/// Why a file cannot be used as an ACL.
#[derive(Error)]
#[non_exhaustive]
pub enum AclFileError {
    /// The file cannot be read.
    #[error("cannot read the ACL {}: {source}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
    /// The file is empty, as it is after a failed write.
    #[error("the ACL {} is empty; to deny everything, write `grant = []`", .0.display())]
    Empty(PathBuf),
    /// The file has a mistake.
    #[error("{}, {source}", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The mistake and its line.
        source: ParseAclError,
    },
}

/// Reads an [`Acl`] from a TOML file of at most 16 MiB, in UTF-8 or UTF-16. Comments may have any encoding.
///
/// # Errors
/// [`AclFileError`].
pub fn read_acl(path: impl AsRef<Path>) -> Result<Acl, AclFileError> {
    let path = path.as_ref().to_owned();
    match Source::read(&path, Source::BYTES_MAX) {
        Ok(text) if text.text().trim().is_empty() => Err(AclFileError::Empty(path)),
        Ok(text) => Acl::try_from(&text).map_err(|source| AclFileError::Invalid { path, source }),
        Err(source) => Err(AclFileError::Io { path, source }),
    }
}
