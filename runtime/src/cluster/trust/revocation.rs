//! Reads a certificate revocation list (RFC 5280, section 5) and verifies its signature.
//!
//! `rustls` would verify a list only during a handshake, where a bad one locks all peers out. Here it is an
//! error when it is loaded.

use std::collections::BTreeMap;

use ring::signature::{ED25519, UnparsedPublicKey};

use super::x509::{BIT_STRING, Der, INTEGER, Malformed, SEQUENCE, X509};

/// The certificates that one CA has revoked. Times are seconds since 1970.
pub(super) struct RevocationList {
    /// The CA's attributes, encoded.
    pub(super) issuer: Vec<u8>,
    pub(super) next_update: i64,
    /// The time of each revocation, by serial number.
    pub(super) revoked: BTreeMap<Vec<u8>, i64>,
}

impl RevocationList {
    /// Reads a list that one of `roots` has signed. Extensions are ignored: every entry counts as revoked.
    pub(super) fn read<'a>(list: &[u8], roots: impl Iterator<Item = X509<'a>>) -> Result<Self, Malformed> {
        let mut parts = Der(Der(list).only(SEQUENCE)?);
        let signed = parts.encoded(SEQUENCE)?;
        let _signature_algorithm = parts.read(SEQUENCE)?;
        // The first byte is the number of unused bits.
        let signature = parts.only(BIT_STRING)?.strip_prefix(&[0]).unwrap_or_default();

        let mut fields = Der(Der(signed).only(SEQUENCE)?);
        let _version = fields.optional(INTEGER)?;
        let _signature_algorithm = fields.read(SEQUENCE)?;
        let issuer = fields.read(SEQUENCE)?;
        let mut keys = roots.filter(|root| root.subject == issuer).filter_map(|root| root.ed25519_key());
        if !keys.any(|key| UnparsedPublicKey::new(&ED25519, key).verify(signed, signature).is_ok()) {
            return Err(Malformed("no trusted CA has signed it"));
        }
        let (_this_update, next_update) = (fields.time()?, fields.time()?);
        let mut entries = Der(fields.optional(SEQUENCE)?.unwrap_or_default());
        let mut revoked = BTreeMap::new();
        while !entries.is_empty() {
            let mut entry = Der(entries.read(SEQUENCE)?);
            revoked.insert(entry.read(INTEGER)?.to_vec(), entry.time()?);
        }
        Ok(Self { issuer: issuer.to_vec(), next_update, revoked })
    }
}
