//! The TLS of [`Postgres::configure`](super::Postgres::configure): what each `sslmode` checks.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::libpq::Pairs;

/// Takes the settings of TLS, and leaves an `sslmode` that the client knows.
pub(super) fn connector(pairs: &mut Pairs) -> Result<MakeRustlsConnect, String> {
    let is_system = pairs.get("sslrootcert").is_some_and(|root| root == "system");
    let mode = pairs
        .remove("sslmode")
        .unwrap_or_else(|| if is_system { "verify-full" } else { "prefer" }.to_owned());
    let known = match mode.as_str() {
        "verify-full" => "require",
        _ if is_system => return Err("`sslrootcert=system` needs `sslmode=verify-full`".to_owned()),
        "disable" => "disable",
        "allow" | "prefer" => "prefer",
        "require" | "verify-ca" => "require",
        _ => {
            return Err(format!(
                "`{mode}` is no `sslmode`; use disable, prefer, require, verify-ca or verify-full"
            ));
        }
    };
    pairs.insert("sslmode".to_owned(), known.to_owned());

    let files = [("sslrootcert", "root.crt"), ("sslcert", "postgresql.crt"), ("sslkey", "postgresql.key")];
    let [root, certificate, key] =
        files.map(|(setting, usual)| file(pairs, setting, usual).filter(|_| known != "disable"));
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &root {
        Some(_) if is_system => rustls_native_certs::load_native_certs().certs,
        Some(path) => certificates(path)?,
        None => Vec::new(),
    });
    if roots.is_empty() && (root.is_some() || mode.starts_with("verify")) {
        return Err(format!(
            "`sslmode={mode}` has no root certificate; set `sslrootcert` to a file with one, or to `system`"
        ));
    }

    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but every build has ring")]
    let provider = Arc::new(ring::default_provider());
    let verifier = Verifier {
        roots,
        checks_name: mode == "verify-full",
        algorithms: provider.signature_verification_algorithms,
    };
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let builder = builder
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));

    let mut config = match (certificate, key) {
        (None, _) => builder.with_no_client_auth(),
        (Some(_), None) => return Err("`sslcert` needs `sslkey`".to_owned()),
        (Some(certificate), Some(path)) => {
            let key = PrivateKeyDer::from_pem_file(&path)
                .map_err(|error| format!("{}: {error}", path.display()))?;
            builder
                .with_client_auth_cert(certificates(&certificate)?, key)
                .map_err(|error| format!("{}: {error}", path.display()))?
        }
    };
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    Ok(MakeRustlsConnect::new(config))
}

/// The file of a setting, or else the usual one of the user if it exists.
fn file(pairs: &mut Pairs, setting: &str, usual: &str) -> Option<PathBuf> {
    let usual = || Some(std::env::home_dir()?.join(".postgresql").join(usual)).filter(|path| path.exists());
    pairs.remove(setting).map(PathBuf::from).or_else(usual)
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| format!("{}: {error}", path.display()))
}

/// As libpq, it checks the issuer whenever there are roots.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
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
        if !self.roots.is_empty() {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
            if self.checks_name {
                verify_server_name(&parsed, name)?;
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
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
