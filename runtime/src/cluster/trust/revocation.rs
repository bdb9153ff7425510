//! Reads a certificate revocation list (RFC 5280, section 5) and verifies its signature.
//!
//! `rustls` would verify a list only during a handshake, where a bad one locks all peers out. Here it is an
//! error when it is loaded.
//!
//! A list that may be incomplete is an error too: a delta list, an indirect list, or a list with an issuing
//! distribution point or an unknown critical extension.

use std::collections::BTreeMap;

use super::signature;
use super::x509::{BIT_STRING, Der, INTEGER, Malformed, SEQUENCE, Usage, X509};

/// Revoked certificates, by the encoded attributes of their CA and their serial number.
pub(in crate::cluster) type Revocations = BTreeMap<(Vec<u8>, Vec<u8>), Revocation>;

/// What is known of a revoked certificate. Times are seconds since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::cluster) struct Revocation {
    /// When it was revoked.
    pub(super) at: i64,
    /// When the latest list that names it was issued.
    pub(super) listed_at: i64,
}

/// The certificates that one CA has revoked. Times are seconds since 1970.
#[derive(Clone)]
pub(super) struct RevocationList {
    /// The CA's attributes, encoded.
    pub(super) issuer: Vec<u8>,
    pub(super) this_update: i64,
    pub(super) next_update: i64,
    /// The time of each revocation, by serial number.
    pub(super) revoked: BTreeMap<Vec<u8>, i64>,
}

impl RevocationList {
    /// Reads a complete list that one of `authorities` has signed. Every entry counts as revoked, whatever its reason.
    pub(super) fn read<'a>(
        list: &[u8],
        authorities: impl Iterator<Item = X509<'a>>,
    ) -> Result<Self, Malformed> {
        let mut parts = Der(Der(list).only(SEQUENCE)?);
        let signed = parts.encoded(SEQUENCE)?;
        let algorithm = parts.read(SEQUENCE)?;
        // The first byte is the number of unused bits.
        let signature = parts.only(BIT_STRING)?.strip_prefix(&[0]).unwrap_or_default();

        let mut fields = Der(Der(signed).only(SEQUENCE)?);
        let _version = fields.optional(INTEGER)?;
        let _signature_algorithm = fields.read(SEQUENCE)?;
        let issuer = fields.read(SEQUENCE)?;
        let signer = authorities
            .filter(|authority| authority.subject == issuer)
            .find(|authority| signature::is_of_authority(authority, algorithm, signed, signature))
            .ok_or(Malformed("no trusted CA has signed it"))?;
        if !signer.allows(Usage::SignLists) {
            return Err(Malformed("the key usage of its CA lacks cRLSign"));
        }

        let this_update = fields.time()?;
        let next_update = fields.time()?;
        let mut entries = Der(fields.optional(SEQUENCE)?.unwrap_or_default());
        if let Some(extensions) = fields.optional(EXTENSIONS)? {
            check_extensions(Der(extensions).only(SEQUENCE)?)?;
        }
        fields.finish()?;

        let mut revoked = BTreeMap::new();
        while !entries.is_empty() {
            let mut entry = Der(entries.read(SEQUENCE)?);
            revoked.insert(entry.read(INTEGER)?.to_vec(), entry.time()?);
            check_extensions(entry.optional(SEQUENCE)?.unwrap_or_default())?;
            entry.finish()?;
        }
        Ok(Self { issuer: issuer.to_vec(), this_update, next_update, revoked })
    }

    pub(super) fn revocations(&self) -> Revocations {
        let entry = |(serial, at): (&Vec<u8>, &i64)| {
            ((self.issuer.clone(), serial.clone()), Revocation { at: *at, listed_at: self.this_update })
        };
        self.revoked.iter().map(entry).collect()
    }
}

/// The revocations of all parts. Of two for one certificate, the one from the later list stays.
pub(super) fn joined(parts: impl IntoIterator<Item = Revocations>) -> Revocations {
    let mut all = Revocations::new();
    for (certificate, revocation) in parts.into_iter().flatten() {
        let known = all.entry(certificate).or_insert(revocation);
        if revocation.listed_at > known.listed_at {
            *known = revocation;
        }
    }
    all
}

/// Refuses the extensions of a list or an entry that change its meaning, or may do so (RFC 5280, sections 5.2 and 5.3).
fn check_extensions(extensions: &[u8]) -> Result<(), Malformed> {
    let mut extensions = Der(extensions);
    while !extensions.is_empty() {
        let extension = extensions.extension()?;
        let problem = match extension.id {
            DELTA => "it is a delta list, which has only the latest revocations",
            DISTRIBUTION_POINT => {
                "it has an issuing distribution point, so it may cover only some certificates"
            }
            CERTIFICATE_ISSUER => "it is an indirect list, with certificates of other CAs",
            NUMBER | REASON | INVALIDITY_DATE | AUTHORITY_KEY => continue,
            _ if extension.is_critical => "it has an unknown critical extension",
            _ => continue,
        };
        return Err(Malformed(problem));
    }
    Ok(())
}

/// The context-specific tag of a list's extensions.
const EXTENSIONS: u8 = 0xa0;
/// Object identifiers 2.5.29.x.
const NUMBER: &[u8] = &[0x55, 0x1d, 20];
const REASON: &[u8] = &[0x55, 0x1d, 21];
const INVALIDITY_DATE: &[u8] = &[0x55, 0x1d, 24];
const DELTA: &[u8] = &[0x55, 0x1d, 27];
const DISTRIBUTION_POINT: &[u8] = &[0x55, 0x1d, 28];
const CERTIFICATE_ISSUER: &[u8] = &[0x55, 0x1d, 29];
const AUTHORITY_KEY: &[u8] = &[0x55, 0x1d, 35];
