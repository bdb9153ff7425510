//! Certificates for raw QUIC: mutual TLS 1.3 with Ed25519, like Regatta, verified by rustls alone.

use std::sync::Arc;

use quinn::crypto::rustls::{QuicClientConfig, QuicServerConfig};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair, PKCS_ED25519};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, crypto::ring, version::TLS13};

use crate::workload::Failure;

/// The name in all certificates; raw QUIC does not verify the identity of a node.
pub(super) const SERVER_NAME: &str = "node";
/// The largest datagram, as in Regatta.
pub(super) const MTU_MAX: u16 = 8_952;

/// A certificate authority.
pub(crate) struct Authority(CertifiedIssuer<'static, KeyPair>);

/// The TLS settings of a node, as server and as client.
#[derive(Clone)]
pub(crate) struct Identity {
    pub(super) server: quinn::ServerConfig,
    pub(super) client: quinn::ClientConfig,
}

impl Authority {
    /// A new authority.
    pub(crate) fn generate() -> Result<Self, Failure> {
        let failed = |error| Failure::system("generate a CA", error);
        let mut params = CertificateParams::new(Vec::new()).map_err(failed)?;
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate_for(&PKCS_ED25519).map_err(failed)?;
        CertifiedIssuer::self_signed(params, key).map(Self).map_err(failed)
    }

    /// Settings with a new key and certificate.
    pub(crate) fn issue(&self) -> Result<Identity, Failure> {
        let failed = |error| Failure::system("issue a certificate", error);
        let key = KeyPair::generate_for(&PKCS_ED25519).map_err(failed)?;
        let params = CertificateParams::new(vec![SERVER_NAME.into()]).map_err(failed)?;
        let leaf = params.signed_by(&key, &self.0).map_err(failed)?;
        self.settings(leaf.der(), &key.serialize_der()).map_err(|error| Failure::system("set up TLS", error))
    }

    fn settings(
        &self,
        leaf: &CertificateDer<'static>,
        key: &[u8],
    ) -> Result<Identity, Box<dyn std::error::Error>> {
        #[expect(deprecated, reason = "the same cryptography as Regatta's default")]
        let provider = Arc::new(ring::default_provider());
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone())?;
        let roots = Arc::new(roots);
        let key = || PrivateKeyDer::Pkcs8(key.to_vec().into());
        let verifier =
            WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build()?;
        let server = rustls::ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])?
            .with_client_cert_verifier(verifier)
            .with_single_cert(vec![leaf.clone()], key())?;
        let client = rustls::ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])?
            .with_root_certificates(roots)
            .with_client_auth_cert(vec![leaf.clone()], key())?;
        let mut server = quinn::ServerConfig::with_crypto(Arc::new(QuicServerConfig::try_from(server)?));
        let mut client = quinn::ClientConfig::new(Arc::new(QuicClientConfig::try_from(client)?));
        server.transport_config(transport());
        client.transport_config(transport());
        Ok(Identity { server, client })
    }
}

fn transport() -> Arc<quinn::TransportConfig> {
    let mut discovery = quinn::MtuDiscoveryConfig::default();
    discovery.upper_bound(MTU_MAX);
    let mut transport = quinn::TransportConfig::default();
    transport.mtu_discovery_config(Some(discovery));
    Arc::new(transport)
}
