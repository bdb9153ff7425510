//! The CAs that a node trusts, and the certificates that they have revoked.
//!
//! Times are seconds since 1970. A chain starts with the certificate of its holder. Signatures are verified in `tls`
//! for [`Issuer::Regatta`], and in `path` for [`Issuer::Other`].

use std::iter::successors;

use ring::digest;
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer};

use super::calendar::system_time;
use super::certificate::{CertificateError, authority_name, serial_text};
use super::error::{IdentityError, SetIdentityError};
use super::files::{IdentityFiles, PemFile};
use super::issuer::Issuer;
use super::path::{self, INTERMEDIATES_MAX};
use super::revocation::{RevocationList, Revocations, joined};
use super::signature;
use super::x509::X509;

/// The contents of `roots.pem` or `ca.crt`, and of `crl.pem`.
#[derive(Clone)]
pub(super) struct Roots {
    pub(super) issuer: Issuer,
    pub(super) certificates: Vec<CertificateDer<'static>>,
    pub(super) pem: String,
    /// The CAs in the node's own chain. They may sign revocation lists, but no path ends at them.
    pub(super) intermediates: Vec<CertificateDer<'static>>,
    lists: Vec<RevocationList>,
    pub(super) lists_pem: Option<String>,
    /// The revocations that the node has seen, and that these lists lack. They outlast the trust in their CA, which older
    /// files may bring back.
    remembered: Revocations,
}

impl Roots {
    /// One root without a revocation list.
    #[cfg(feature = "generate")]
    pub(super) fn single(certificate: CertificateDer<'static>, pem: String) -> Self {
        Self {
            issuer: Issuer::Regatta,
            certificates: vec![certificate],
            pem,
            intermediates: Vec::new(),
            lists: Vec::new(),
            lists_pem: None,
            remembered: Revocations::new(),
        }
    }

    /// Reads the roots and lists of the identity whose certificates are `chain`.
    pub(super) fn read(
        files: &IdentityFiles,
        chain: &[CertificateDer<'static>],
        issuer: Issuer,
    ) -> Result<Self, IdentityError> {
        let intermediates = match issuer {
            Issuer::Regatta => Vec::new(),
            Issuer::Other => chain[1..].iter().take(INTERMEDIATES_MAX).cloned().collect(),
        };
        let mut roots = Self {
            issuer,
            certificates: usable_roots(&files.roots, issuer)?,
            pem: files.roots.text(),
            intermediates,
            lists: Vec::new(),
            lists_pem: files.lists.as_ref().map(PemFile::text),
            remembered: Revocations::new(),
        };

        if let Some(file) = &files.lists {
            let unusable = |detail| IdentityError::RevocationList { path: file.path.clone(), detail };
            let lists: Vec<CertificateRevocationListDer<'_>> = file.sections();
            if lists.is_empty() || lists.len() < file.sections_begun() {
                return Err(unusable("it is missing, damaged or cut off"));
            }
            for list in lists {
                let list = RevocationList::read(&list, roots.known()).map_err(|error| unusable(error.0))?;
                roots.lists.push(list);
            }
        }
        Ok(roots)
    }

    /// Checks that a chain leads to a trusted CA, and that none of its certificates is revoked or expired. Returns its
    /// last valid second.
    pub(super) fn valid_until(
        &self,
        chain: &[CertificateDer<'_>],
        now: i64,
    ) -> Result<i64, CertificateError> {
        self.with_path(chain, now, |path| self.end_of(path, now))
    }

    /// The check for a new connection: [`valid_until`](Self::valid_until), the certificate is valid already,
    /// and the revocation lists of its CAs are up to date.
    pub(super) fn admit(&self, chain: &[CertificateDer<'_>], now: i64) -> Result<(), CertificateError> {
        self.with_path(chain, now, |path| {
            self.end_of(path, now)?;

            let not_before = system_time(path[0].not_before);
            let lists = path.iter().filter_map(|certificate| self.latest_list(certificate.issuer));
            let next_update = lists.map(|list| system_time(list.next_update)).min();
            let now = system_time(now);
            match next_update {
                _ if now < not_before => Err(CertificateError::NotYetValid { not_before, now }),
                Some(next_update) if now > next_update => {
                    Err(CertificateError::RevocationListExpired { next_update, now })
                }
                _ => Ok(()),
            }
        })
    }

    /// Checks that each CA that had a revocation list in `earlier` still has one, or is no longer trusted.
    pub(super) fn keeps_lists_of(&self, earlier: &Self, now: i64) -> Result<(), SetIdentityError> {
        let is_root = |name| self.parsed().any(|root| root.subject == name);
        for list in earlier.lists.iter().filter(|list| self.latest_list(&list.issuer).is_none()) {
            // Peers show an intermediate CA themselves, so it stays trusted when it has left this node's files.
            let above: Vec<_> = earlier.authorities_from(&list.issuer).collect();
            let is_reached = above.iter().any(|authority| is_root(authority.issuer));
            if is_root(&list.issuer) || is_reached && self.end_of(&above, now).is_ok() {
                return Err(SetIdentityError::RevocationListMissing { issuer: authority_name(&list.issuer) });
            }
        }
        Ok(())
    }

    /// All revocations: those in the lists, and those that are remembered.
    pub(super) fn revocations(&self) -> Revocations {
        joined(self.lists.iter().map(RevocationList::revocations).chain([self.remembered.clone()]))
    }

    /// The revocations in those lists of a file that a known CA has signed.
    pub(super) fn revocations_in(&self, file: &PemFile) -> Revocations {
        let lists: Vec<CertificateRevocationListDer<'_>> = file.sections();
        joined(
            lists
                .iter()
                .filter_map(|list| Some(RevocationList::read(list, self.known()).ok()?.revocations())),
        )
    }

    /// The same roots and lists, which also refuse the certificates in `seen`.
    pub(super) fn remembering(&self, seen: &Revocations) -> Self {
        let mut remembered = joined([self.remembered.clone(), seen.clone()]);
        remembered.retain(|(issuer, serial), revocation| {
            let mut lists = self.lists.iter().filter(|list| list.issuer == *issuer);
            // Another issuer drops expired certificates from its lists, and can lift a hold. `regatta ca` does neither, so
            // a later list lacks a revocation only if the CA was restored from a backup.
            let is_later = |list: &RevocationList| {
                self.issuer == Issuer::Other && list.this_update > revocation.listed_at
            };
            !lists.any(|list| list.revoked.contains_key(serial) || is_later(list))
        });
        Self { remembered, ..self.clone() }
    }

    /// How many certificates of known CAs are refused although the lists do not name them.
    pub(super) fn unlisted_count(&self) -> usize {
        let known: Vec<&[u8]> = self.known().map(|authority| authority.subject).collect();
        self.remembered.keys().filter(|(issuer, _)| known.contains(&issuer.as_slice())).count()
    }

    /// How many certificates the longest list of a CA names. `None` without a list.
    pub(super) fn revoked_count(&self, issuer: &[u8]) -> Option<usize> {
        self.lists.iter().filter(|list| list.issuer == issuer).map(|list| list.revoked.len()).max()
    }

    /// SHA-256 of the roots and of the serial numbers in the lists.
    pub(super) fn digest(&self) -> Vec<u8> {
        let mut digest = digest::Context::new(&digest::SHA256);
        self.certificates.iter().for_each(|root| digest.update(root));
        self.lists.iter().flat_map(|list| list.revoked.keys()).for_each(|serial| digest.update(serial));
        digest.finish().as_ref().to_vec()
    }

    /// The serial numbers in all revocation lists, in hexadecimal.
    #[cfg(feature = "generate")]
    pub(super) fn revoked_serials(&self) -> impl Iterator<Item = String> {
        self.lists.iter().flat_map(|list| list.revoked.keys()).map(|serial| serial_text(serial))
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.parsed().map(|root| authority_name(root.subject)).collect()
    }

    /// The last second in which a CA, and those between it and the first trusted one, are valid.
    pub(super) fn expiry_of(&self, name: &[u8]) -> Option<i64> {
        let mut end = i64::MAX;
        for authority in self.authorities_from(name) {
            end = end.min(authority.not_after);
            if self.parsed().any(|root| root == authority) {
                return Some(end);
            }
        }
        None
    }

    /// The revocation list that expires first, among the latest one of each CA.
    pub(super) fn first_list_to_expire(&self) -> Option<&RevocationList> {
        self.lists
            .iter()
            .filter_map(|list| self.latest_list(&list.issuer))
            .min_by_key(|list| list.next_update)
    }

    /// Calls `judge` with the certificates from the first one of `chain` to a trusted CA.
    fn with_path<T>(
        &self,
        chain: &[CertificateDer<'_>],
        now: i64,
        judge: impl Fn(&[X509<'_>]) -> Result<T, CertificateError>,
    ) -> Result<T, CertificateError> {
        if self.issuer == Issuer::Other {
            return path::find(chain, &self.certificates, now, judge);
        }
        let leaf = X509::parse(chain.first().ok_or(CertificateError::Missing)?)?;
        let root = self.authority(leaf.issuer).ok_or_else(|| CertificateError::Issuer {
            issuer: authority_name(leaf.issuer),
            trusted: self.names(),
        })?;
        judge(&[leaf, root])
    }

    /// The last second in which all certificates of a path are valid, unless one is revoked or expired.
    fn end_of(&self, path: &[X509<'_>], now: i64) -> Result<i64, CertificateError> {
        // A trusted CA can itself be revoked by the one above it.
        let above = path.last().into_iter().flat_map(|root| self.authorities_from(root.issuer));
        let above: Vec<_> = if self.issuer == Issuer::Other { above.collect() } else { Vec::new() };
        for certificate in path.iter().chain(&above) {
            let mut lists = self.lists.iter().filter(|list| list.issuer == certificate.issuer);
            let listed = lists.find_map(|list| list.revoked.get(certificate.serial).copied());
            let remembered =
                || self.remembered.get(&(certificate.issuer.to_vec(), certificate.serial.to_vec()));
            let Some(at) = listed.or_else(|| Some(remembered()?.at)).map(system_time) else { continue };
            return Err(if certificate.is_ca {
                CertificateError::CaRevoked { name: authority_name(certificate.subject), at }
            } else {
                CertificateError::Revoked { serial: serial_text(certificate.serial), at }
            });
        }

        let end = path.iter().map(|certificate| certificate.not_after).min().unwrap_or_default();
        if now > end {
            return Err(CertificateError::Expired { not_after: system_time(end), now: system_time(now) });
        }
        Ok(end)
    }

    fn latest_list(&self, issuer: &[u8]) -> Option<&RevocationList> {
        self.lists.iter().filter(|list| list.issuer == issuer).max_by_key(|list| list.next_update)
    }

    /// The known CAs at which a peer's path from this chain could end. `None` if the issuer of a certificate is unknown.
    pub(super) fn issuers_of(&self, chain: &[CertificateDer<'_>]) -> Option<Vec<X509<'_>>> {
        let mut issuers = Vec::new();
        for certificate in chain {
            let name = X509::parse(certificate).ok()?.issuer;
            self.authority(name)?;
            issuers.extend(self.known().filter(|authority| authority.subject == name));
        }
        Some(issuers)
    }

    /// The CA with this name, and the known ones above it.
    fn authorities_from(&self, name: &[u8]) -> impl Iterator<Item = X509<'_>> {
        let above =
            |below: &X509<'_>| (below.issuer != below.subject).then(|| self.authority(below.issuer))?;
        // CAs may have signed each other.
        successors(self.authority(name), above).take(1 + INTERMEDIATES_MAX)
    }

    /// The CA with this name: a trusted one if possible, and of several the one that is valid longest.
    fn authority(&self, name: &[u8]) -> Option<X509<'_>> {
        let trusted = self.parsed().filter(|root| root.subject == name).max_by_key(|root| root.not_after);
        trusted.or_else(|| self.known().find(|authority| authority.subject == name))
    }

    pub(super) fn known(&self) -> impl Iterator<Item = X509<'_>> {
        self.parsed().chain(self.intermediates.iter().filter_map(|authority| X509::parse(authority).ok()))
    }

    pub(super) fn parsed(&self) -> impl Iterator<Item = X509<'_>> {
        self.certificates.iter().filter_map(|root| X509::parse(root).ok())
    }
}

/// The roots in a file. One that cannot be used must not keep the node from using the others.
fn usable_roots(file: &PemFile, issuer: Issuer) -> Result<Vec<CertificateDer<'static>>, IdentityError> {
    let (fits, expected): (fn(&X509<'_>) -> bool, _) = match issuer {
        Issuer::Regatta => (
            |root| root.ed25519_key().is_some(),
            "usable CERTIFICATE with an Ed25519 key (other keys need `issuer = \"other\"`)",
        ),
        Issuer::Other => (
            |root| root.is_ca && signature::supports_key(root),
            "usable CERTIFICATE of a CA (version 3, cA true, with an Ed25519, P-256, P-384 or RSA key)",
        ),
    };

    let mut certificates = file.certificates()?;
    certificates.retain(|root| {
        let is_usable = RootCertStore::empty().add(root.clone()).is_ok()
            && X509::parse(root).is_ok_and(|root| fits(&root));
        if !is_usable {
            tracing::warn!(file = %file.path.display(), "skipped a root that is no {expected}");
        }
        is_usable
    });
    if certificates.is_empty() {
        return Err(IdentityError::Pem { path: file.path.clone(), expected });
    }
    Ok(certificates)
}
