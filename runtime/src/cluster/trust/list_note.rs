//! The comment in `node.pem` that says how many certificates `crl.pem` must revoke.
//!
//! A CA's directory never forgets a revocation, so a list with fewer is older than `node.pem`. Nothing else tells a folder
//! that has lost its list from one that never had a list. Earlier releases skip the comment.

use super::error::IdentityError;
use super::files::{CRL_FILE, IdentityFiles};
use super::identity::Identity;

/// Checks that the lists of a folder are as recent as its note, if it has one.
pub(super) fn check(files: &IdentityFiles, identity: &Identity) -> Result<(), IdentityError> {
    let text = files.certificate.text();
    let Some(expected) = text.lines().find_map(|line| line.strip_prefix(NOTE)?.trim().parse().ok()) else {
        return Ok(());
    };

    let path = files.certificate.path.with_file_name(CRL_FILE);
    match identity.roots().revoked_count(identity.x509().issuer) {
        None => {
            let detail = "it is missing, and a folder of `regatta ca` must have one";
            Err(IdentityError::RevocationList { path, detail })
        }
        Some(found) if found < expected => Err(IdentityError::OlderRevocationList { path, found, expected }),
        Some(_) => Ok(()),
    }
}

/// The text of an identity's `node.pem`, with the note for its present lists.
#[cfg(feature = "generate")]
pub(super) fn added(text: &str, identity: &Identity) -> String {
    let count = identity.roots().revoked_count(identity.x509().issuer).unwrap_or_default();
    // Before the certificate, so that a file which is cut off cannot lose only the note.
    removed(text).replacen("-----BEGIN ", &format!("{NOTE}{count}\n-----BEGIN "), 1)
}

pub(super) fn removed(text: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.starts_with(NOTE)).collect()
}

const NOTE: &str = "# revocations in crl.pem: ";
