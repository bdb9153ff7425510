//! The versions of the files that nodes and CAs store. A file without a version has version 1.
//!
//! In PEM files and the ledger the version is a comment, so every reader of such files can still read them.

use std::fmt;
use std::path::{Path, PathBuf};

use thiserror::Error;

/// A file was written by a later release, in a format that this build cannot read. The file was not changed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "{} has the format {found}, and this build reads formats up to {latest}; nothing was changed; use a later version of Regatta",
    path.display()
)]
#[non_exhaustive]
pub struct LaterFormat {
    /// The file.
    pub path: PathBuf,
    /// Its format, such as `regatta.audit/2`.
    pub found: String,
    /// The latest format of this kind that this build reads.
    pub latest: String,
}

/// A kind of file, and its latest version. It is displayed as `name/version`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Format {
    /// What stands before the name in a file.
    label: &'static str,
    name: &'static str,
    latest: u32,
}

impl Format {
    /// A line of an audit log.
    pub(super) const AUDIT: Self = Self { label: r#""format":""#, name: "regatta.audit", latest: 1 };
    /// The directory of a CA. The version is in its ledger.
    #[cfg(feature = "generate")]
    pub(super) const CA_DIRECTORY: Self = Self { label: COMMENT, name: "regatta.ca", latest: 1 };
    /// The folder of a certificate and its key. The version is in `node.pem` or `ca.pem`.
    pub(super) const IDENTITY: Self = Self { label: COMMENT, name: "regatta.identity", latest: 1 };
    /// The revocations that a node has seen.
    pub(super) const REVOKED: Self = Self { label: COMMENT, name: "regatta.revoked", latest: 1 };

    /// The line that gives a text file this version.
    pub(super) fn comment(self) -> String {
        format!("{COMMENT}{self}\n")
    }

    /// Checks every version that a text from the file `path` names.
    pub(super) fn check(self, path: &Path, text: &str) -> Result<(), LaterFormat> {
        let marker = format!("{}{}/", self.label, self.name);
        for rest in text.split(&marker).skip(1) {
            let digits = rest.bytes().take(VERSION_DIGITS_MAX).take_while(u8::is_ascii_digit).count();
            let version = &rest[..digits];

            if version.parse().is_ok_and(|version: u32| version > self.latest) {
                let found = format!("{}/{version}", self.name);
                return Err(LaterFormat { path: path.to_owned(), found, latest: self.to_string() });
            }
        }
        Ok(())
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.latest)
    }
}

const COMMENT: &str = "# format: ";
/// As many as always fit into a `u32`.
const VERSION_DIGITS_MAX: usize = 9;
