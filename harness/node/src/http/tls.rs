//! TLS 1.2 and 1.3 for the connections to one host. The server's certificate is always verified.

use std::io;
use std::path::Path;
use std::sync::Arc;

use regatta_text::name_text;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{CertificateError, ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::endpoint::Stream;

#[derive(Debug, Clone)]
pub(super) struct Tls {
    config: Arc<ClientConfig>,
    name: ServerName<'static>,
}

impl Tls {
    /// Trusts only the authorities in the file `ca`, or else those of the system.
    pub(super) fn new(host: &str, ca: Option<&Path>) -> io::Result<Self> {
        #[expect(deprecated, reason = "ring has no post-quantum key exchange, but every build has ring")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let mut config =
            builder.map_err(io::Error::other)?.with_root_certificates(roots(ca)?).with_no_client_auth();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];

        Ok(Self { config: Arc::new(config), name: host.to_owned().try_into().map_err(io::Error::other)? })
    }

    pub(super) async fn connect(&self, stream: TcpStream) -> io::Result<Box<dyn Stream>> {
        let connected = TlsConnector::from(self.config.clone()).connect(self.name.clone(), stream).await;
        Ok(Box::new(connected.map_err(explained)?))
    }
}

fn roots(ca: Option<&Path>) -> io::Result<RootCertStore> {
    let mut roots = RootCertStore::empty();
    let Some(path) = ca else {
        // Without any authority, the handshake fails with the advice to name one.
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        return Ok(roots);
    };

    let unusable =
        |why: String| io::Error::other(format!("the CA file `{}` cannot be used: {why}", name_text(path)));
    let read = CertificateDer::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    roots.add_parsable_certificates(read.map_err(|error| unusable(error.to_string()))?);
    if roots.is_empty() { Err(unusable("it has no certificate in PEM".to_owned())) } else { Ok(roots) }
}

/// Words the usual failures with their remedy. Some texts of rustls also have the time, so each would be a kind of its own.
fn explained(error: io::Error) -> io::Error {
    let why = match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(rustls::Error::InvalidCertificate(flaw)) => match flaw {
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                "the certificate is from an unknown authority; name its file in `ca` or --ca"
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                "the certificate is for another host; use a name that it lists"
            }
            CertificateError::ExpiredContext { .. } => "the certificate has expired",
            // That is what `openssl req -x509` makes by default.
            CertificateError::Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
                "the certificate is an authority's; give the server a certificate with CA:FALSE"
            }
            _ => return error,
        },
        Some(rustls::Error::InvalidMessage(_)) => "the server does not speak TLS on this port; try `http://`",
        _ => return error,
    };
    io::Error::new(error.kind(), why)
}
