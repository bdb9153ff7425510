//! What a node says of itself, of its peers and of its traffic.

use std::net::SocketAddr;
use std::time::Duration;

use regatta::actor::{MailboxLimits, OverflowPolicy, SpawnOptions};
use regatta::attach::{Dropped, GetHealth, GetStatus, ListPeers};
use regatta::cluster::MemberStatus;
use tokio::time::{Instant, sleep};

use super::{all_pages, query};
use crate::protocol::nodes::world::{addr, assert_within, calm, connect, ms, seeded};

#[test]
fn a_node_tells_its_version_addresses_and_certificate() {
    for (letters, expected_nodes) in [(1, 2), (64, 3), (65, 4)] {
        seeded(async |_, world| {
            let version = "v".repeat(letters);
            let address = world.address();

            let builder = world
                .builder("there")
                .version(&version)
                .expect_nodes(expected_nodes)
                .advertise(SocketAddr::new(address.ip(), 0));

            let there = world.start_at(address, builder).expect("it starts");
            let here = world.node("here");
            connect(&here, &there).await;

            let version = Some(version[..version.len().min(64)].to_owned());
            let health = query(&here.attach(), GetHealth {}).await.expect("it answers");
            assert_eq!(
                [health.version, here.version_of("there"), there.version_of("here")],
                [version.clone(), version, None]
            );
            assert_eq!(health.advertised, [address.to_string()]);
            assert_eq!(
                health.concerns.iter().any(|it| it.kind == "quorum"),
                expected_nodes > 3,
                "a concern about a minority"
            );

            let certificate = query(&there.attach(), GetStatus {}).await.expect("it answers").certificate;
            assert_eq!(here.identity().peer(&[certificate.into()]), Ok(there.identity().certificate()));
        });
    }
}

#[test]
fn the_status_counts_processes_names_signals_and_drops() {
    seeded(async |rng, world| {
        let started = Instant::now();
        let (here, there) = world.pair().await;
        let sent = rng.u64(4..=9);
        for policy in [OverflowPolicy::Reject, OverflowPolicy::DropNewest] {
            let mailbox = Some(MailboxLimits { messages_max: 1, policy, ..MailboxLimits::default() });
            let pid = there
                .runtime()
                .spawn_with(SpawnOptions { mailbox, held: true, ..Default::default() }, |mut it| async move {
                    drop(it.recv().await);
                })
                .pid();
            there.try_register_global(pid.to_string(), pid).expect("the name is free");
            (1..sent).try_for_each(|_| here.runtime().try_send(pid, vec![0; 2_000])).expect("it is sent");
            here.send_datagram("there", &pid.to_string(), &[]).expect("it is sent");
        }
        calm().await;

        let status = query(&there.attach(), GetStatus {}).await.expect("it answers");
        let drops: Vec<_> =
            status.drops.iter().filter(|it| it.value > 0).map(|it| (it.dropped(), it.value)).collect();
        assert_eq!(drops, [(Some(Dropped::Messages), 2 * sent - 2)]);
        assert_eq!(
            (status.processes, status.names, status.signals_received),
            (2, 2, 2 * sent),
            "processes, names and signals"
        );
        assert_eq!(
            (status.address, Duration::from_nanos(status.uptime_ns)),
            (addr(&there).to_string(), started.elapsed()),
            "address and uptime"
        );
        assert_eq!(status.names_digest, here.global_names_digest(), "the digest of names");
    });
}

#[test]
fn a_peer_is_listed_with_its_connection_and_the_traffic_is_counted() {
    seeded(async |_, world| {
        let (here, there) = &world.pair().await;
        let attach = there.attach();
        let round_trip = 2 * world.network.settings.latency;
        sleep(ms(1_100)).await;
        assert_eq!(
            [here, there].map(|it| it.attach().nodes()).to_vec(),
            vec![vec![here.id().clone(), there.id().clone()]; 2]
        );
        assert_eq!(
            query(&attach, ListPeers { after: "here".into() }).await.expect("it answers").peers,
            [],
            "the peers after the last one"
        );

        let peer = all_pages(&attach, ListPeers::default()).await.peers.pop().expect("a peer");
        assert_eq!(
            (peer.member_status(), peer.incarnation, peer.since_ns / 1_000_000_000),
            (Some(MemberStatus::Up), here.id().incarnation.raw(), 1)
        );
        let sent_bytes = world.network.traffic(addr(here)).sent_bytes;
        let connection = peer.connection.expect("its connection");
        assert_within(
            Duration::from_nanos(connection.rtt_ns),
            round_trip / 2..=round_trip + ms(25),
            "the round trip",
        );
        assert_within(connection.received_bytes, sent_bytes - 2_000..=sent_bytes, "the received bytes");
        assert_eq!(
            (connection.lost_packets, connection.queued_bytes),
            (0, 0),
            "lost packets and queued bytes"
        );

        for (node, other) in [(here, there), (there, here)] {
            let traffic = world.network.traffic(addr(node));
            let stats = node.stats();
            assert_eq!((stats.datagrams_sent, stats.datagrams_received), (traffic.sent, traffic.received));
            assert_eq!(
                [
                    stats.forgeries,
                    stats.unknown_received,
                    stats.paths_changed,
                    stats.suspicions,
                    stats.takeovers,
                    stats.spins,
                ],
                [0; 6],
                "what a calm node does not count"
            );
            assert_eq!(
                node.connections().iter().map(|it| (it.addr, it.dialed)).collect::<Vec<_>>(),
                [(addr(other), node.name() == "here")]
            );
        }
    });
}

#[test]
fn a_false_suspicion_is_counted_and_a_lost_peer_is_listed_with_the_evidence() {
    seeded(async |_, world| {
        let (here, there) = &world.pair().await;
        let attach = there.attach();

        world.network.cut_off(addr(here));
        there.settled(|node| node.stats().suspicions == 1).await;
        world.network.heal();
        sleep(ms(2_000)).await;
        assert_eq!(there.stats().false_suspicions, 1, "false suspicions");

        world.network.cut_off(addr(here));

        sleep(ms(6_000)).await;

        let peer =
            query(&attach, ListPeers::default()).await.expect("it answers").peers.pop().expect("a peer");
        assert_eq!(
            (peer.member_status(), peer.connection, peer.evidence.contains("silent for")),
            (Some(MemberStatus::Down), None, true),
            "a lost peer"
        );
    });
}
