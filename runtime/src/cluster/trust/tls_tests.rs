//! Real handshakes between two sides in memory, and how each of the wrong ones ends.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use quinn_proto::crypto::{ClientConfig as _, ServerConfig as _, Session};
use quinn_proto::transport_parameters::TransportParameters;
use quinn_proto::{Side, TransportErrorCode};
use rcgen::{
    BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair, PKCS_ED25519, SanType,
};
use regatta_proto::engine::Credentials;
use regatta_proto::id::{ClusterName, NodeName};
use rustls::NamedGroup;
use rustls::client::{ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue};
use time::OffsetDateTime;

use super::super::authority::{ClusterCa, IssueOptions};
use super::super::files::{IdentityFiles, PemFile};
use super::super::quic::NodeCredentials;
use super::super::template::{self, Stamp};
use super::*;

const QUIC_V1: u32 = 1;
const CERTIFICATE_REVOKED: u8 = 44;
const CERTIFICATE_EXPIRED: u8 = 45;
const CERTIFICATE_UNKNOWN: u8 = 46;
const UNKNOWN_CA: u8 = 48;
const CERTIFICATE_REQUIRED: u8 = 116;
const NO_APPLICATION_PROTOCOL: u8 = 120;

#[derive(Debug)]
struct At(u64);

impl TimeProvider for At {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_secs(self.0)))
    }
}

fn now() -> u64 {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970").as_secs()
}

fn configs(identity: &Identity) -> TlsConfigs {
    configs_at(identity, now())
}

fn configs_at(identity: &Identity, unix: u64) -> TlsConfigs {
    TlsConfigs::new(identity, Arc::new(At(unix))).expect("TLS takes it")
}

/// How a side refuses: the alert, and the reason that it gives.
type Refused = (u8, String);

struct Pair {
    client: Box<dyn Session>,
    server: Box<dyn Session>,
}

impl Pair {
    fn new(client: &Arc<QuicClientConfig>, server: &Arc<QuicServerConfig>, name: &str) -> Self {
        let params =
            TransportParameters::read(Side::Client, &mut &[][..]).expect("all of them may be left out");
        Self {
            client: client.clone().start_session(QUIC_V1, name, &params).expect("a name"),
            server: server.clone().start_session(QUIC_V1, &params),
        }
    }

    /// Passes on what both sides say until neither says anything. `Err` holds who refused, and how.
    fn run(&mut self) -> Result<(), (&'static str, Refused)> {
        loop {
            let mut silent = true;
            for who in ["server", "client"] {
                let (from, to) = match who {
                    "server" => (&mut self.client, &mut self.server),
                    _ => (&mut self.server, &mut self.client),
                };
                loop {
                    let mut said = Vec::new();
                    let keys = from.write_handshake(&mut said);
                    if said.is_empty() && keys.is_none() {
                        break;
                    }
                    silent = false;
                    if !said.is_empty() {
                        to.read_handshake(&said)
                            .map_err(|error| (who, refused(&error.code, error.reason)))?;
                    }
                }
            }
            if silent {
                return Ok(());
            }
        }
    }
}

fn refused(code: &TransportErrorCode, reason: String) -> Refused {
    let code = u64::from(*code);
    assert_eq!(code >> 8, 1, "not a TLS alert: {code:#x} {reason}");
    (code.to_le_bytes()[0], reason)
}

fn dial(client: &TlsConfigs, server: &TlsConfigs) -> Result<Pair, (&'static str, Refused)> {
    let mut pair = Pair::new(&client.client, &server.server, &client.server_name);
    pair.run()?;
    assert!(!pair.client.is_handshaking() && !pair.server.is_handshaking());
    Ok(pair)
}

fn refusal_of(client: &TlsConfigs, server: &TlsConfigs) -> (&'static str, Refused) {
    dial(client, server).err().expect("the handshake fails")
}

fn chain(session: &dyn Session) -> Vec<CertificateDer<'static>> {
    let identity = session.peer_identity().expect("a certificate was shown");
    *identity.downcast::<Vec<CertificateDer<'static>>>().expect("a chain")
}

#[test]
fn nodes_of_one_ca_connect_and_each_learns_the_others_name() {
    let ca = ClusterCa::generate().expect("a CA");
    let (london, tokyo) = (ca.issue("london").expect("issued"), ca.issue("tokyo").expect("issued"));
    let pair = dial(&configs(&london), &configs(&tokyo)).expect("they connect");
    let at_tokyo = tokyo.peer(&chain(&*pair.server)).expect("a node");
    assert_eq!(at_tokyo.name.as_ref().map(NodeName::as_str), Some("london"));
    let at_london = london.peer(&chain(&*pair.client)).expect("a node");
    assert_eq!(at_london.name.as_ref().map(NodeName::as_str), Some("tokyo"));
}

#[test]
fn a_known_node_answers_to_its_own_name_and_to_no_other() {
    let ca = ClusterCa::generate().expect("a CA");
    let (london, tokyo) = (ca.issue("london").expect("issued"), ca.issue("tokyo").expect("issued"));
    let (client, server) = (configs(&london).client, configs(&tokyo).server);
    Pair::new(&client, &server, "tokyo.main.internal").run().expect("it is tokyo");
    Pair::new(&client, &server, "paris.main.internal").run().expect_err("it is not paris");
}

#[test]
fn a_foreign_ca_is_unknown_on_either_side() {
    let (ours, theirs) = (ClusterCa::generate().expect("a CA"), ClusterCa::generate().expect("a CA"));
    let our = configs(&ours.issue("london").expect("issued"));
    let their = configs(&theirs.issue("tokyo").expect("issued"));
    // The dialling side sees the other's certificate first. A dialler that accepts anything shows the
    // server's side.
    assert_eq!(refusal_of(&our, &their).1.0, UNKNOWN_CA);
    assert_eq!(refusal_of(&their, &our).1.0, UNKNOWN_CA);
    let careless = careless(&theirs.issue("tokyo").expect("issued"), true);
    let (who, (alert, _)) = Pair::new(&careless, &our.server, &our.server_name).run().expect_err("refused");
    assert_eq!((who, alert), ("server", UNKNOWN_CA));
}

#[test]
fn a_dialler_without_a_certificate_is_told_that_one_is_required() {
    let london = ClusterCa::generate().expect("a CA").issue("london").expect("issued");
    let server = configs(&london);
    let careless = careless(&london, false);
    let (who, (alert, _)) =
        Pair::new(&careless, &server.server, &server.server_name).run().expect_err("refused");
    assert_eq!((who, alert), ("server", CERTIFICATE_REQUIRED));
}

#[test]
fn another_protocol_is_refused() {
    let london = ClusterCa::generate().expect("a CA").issue("london").expect("issued");
    let server = configs(&london);
    let mut client = plain_client(&london);
    client.alpn_protocols = vec![b"h3".to_vec()];
    let client = Arc::new(client.try_into().expect("a QUIC configuration"));
    let (who, (alert, _)) =
        Pair::new(&client, &server.server, &server.server_name).run().expect_err("refused");
    assert_eq!((who, alert), ("server", NO_APPLICATION_PROTOCOL));
}

#[test]
fn a_shared_identity_accepts_itself_and_no_other() {
    let (ours, theirs) = (Identity::generate().expect("made"), Identity::generate().expect("made"));
    let pair = dial(&configs(&ours), &configs(&ours.clone())).expect("it is the same");
    assert_eq!(ours.peer(&chain(&*pair.client)).expect("itself").name, None);
    assert_eq!(refusal_of(&configs(&ours), &configs(&theirs)), unknown("client"));
    let (who, (alert, _)) =
        Pair::new(&careless(&theirs, true), &configs(&ours).server, "member.main.internal")
            .run()
            .expect_err("refused");
    assert_eq!((who, alert), ("server", UNKNOWN_CA));
    let issued = ClusterCa::generate().expect("a CA").issue("london").expect("issued");
    assert_eq!(refusal_of(&configs(&ours), &configs(&issued)).1.0, UNKNOWN_CA);
    assert_eq!(refusal_of(&configs(&issued), &configs(&ours)).1.0, UNKNOWN_CA);
}

fn unknown(who: &'static str) -> (&'static str, Refused) {
    (who, (UNKNOWN_CA, "invalid peer certificate: UnknownIssuer".to_owned()))
}

#[test]
fn before_and_after_its_period_no_certificate_is_good() {
    let day = 86_400;
    let issued = ClusterCa::generate().expect("a CA").issue("london").expect("issued");
    let shared = Identity::generate().expect("made");
    for (identity, days) in [(&issued, 1), (&shared, 365)] {
        for (unix, good) in [
            (now() - 3600, false),
            (now() - 240, true),
            (now() + days * day - 60, true),
            (now() + days * day + 60, false),
        ] {
            let there = configs_at(identity, unix);
            let as_client = dial(&there, &configs(identity)).err();
            let careless = careless(identity, true);
            let as_server = Pair::new(&careless, &there.server, &there.server_name).run().err();
            for (who, end) in [("client", as_client), ("server", as_server)] {
                let end = end.map(|(by, (alert, _))| (by, alert));
                let expected = if good { None } else { Some((who, CERTIFICATE_EXPIRED)) };
                assert_eq!(end, expected, "at {unix}, shared: {}", identity.is_shared());
            }
        }
    }
}

#[test]
fn a_certificate_outside_the_profile_fails_in_the_handshake_with_its_reason() {
    let uri = |text: &'static str| {
        move |params: &mut CertificateParams| {
            params.subject_alt_names.retain(|name| !matches!(name, SanType::URI(_)));
            params.subject_alt_names.push(SanType::URI(text.try_into().expect("ASCII")));
        }
    };
    type Change = Box<dyn Fn(&mut CertificateParams)>;
    let cases: Vec<(&str, Change)> = vec![
        ("trust domain \"evil.example\"", Box::new(uri("spiffe://evil.example/main/node/tokyo"))),
        (
            "has 2 URI names",
            Box::new(|params| {
                let second = "spiffe://regatta.internal/main/node/paris".try_into().expect("ASCII");
                params.subject_alt_names.push(SanType::URI(second));
            }),
        ),
        ("must have cA=false", Box::new(|params| params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)))),
        (
            "both clientAuth and serverAuth",
            Box::new(|params| {
                params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
            }),
        ),
        (
            "both clientAuth and serverAuth",
            Box::new(|params| {
                params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
            }),
        ),
        ("is not the id of a node", Box::new(uri("spiffe://regatta.internal/main/admin/tokyo"))),
    ];
    let ca = ClusterCa::generate().expect("a CA");
    let london = configs(&ca.issue("london").expect("issued"));
    for (reason, change) in cases {
        let mut params = ordinary("main");
        change(&mut params);
        refuses_on_both_sides(&london, &ca, &params, reason);
    }
    refuses_on_both_sides(
        &london,
        &ca,
        &ordinary("blue"),
        "is for cluster \"blue\"; this is cluster \"main\"",
    );
}

fn ordinary(cluster: &str) -> CertificateParams {
    let moment = |seconds| OffsetDateTime::from_unix_timestamp(seconds).expect("in the calendar");
    let from = i64::try_from(now()).expect("in the calendar");
    let stamp = Stamp { not_before: moment(from - 60), not_after: moment(from + 3600), serial: [0x42; 16] };
    let cluster = ClusterName::new(cluster).expect("a label");
    template::node(&cluster, &NodeName::new("tokyo").expect("a label"), &stamp).expect("parameters")
}

fn signed(ca: &ClusterCa, params: &CertificateParams, key: &KeyPair) -> Identity {
    ca.sign(params, NodeName::new("tokyo").expect("a label"), key).expect("signed")
}

fn key() -> KeyPair {
    KeyPair::generate_for(&PKCS_ED25519).expect("a key")
}

fn refuses_on_both_sides(london: &TlsConfigs, ca: &ClusterCa, params: &CertificateParams, reason: &str) {
    assert_refused(london, &signed(ca, params, &key()), CERTIFICATE_UNKNOWN, reason);
}

/// `london` refuses `tokyo` with this alert and reason, whichever of them dials.
fn assert_refused(london: &TlsConfigs, tokyo: &Identity, expected: u8, reason: &str) {
    let as_client = Pair::new(&london.client, &configs(tokyo).server, &london.server_name).run();
    let as_server = Pair::new(&careless(tokyo, true), &london.server, &london.server_name).run();
    for (side, end) in [("client", as_client), ("server", as_server)] {
        let (who, (alert, why)) = end.expect_err("refused");
        assert_eq!((who, alert), (side, expected), "{reason}: {why}");
        assert!(why.contains(reason), "{side}: {why:?} does not say {reason:?}");
    }
}

#[test]
fn a_key_of_another_algorithm_is_refused() {
    let ca = ClusterCa::generate().expect("a CA");
    let london = configs(&ca.issue("london").expect("issued"));
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).expect("a key");
    assert_refused(&london, &signed(&ca, &ordinary("main"), &key), CERTIFICATE_UNKNOWN, "Ed25519");
}

#[test]
fn a_certificate_of_an_intermediate_ca_is_refused() {
    let ca = ClusterCa::generate().expect("a CA");
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = key();
    let intermediate = signed(&ca, &params, &key);
    let tokyo = issued_by(&rcgen::Issuer::new(params, key), intermediate.files()[0].1, &ca);
    assert_refused(&configs(&ca.issue("london").expect("issued")), &tokyo, UNKNOWN_CA, "UnknownIssuer");
}

/// An identity of `tokyo` that `issuer` has signed. It shows `chain` as well, and trusts `root`.
fn issued_by(issuer: &rcgen::Issuer<'_, KeyPair>, chain: &str, root: &ClusterCa) -> Identity {
    let key = key();
    let leaf = ordinary("main").signed_by(&key, issuer).expect("signed");
    let file = |text: &str| PemFile::new("", text.as_bytes());
    let files = IdentityFiles {
        certificate: file(&(leaf.pem() + chain)),
        key: file(&key.serialize_pem()),
        roots: file(root.certificate_pem()),
        lists: None,
    };
    Identity::parse(&files, Issuer::Regatta).expect("it fits the profile")
}

#[test]
fn a_certificate_that_outlives_its_ca_expires_with_it() {
    let options = IssueOptions { valid_for: Duration::from_secs(60), ..IssueOptions::default() };
    let ca = ClusterCa::generate_with("main".parse().expect("a label"), &options).expect("a CA");
    let tokyo = signed(&ca, &ordinary("main"), &key());
    assert_refused(&configs_at(&tokyo, now() + 120), &tokyo, CERTIFICATE_EXPIRED, "not valid after");
}

#[test]
fn a_revoked_certificate_is_refused_and_all_are_once_the_list_has_expired() {
    let ca = ClusterCa::generate().expect("a CA");
    let [london, tokyo, paris] = ["london", "tokyo", "paris"].map(|name| ca.issue(name).expect("issued"));
    // More than 64 KiB.
    let serials: Vec<_> =
        (0..2_000).map(|number| format!("41{number:030x}")).chain([tokyo.certificate().serial]).collect();
    let revoked: Vec<_> = serials.iter().map(|serial| (&**serial, SystemTime::now())).collect();
    let list = ca.revocation_list_until(&revoked, now().cast_signed() + 600).expect("a list");
    let london = london.with_roots(ca.certificate_pem(), Some(&list)).expect("the list is good");
    assert_refused(&configs(&london), &tokyo, CERTIFICATE_REVOKED, "Revoked");
    dial(&configs(&london), &configs(&paris)).expect("paris is not revoked");
    assert_refused(&configs_at(&london, now() + 601), &paris, UNKNOWN_CA, "revocation list expired");
}

#[test]
fn a_renewal_counts_only_for_its_holder_its_connection_and_its_direction() {
    let ca = ClusterCa::generate().expect("a CA");
    let issue = |name| ca.issue(name).expect("issued");
    let (london, tokyo, renewed) = (configs(&issue("london")), configs(&issue("tokyo")), issue("tokyo"));
    let [pair, other] = [(); 2].map(|()| dial(&tokyo, &london).expect("they connect"));
    let prove = |identity: &Identity, pair: &Pair, side| {
        NodeCredentials::new(configs(identity), None).renewal(&*pair.client, side)
    };
    let london = NodeCredentials::new(london, None);
    let check = |renewal| london.check(&*pair.server, Side::Client, Some(&renewal));
    check(prove(&renewed, &pair, Side::Client)).expect("it is tokyo's");

    let mut without_key = prove(&renewed, &pair, Side::Client);
    without_key.certificate = issue("tokyo").chain()[0].to_vec();
    // A CA with the name of the real one, and another key.
    let mut namesake = CertificateParams::default();
    namesake.distinguished_name = template::subject(&renewed.certificate().issuer, ca.cluster());
    let forged = issued_by(&rcgen::Issuer::new(namesake, key()), "", &ca);
    for (renewal, reason) in [
        (prove(&renewed, &other, Side::Client), "has not proved"),
        (prove(&renewed, &pair, Side::Server), "has not proved"),
        (without_key, "has not proved"),
        (prove(&issue("paris"), &pair, Side::Client), "node/paris; it cannot replace"),
        (prove(&forged, &pair, Side::Client), "BadSignature"),
        (Default::default(), "cannot be read"),
    ] {
        let refusal = check(renewal).expect_err(reason);
        assert!(refusal.detail.contains(reason), "{refusal} does not say {reason:?}");
    }
}

#[test]
fn a_dialler_that_would_resume_is_given_nothing_to_resume_with() {
    let london = ClusterCa::generate().expect("a CA").issue("london").expect("issued");
    let server = configs(&london);
    let store = Arc::new(Tickets::default());
    let mut client = plain_client(&london);
    client.resumption = Resumption::store(store.clone());
    client.enable_early_data = true;
    let client: Arc<QuicClientConfig> = Arc::new(client.try_into().expect("a QUIC configuration"));
    for _ in 0..2 {
        let mut pair = Pair::new(&client, &server.server, &server.server_name);
        assert!(pair.client.early_crypto().is_none());
        pair.run().expect("it connects");
        // A resumed handshake would show no certificate anew.
        assert_eq!(chain(&*pair.server).len(), 1);
    }
    assert_eq!(*store.0.lock().expect("not poisoned"), 0);
}

#[test]
fn a_short_lived_certificate_ends_when_its_issuer_said() {
    let ca = ClusterCa::generate().expect("a CA");
    let options = IssueOptions { valid_for: Duration::from_secs(60), ..IssueOptions::default() };
    let tokyo = ca.issue_with("tokyo", &options).expect("issued");
    let london = ca.issue("london").expect("issued");
    dial(&configs(&london), &configs(&tokyo)).expect("it is young");
    let (_, (alert, _)) = refusal_of(&configs_at(&london, now() + 120), &configs(&tokyo));
    assert_eq!(alert, CERTIFICATE_EXPIRED);
}

/// A dialler as ours, except that it takes any server. It lets the server's own check be seen.
fn careless(identity: &Identity, with_certificate: bool) -> Arc<QuicClientConfig> {
    let client = if with_certificate {
        plain_client(identity)
    } else {
        let mut client = ClientConfig::builder_with_provider(Arc::new(provider()))
            .with_protocol_versions(&[&TLS13])
            .expect("TLS 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(AnyServer))
            .with_no_client_auth();
        client.alpn_protocols = vec![ALPN.to_vec()];
        client
    };
    Arc::new(client.try_into().expect("a QUIC configuration"))
}

fn plain_client(identity: &Identity) -> ClientConfig {
    let mut client = ClientConfig::builder_with_provider(Arc::new(provider()))
        .with_protocol_versions(&[&TLS13])
        .expect("TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer))
        .with_client_auth_cert(identity.chain(), identity.key())
        .expect("a certificate");
    client.alpn_protocols = vec![ALPN.to_vec()];
    client
}

#[derive(Debug)]
struct AnyServer;

impl ServerCertVerifier for AnyServer {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Err(Error::General("TLS 1.3 only".to_owned()))
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

/// Counts the tickets that a server gives out.
#[derive(Debug, Default)]
struct Tickets(Mutex<usize>);

impl ClientSessionStore for Tickets {
    fn set_kx_hint(&self, _: ServerName<'static>, _: NamedGroup) {}

    fn kx_hint(&self, _: &ServerName<'_>) -> Option<NamedGroup> {
        None
    }

    fn set_tls12_session(&self, _: ServerName<'static>, _: Tls12ClientSessionValue) {}

    fn tls12_session(&self, _: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        None
    }

    fn remove_tls12_session(&self, _: &ServerName<'static>) {}

    fn insert_tls13_ticket(&self, _: ServerName<'static>, _: Tls13ClientSessionValue) {
        *self.0.lock().expect("not poisoned") += 1;
    }

    fn take_tls13_ticket(&self, _: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        None
    }
}
