//! Which certificates of a server are accepted.
//!
//! As in libpq, the issuer is checked whenever there are roots. rustls does that for all but two kinds, which it refuses, and which
//! PostgreSQL's manual has people make: a self-signed certificate that is itself the root, and one of version 1 that a root has signed.
//!
//! `harness/fuzz` compiles this file too, so it must use nothing of this crate.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    CertificateError, DigitallySignedStruct, Error, PeerMisbehaved, RootCertStore, SignatureScheme,
};
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{self, AnyRef, Decode, Encode};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{BasicConstraints, NameConstraints, SubjectAltName};
use x509_cert::spki::{AlgorithmIdentifierOwned, SubjectPublicKeyInfoOwned};
use x509_cert::{Certificate, Version};

#[derive(Debug)]
pub(super) struct Verifier {
    roots: Vec<CertificateDer<'static>>,
    anchors: RootCertStore,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(super) fn new(
        roots: Vec<CertificateDer<'static>>,
        checks_name: bool,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        // rustls would let any root sign, also the certificate of one server.
        let may_sign =
            |root: &&CertificateDer<'_>| parse(root).map_or(true, |root| !is_marked_as(&root, false));
        let mut anchors = RootCertStore::empty();
        anchors.add_parsable_certificates(roots.iter().filter(may_sign).cloned());
        Self { roots, anchors, checks_name, algorithms }
    }

    pub(super) fn has_roots(&self) -> bool {
        !self.anchors.is_empty() || self.parsed_roots().next().is_some()
    }

    fn parsed_roots(&self) -> impl Iterator<Item = Certificate> {
        self.roots.iter().filter_map(|root| parse(root).ok())
    }

    fn check_issuer(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        match parse(der) {
            Ok(own) if is_self_issued(&own) && self.roots.iter().any(|root| root == der) => {
                check_dates(&own, now)
            }
            Ok(old) if old.tbs_certificate.version == Version::V1 => {
                self.check_version_1(&old, intermediates, now)
            }
            _ => {
                let parsed = ParsedCertificate::try_from(der)?;
                verify_server_cert_signed_by_trust_anchor(
                    &parsed,
                    &self.anchors,
                    intermediates,
                    now,
                    self.algorithms.all,
                )
            }
        }
    }

    /// A root must have signed it directly. It has no extensions, so only its dates and the root's limits remain to be checked.
    fn check_version_1(
        &self,
        certificate: &Certificate,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        check_dates(certificate, now)?;
        let signed = certificate.tbs_certificate.to_der().map_err(malformed)?;
        let algorithm = contents(&certificate.signature_algorithm)?;
        let fits = |known: &&dyn SignatureVerificationAlgorithm| *known.signature_alg_id() == *algorithm;
        let candidates: Vec<_> = self.algorithms.all.iter().copied().filter(fits).collect();

        let has_signed = |root: &Certificate| {
            let fields = &root.tbs_certificate;
            fields.subject == certificate.tbs_certificate.issuer
                && (fields.version == Version::V1 || is_marked_as(root, true))
                && !has_name_constraints(root)
                && check_dates(root, now).is_ok()
                && is_signed(
                    &fields.subject_public_key_info,
                    &candidates,
                    &signed,
                    certificate.signature.raw_bytes(),
                )
        };
        if self.parsed_roots().any(|root| has_signed(&root)) {
            return Ok(());
        }

        // With an intermediate CA, `sslrootcert` may be right, and the remedy is another. The server may send its root too.
        let has_intermediate =
            intermediates.iter().any(|der| parse(der).is_ok_and(|sent| !is_self_issued(&sent)));
        Err(if has_intermediate { CertificateError::InvalidPurpose } else { CertificateError::UnknownIssuer }
            .into())
    }

    /// As in libpq, the common name counts only if the certificate has no alternative name of the host's kind.
    fn check_name(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let by_alternative =
            ParsedCertificate::try_from(der).and_then(|parsed| verify_server_name(&parsed, name));
        if by_alternative.is_ok() {
            return Ok(());
        }

        let is_host_name = matches!(name, ServerName::DnsName(_));
        let is_of_kind = |alternative: &GeneralName| match alternative {
            GeneralName::DnsName(_) => is_host_name,
            GeneralName::IpAddress(_) => !is_host_name,
            _ => false,
        };
        let certificate = parse(der)?;
        let alternatives = certificate.tbs_certificate.get::<SubjectAltName>().map_err(malformed)?;
        if alternatives.is_some_and(|(_, alternatives)| alternatives.0.iter().any(is_of_kind)) {
            return by_alternative;
        }

        if has_common_name(&certificate, name) && !self.is_constrained(&certificate, intermediates)? {
            Ok(())
        } else {
            Err(CertificateError::NotValidForName.into())
        }
    }

    /// Whether a CA that may be above the certificate is limited to some names. rustls applies that only to alternative names.
    fn is_constrained(
        &self,
        certificate: &Certificate,
        intermediates: &[CertificateDer<'_>],
    ) -> Result<bool, Error> {
        let sent = intermediates.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        let has_issued = |root: &Certificate| {
            sent.iter()
                .chain([certificate])
                .any(|below| below.tbs_certificate.issuer == root.tbs_certificate.subject)
        };
        Ok(sent.iter().any(has_name_constraints)
            || self.parsed_roots().any(|root| has_issued(&root) && has_name_constraints(&root)))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // A system may have no roots. It then trusts no server.
        if self.checks_name || self.has_roots() {
            self.check_issuer(certificate, intermediates, now)?;
            if self.checks_name {
                self.check_name(certificate, intermediates, name)?;
            }
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let offered = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let (_, candidates) = offered.ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;

        let key = parse(certificate)?.tbs_certificate.subject_public_key_info;
        if is_signed(&key, candidates, message, signed.signature()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parse(certificate)?.tbs_certificate.subject_public_key_info.to_der().map_err(malformed)?;
        verify_tls13_signature_with_raw_key(message, &key.into(), signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn check_dates(certificate: &Certificate, now: UnixTime) -> Result<(), Error> {
    let validity = &certificate.tbs_certificate.validity;
    if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
        return Err(CertificateError::NotValidYet.into());
    }
    if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
        return Err(CertificateError::Expired.into());
    }
    Ok(())
}

fn is_self_issued(certificate: &Certificate) -> bool {
    certificate.tbs_certificate.subject == certificate.tbs_certificate.issuer
}

/// Whether it says that it is a CA, or that it is none. It may say neither.
fn is_marked_as(certificate: &Certificate, is_ca: bool) -> bool {
    matches!(certificate.tbs_certificate.get(), Ok(Some((_, BasicConstraints { ca, .. }))) if ca == is_ca)
}

fn has_name_constraints(certificate: &Certificate) -> bool {
    !matches!(certificate.tbs_certificate.get::<NameConstraints>(), Ok(None))
}

fn has_common_name(certificate: &Certificate, name: &ServerName<'_>) -> bool {
    let mut attributes = certificate.tbs_certificate.subject.0.iter().flat_map(|part| part.0.iter());
    let common =
        attributes.find(|attribute| attribute.oid == COMMON_NAME).map(|attribute| attribute.value.value());
    let host = name.to_str();
    // A star stands for the first label of a host name.
    let starred = host
        .split_once('.')
        .filter(|_| matches!(name, ServerName::DnsName(_)))
        .map(|(_, rest)| format!("*.{rest}"));

    let matches = |wanted: &str| common.is_some_and(|common| common.eq_ignore_ascii_case(wanted.as_bytes()));
    matches(&host) || starred.as_deref().is_some_and(matches)
}

/// Whether one of the algorithms is for this kind of key, and accepts the signature.
fn is_signed(
    key: &SubjectPublicKeyInfoOwned,
    candidates: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok(kind) = contents(&key.algorithm) else { return false };
    let mut fitting = candidates.iter().filter(|algorithm| *algorithm.public_key_alg_id() == *kind);
    fitting.any(|algorithm| {
        algorithm.verify_signature(key.subject_public_key.raw_bytes(), message, signature).is_ok()
    })
}

/// An algorithm as rustls names it: without the tag and length of its sequence.
fn contents(algorithm: &AlgorithmIdentifierOwned) -> Result<Vec<u8>, Error> {
    let der = algorithm.to_der().map_err(malformed)?;
    Ok(AnyRef::from_der(&der).map_err(malformed)?.value().to_vec())
}

fn parse(der: &CertificateDer<'_>) -> Result<Certificate, Error> {
    Certificate::from_der(der).map_err(malformed)
}

fn malformed(_: der::Error) -> Error {
    CertificateError::BadEncoding.into()
}
