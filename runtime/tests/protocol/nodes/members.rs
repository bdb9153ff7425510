//! Who is a member: not a client, not a hidden node, and not one that was forgotten.

use fastrand::Rng;
use regatta::cluster::{DisconnectReason, DownCause, ForgetError, MemberStatus, NodeChange};
use regatta::{ClusterNode, Limits};
use tokio::time::{sleep, timeout};

use super::processes::idle;
use super::world::{World, addr, assert_within, calm, connect, ms, pick, seeded};

const FORGET_AFTER_MS: u64 = 6_000;

#[test]
fn a_node_that_is_connected_or_unknown_cannot_be_forgotten() {
    seeded(async |rng, world| {
        let [first, _second, third] = &mesh(rng, world).await;
        assert_eq!(
            first.forget(third.name()),
            Err(ForgetError::Connected { node: third.name().to_owned() }),
            "a connected node"
        );
        assert_eq!(first.forget("d"), Err(ForgetError::Unknown { node: "d".to_owned() }), "an unknown node");
    });
}

#[test]
fn a_client_sees_all_members_and_is_none_itself() {
    seeded(async |rng, world| {
        let [seed, other, _third] = &mesh(rng, world).await;
        let mut events = seed.node_events();
        let client = world.client(&seed.identity());
        client.connect(addr(seed)).await.expect("the dial succeeds");
        assert_eq!(
            (client.members().len(), client.attach().nodes().len(), client.global_names_digest()),
            (3, 3, seed.global_names_digest()),
            "what a client sees"
        );
        client.send_acked(other.name(), other.name(), &[], ms(100)).await.expect("it is sent");

        for node in [seed, other] {
            let counts = (
                node.connections().len(),
                node.peers().len(),
                node.members().len(),
                node.view().members.len(),
            );
            assert_eq!(counts, (3, 2, 2, 3), "connections, peers, members and view");
        }
        drop(client);
        assert_eq!(timeout(ms(200), events.next()).await.ok(), None, "an event about a client");
        assert_eq!(seed.connections().len(), 2, "the connections after it");
    });
}

#[test]
fn a_hidden_node_is_known_only_to_its_peer_and_is_in_no_view() {
    seeded(async |rng, world| {
        let [first, second, _third] = &mesh(rng, world).await;
        let hidden = world.node_with("hidden", |it| it.hidden(true));
        let (from, to) = pick(rng, &[(&hidden, first), (first, &hidden)]);
        connect(from, to).await;
        sleep(ms(1_500)).await;
        assert_eq!(
            [first, second].map(|it| status(it, "hidden")),
            [Some(MemberStatus::Up), None],
            "who knows a hidden node"
        );
        assert_eq!(
            (hidden.peers().len(), first.view().members.len()),
            (1, 3),
            "its peers, and the members in a view"
        );
    });
}

#[test]
fn the_evidence_for_a_silent_node_names_the_silence_and_a_witness() {
    seeded(async |rng, world| {
        let [node, witness, lost] = &mesh(rng, world).await;
        world.network.cut_off(addr(lost));
        sleep(ms(4_500)).await;

        let evidence = node.down_evidence(lost.name()).expect("evidence");
        assert_eq!(
            (&evidence.cause, evidence.timeout_multiplier),
            (&DownCause::Disconnected(DisconnectReason::Silence), 1)
        );
        assert_within(evidence.silent_for, ms(3_000)..=ms(4_100), "the silence");
        let found = evidence.to_string();
        assert!(
            found.contains(&format!("; {} ", witness.name())) && !found.contains("stalled"),
            "the evidence: {found:?}"
        );

        let stats = node.stats();
        assert_eq!(
            (stats.suspicions, stats.false_suspicions, stats.nodes_down),
            (1, 0, 1),
            "suspicions, false ones, and nodes that are down"
        );
    });
}

#[test]
fn a_majority_forgets_a_lost_node_on_request_or_after_a_time_and_a_minority_does_not() {
    for is_asked in [true, false] {
        seeded(async |rng, world| {
            let [first, second, lost] = &mesh(rng, world).await;
            world.network.cut_off(addr(lost));
            let majority = [first, second];
            let statuses = || majority.map(|node| status(node, lost.name()));
            sleep(ms(6_500)).await;
            assert_eq!(statuses(), [Some(MemberStatus::Down); 2], "a silent node");

            if is_asked {
                let mut events = majority[1].node_events();
                majority[0].forget(lost.name()).expect("it is forgotten");
                majority[0].forget(lost.name()).expect("it is forgotten");
                let event =
                    timeout(ms(500), events.next()).await.ok().transpose().expect("no event is missed");
                assert_eq!(
                    event.map(|it| it.change),
                    None::<NodeChange>,
                    "an event about a node that was down"
                );
                assert_eq!(statuses(), [Some(MemberStatus::Left); 2], "a forgotten node");
                assert_eq!(majority[1].attach().nodes().len(), 2, "the nodes of attach");
            }

            sleep(ms(FORGET_AFTER_MS + 1_000)).await;
            assert_eq!(statuses(), [None; 2], "a node that has been away for long");
            assert_eq!(lost.members().len(), 2, "the voters that a minority remembers");
        });
    }
}

/// Three connected nodes, each with a global name.
async fn mesh(rng: &mut Rng, world: &mut World) -> [ClusterNode; 3] {
    let mut nodes = ["a", "b", "c"].map(|name| {
        let node = world.node_with(name, |it| {
            it.limits(Limits { forget_after: ms(FORGET_AFTER_MS), ..Limits::default() })
        });
        node.try_register_global(name, idle(node.runtime())).expect("the name is free");
        node
    });
    rng.shuffle(&mut nodes);
    let [first, second, third] = &nodes;

    connect(first, second).await;
    third.connect(addr(first)).await.expect("the dial succeeds");
    assert_eq!(
        third.global_names(),
        ["a", "b", "c"].map(|it| (it.to_owned(), it.to_owned())),
        "the names when `connect` returns"
    );
    calm().await;
    nodes
}

fn status(node: &ClusterNode, of: &str) -> Option<MemberStatus> {
    node.members().into_iter().find(|member| member.id.name.as_str() == of).map(|member| member.status)
}
