//! Every request with every kind of certificate. The expectations are the tables in the documentation of
//! `regatta_proto::access`.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use quinn_proto::ClientConfig;
use quinn_proto::crypto::rustls::QuicClientConfig;
use regatta::cluster::{ALPN, IssueOptions, Role, Verb};
use regatta::{ClusterCa, Identity, Limits};
use regatta_proto::access::Request;
use regatta_proto::host::Event;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::cluster::addr;
use super::dialer::Dialer;
use super::requests::{Attempt, FORMS_OF_A_MESSAGE, TARGET};
use crate::protocol::world::{ca, engine, issue, mesh};

/// The cells of the table whose header starts like this.
fn table(header: &str) -> Vec<Vec<String>> {
    let source = include_str!("../../../proto/src/access/mod.rs");
    let lines = source.lines().map(|line| line.trim_start_matches("//! "));
    let lines = lines.skip_while(|line| !line.starts_with(header));
    let cells =
        |line: &str| line.trim_matches('|').split('|').map(|cell| cell.trim().replace('`', "")).collect();
    lines.skip(2).take_while(|line| line.starts_with('|')).map(cells).collect()
}

/// A client that trusts the node, and shows any certificate or none.
fn client(ca: &ClusterCa, identity: Option<&Identity>) -> ClientConfig {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::from_pem_slice(ca.certificate_pem().as_bytes()));
    #[expect(deprecated, reason = "every build has ring")]
    let mut provider = rustls::crypto::ring::default_provider();
    // As a node does. Another first choice costs a round trip, which the attempts do not wait for.
    provider.kx_groups = vec![rustls::crypto::ring::kx_group::X25519];
    let builder = rustls::ClientConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()
        .expect("ring has TLS 1.3")
        .with_root_certificates(roots);
    let mut tls = if let Some(identity) = identity {
        let dir = tempfile::tempdir().expect("a folder");
        identity.save(&dir).expect("it is empty");
        let leaf = CertificateDer::from_pem_file(dir.path().join("node.pem")).expect("a certificate");
        let key = PrivateKeyDer::from_pem_file(dir.path().join("node-key.pem")).expect("a key");
        builder.with_client_auth_cert(vec![leaf], key).expect("they belong together")
    } else {
        builder.with_no_client_auth()
    };
    tls.alpn_protocols = vec![ALPN.to_vec()];
    ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls).expect("TLS 1.3")))
}

/// A peer that has these verbs on the node and on [`TARGET`], and all verbs on another name.
struct Peer {
    config: ClientConfig,
    /// The identity that it renews its own with.
    renewed: Identity,
    verbs: Vec<&'static str>,
}

/// Tries a request on a new node. Returns the result in the words of the tables.
fn outcome(node: &Identity, peer: &Peer, request: Request, form: usize) -> String {
    let mut mesh = mesh(1);
    mesh.add(engine("a", 1, node, Limits::default()));
    let grants = format!("{{ peer = '*', verb = {:?}, target = ['a', '{TARGET}'] }}", peer.verbs);
    let acl = format!("grant = [{grants}, {{ peer = '*', verb = '*', target = 'other' }}]");
    mesh.act(0, |_, engine, host| engine.set_acl(acl.parse().expect("an ACL"), host));
    let dialer = Dialer::new(&mesh, peer.config.clone(), addr(1));
    let mut attempt = Attempt::connect(mesh, dialer, peer.renewed.clone());
    let has_effect = attempt.try_request(request, form);
    let refusal = attempt.mesh.nodes[0].host.events.iter().find_map(|event| match event {
        Event::Denied(denial) if denial.request == request => Some("denied"),
        Event::PeerRejected { reason, .. } => Some(*reason),
        _ => None,
    });
    match (has_effect, refusal, attempt.closed) {
        (true, None, None) => "allowed".to_owned(),
        (false, refusal, None) => refusal.unwrap_or("ignored").to_owned(),
        (false, Some(reason), Some(code)) => format!("{code:#x} {reason}"),
        other => format!("{other:?}"),
    }
}

#[test]
fn every_request_with_every_certificate() {
    let (ca, foreign) = (ca(), ca());
    let other_cluster = ClusterCa::generate_for("other".parse().expect("a label")).expect("a CA");
    let (revoked, now) = (issue(&ca, "x"), SystemTime::now());
    let list = ca.revocation_list(&[(&revoked.certificate().serial, now)]).expect("a list");
    let roots = [ca.certificate_pem(), other_cluster.certificate_pem()].concat();
    let node = issue(&ca, "a").with_roots(&roots, Some(&list)).expect("both are roots");
    let issue_as =
        |role, at| ca.issue_as(role, "x", &IssueOptions { at, ..Default::default() }).expect("an identity");
    let insider = |role, verbs| Peer {
        config: client(&ca, Some(&issue_as(role, now))),
        renewed: issue_as(role, now),
        verbs,
    };
    let stranger = |row: Vec<String>| {
        let identity = match row[0].as_str() {
            "none" => None,
            "foreign CA" => Some(issue(&foreign, "x")),
            "expired" => Some(issue_as(Role::Node, now - Duration::from_hours(25))),
            "revoked" => Some(revoked.clone()),
            "other cluster" => Some(issue(&other_cluster, "x")),
            other => panic!("unknown certificate: {other}"),
        };
        (
            Peer { config: client(&ca, identity.as_ref()), ..insider(Role::Node, vec!["*"]) },
            row[1..].join(" "),
        )
    };
    let strangers: Vec<_> = table("| Certificate |").into_iter().map(stranger).collect();
    let rows = table("| Requests |");
    assert_eq!(
        (strangers.len(), rows.iter().flat_map(|row| row[0].split(", ")).count()),
        (5, Request::ALL.len())
    );

    let mut wrong = Vec::new();
    for request in Request::ALL.iter().copied() {
        let row = rows.iter().find(|row| row[0].split(", ").any(|name| name == request.name()));
        let row = row.unwrap_or_else(|| panic!("the table lacks `{}`", request.name()));
        let all = Verb::ALL.map(Verb::name).into_iter();
        let (with, without) = match row[1].parse::<Verb>() {
            Ok(right) => all.partition(|verb| *verb == right.name()),
            // A member cannot have `attach:trace`, so this grants it nothing.
            Err(_) => (all.collect(), vec!["attach:trace"]),
        };
        let insiders =
            [insider(Role::Node, without), insider(Role::Node, with), insider(Role::Operator, vec!["*"])];
        let cells =
            insiders.iter().zip(&row[2..]).chain(strangers.iter().map(|(peer, expected)| (peer, expected)));
        for (column, (peer, expected)) in cells.enumerate() {
            for form in 0..if request == Request::Message { FORMS_OF_A_MESSAGE } else { 1 } {
                let found = outcome(&node, peer, request, form);
                wrong.extend(
                    (found != *expected)
                        .then(|| format!("{request:?} {form}, column {column}: {found}, not {expected}")),
                );
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}
