//! Which nodes may connect: those with certificates of the same CA under their own name, or with the same
//! shared identity.

use std::time::{Duration, SystemTime};

use regatta::cluster::{IssueOptions, Role};
use regatta::{ClusterCa, Identity, Limits};
use regatta_proto::connection::close::{CloseCode, DisconnectReason};
use regatta_proto::host::ConnectError;
use regatta_proto::testing::Mesh;

use super::world::{SOON, ca, claim, connect, credentials, dial, ends, engine, issue, mesh, owner, rejected};

#[test]
fn a_certificate_for_another_name_is_refused_and_changes_nothing() {
    let (ca, mut mesh) = (ca(), mesh(1));
    let limits = Limits::default;
    for (incarnation, name) in (1..).zip(["a", "x", "y"]) {
        mesh.add(engine(name, incarnation, &issue(&ca, name), limits()));
    }
    // It claims to be a later incarnation of y, so only the certificate can stop it.
    let impostor = mesh.add(engine("y", 99, &issue(&ca, "x"), limits()));
    connect(&mut mesh, 1, 0);
    connect(&mut mesh, 2, 0);
    assert_eq!(claim(&mut mesh, 1, "of-x", 4), Ok(()));
    assert_eq!(claim(&mut mesh, 2, "of-y", 4), Ok(()));
    mesh.run_for(SOON);
    let before = mesh.nodes[0].connections();

    let outcome = dial(&mut mesh, impostor, 0);
    assert!(matches!(outcome, Err(ConnectError::Identity(_))), "{outcome:?}");
    assert_eq!(rejected(&mesh.nodes[0]), 1, "the acceptor tells of it");
    let outcome = dial(&mut mesh, 0, impostor);
    assert!(matches!(outcome, Err(ConnectError::Identity(_))), "{outcome:?}");
    mesh.run_for(SOON);

    assert_eq!(mesh.nodes[impostor].connections(), []);
    assert_eq!(mesh.nodes[0].connections(), before, "x and y keep their connections");
    assert_eq!(mesh.nodes.iter().map(|node| node.downs()).sum::<usize>(), 0);
    assert_eq!(owner(&mesh, 0, "of-x"), Some(("x".to_owned(), 4)));
    assert_eq!(owner(&mesh, 0, "of-y"), Some(("y".to_owned(), 4)));
    assert_eq!(owner(&mesh, impostor, "of-x"), None, "the impostor learns nothing");
}

#[test]
fn an_operator_cannot_be_a_member() {
    let (ca, mut mesh) = (ca(), mesh(1));
    let operator = ca.issue_as(Role::Operator, "b", &IssueOptions::default()).expect("a certificate");
    mesh.add(engine("a", 1, &issue(&ca, "a"), Limits::default()));
    mesh.add(engine("b", 2, &operator, Limits::default()));
    let outcome = dial(&mut mesh, 1, 0);
    assert!(matches!(&outcome, Err(ConnectError::Identity(why)) if why.contains("operator")), "{outcome:?}");
    let outcome = dial(&mut mesh, 0, 1);
    assert!(matches!(outcome, Err(ConnectError::NotTrusted(_))), "{outcome:?}");
}

fn assert_no_trust(mine: &Identity, theirs: &Identity) {
    let mut mesh = mesh(1);
    mesh.add(engine("a", 1, mine, Limits::default()));
    mesh.add(engine("b", 2, theirs, Limits::default()));
    for (from, to) in [(0, 1), (1, 0)] {
        let outcome = dial(&mut mesh, from, to);
        assert!(matches!(outcome, Err(ConnectError::NotTrusted(_))), "{from} to {to}: {outcome:?}");
        mesh.run_for(SOON);
        assert_eq!(rejected(&mesh.nodes[to]), 1, "the acceptor tells of it");
        assert_eq!(mesh.nodes[to].engine.stats().handshakes_refused, 1);
    }
    assert!(mesh.nodes.iter().all(|node| node.connections().is_empty()));
}

#[test]
fn a_foreign_ca_is_refused_in_both_directions() {
    let theirs = ClusterCa::generate().expect("a CA");
    assert_no_trust(&issue(&ca(), "a"), &issue(&theirs, "b"));
}

#[test]
fn other_shared_identities_and_certificates_are_refused() {
    let shared = || Identity::generate().expect("an identity");
    assert_no_trust(&shared(), &shared());
    assert_no_trust(&shared(), &issue(&ca(), "b"));
}

#[test]
fn a_second_holder_is_refused_while_the_first_is_alive() {
    let (shared, mut mesh) = (Identity::generate().expect("an identity"), mesh(1));
    for (incarnation, name) in (1..).zip(["a", "b", "b"]) {
        mesh.add(engine(name, incarnation, &shared, Limits::default()));
    }
    connect(&mut mesh, 1, 0);
    let first = mesh.nodes[0].connections();
    for (from, to) in [(2, 0), (0, 2)] {
        let outcome = dial(&mut mesh, from, to);
        assert!(matches!(outcome, Err(ConnectError::Identity(_))), "{from} to {to}: {outcome:?}");
        mesh.run_for(SOON);
        assert_eq!(mesh.nodes[0].connections(), first, "the first holder keeps its connection");
    }
    mesh.act(1, |now, engine, host| engine.shutdown(now, host));
    assert!(mesh.run_until(SOON, |mesh| mesh.nodes[0].downs() == 1));
    assert_eq!(ends(&mesh.nodes[0]), [&DisconnectReason::PeerShutdown]);
    connect(&mut mesh, 2, 0);
}

#[test]
fn two_nodes_of_one_name_do_not_connect() {
    let (ca, mut mesh) = (ca(), mesh(1));
    let identity = issue(&ca, "a");
    mesh.add(engine("a", 1, &identity, Limits::default()));
    mesh.add(engine("a", 2, &identity, Limits::default()));
    let outcome = dial(&mut mesh, 0, 1);
    assert!(matches!(outcome, Err(ConnectError::Identity(_))), "{outcome:?}");
    assert!(mesh.nodes.iter().all(|node| node.connections().is_empty()));
}

fn set_identity(mesh: &mut Mesh, node: usize, identity: &Identity) {
    let credentials = credentials(identity).replacement(identity).expect("the identity is valid");
    mesh.act(node, |now, engine, host| engine.set_credentials(now, Box::new(credentials), host));
}

fn revoking(ca: &ClusterCa, own: &Identity, revoked: &Identity) -> Identity {
    let list = ca.revocation_list(&[(&revoked.certificate().serial, SystemTime::now())]).expect("a list");
    own.with_roots(ca.certificate_pem(), Some(&list)).expect("the list is good")
}

/// Runs `test` on nodes `a` and `b` at each stage of a handshake and after it, for dials in both directions.
fn at_each_stage_of_a_handshake(a: &Identity, b: &Identity, test: impl Fn(&mut Mesh)) {
    for (from, to) in [(0, 1), (1, 0)] {
        for datagrams in 0.. {
            let mut mesh = mesh(1);
            mesh.add(engine("a", 1, a, Limits::default()));
            mesh.add(engine("b", 2, b, Limits::default()));
            mesh.connect(from, to);
            let received = |mesh: &Mesh| {
                mesh.nodes.iter().map(|node| node.engine.stats().datagrams_received).sum::<u64>()
            };
            assert!(mesh.run_until(SOON, |mesh| received(mesh) >= datagrams));
            let is_over = mesh.nodes.iter().all(|node| node.connections().len() == 1);
            test(&mut mesh);
            if is_over {
                break;
            }
        }
    }
}

#[test]
fn a_revoked_peer_is_disconnected_at_once_and_cannot_finish_a_handshake() {
    let ca = ca();
    let (a, b) = (issue(&ca, "a"), issue(&ca, "b"));
    at_each_stage_of_a_handshake(&a, &b, |mesh| {
        let before = mesh.nodes[0].engine.stats().connections_up;
        set_identity(mesh, 0, &revoking(&ca, &a, &b));
        assert_eq!(mesh.nodes[0].connections(), []);
        mesh.run_for(Duration::from_secs(2));
        assert_eq!(mesh.nodes[0].engine.stats().connections_up, before);
        for end in ends(&mesh.nodes[0]) {
            assert!(matches!(end, DisconnectReason::Closed { code: CloseCode::Revoked, .. }), "{end}");
        }
    });
}

#[test]
fn a_renewed_certificate_replaces_that_of_the_handshake() {
    let ca = ca();
    let (a, b, renewed) = (issue(&ca, "a"), issue(&ca, "b"), issue(&ca, "b"));
    at_each_stage_of_a_handshake(&a, &b, |mesh| {
        set_identity(mesh, 1, &renewed);
        mesh.run_for(Duration::from_secs(1));
        set_identity(mesh, 0, &revoking(&ca, &a, &b));
        assert_eq!((mesh.nodes[0].connections().len(), mesh.nodes[0].downs()), (1, 0));
        set_identity(mesh, 0, &revoking(&ca, &a, &renewed));
        assert_eq!(mesh.nodes[0].connections(), []);
    });
}

#[test]
fn a_renewal_from_an_unknown_ca_counts_once_that_ca_is_trusted() {
    let (old, new, mut mesh) = (ca(), ca(), mesh(1));
    for (incarnation, name) in (1..).zip(["a", "b", "c"]) {
        mesh.add(engine(name, incarnation, &issue(&old, name), Limits::default()));
    }
    connect(&mut mesh, 1, 0);
    connect(&mut mesh, 2, 0);
    let both = [old.certificate_pem(), new.certificate_pem()].concat();
    set_identity(&mut mesh, 1, &issue(&new, "b").with_roots(&both, None).expect("two roots"));
    mesh.run_for(SOON);
    let before = mesh.nodes[0].connections();
    set_identity(&mut mesh, 0, &issue(&new, "a"));
    mesh.run_for(SOON);
    assert_eq!(mesh.nodes[0].connections(), before[..1], "b stays; c has a certificate of the old CA");
    assert_eq!(mesh.nodes[0].downs(), 1);
}
