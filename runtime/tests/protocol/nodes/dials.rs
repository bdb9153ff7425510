//! The errors of starting a node, and of dialling one.

use std::net::SocketAddr;
use std::time::Duration;

use fastrand::Rng;
use regatta::cluster::{BindError, ClusterNodeBuilder, ConnectError, IssueOptions, Role};
use regatta::{ClusterNode, Identity, Limits};
use tokio::time::Instant;

use super::world::{addr, assert_within, ca, calm, connect, ms, pick, seeded};

#[test]
fn a_node_does_not_start_as_an_operator_or_with_an_expired_certificate() {
    seeded(async |_, world| {
        let operator = world.identity(Role::Operator, "ann");
        let options = IssueOptions { at: world.now() - Duration::from_secs(86_401), ..world.issue_options() };
        let expired = world.ca.issue_with("here", &options).expect("a certificate");

        let found = world.node_as("ann", &operator);
        assert!(matches!(found, Err(BindError::Role { .. })), "that of an operator: {found:?}");
        let found = world.node_as("here", &expired);
        assert!(matches!(found, Err(BindError::Certificate(_))), "one that has expired: {found:?}");
    });
}

#[test]
fn a_member_of_the_mesh_does_not_start_without_an_address_that_can_be_dialled() {
    seeded(async |_, world| {
        let identity = world.identity(Role::Node, "here");
        let mut start = |address, configure: &dyn Fn(ClusterNodeBuilder) -> ClusterNodeBuilder| {
            let builder = ClusterNode::builder("here", world.runtime().build(), &identity);
            world.start_at(address, configure(builder))
        };
        let wildcard = SocketAddr::from(([0; 4], 1));
        let loopback = SocketAddr::from(([127, 0, 0, 1], 1));

        let found = start(wildcard, &|it| it);
        assert!(matches!(found, Err(BindError::Advertised { .. })), "a wildcard address: {found:?}");
        let found = start(loopback, &|it| it.advertise(wildcard));
        assert!(matches!(found, Err(BindError::Advertised { .. })), "an advertised one: {found:?}");
        start(wildcard, &|it| it.hidden(true)).expect("it starts");
        start(wildcard, &|it| it.connect_all(false)).expect("it starts");
    });
}

#[test]
fn a_dial_without_an_answer_ends_after_the_handshake_timeout() {
    seeded(async |rng, world| {
        let timeout = ms(rng.u64(100..=1_000));
        let node = world
            .node_with("here", |it| it.limits(Limits { handshake_timeout: timeout, ..Limits::default() }));
        let nowhere = world.address();
        let began = Instant::now();
        assert_eq!(
            (node.connect(nowhere).await.err(), began.elapsed()),
            (Some(ConnectError::Timeout(nowhere)), timeout),
            "a dial without an answer"
        );
    });
}

#[test]
fn an_address_of_another_family_or_without_a_scope_is_not_dialled() {
    seeded(async |_, world| {
        let node = world.node("here");
        let address = addr(&node);
        for unreachable in [if address.is_ipv4() { "[::1]:1" } else { "127.0.0.1:1" }, "[fe80::1]:1"] {
            let found = node.connect(unreachable.parse().expect("it is valid")).await;
            assert!(
                matches!(found, Err(ConnectError::Address { .. })),
                "an address that cannot be dialled: {found:?}"
            );
        }
    });
}

#[test]
fn a_namesake_and_a_name_that_is_not_certified_are_refused() {
    seeded(async |rng, world| {
        let node = world.node("here");
        let namesake = world.node("here");
        let found = either_dials(rng, &node, &namesake).await;
        assert!(matches!(found, ConnectError::Identity(_)), "a namesake: {found:?}");
        let misnamed = world.node_with("there", |it| it.announce("elsewhere"));
        let found = either_dials(rng, &node, &misnamed).await;
        assert!(matches!(found, ConnectError::Identity(_)), "a name that is not certified: {found:?}");
    });
}

#[test]
fn a_node_of_another_ca_or_cluster_is_not_trusted() {
    for cluster in ["main", "other"] {
        seeded(async |rng, world| {
            let node = world.node("here");

            let foreign = ca(cluster, &world.issue_options());
            let roots = [foreign.certificate_pem(), world.ca.certificate_pem()].concat();
            if cluster == "other" {
                node.set_identity(&node.identity().with_roots(&roots, None).expect("the roots fit"))
                    .expect("it is accepted");
            }

            // The stranger trusts this node's CA, so the refusal does not come from its own side.
            let identity = foreign
                .issue_with("stranger", &world.issue_options())
                .expect("a certificate")
                .with_roots(&roots, None)
                .expect("the roots fit");
            let stranger = world.node_as("stranger", &identity).expect("it starts");
            let found = either_dials(rng, &node, &stranger).await;
            assert!(matches!(found, ConnectError::NotTrusted(_)), "another CA or cluster: {found:?}");
        });
    }
}

#[test]
fn with_a_shared_identity_the_first_live_node_keeps_its_name() {
    seeded(async |rng, world| {
        let identity = Identity::generate_with("main".parse().expect("it is valid"), &world.issue_options())
            .expect("an identity");
        let hub = world.node_as("hub", &identity).expect("it starts");
        let first = world.node_as("twin", &identity).expect("it starts");
        let second = world.node_as("twin", &identity).expect("it starts");
        let other = Identity::generate_with("main".parse().expect("it is valid"), &world.issue_options())
            .expect("an identity");
        let stranger = world.node_as("stranger", &other).expect("it starts");
        let found = either_dials(rng, &hub, &stranger).await;
        assert!(matches!(found, ConnectError::NotTrusted(_)), "another shared identity: {found:?}");

        connect(&first, &hub).await;
        assert!(second.connect(addr(&hub)).await.is_err(), "a second node with the name");
        assert_eq!(hub.connections().iter().map(|it| &it.peer).collect::<Vec<_>>(), [first.id()]);
    });
}

/// The error of a dial in either direction.
async fn either_dials(rng: &mut Rng, one: &ClusterNode, other: &ClusterNode) -> ConnectError {
    let (from, to) = pick(rng, &[(one, other), (other, one)]);
    let before = to.stats().handshakes_refused;
    let error = from.connect(addr(to)).await.expect_err("it is refused");
    calm().await;

    assert_eq!([from.peers(), to.peers()].concat(), [""; 0], "the peers after it");
    assert_within(to.stats().handshakes_refused - before, 1..=2, "the refused handshakes");
    let found = error.remedy();
    assert!(matches!(&found, Some(text) if text.contains(' ')), "its remedy: {found:?}");
    error
}
