//! The TLS of a connection, from the settings of libpq.
//!
//! The default differs from that of libpq, which gives the password to any server that asks. Without an `sslmode`, each dial
//! that leaves this machine verifies the server. The dialled address decides that, because a name can resolve to any address.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use rustls::client::Resumption;
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, Error, InconsistentKeys, SupportedProtocolVersion};
use tokio_postgres::Config;
use tokio_postgres::config::{Host, SslMode, SslNegotiation};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::libpq::Pairs;
use super::verifier::Verifier;

pub(super) struct Tls {
    /// What libpq makes of the settings.
    of_libpq: ClientConfig,
    /// Whether the settings or the variables have an `sslmode`.
    has_mode: bool,
    /// Empty unless the user has given roots.
    roots: Vec<CertificateDer<'static>>,
    /// The default beyond this machine. It is made at its first use, because reading the system's roots is slow.
    verifying: OnceLock<ClientConfig>,
}

impl Tls {
    /// Takes the settings of TLS, and leaves an `sslmode` that the client knows.
    pub(super) fn new(pairs: &mut Pairs) -> Result<Self, String> {
        let has_mode = pairs.contains_key("sslmode");
        let (of_libpq, roots) = as_in_libpq(pairs)?;
        Ok(Self { of_libpq, has_mode, roots, verifying: OnceLock::new() })
    }

    /// Sets the mode in the `config` of one server, and returns the connector for that server.
    pub(super) fn secure(&self, config: &mut Config) -> MakeRustlsConnect {
        if self.verifies_by_default(config) {
            config.ssl_mode(SslMode::Require);
            return MakeRustlsConnect::new(self.verifying.get_or_init(|| self.with_verification()).clone());
        }

        if is_socket(config) {
            // As in libpq.
            config.ssl_mode(SslMode::Disable);
        } else if config.get_ssl_mode() == SslMode::Prefer
            && config.get_ssl_negotiation() == SslNegotiation::Direct
        {
            // A direct handshake has no way back to plain text.
            config.ssl_mode(SslMode::Require);
        }
        MakeRustlsConnect::new(self.of_libpq.clone())
    }

    /// Whether this server is verified because the user has given no `sslmode`.
    pub(super) fn verifies_by_default(&self, config: &Config) -> bool {
        let is_loopback = matches!(config.get_hostaddrs(), [address] if address.to_canonical().is_loopback());
        !self.has_mode && !is_loopback && !is_socket(config)
    }

    fn with_verification(&self) -> ClientConfig {
        let roots = if self.roots.is_empty() {
            rustls_native_certs::load_native_certs().certs
        } else {
            self.roots.clone()
        };
        let algorithms = self.of_libpq.crypto_provider().signature_verification_algorithms;

        let mut config = self.of_libpq.clone();
        config.dangerous().set_certificate_verifier(Arc::new(Verifier::new(roots, true, algorithms)));
        // A resumed session is not verified again, so none may come from a connection that was not verified.
        config.resumption = Resumption::default();
        config
    }
}

/// With a `hostaddr`, the client uses TCP whatever the host is.
fn is_socket(config: &Config) -> bool {
    matches!(config.get_hosts(), [Host::Unix(_)]) && config.get_hostaddrs().is_empty()
}

/// The configuration, and the roots that it trusts.
fn as_in_libpq(pairs: &mut Pairs) -> Result<(ClientConfig, Vec<CertificateDer<'static>>), String> {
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
    // libpq reads this list without being asked.
    if let Some(list) = file(pairs, "sslcrl", "root.crl").filter(|_| root.is_some()) {
        return Err(format!("{}: revocation lists are not supported; move the file away", list.display()));
    }
    let roots = match &root {
        Some(_) if is_system => rustls_native_certs::load_native_certs().certs,
        Some(path) => certificates(path)?,
        None => Vec::new(),
    };

    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but every build has ring")]
    let provider = Arc::new(ring::default_provider());
    let verifier =
        Verifier::new(roots.clone(), mode == "verify-full", provider.signature_verification_algorithms);
    if !verifier.has_roots() && is_system {
        return Err("this system has no root certificates; install its package `ca-certificates`, or set `sslrootcert` to a file".to_owned());
    }
    if !verifier.has_roots() && (root.is_some() || mode.starts_with("verify")) {
        return Err(
            "there is no root certificate to verify the server with; set `sslrootcert` to a file with one, or to `system`".to_owned(),
        );
    }

    let builder =
        ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions(pairs)?);
    let builder = builder
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));

    let certificate = match pairs.remove("sslcertmode").as_deref() {
        None | Some("allow") => certificate,
        Some("disable") => None,
        Some(_) => return Err("`sslcertmode` must be allow or disable".to_owned()),
    };
    let mut config = match (certificate, key) {
        (None, _) => builder.with_no_client_auth(),
        (Some(_), None) => return Err("`sslcert` needs `sslkey`".to_owned()),
        (Some(certificate), Some(key)) => builder.with_client_cert_resolver(Arc::new(
            SingleCertAndKey::from(own_key(&certificate, &key, &provider)?),
        )),
    };
    config.alpn_protocols = vec![b"postgresql".to_vec()];
    config.enable_sni = pairs.remove("sslsni").is_none_or(|wanted| wanted.starts_with('1'));
    Ok((config, roots))
}

/// The versions of TLS between the two settings for that. rustls has none below 1.2.
fn versions(pairs: &mut Pairs) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let mut minor = |setting: &str, default| {
        let Some(version) = pairs.remove(setting) else { return Ok(default) };
        let minor = ["TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"]
            .iter()
            .position(|known| known.eq_ignore_ascii_case(&version));
        minor.ok_or_else(|| format!("`{setting}` must be a version such as TLSv1.3"))
    };
    let allowed = minor("ssl_min_protocol_version", 2)?..=minor("ssl_max_protocol_version", 3)?;

    let versions: Vec<_> = [(2, &TLS12), (3, &TLS13)]
        .into_iter()
        .filter(|(minor, _)| allowed.contains(minor))
        .map(|(_, version)| version)
        .collect();
    if versions.is_empty() {
        return Err(
            "`ssl_min_protocol_version` and `ssl_max_protocol_version` must allow TLSv1.2 or TLSv1.3"
                .to_owned(),
        );
    }
    Ok(versions)
}

fn own_key(certificate: &Path, key: &Path, provider: &CryptoProvider) -> Result<CertifiedKey, String> {
    let in_key = |error: &dyn std::error::Error| format!("{}: {error}", key.display());
    let der = PrivateKeyDer::from_pem_file(key).map_err(|error| in_key(&error))?;
    let signer = provider.key_provider.load_private_key(der).map_err(|error| in_key(&error))?;

    // rustls cannot compare the key with a certificate of version 1, which the server may accept all the same.
    let certified = CertifiedKey::new(certificates(certificate)?, signer);
    match certified.keys_match() {
        Err(
            error @ (Error::InconsistentKeys(InconsistentKeys::KeyMismatch) | Error::NoCertificatesPresented),
        ) => Err(in_key(&error)),
        _ => Ok(certified),
    }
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
