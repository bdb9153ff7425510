//! Why an operation on the directory of a CA fails.

use std::path::PathBuf;
use std::time::SystemTime;

use regatta_proto::id::NodeName;
use thiserror::Error;

use crate::cluster::trust::calendar::utc;
use crate::cluster::trust::certificate::Role;
use crate::cluster::trust::error::IdentityError;

/// Why an operation on a [`CaDirectory`](crate::cluster::CaDirectory) failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CaDirectoryError {
    /// The directory contains no CA.
    #[error("{} contains no CA; name another directory, or create a CA with `regatta ca init`", .0.display())]
    NoCa(PathBuf),
    /// The directory already contains a CA. Nothing was changed.
    #[error("{} already contains a CA; `regatta ca issue` adds a node, `regatta ca rotate` replaces the CA", .0.display())]
    Exists(PathBuf),
    /// The CA has expired.
    #[error(
        "the CA was valid until {}; the clock shows {}; `regatta ca rotate` replaces it",
        utc(not_after),
        utc(now)
    )]
    Expired {
        /// The last second at which it was valid.
        not_after: SystemTime,
        /// The time of this machine.
        now: SystemTime,
    },
    /// No certificate was issued to this name. Nothing was changed.
    #[error("\"{0}\" has no certificate; `regatta ca status` lists all names")]
    Unknown(NodeName),
    /// The name is revoked, and is not renewed. Nothing was changed.
    #[error("\"{0}\" is revoked; `regatta ca issue {0}` admits it again with a new key")]
    Revoked(NodeName),
    /// The name is in use with the other role. Nothing was changed.
    #[error(
        "\"{name}\" has the role {found}, not {requested}; choose another name, or revoke this one first"
    )]
    Role {
        /// The name.
        name: NodeName,
        /// The role in its certificate.
        found: Role,
        /// The requested role.
        requested: Role,
    },
    /// The record of certificates is damaged. Skipping the line could undo a revocation.
    #[error("{}:{line}: this line is damaged; repair it, or restore the file from a backup", path.display())]
    Ledger {
        /// The file.
        path: PathBuf,
        /// The number of the line, from 1.
        line: usize,
    },
    /// The record of certificates has lost a revocation that a holder's folder has. Nothing was changed.
    #[error(
        "{} revokes the certificate {serial}, but issued.txt does not; nothing was changed, because that would admit it again; \
         restore the latest issued.txt, or revoke its holder again, or delete crl.pem from all folders to give up the revocation",
        list.display()
    )]
    RevocationLost {
        /// The revocation list.
        list: PathBuf,
        /// The serial number in lower-case hexadecimal.
        serial: String,
    },
    /// The record has lost a revocation, which may be that of this holder. Nothing was changed.
    #[error(
        "issued.txt has lost a revocation, and {0} has no folder, so it was probably revoked too; nothing was changed; \
         revoke it in the same command, and issue it a new certificate afterwards if it should have one"
    )]
    MayBeRevoked(NodeName),
    /// A key or a certificate could not be created, read or written.
    #[error(transparent)]
    Identity(#[from] IdentityError),
}
