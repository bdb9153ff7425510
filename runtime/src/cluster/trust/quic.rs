//! The settings of QUIC that follow from a node's identity.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, SystemTime};

use quinn_proto::crypto::Session;
use quinn_proto::{
    ClientConfig, ConnectionId, ConnectionIdGenerator, EndpointConfig, HashedConnectionIdGenerator,
    ServerConfig, Side, TimeSource,
};
use regatta_proto::access::Principal;
use regatta_proto::connection::close::{CloseCode, CloseReason};
use regatta_proto::engine::{ClientTls, Credentials};
use regatta_proto::id::NodeName;
use regatta_proto::wire::control::Renewal;
use ring::{hkdf, hmac};
use rustls::pki_types::CertificateDer;

use super::certificate::{CertificateError, serial_text};
use super::error::SetIdentityError;
use super::identity::Identity;
use super::renewal;
use super::tls::TlsConfigs;
use super::x509::X509;

/// A node's identity, as the engine uses it.
#[derive(Clone)]
pub struct NodeCredentials {
    tls: TlsConfigs,
    /// Whether handshakes may have been verified with other roots.
    is_replacement: bool,
    seed: Option<[u8; 32]>,
    /// The state of the generator of connection ids for dials, if there is a seed.
    drawn: Arc<AtomicU64>,
    /// The minute since 1970 in which a refused renewal was last logged.
    warned_in: Arc<AtomicI64>,
}

impl NodeCredentials {
    /// With a `seed`, for a simulation, all random choices of QUIC outside the TLS handshake follow from it.
    #[must_use]
    pub fn new(tls: TlsConfigs, seed: Option<[u8; 32]>) -> Self {
        let drawn = Arc::new(AtomicU64::new(seed.map_or(0, number).rotate_left(32)));
        Self { tls, is_replacement: false, seed, drawn, warned_in: Arc::default() }
    }

    /// The credentials of the same node with a new identity.
    ///
    /// # Errors
    /// [`SetIdentityError`].
    pub fn replacement(&self, identity: &Identity) -> Result<Self, SetIdentityError> {
        let identity = &identity.remembering(&self.identity().roots().revocations());
        identity.certificate().renews(&self.identity().certificate())?;
        identity.verify_at(self.tls.now())?;
        identity.roots().keeps_lists_of(self.identity().roots(), self.tls.now())?;
        let tls =
            self.tls.for_identity(identity).map_err(|error| SetIdentityError::Tls(error.to_string()))?;
        Ok(Self { tls, is_replacement: true, ..self.clone() })
    }

    pub(in crate::cluster) fn identity(&self) -> &Identity {
        self.tls.identity()
    }

    /// The last second in which a peer's certificate is valid, since 1970, and its serial number.
    fn valid_until(
        &self,
        session: &dyn Session,
        side: Side,
        renewal: Option<&Renewal>,
    ) -> Result<(i64, String), CertificateError> {
        let mut chain = chain(session.peer_identity())?;
        if let Some(renewal) = renewal {
            renewal::verify(self.identity(), session, side, &chain[0], renewal)?;
            chain = renewal::chain(renewal);
        }

        let end = self.identity().roots().valid_until(&chain, self.tls.now())?;
        if renewal.is_some() || self.is_replacement {
            self.tls.verify_issuer(&chain[0])?;
        }
        Ok((end, serial_text(X509::parse(&chain[0])?.serial)))
    }

    /// Logs a refused renewal, which otherwise shows only when the peer's previous certificate expires. Each heartbeat
    /// checks it again, so the limit is one line a minute.
    fn warn_of_renewal(&self, session: &dyn Session, error: &CertificateError) {
        let minute = self.tls.now() / 60;
        if self.warned_in.swap(minute, Relaxed) == minute {
            return;
        }
        let node = self.identity().node_name().map(NodeName::as_str);
        let peer = self.peer(session.peer_identity()).ok().map(tracing::field::display);
        let remedy = "give all nodes the same `issuer` and the same trusted CAs";
        tracing::warn!(node, peer, %error, remedy, "a peer's renewed certificate is not accepted");
    }
}

impl Credentials for NodeCredentials {
    fn server(&self) -> ServerConfig {
        let crypto = self.tls.server.clone();
        match self.seed {
            Some(seed) => {
                let tokens = hkdf::Salt::new(hkdf::HKDF_SHA256, TOKENS).extract(&seed);
                let mut config = ServerConfig::new(crypto, Arc::new(tokens));
                config.time_source(Arc::new(StoppedClock));
                config
            }
            None => ServerConfig::with_crypto(crypto),
        }
    }

    fn client(&self) -> ClientConfig {
        self.wrapped_client(&|tls| tls)
    }

    fn wrapped_client(&self, wrap: &dyn Fn(ClientTls) -> ClientTls) -> ClientConfig {
        let mut config = ClientConfig::new(wrap(self.tls.client.clone()));
        if self.seed.is_some() {
            let drawn = self.drawn.clone();
            config.initial_dst_cid_provider(Arc::new(move || {
                ConnectionId::new(&split_mix(drawn.fetch_add(STEP, Relaxed).wrapping_add(STEP)).to_be_bytes())
            }));
        }
        config
    }

    fn server_name(&self) -> String {
        self.tls.server_name.clone()
    }

    fn peer(&self, identity: Option<Box<dyn Any>>) -> Result<Principal, String> {
        let certificate = chain(identity).and_then(|chain| self.identity().peer(&chain));
        certificate.map(|certificate| certificate.principal()).map_err(|error| error.to_string())
    }

    fn check(
        &self,
        session: &dyn Session,
        side: Side,
        renewal: Option<&Renewal>,
    ) -> Result<(u64, Arc<str>), CloseReason> {
        let (end, serial) = self.valid_until(session, side, renewal).map_err(|error| {
            let is_expired = matches!(error, CertificateError::Expired { .. });
            let is_revoked =
                matches!(error, CertificateError::Revoked { .. } | CertificateError::CaRevoked { .. });
            if renewal.is_some() && !is_expired && !is_revoked {
                self.warn_of_renewal(session, &error);
            }

            let code = if is_expired { CloseCode::Expired } else { CloseCode::Revoked };
            CloseReason { code, detail: error.to_string() }
        })?;
        Ok(((end.unsigned_abs() + 1) * 1_000, serial.into()))
    }

    fn renewal(&self, session: &dyn Session, side: Side) -> Renewal {
        renewal::prove(self.identity(), session, side)
    }
}

/// The certificates that a peer showed in the handshake: at least its own.
fn chain<'a>(identity: Option<Box<dyn Any>>) -> Result<Vec<CertificateDer<'a>>, CertificateError> {
    let chain = identity.and_then(|any| any.downcast::<Vec<CertificateDer<'static>>>().ok());
    chain.map(|chain| *chain).filter(|chain| !chain.is_empty()).ok_or(CertificateError::Missing)
}

/// QUIC's endpoint settings of a node.
///
/// The keys of stateless resets (RFC 9000, section 10.3) and of connection ids are derived from the
/// identity's private key, so that they survive a restart. A node that is restarted at the same address can
/// then tell its former peers at once that their connections are gone. With a `seed`, for a simulation,
/// everything random follows from it.
#[must_use]
pub fn endpoint_config(identity: &Identity, node: &NodeName, seed: Option<[u8; 32]>) -> EndpointConfig {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, identity.key().secret_der());
    // Per node, because nodes that share an identity must not be able to reset each other's connections.
    let derive = |purpose: &str| hmac::sign(&secret, format!("regatta {purpose} of {node}").as_bytes());
    let resets = hmac::Key::new(hmac::HMAC_SHA256, derive("stateless resets").as_ref());
    let ids = derive("connection ids");
    let ids = u64::from_le_bytes(*ids.as_ref().first_chunk().expect("a tag has 32 bytes"));
    let mut config = EndpointConfig::new(Arc::new(resets));
    config.min_reset_interval(RESET_INTERVAL_MIN);
    if let Some(seed) = seed {
        config.rng_seed(Some(seed)).cid_generator(move || Box::new(SeededIds(number(seed))));
    } else {
        config.cid_generator(move || Box::new(HashedConnectionIdGenerator::from_key(ids)));
    }
    config
}

/// The clock of a simulated node's retry tokens. They contain the time of their creation, which must not differ
/// between two runs of a seed.
struct StoppedClock;

impl TimeSource for StoppedClock {
    fn now(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH
    }
}

/// Connection ids that follow from a seed. They look random and never repeat.
struct SeededIds(u64);

impl ConnectionIdGenerator for SeededIds {
    fn generate_cid(&mut self) -> ConnectionId {
        self.0 = self.0.wrapping_add(STEP);
        ConnectionId::new(&split_mix(self.0).to_be_bytes())
    }

    fn cid_len(&self) -> usize {
        8
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        None
    }
}

fn number(seed: [u8; 32]) -> u64 {
    u64::from_le_bytes(std::array::from_fn(|at| seed[at]))
}

/// SplitMix64, a bijection of its counter, which advances by [`STEP`].
const fn split_mix(counter: u64) -> u64 {
    let z = (counter ^ (counter >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
/// Separates the key of retry tokens from other keys that are derived from the same seed.
const TOKENS: &[u8] = b"regatta retry tokens";
/// Minimum interval between stateless resets. A restarted node must send one to each of its former peers
/// quickly.
const RESET_INTERVAL_MIN: Duration = Duration::from_millis(1);
