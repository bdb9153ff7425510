//! The certificate of a connected node is renewed, expires, is revoked, or moves to another CA.

use std::time::Duration;

use regatta::ClusterNode;
use regatta::attach::{GetHealth, GetStatus};
use regatta::cluster::{CertificateError, ConnectError, IssueOptions, Role, SetIdentityError};
use tokio::time::sleep;

use super::world::{World, addr, assert_fails, ca, calm, connect, ms, pick, seeded};

#[test]
fn a_connection_outlives_a_certificate_only_if_that_is_renewed_in_time() {
    for is_in_time in [true, false] {
        seeded(async |rng, world| {
            let options = IssueOptions {
                valid_for: Duration::from_secs(8),
                backdate: Duration::ZERO,
                ..world.issue_options()
            };
            let first = world.ca.issue_with("holder", &options).expect("a certificate");
            let holder = world.node_as("holder", &first).expect("it starts");
            let judge = world.node("judge");
            let (from, to) = pick(rng, &[(&holder, &judge), (&judge, &holder)]);
            connect(from, to).await;

            for left in (2..=8).rev() {
                let status = judge.attach().ask("holder", &GetStatus {}).await.expect("it answers").reply;
                assert_eq!(
                    (status.expires_in_s, status.expires_soon),
                    (left, left <= 2),
                    "the seconds that are left, and the warning"
                );
                sleep(ms(1_000)).await;
            }
            for (role, name) in [(Role::Node, "other"), (Role::Operator, "holder")] {
                let replaced = holder.set_identity(&world.identity(role, name));
                assert!(
                    matches!(replaced, Err(SetIdentityError::Certificate(CertificateError::Holder { .. }))),
                    "the identity of another holder: {replaced:?}"
                );
            }

            if is_in_time {
                holder.set_identity(&world.identity(Role::Node, "holder")).expect("it is accepted");
            }
            sleep(ms(3_000)).await;
            assert_eq!(
                judge.stats().connections_down == 0,
                is_in_time,
                "the connection outlives the first certificate"
            );
            assert_fails(holder.set_identity(&first), "was valid until");
            if !is_in_time {
                assert_eq!(concerns(&holder).await, ["identity".to_owned()]);
                assert_refused(from, to, "expired").await;
                renew(world, &holder, &judge).await;
            }
        });
    }
}

#[test]
fn a_revoked_certificate_is_refused_until_its_holder_has_a_new_one() {
    seeded(async |rng, world| {
        let holder = world.node("holder");
        let judge = world.node("judge");
        let (from, to) = pick(rng, &[(&holder, &judge), (&judge, &holder)]);
        connect(from, to).await;

        let roots = world.ca.certificate_pem().to_owned();
        let list = world
            .ca
            .revocation_list(&[(&holder.identity().certificate().serial, world.now())])
            .expect("a list");
        let without_list = judge.identity();
        judge
            .set_identity(&without_list.with_roots(&roots, Some(&list)).expect("the roots fit"))
            .expect("it is accepted");
        assert_refused(from, to, "revoked").await;
        let found = judge.set_identity(&without_list);
        assert!(
            matches!(found, Err(SetIdentityError::RevocationListMissing { .. })),
            "an identity without the list: {found:?}"
        );
        renew(world, &holder, &judge).await;
    });
}

/// Both nodes trust a second CA. Some move to it, and then retire the first.
#[test]
fn a_connection_outlives_its_ca_only_if_both_nodes_have_moved_to_the_next() {
    for moved in [1, 2] {
        seeded(async |_, world| {
            let (here, there) = world.pair().await;
            let nodes = [&here, &there];
            let list = &world.ca.revocation_list(&[]).expect("a list");
            let next = ca("main", &world.issue_options());
            let both = [world.ca.certificate_pem(), next.certificate_pem()].concat();
            let moving = &nodes[..moved];
            let before = nodes[0].stats().connections_down;

            for node in nodes {
                node.set_identity(&node.identity().with_roots(&both, Some(list)).expect("the roots fit"))
                    .expect("it is accepted");
            }
            for node in moving {
                node.set_identity(
                    &next
                        .issue_with(node.name(), &world.issue_options())
                        .expect("a certificate")
                        .with_roots(&both, Some(list))
                        .expect("the roots fit"),
                )
                .expect("it is accepted");
            }
            sleep(ms(1_000)).await;
            for node in moving {
                node.set_identity(
                    &node.identity().with_roots(next.certificate_pem(), None).expect("the roots fit"),
                )
                .expect("it is accepted");
            }
            sleep(ms(1_000)).await;
            assert_eq!(
                nodes[0].stats().connections_down == before,
                moving.len() == 2,
                "the connection outlives the first CA"
            );
        });
    }
}

async fn concerns(node: &ClusterNode) -> Vec<String> {
    let health = node.attach().ask(node.name(), &GetHealth {}).await.expect("it answers").reply;
    health.concerns.into_iter().map(|concern| concern.kind).collect()
}

async fn assert_refused(from: &ClusterNode, to: &ClusterNode, cause: &str) {
    calm().await;
    assert_eq!([from.peers(), to.peers()].concat(), [""; 0]);
    let dialled = from.connect(addr(to)).await;
    assert!(
        matches!(&dialled, Err(ConnectError::NotTrusted(text)) if text.to_lowercase().contains(cause)),
        "{cause}: {dialled:?}"
    );

    // By then, their own dials have been refused too.
    sleep(ms(500)).await;
}

/// A node with a new certificate dials those that it has lost.
async fn renew(world: &mut World, holder: &ClusterNode, judge: &ClusterNode) {
    let identity = world.identity(Role::Node, "holder");
    holder.set_identity(&identity).expect("it is accepted");
    sleep(ms(1_000)).await;

    assert_eq!(
        judge.remote_identity("holder").await,
        Ok(identity.summary()),
        "the identity that a peer sees"
    );
    assert_eq!(concerns(holder).await, [""; 0]);
}
