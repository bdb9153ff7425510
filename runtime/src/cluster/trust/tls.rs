//! TLS settings of a node, and the verifier of its peers.
//!
//! TLS 1.3 only, certificates from both sides, one application protocol, no early data. Sessions cannot be
//! resumed: a resumed session would rely on the certificate of its first connection, even after that has
//! expired.
//!
//! With [`Issuer::Regatta`], a root must have signed the peer's certificate directly. With [`Issuer::Other`] there may be
//! intermediate CAs. The certificate must also fit the cluster's profile. A peer that is refused sees
//! one of these alerts:
//!
//! | Alert | The peer |
//! |---|---|
//! | `certificate_required` | showed no certificate |
//! | `unknown_ca` | has a certificate of another CA, or another shared identity; or its CA's revocation list has expired |
//! | `certificate_revoked` | has a revoked certificate |
//! | `certificate_expired` | has a certificate that is not valid yet, or no longer |
//! | `certificate_unknown` | has a certificate outside the profile |
//! | `no_application_protocol` | speaks another protocol |
//!
//! With the feature `aws-lc-rs`, a dial begins with two datagrams instead of one. They count as one half-open
//! handshake, but a node that is at its limit may count two refusals. Simulated runs always use X25519, with keys
//! derived from the seed, so that they repeat.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quinn_proto::crypto::rustls::{NoInitialCipherSuite, QuicClientConfig, QuicServerConfig};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, WebPkiServerVerifier};
#[cfg(feature = "aws-lc-rs")]
use rustls::crypto::aws_lc_rs as library;
#[cfg(not(feature = "aws-lc-rs"))]
use rustls::crypto::ring as library;
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier};
use rustls::time_provider::TimeProvider;
use rustls::version::TLS13;
use rustls::{
    CertificateError as TlsCertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error,
    KeyLog, NoKeyLog, OtherError, RootCertStore, ServerConfig, SignatureScheme,
};
use thiserror::Error;

use super::calendar::unix_seconds;
use super::certificate::{self, CertificateError, PeerCertificate, Role};
use super::identity::Identity;
use super::issuer::Issuer;
use super::path::INTERMEDIATES_MAX;
use super::x509::X509;

/// The application protocol (ALPN) between nodes, with its version.
pub const ALPN: &[u8] = b"regatta/1";

/// Why TLS could not be set up.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TlsError {
    /// TLS cannot use the certificate, its key or one of the roots.
    #[error("TLS cannot use the certificate, its key or a root: {0}")]
    Rejected(#[from] Error),
    /// No peer could be verified with the roots.
    #[error("no peer can be verified with these roots: {0}")]
    Roots(#[from] VerifierBuilderError),
    /// The cryptography provider lacks the cipher suite with which all QUIC connections begin.
    #[error("the cryptography does not support QUIC: {0}")]
    InitialCipher(#[from] NoInitialCipherSuite),
}

/// A node's TLS settings for both directions.
#[derive(Clone)]
pub struct TlsConfigs {
    /// For connections that peers open.
    pub server: Arc<QuicServerConfig>,
    /// For connections that this node opens.
    pub client: Arc<QuicClientConfig>,
    /// The server name for dialling a peer. The certificates of all nodes of the cluster have it.
    pub server_name: String,
    verifier: Arc<PeerVerifier>,
    time: Arc<dyn TimeProvider>,
    key_log: Arc<dyn KeyLog>,
    provider: Arc<CryptoProvider>,
}

impl TlsConfigs {
    /// The settings for a node with `identity`. Periods of validity are checked against `time`.
    ///
    /// # Errors
    /// [`TlsError`] if TLS cannot use the certificate, the key or the roots.
    pub fn new(identity: &Identity, time: Arc<dyn TimeProvider>) -> Result<Self, TlsError> {
        Self::with(identity, time, Arc::new(NoKeyLog), provider())
    }

    /// [`new`](Self::new) with a cryptography provider, and a log of each connection's secrets for decrypting
    /// captured packets.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn with(
        identity: &Identity,
        time: Arc<dyn TimeProvider>,
        key_log: Arc<dyn KeyLog>,
        provider: CryptoProvider,
    ) -> Result<Self, TlsError> {
        let provider = Arc::new(provider);
        let verifier = Arc::new(PeerVerifier::new(identity, &provider)?);
        let mut server = server_config(identity, provider.clone(), time.clone(), verifier.clone())?;
        let mut client = client_config(identity, provider.clone(), time.clone(), verifier.clone())?;
        server.key_log = key_log.clone();
        client.key_log = key_log.clone();
        Ok(Self {
            server: Arc::new(server.try_into()?),
            client: Arc::new(client.try_into()?),
            server_name: certificate::member_name(identity.cluster()),
            verifier,
            time,
            key_log,
            provider,
        })
    }

    /// The same settings for another identity.
    pub(super) fn for_identity(&self, identity: &Identity) -> Result<Self, TlsError> {
        Self::with(identity, self.time.clone(), self.key_log.clone(), (*self.provider).clone())
    }

    pub(super) fn identity(&self) -> &Identity {
        &self.verifier.identity
    }

    /// The node's time, in seconds since 1970.
    pub(super) fn now(&self) -> i64 {
        self.time.current_time().map_or(i64::MAX, |now| now.as_secs().cast_signed())
    }

    /// Verifies the profile and the CA's signature as a handshake does, whatever the time is. The signatures of another
    /// issuer are left to `Roots::valid_until`.
    pub(super) fn verify_issuer(&self, leaf: &CertificateDer<'_>) -> Result<(), CertificateError> {
        self.identity().judge(leaf)?;
        let Trust::Authority { client, .. } = &self.verifier.trust else { return Ok(()) };
        let issued = Duration::from_secs(X509::parse(leaf)?.not_before.unsigned_abs());
        let verified = client.verify_client_cert(leaf, &[], UnixTime::since_unix_epoch(issued));
        verified.map(drop).map_err(|error| CertificateError::NotVerified(error.to_string()))
    }
}

impl fmt::Debug for TlsConfigs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsConfigs").field("server_name", &self.server_name).finish_non_exhaustive()
    }
}

impl Identity {
    /// Checks the identity at the time `now`, as a peer with the same roots and revocation lists does in a handshake.
    ///
    /// ```
    /// use std::time::{Duration, SystemTime};
    ///
    /// let identity = regatta::ClusterCa::generate()?.issue("london")?;
    /// assert!(identity.verify(SystemTime::now()).is_ok());
    /// assert!(identity.verify(SystemTime::now() - Duration::from_secs(3_600)).is_err());
    /// # Ok::<(), regatta::cluster::IdentityError>(())
    /// ```
    ///
    /// # Errors
    /// Why the peer would refuse it: the errors of [`check`](Self::check), the certificate is not valid yet, a signature
    /// is wrong, or a revocation list of its CAs has expired.
    pub fn verify(&self, now: SystemTime) -> Result<(), CertificateError> {
        self.verify_at(unix_seconds(now))
    }

    /// [`verify`](Self::verify), with seconds since 1970.
    pub(in crate::cluster) fn verify_at(&self, now: i64) -> Result<(), CertificateError> {
        // The verifier does this too, but TLS keeps less of the reason.
        let chain = self.chain();
        self.roots().admit(&chain, now)?;

        let not_verified = |error: &dyn fmt::Display| CertificateError::NotVerified(error.to_string());
        let verifier =
            PeerVerifier::new(self, &Arc::new(provider())).map_err(|error| not_verified(&error))?;
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.unsigned_abs()));
        // The profile covers all that a peer checks in addition when it is the one that dials.
        verifier
            .verify_client_cert(&chain[0], &chain[1..], now)
            .map(drop)
            .map_err(|error| not_verified(&error))
    }
}

/// The default cryptography. Not the process-wide one, so that several nodes of a program can differ.
pub(in crate::cluster) fn provider() -> CryptoProvider {
    #[cfg_attr(not(feature = "aws-lc-rs"), expect(deprecated, reason = "the feature is the alternative"))]
    let mut provider = library::default_provider();

    // Every release has X25519. If P-384 were here, rustls would choose it whatever the order, at the cost of a round trip.
    // A handshake also offers the X25519 half of the hybrid by itself, so a peer on ring costs no extra round trip.
    provider.kx_groups = vec![
        #[cfg(feature = "aws-lc-rs")]
        library::kx_group::X25519MLKEM768,
        library::kx_group::X25519,
    ];

    // AES-128 comes first: it needs four rounds per block fewer than AES-256, and is just as far out of reach
    // of attacks. ChaCha20 is for machines without AES instructions.
    provider.cipher_suites = vec![
        library::cipher_suite::TLS13_AES_128_GCM_SHA256,
        library::cipher_suite::TLS13_AES_256_GCM_SHA384,
        library::cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
    ];
    provider
}

fn server_config(
    identity: &Identity,
    provider: Arc<CryptoProvider>,
    time: Arc<dyn TimeProvider>,
    verifier: Arc<PeerVerifier>,
) -> Result<ServerConfig, Error> {
    let mut config = ServerConfig::builder_with_details(provider, time)
        .with_protocol_versions(&[&TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(identity.chain(), identity.key())?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.send_tls13_tickets = 0;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.max_early_data_size = 0;
    Ok(config)
}

fn client_config(
    identity: &Identity,
    provider: Arc<CryptoProvider>,
    time: Arc<dyn TimeProvider>,
    verifier: Arc<PeerVerifier>,
) -> Result<ClientConfig, Error> {
    let mut config = ClientConfig::builder_with_details(provider, time)
        .with_protocol_versions(&[&TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_client_auth_cert(identity.chain(), identity.key())?;
    config.alpn_protocols = vec![ALPN.to_vec()];
    config.resumption = Resumption::disabled();
    config.enable_early_data = false;
    Ok(config)
}

/// Verifies peers that dial and peers that are dialled.
#[derive(Debug)]
struct PeerVerifier {
    identity: Identity,
    algorithms: WebPkiSupportedAlgorithms,
    trust: Trust,
}

/// Why a certificate is trusted.
#[derive(Debug)]
enum Trust {
    /// A trusted CA signed it.
    Authority { server: Arc<WebPkiServerVerifier>, client: Arc<dyn ClientCertVerifier> },
    /// A path leads from it to a trusted CA of another issuer.
    Path,
    /// It is the one that this node has.
    Shared,
}

impl PeerVerifier {
    fn new(identity: &Identity, provider: &Arc<CryptoProvider>) -> Result<Self, TlsError> {
        let trust = if identity.is_shared() {
            Trust::Shared
        } else if identity.issuer() == Issuer::Other {
            Trust::Path
        } else {
            let mut roots = RootCertStore::empty();
            for root in &identity.roots().certificates {
                roots.add(root.clone())?;
            }
            let roots = Arc::new(roots);
            Trust::Authority {
                server: WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone())
                    .build()?,
                client: WebPkiClientVerifier::builder_with_provider(roots, provider.clone()).build()?,
            }
        };
        let algorithms = provider.signature_verification_algorithms;
        Ok(Self { identity: identity.clone(), algorithms, trust })
    }

    /// Checks the profile after the chain has been verified. If the verification failed for a reason that the
    /// profile explains better, returns the profile's error; errors about trust and time stand.
    fn with_profile<T>(
        &self,
        leaf: &CertificateDer<'_>,
        now: UnixTime,
        verified: Result<T, Error>,
    ) -> Result<T, Error> {
        use TlsCertificateError::{
            InvalidPurpose, InvalidPurposeContext, NotValidForName, NotValidForNameContext, Other,
        };
        let judged = self.admit(leaf, now).map_err(refusal);
        match verified {
            Ok(verified) => judged.map(|()| verified),
            Err(
                error @ Error::InvalidCertificate(
                    NotValidForName
                    | NotValidForNameContext { .. }
                    | InvalidPurpose
                    | InvalidPurposeContext { .. }
                    | Other(_),
                ),
            ) => judged.and(Err(error)),
            Err(error) => Err(error),
        }
    }

    /// Checks the profile, the period of validity and the revocation lists.
    fn admit(&self, leaf: &CertificateDer<'_>, now: UnixTime) -> Result<(), CertificateError> {
        self.identity.judge(leaf)?;
        self.identity.roots().admit(std::slice::from_ref(leaf), now.as_secs().cast_signed())
    }

    /// Verifies a certificate of another issuer. As in [`with_profile`](Self::with_profile), errors about trust and time
    /// come first.
    fn admit_path(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<PeerCertificate, Error> {
        let shown = intermediates.iter().take(INTERMEDIATES_MAX).map(|der| &**der);
        let chain: Vec<_> = [&**leaf].into_iter().chain(shown).map(CertificateDer::from).collect();
        let judged = self.identity.judge(leaf);
        match self.identity.roots().admit(&chain, now.as_secs().cast_signed()) {
            Ok(()) => judged,
            Err(error @ CertificateError::NotVerified(_)) => judged.and(Err(error)),
            Err(error) => Err(error),
        }
        .map_err(refusal)
    }
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match &self.trust {
            Trust::Shared => self.admit(leaf, now).map_err(refusal).map(|()| ServerCertVerified::assertion()),
            Trust::Path => check_dialled(&self.admit_path(leaf, intermediates, now)?, server_name),
            Trust::Authority { server, .. } => {
                let verified = server.verify_server_cert(leaf, &[], server_name, ocsp, now);
                self.with_profile(leaf, now, verified)
            }
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for PeerVerifier {
    /// No hints: they help a peer to choose among its certificates, and a node has only one.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match &self.trust {
            Trust::Shared => self.admit(leaf, now).map_err(refusal).map(|()| ClientCertVerified::assertion()),
            Trust::Path => self.admit_path(leaf, intermediates, now).map(|_| ClientCertVerified::assertion()),
            Trust::Authority { client, .. } => {
                let verified = client.verify_client_cert(leaf, &[], now);
                self.with_profile(leaf, now, verified)
            }
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Checks by its SPIFFE ID that a peer is the node that was dialled. Other issuers need not add DNS names, and may
/// give serverAuth to operators.
fn check_dialled(peer: &PeerCertificate, dialled: &ServerName<'_>) -> Result<ServerCertVerified, Error> {
    let dialled = dialled.to_str();
    let is_named = |name| dialled == certificate::node_name(&peer.cluster, name);
    if peer.role != Role::Node {
        Err(refusal(CertificateError::NotANode { uri: peer.spiffe_id() }))
    } else if dialled == certificate::member_name(&peer.cluster) || peer.name.as_ref().is_some_and(is_named) {
        Ok(ServerCertVerified::assertion())
    } else {
        Err(TlsCertificateError::NotValidForName.into())
    }
}

/// The error of `rustls`, which determines the alert.
fn refusal(error: CertificateError) -> Error {
    let unix = |time: SystemTime| {
        UnixTime::since_unix_epoch(time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default())
    };
    Error::InvalidCertificate(match error {
        CertificateError::NotShared | CertificateError::Issuer { .. } | CertificateError::NoPath { .. } => {
            TlsCertificateError::UnknownIssuer
        }
        CertificateError::Revoked { .. } | CertificateError::CaRevoked { .. } => TlsCertificateError::Revoked,
        CertificateError::Expired { not_after, now } => {
            TlsCertificateError::ExpiredContext { time: unix(now), not_after: unix(not_after) }
        }
        CertificateError::NotYetValid { not_before, now } => {
            TlsCertificateError::NotValidYetContext { time: unix(now), not_before: unix(not_before) }
        }
        CertificateError::RevocationListExpired { next_update, now } => {
            TlsCertificateError::ExpiredRevocationListContext {
                time: unix(now),
                next_update: unix(next_update),
            }
        }
        error => TlsCertificateError::Other(OtherError(Arc::new(Reason(error)))),
    })
}

/// A [`CertificateError`] whose `Debug` is readable: that is what rustls puts into its messages.
struct Reason(CertificateError);

impl fmt::Debug for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl std::error::Error for Reason {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(&self.0)
    }
}

#[cfg(test)]
#[path = "tls_tests.rs"]
mod tests;
