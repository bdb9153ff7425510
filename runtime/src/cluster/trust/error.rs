//! Why an identity or a CA cannot be created, saved, loaded or replaced.

use std::io;
use std::path::{Path, PathBuf};

use regatta_proto::id::ParseIdError;
use thiserror::Error;

use super::certificate::CertificateError;
use crate::cluster::format::LaterFormat;

/// Why an identity or a CA could not be created, saved or loaded.
#[derive(Error)]
#[non_exhaustive]
pub enum IdentityError {
    /// The text is not a valid node name.
    #[error(transparent)]
    Name(#[from] ParseIdError),
    /// The period of validity ends before it begins, begins after the CA's has ended, or is outside the
    /// calendar.
    #[error("invalid period of validity: {0}")]
    Validity(&'static str),
    /// A key or a certificate could not be created.
    #[error("cannot {attempt}: {detail}")]
    Crypto {
        /// What was attempted.
        attempt: &'static str,
        /// The library's error.
        detail: String,
    },
    /// The certificate does not fit the profile.
    #[error("{}: {source}", path.display())]
    Certificate {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        source: CertificateError,
    },
    /// The file is not PEM, or lacks the expected section.
    #[error("{} contains no {expected} in PEM", path.display())]
    Pem {
        /// The file.
        path: PathBuf,
        /// The expected section.
        expected: &'static str,
    },
    /// The key does not belong to the certificate.
    #[error("the key in {} does not belong to the certificate beside it; restore the pair, or issue a new one", path.display())]
    KeyMismatch {
        /// The key's file.
        path: PathBuf,
    },
    /// All users of the machine have access to a private key.
    #[error("all users have access to the key {0}: its mode is {mode:o} instead of 600; run `chmod 600 {0}`", path.display())]
    KeyExposed {
        /// The key's file.
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    /// The folder has the files of another issuer, and [`Issuer::Other`](super::Issuer::Other) was not chosen.
    #[error(
        "{} has tls.crt instead of node.pem; to use certificates of another issuer, set `issuer = \"other\"` (REGATTA_ISSUER, or Identity::watch_with) on all nodes",
        path.display()
    )]
    OtherIssuer {
        /// The folder.
        path: PathBuf,
    },
    /// A revocation list is damaged or incomplete, or no trusted CA has signed it. Skipping it would admit revoked peers.
    #[error("{}: a revocation list cannot be used: {detail}; get the complete list and the certificate of its CA again", path.display())]
    RevocationList {
        /// The file.
        path: PathBuf,
        /// What is wrong with the list.
        detail: &'static str,
    },
    /// The revocation list is older than the certificate's file beside it. Using it would admit revoked peers.
    #[error(
        "{} is out of date: it revokes {found} certificates, and the CA has revoked {expected}; copy it from the CA again",
        path.display()
    )]
    OlderRevocationList {
        /// The file.
        path: PathBuf,
        /// How many certificates it revokes.
        found: usize,
        /// How many the CA had revoked when it wrote the certificate's file.
        expected: usize,
    },
    /// The file ends within a PEM section.
    #[error("{} is cut off; copy it again", path.display())]
    CutOff {
        /// The file.
        path: PathBuf,
    },
    /// A later release has written the folder, or the directory of the CA.
    #[error(transparent)]
    Format(#[from] LaterFormat),
    /// The file exists already. Nothing was written.
    #[error("{} already exists and is not overwritten; choose another folder, or move the file away", path.display())]
    Exists {
        /// The file.
        path: PathBuf,
    },
    /// A file could not be read or written. Files written by the same call were removed again.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}

impl IdentityError {
    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io { path: path.to_owned(), source }
    }
}

/// Why a running node did not take a new identity. It keeps the one that it has.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SetIdentityError {
    /// The certificate is for another holder, or peers with the same roots would refuse it.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// A CA is still trusted, but its revocation list is gone. Revoked peers could return.
    #[error("the revocation list of {issuer} is missing; provide one for as long as this CA is trusted")]
    RevocationListMissing {
        /// The CA.
        issuer: String,
    },
    /// TLS cannot use the identity.
    #[error("the identity cannot be used: {0}")]
    Tls(String),
}
