//! The CAs that a node trusts, and the certificates that they have revoked.
//!
//! Times are seconds since 1970. The signatures of certificates are verified in `tls`.

use ring::digest;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};

use super::calendar::system_time;
use super::certificate::{CertificateError, authority_name, hex};
use super::error::{IdentityError, SetIdentityError};
use super::files::PemFile;
use super::revocation::RevocationList;
use super::x509::X509;

/// The contents of `roots.pem` and `crl.pem`.
pub(super) struct Roots {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    pub(super) pem: String,
    lists: Vec<RevocationList>,
    pub(super) lists_pem: Option<String>,
}

impl Roots {
    /// One root without a revocation list.
    #[cfg(feature = "generate")]
    pub(super) fn single(certificate: CertificateDer<'static>, pem: String) -> Self {
        Self { certificates: vec![certificate], pem, lists: Vec::new(), lists_pem: None }
    }

    pub(super) fn read(file: &PemFile, lists: Option<&PemFile>) -> Result<Self, IdentityError> {
        let mut certificates = file.certificates()?;
        // One damaged root must not keep the node from using the others.
        certificates.retain(|root| {
            let is_usable = RootCertStore::empty().add(root.clone()).is_ok()
                && X509::parse(root).is_ok_and(|root| root.ed25519_key().is_some());
            if !is_usable {
                tracing::warn!(file = %file.path.display(), "skipped a root that is damaged or has no Ed25519 key");
            }
            is_usable
        });
        if certificates.is_empty() {
            let expected = "usable CERTIFICATE with an Ed25519 key";
            return Err(IdentityError::Pem { path: file.path.clone(), expected });
        }
        let lists_pem = lists.map(PemFile::text);
        let mut roots = Self { certificates, pem: file.text(), lists: Vec::new(), lists_pem };
        if let Some(file) = lists {
            let unusable = |detail| IdentityError::RevocationList { path: file.path.clone(), detail };
            let lists: Vec<CertificateRevocationListDer<'_>> = file.sections();
            if lists.is_empty() || lists.len() < file.sections_begun() {
                return Err(unusable("it is missing, damaged or cut off"));
            }
            for list in lists {
                let list = RevocationList::read(&list, roots.parsed()).map_err(|error| unusable(error.0))?;
                roots.lists.push(list);
            }
        }
        Ok(roots)
    }

    /// Checks that a certificate names a trusted CA and is neither revoked nor expired. Returns its last valid
    /// second.
    pub(super) fn valid_until(&self, leaf: &X509<'_>, now: i64) -> Result<i64, CertificateError> {
        let issuer_end = self.expiry_of(leaf.issuer).ok_or_else(|| CertificateError::Issuer {
            issuer: authority_name(leaf.issuer),
            trusted: self.names(),
        })?;
        if let Some(at) = self.lists_of(leaf.issuer).find_map(|list| list.revoked.get(leaf.serial)) {
            return Err(CertificateError::Revoked { serial: hex(leaf.serial), at: system_time(*at) });
        }
        let end = leaf.not_after.min(issuer_end);
        if now > end {
            return Err(CertificateError::Expired { not_after: system_time(end), now: system_time(now) });
        }
        Ok(end)
    }

    /// The check for a new connection: [`valid_until`](Self::valid_until), the certificate is valid already,
    /// and the revocation list of its CA is up to date.
    pub(super) fn admit(&self, leaf: &X509<'_>, now: i64) -> Result<(), CertificateError> {
        self.valid_until(leaf, now)?;
        let (not_before, now) = (system_time(leaf.not_before), system_time(now));
        if now < not_before {
            return Err(CertificateError::NotYetValid { not_before, now });
        }
        match self.lists_of(leaf.issuer).map(|list| system_time(list.next_update)).max() {
            Some(next_update) if now > next_update => {
                Err(CertificateError::RevocationListExpired { next_update, now })
            }
            _ => Ok(()),
        }
    }

    /// Checks that each CA that had a revocation list in `earlier` still has one, or is no longer trusted.
    pub(super) fn keeps_lists_of(&self, earlier: &Self) -> Result<(), SetIdentityError> {
        let has_list = |roots: &Self, root: &X509<'_>| roots.lists_of(root.subject).next().is_some();
        match self.parsed().find(|root| has_list(earlier, root) && !has_list(self, root)) {
            Some(root) => {
                Err(SetIdentityError::RevocationListMissing { issuer: authority_name(root.subject) })
            }
            None => Ok(()),
        }
    }

    /// SHA-256 of the roots and the revoked serial numbers.
    pub(super) fn digest(&self) -> Vec<u8> {
        let mut digest = digest::Context::new(&digest::SHA256);
        self.certificates.iter().for_each(|root| digest.update(root));
        self.lists.iter().flat_map(|list| list.revoked.keys()).for_each(|serial| digest.update(serial));
        digest.finish().as_ref().to_vec()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.parsed().map(|root| authority_name(root.subject)).collect()
    }

    /// The last valid second of a CA, if it is trusted.
    pub(super) fn expiry_of(&self, issuer: &[u8]) -> Option<i64> {
        self.parsed().filter(|root| root.subject == issuer).map(|root| root.not_after).max()
    }

    fn lists_of(&self, issuer: &[u8]) -> impl Iterator<Item = &RevocationList> {
        self.lists.iter().filter(move |list| list.issuer == issuer)
    }

    fn parsed(&self) -> impl Iterator<Item = X509<'_>> {
        self.certificates.iter().filter_map(|root| X509::parse(root).ok())
    }
}
