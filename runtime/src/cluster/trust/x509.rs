//! Reads the fields of an X.509 certificate (RFC 5280) that the cluster's profile is about.
//!
//! The bytes may come from a stranger. They must be DER; whatever they are, reading them takes one pass and
//! returns either the fields or [`Malformed`]. No signature is verified here: that is the job of `rustls`.
//!
//! The reader is written by hand, because it runs before a peer is authenticated, and no crate keeps that promise:
//! - `x509-cert` copies every field, sorts the attributes of a name, and refuses times before 1970. Its version 0.2 sorts in
//!   [quadratic time](https://github.com/RustCrypto/formats/issues/2319).
//! - `x509-parser` accepts lengths that are no DER.
//! - `webpki` shows neither the validity nor the key usage, and leaves out a URI that is no text.

use thiserror::Error;

use super::calendar::seconds_at;

/// Why bytes could not be read as a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{0}")]
pub(super) struct Malformed(pub(super) &'static str);

/// The fields of a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct X509<'a> {
    /// The serial number, big-endian.
    pub(super) serial: &'a [u8],
    /// The first second of the period of validity, since 1970.
    pub(super) not_before: i64,
    /// The last second of the period of validity, since 1970.
    pub(super) not_after: i64,
    /// The issuer's attributes, encoded.
    pub(super) issuer: &'a [u8],
    /// The subject's attributes, encoded.
    pub(super) subject: &'a [u8],
    /// The public key with its algorithm: the whole SubjectPublicKeyInfo.
    pub(super) public_key: &'a [u8],
    /// Whether the holder may sign certificates.
    pub(super) is_ca: bool,
    /// How many CAs may be below it, if that is limited to fewer than 128.
    pub(super) path_length: Option<u8>,
    /// The first eight bits of the key usage, if it has one.
    usage: Option<u8>,
    /// Whether the key usage is critical and exactly digitalSignature.
    pub(super) only_signs: bool,
    /// The object identifiers of the extended key usage.
    pub(super) purposes: Vec<&'a [u8]>,
    /// The subject's alternative names.
    pub(super) names: Vec<AltName<'a>>,
}

/// A subject alternative name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AltName<'a> {
    Dns(&'a str),
    Uri(&'a str),
    /// A name of another kind.
    Other,
}

/// A bit of the key usage.
#[derive(Debug, Clone, Copy)]
pub(super) enum Usage {
    Sign = 0x80,
    SignCertificates = 0x04,
    SignLists = 0x02,
}

/// An extension of a certificate, of a revocation list, or of an entry in one.
pub(super) struct Extension<'a> {
    /// Its object identifier.
    pub(super) id: &'a [u8],
    /// Whether a reader that does not know it must refuse the whole.
    pub(super) is_critical: bool,
    value: Der<'a>,
}

impl<'a> X509<'a> {
    pub(super) fn parse(certificate: &'a [u8]) -> Result<Self, Malformed> {
        let mut signed = Der(Der(certificate).only(SEQUENCE)?);
        let mut fields = Der(signed.read(SEQUENCE)?);
        let _signature_algorithm = signed.read(SEQUENCE)?;
        let _signature = signed.read(BIT_STRING)?;
        signed.finish()?;

        if fields.read(VERSION)? != VERSION_3 {
            return Err(Malformed("its version is not 3"));
        }
        let serial = fields.read(INTEGER)?;
        let _signature_algorithm = fields.read(SEQUENCE)?;
        let issuer = fields.read(SEQUENCE)?;
        let mut validity = Der(fields.read(SEQUENCE)?);
        let (not_before, not_after) = (validity.time()?, validity.time()?);
        validity.finish()?;
        let subject = fields.read(SEQUENCE)?;
        let public_key = fields.encoded(SEQUENCE)?;
        let _issuer_id = fields.optional(ISSUER_ID)?;
        let _subject_id = fields.optional(SUBJECT_ID)?;
        let extensions = fields.optional(EXTENSIONS)?;
        fields.finish()?;

        let mut x509 = Self {
            serial,
            not_before,
            not_after,
            issuer,
            subject,
            public_key,
            is_ca: false,
            path_length: None,
            usage: None,
            only_signs: false,
            purposes: Vec::new(),
            names: Vec::new(),
        };
        if let Some(extensions) = extensions {
            x509.read_extensions(Der(Der(extensions).only(SEQUENCE)?))?;
        }
        Ok(x509)
    }

    /// The 32 bytes of the public key, if it is an Ed25519 key.
    pub(super) fn ed25519_key(&self) -> Option<&'a [u8]> {
        self.public_key.strip_prefix(ED25519_KEY_INFO)
    }

    /// The encoded algorithm of the public key, and the key itself.
    pub(super) fn key(&self) -> Result<(&'a [u8], &'a [u8]), Malformed> {
        let mut parts = Der(Der(self.public_key).only(SEQUENCE)?);
        let algorithm = parts.read(SEQUENCE)?;
        // The first byte is the number of unused bits.
        let key = parts.only(BIT_STRING)?.strip_prefix(&[0]).ok_or(Malformed("its key is invalid"))?;
        Ok((algorithm, key))
    }

    /// Whether the key may be used so. Without a key usage, it may be used in any way.
    pub(super) fn allows(&self, usage: Usage) -> bool {
        self.usage.is_none_or(|bits| bits & usage as u8 != 0)
    }

    fn read_extensions(&mut self, mut extensions: Der<'a>) -> Result<(), Malformed> {
        let mut seen = Vec::new();
        while !extensions.is_empty() {
            let Extension { id, is_critical, value } = extensions.extension()?;
            match id {
                KEY_USAGE => {
                    let bits = value.only(BIT_STRING)?;
                    self.only_signs = is_critical && bits == DIGITAL_SIGNATURE;
                    self.usage = Some(bits.get(1).copied().unwrap_or_default());
                }
                EXTENDED_KEY_USAGE => {
                    let mut purposes = Der(value.only(SEQUENCE)?);
                    while !purposes.is_empty() {
                        self.purposes.push(purposes.read(OBJECT_ID)?);
                    }
                }
                ALT_NAMES => {
                    let mut names = Der(value.only(SEQUENCE)?);
                    while !names.is_empty() {
                        self.names.push(names.alt_name()?);
                    }
                }
                BASIC_CONSTRAINTS => {
                    let mut constraints = Der(value.only(SEQUENCE)?);
                    self.is_ca = constraints.flag()?;
                    if let Some([length]) = constraints.optional(INTEGER)? {
                        self.path_length = Some(*length);
                    }
                    constraints.finish()?;
                }
                _ => continue,
            }
            if seen.contains(&id) {
                return Err(Malformed("an extension appears twice"));
            }
            seen.push(id);
        }
        Ok(())
    }
}

/// The common name among the attributes of a subject or an issuer.
pub(super) fn common_name(attributes: &[u8]) -> Option<&str> {
    let mut attributes = Der(attributes);
    loop {
        let mut attribute = Der(Der(attributes.read(SET).ok()?).read(SEQUENCE).ok()?);
        if attribute.read(OBJECT_ID) == Ok(COMMON_NAME) {
            return std::str::from_utf8(attribute.next().ok()?.1).ok();
        }
    }
}

/// DER values (X.690), one after another.
#[derive(Debug, Clone, Copy)]
pub(super) struct Der<'a>(pub(super) &'a [u8]);

impl<'a> Der<'a> {
    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// Checks that nothing is left.
    pub(super) fn finish(self) -> Result<(), Malformed> {
        if self.is_empty() { Ok(()) } else { Err(Malformed("a value is longer than expected")) }
    }

    /// The tag and the contents of the next value.
    fn next(&mut self) -> Result<(u8, &'a [u8]), Malformed> {
        let (tag, length, rest) = match *self.0 {
            // Lengths must be in their shortest form. Only revocation lists need three bytes.
            [tag, length @ 0..=0x7f, ref rest @ ..] => (tag, usize::from(length), rest),
            [tag, 0x81, length @ 0x80..=0xff, ref rest @ ..] => (tag, usize::from(length), rest),
            [tag, 0x82, high @ 1..=0xff, low, ref rest @ ..] => {
                (tag, usize::from(u16::from_be_bytes([high, low])), rest)
            }
            [tag, 0x83, high @ 1..=0xff, middle, low, ref rest @ ..] => {
                (tag, u32::from_be_bytes([0, high, middle, low]) as usize, rest)
            }
            _ => return Err(Malformed("a length is missing or invalid")),
        };
        let (contents, rest) = rest.split_at_checked(length).ok_or(Malformed("a value is cut off"))?;
        self.0 = rest;
        Ok((tag, contents))
    }

    /// The contents of the next value, which must have this tag.
    pub(super) fn read(&mut self, tag: u8) -> Result<&'a [u8], Malformed> {
        match self.next()? {
            (found, contents) if found == tag => Ok(contents),
            _ => Err(Malformed("a field is missing or of the wrong type")),
        }
    }

    /// The next value with its tag and length.
    pub(super) fn encoded(&mut self, tag: u8) -> Result<&'a [u8], Malformed> {
        let before = self.0;
        self.read(tag)?;
        Ok(&before[..before.len() - self.0.len()])
    }

    /// The contents of the single value that is left, which must have this tag.
    pub(super) fn only(mut self, tag: u8) -> Result<&'a [u8], Malformed> {
        let contents = self.read(tag)?;
        self.finish()?;
        Ok(contents)
    }

    /// The contents of the next value if it has this tag.
    pub(super) fn optional(&mut self, tag: u8) -> Result<Option<&'a [u8]>, Malformed> {
        if self.0.first() == Some(&tag) { self.read(tag).map(Some) } else { Ok(None) }
    }

    pub(super) fn extension(&mut self) -> Result<Extension<'a>, Malformed> {
        let mut fields = Der(self.read(SEQUENCE)?);
        let id = fields.read(OBJECT_ID)?;
        let is_critical = fields.flag()?;
        let value = Der(fields.only(OCTET_STRING)?);
        Ok(Extension { id, is_critical, value })
    }

    /// A BOOLEAN that is false by default.
    fn flag(&mut self) -> Result<bool, Malformed> {
        match self.optional(BOOLEAN)? {
            // An explicit `false` is no DER, but common.
            None | Some([0]) => Ok(false),
            Some([0xff]) => Ok(true),
            Some(_) => Err(Malformed("a flag is neither true nor false")),
        }
    }

    fn alt_name(&mut self) -> Result<AltName<'a>, Malformed> {
        let text = |bytes| match std::str::from_utf8(bytes) {
            Ok(text) if text.is_ascii() => Ok(text),
            _ => Err(Malformed("an alternative name is not ASCII")),
        };
        match self.next()? {
            (DNS_NAME, name) => text(name).map(AltName::Dns),
            (URI_NAME, name) => text(name).map(AltName::Uri),
            (0xa0 | 0x81 | 0xa3..=0xa5 | 0x87 | 0x88, _) => Ok(AltName::Other),
            _ => Err(Malformed("an alternative name is of an unknown kind")),
        }
    }

    /// A UTCTime or a GeneralizedTime, in seconds since 1970. Both are in UTC and without fractions (RFC
    /// 5280, section 4.1.2.5).
    pub(super) fn time(&mut self) -> Result<i64, Malformed> {
        let (tag, text) = self.next()?;
        let digits = text.strip_suffix(b"Z").filter(|digits| digits.iter().all(u8::is_ascii_digit));
        let pairs = digits.and_then(|digits| match digits.as_chunks() {
            (pairs, []) => Some(pairs),
            _ => None,
        });
        let number = |[tens, ones]: [u8; 2]| 10 * (tens - b'0') + (ones - b'0');
        let (century, year, rest) = match (tag, pairs) {
            (UTC_TIME, Some([year, rest @ ..])) => (if number(*year) < 50 { 20 } else { 19 }, year, rest),
            (GENERALIZED_TIME, Some([century, year, rest @ ..])) => (number(*century), year, rest),
            _ => return Err(INVALID_TIME),
        };
        let year = 100 * i32::from(century) + i32::from(number(*year));
        let rest: [[u8; 2]; 5] = rest.try_into().map_err(|_| INVALID_TIME)?;
        seconds_at(year, rest.map(number)).ok_or(INVALID_TIME)
    }
}

const INVALID_TIME: Malformed = Malformed("a time is invalid");

const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_ID: u8 = 0x06;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// Context-specific tags of a certificate's optional fields.
const VERSION: u8 = 0xa0;
const ISSUER_ID: u8 = 0x81;
const SUBJECT_ID: u8 = 0x82;
const EXTENSIONS: u8 = 0xa3;
/// Context-specific tags of alternative names.
const DNS_NAME: u8 = 0x82;
const URI_NAME: u8 = 0x86;

/// The INTEGER 2, which stands for version 3.
const VERSION_3: &[u8] = &[INTEGER, 1, 2];
/// Bit 0 alone: seven unused bits, then the bits.
const DIGITAL_SIGNATURE: &[u8] = &[7, 0x80];
/// What precedes the 32 bytes of an Ed25519 key in a SubjectPublicKeyInfo (RFC 8410, section 4).
const ED25519_KEY_INFO: &[u8] = &[0x30, 0x2a, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 3, 0x21, 0];
/// The object identifier 2.5.4.3.
pub(super) const COMMON_NAME: &[u8] = &[0x55, 4, 3];
/// Object identifiers 2.5.29.x.
const KEY_USAGE: &[u8] = &[0x55, 0x1d, 15];
const ALT_NAMES: &[u8] = &[0x55, 0x1d, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 0x1d, 19];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 0x1d, 37];

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rustls::pki_types::CertificateDer;
    use webpki::EndEntityCert;

    use super::*;
    use crate::ClusterCa;

    fn certificate() -> Vec<u8> {
        ClusterCa::generate().expect("a CA").issue("london").expect("an identity").chain()[0].to_vec()
    }

    /// Reads a time that is encoded as UTCTime or GeneralizedTime, depending on its length.
    fn time(text: &str) -> Option<i64> {
        let (tag, length) = (if text.len() < 15 { UTC_TIME } else { GENERALIZED_TIME }, text.len() as u8);
        Der(&[&[tag, length][..], text.as_bytes()].concat()).time().ok()
    }

    #[test]
    fn times_are_read_as_seconds_since_1970() {
        assert_eq!(time("700101000000Z"), Some(0));
        assert_eq!(time("691231235959Z"), Some(-1));
        assert_eq!(time("20000229120000Z"), Some(951_825_600));
        assert_eq!(time("491231235959Z"), Some(2_524_607_999));
        assert_eq!(time("20500101000000Z"), Some(2_524_608_000));
        assert_eq!(time("99991231235959Z"), Some(253_402_300_799));
        for bad in
            ["", "Z", "700101000000", "7001010000Z", "700101000000+0100", "701301000000Z", "700101240000Z"]
        {
            assert_eq!(time(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn lengths_in_a_longer_form_than_needed_are_refused() {
        let read = |bytes: &[u8]| Der(bytes).only(OCTET_STRING).map(<[u8]>::len);
        assert_eq!(read(&[OCTET_STRING, 1, 7]), Ok(1));
        assert!(read(&[OCTET_STRING, 0x81, 1, 7]).is_err());
        assert_eq!(read(&[&[OCTET_STRING, 0x81, 0x80][..], &[7; 0x80]].concat()), Ok(0x80));
        assert!(read(&[&[OCTET_STRING, 0x82, 0, 0x80][..], &[7; 0x80]].concat()).is_err());
        assert_eq!(read(&[&[OCTET_STRING, 0x82, 1, 0][..], &[7; 0x100]].concat()), Ok(0x100));
        assert!(read(&[OCTET_STRING, 0x80, 7, 0, 0]).is_err());
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..512)) {
            let _ = X509::parse(&bytes);
        }

        /// `webpki` is the reader that verifies the signature: what it accepts must not mean something else
        /// here.
        #[test]
        fn a_changed_certificate_is_refused_or_read_as_webpki_reads_it(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        ) {
            let mut bytes = certificate();
            for (at, byte) in changes {
                *at.get_mut(&mut bytes) = byte;
            }
            let der = CertificateDer::from(bytes.as_slice());
            if let (Ok(ours), Ok(theirs)) = (X509::parse(&bytes), EndEntityCert::try_from(&der)) {
                prop_assert_eq!(ours.public_key, &*theirs.subject_public_key_info());
                prop_assert_eq!((ours.serial, ours.subject), (theirs.serial(), theirs.subject()));
                let uris: Vec<_> = theirs.valid_uri_names().map(AltName::Uri).collect();
                let is_uri = |name: &&AltName<'_>| matches!(name, AltName::Uri(_));
                prop_assert_eq!(ours.names.iter().filter(is_uri).copied().collect::<Vec<_>>(), uris);
            }
        }
    }
}
