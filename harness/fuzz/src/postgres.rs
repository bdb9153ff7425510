//! The target for the verifier of PostgreSQL's certificates. The script `postgres/generate` has made its certificates.

use std::sync::LazyLock;
use std::time::Duration;

use rustls::DigitallySignedStruct;
use rustls::client::danger::ServerCertVerifier;
use rustls::internal::msgs::codec::Codec;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use x509_cert::der::Decode;
use x509_cert::{Certificate, TbsCertificate};

// It is private to its crate, and uses nothing of it.
#[path = "../../../runtime/entities/src/store/postgres/verifier.rs"]
mod verifier;

use self::verifier::Verifier;

/// A certificate is accepted only if a trusted root has issued exactly that for the host, and then no handshake passes without its key.
///
/// The input has a signature, the server's certificate and any intermediates, with [`SEPARATOR`] between them.
pub(crate) fn postgres(input: &[u8]) {
    static TRUSTING: LazyLock<Verifier> =
        LazyLock::new(|| verifier(read(include_bytes!("../postgres/roots.pem"))));
    static ISSUED: LazyLock<Vec<TbsCertificate>> = LazyLock::new(|| {
        let issued = read(include_bytes!("../postgres/accepted.pem"));
        let intermediates = read(include_bytes!("../postgres/intermediate.pem"));
        // A verifier that refuses everything would pass the target.
        assert!(issued.iter().all(|certificate| accepts(&TRUSTING, certificate, &intermediates, HOST)));
        issued.iter().map(fields).collect()
    });
    let issued = &*ISSUED;

    let parts = split(input);
    let [signature, certificate, intermediates @ ..] = &parts[..] else { return };
    let is_accepted = accepts(&TRUSTING, certificate, intermediates, HOST);
    assert!(!is_accepted || issued.contains(&fields(certificate)));
    assert!(!accepts(&TRUSTING, certificate, intermediates, "a.db.example.test"));

    if let Ok(signed) = DigitallySignedStruct::read_bytes(signature) {
        let by_tls12 = TRUSTING.verify_tls12_signature(UNSIGNED, certificate, &signed).is_ok();
        let by_tls13 = TRUSTING.verify_tls13_signature(UNSIGNED, certificate, &signed).is_ok();
        assert!(!(is_accepted && (by_tls12 || by_tls13)));
    }

    // Roots come from a file, which can hold anything too.
    let root = intermediates.last().unwrap_or(certificate);
    accepts(&verifier(vec![root.clone().into_owned()]), certificate, intermediates, "127.0.0.1");
}

fn verifier(roots: Vec<CertificateDer<'static>>) -> Verifier {
    #[expect(deprecated, reason = "the store uses this provider")]
    let provider = rustls::crypto::ring::default_provider();
    Verifier::new(roots, true, provider.signature_verification_algorithms)
}

fn accepts(
    verifier: &Verifier,
    certificate: &CertificateDer<'_>,
    intermediates: &[CertificateDer<'_>],
    host: &str,
) -> bool {
    let name = ServerName::try_from(host).unwrap();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(NOW_S));
    verifier.verify_server_cert(certificate, intermediates, &name, &[], now).is_ok()
}

/// All that its issuer has signed.
fn fields(certificate: &CertificateDer<'_>) -> TbsCertificate {
    Certificate::from_der(certificate).expect("an accepted certificate can be read").tbs_certificate
}

fn read(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem).map(Result::unwrap).collect()
}

fn split(mut input: &[u8]) -> Vec<CertificateDer<'_>> {
    let mut parts = Vec::new();
    while let Some(end) = input.windows(SEPARATOR.len()).position(|window| window == SEPARATOR) {
        parts.push(input[..end].into());
        input = &input[end + SEPARATOR.len()..];
    }
    parts.push(input.into());
    parts
}

const SEPARATOR: &[u8] = b"\n--\n";
const HOST: &str = "db.example.test";
const UNSIGNED: &[u8] = b"no key has signed this";
/// The start of 2030, when only the certificate `expired` has expired.
const NOW_S: u64 = 1_893_456_000;
