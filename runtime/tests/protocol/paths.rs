//! Addresses that change, that are forged, or that hold only on one link.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::BytesMut;
use regatta::Limits;
use regatta_proto::host::{ConnectError, Event};
use regatta_proto::signal::TargetRef;
use regatta_proto::testing::{Mesh, Path};

use super::formation::is_full;
use super::world::{SOON, ca, certified, connect, connected_pair, engine, issue, mesh};

fn addr(text: &str) -> SocketAddr {
    text.parse().expect("an address")
}

/// Where a node has its connection to a peer.
fn sees_at(mesh: &Mesh, node: usize, peer: &str) -> Option<SocketAddr> {
    let mut connections = mesh.nodes[node].engine.connections();
    connections.find(|connection| connection.peer.name.as_str() == peer).map(|connection| connection.addr)
}

fn send(mesh: &mut Mesh, from: usize, to: &str, body: &[u8]) {
    mesh.send(from, to, |out| {
        out.message(1, TargetRef::Serial(9), body).expect("it fits");
    });
}

#[test]
fn a_connection_follows_its_dialer_to_another_port_or_address_and_loses_nothing() {
    for seed in 0..8 {
        let mut mesh = connected_pair(seed);
        mesh.path = Path { latency: Duration::from_millis(5), loss_permille: 20, ..Path::default() };
        let mut sent = Vec::new();
        for to in ["10.0.0.1:5000", "10.0.0.1:5001", "10.9.9.9:4000", "10.0.0.1:4000"].map(addr) {
            mesh.move_to(0, to);
            for _ in 0..50 {
                let body = sent.len().to_be_bytes();
                send(&mut mesh, 0, "b", &body);
                send(&mut mesh, 1, "a", &body);
                sent.push(body);
                mesh.run_for(Duration::from_millis(10));
            }
            assert!(mesh.run_until(SOON, |mesh| sees_at(mesh, 1, "a") == Some(to)), "seed {seed}: {to}");
        }

        mesh.run_for(4 * SOON);
        for node in &mesh.nodes {
            assert!(node.messages().eq(&sent), "seed {seed}");
            assert_eq!(node.downs(), 0, "seed {seed}");
        }
        assert_eq!(mesh.nodes[1].engine.stats().paths_changed, 4, "seed {seed}");
    }
}

#[test]
fn a_lost_challenge_or_response_delays_a_move_only_briefly() {
    const LATENCY: Duration = Duration::from_millis(5);
    // The challenge leaves after one latency, and the response after two.
    for (from, to, leaves) in [(1, 0, LATENCY), (0, 1, 2 * LATENCY)] {
        let mut mesh = connected_pair(1);
        mesh.path = Path { latency: LATENCY, ..Path::default() };
        // Between two heartbeats, so that nothing else is on its way.
        mesh.run_for(SOON + Duration::from_millis(100));
        let new = addr("10.9.9.9:4000");
        mesh.move_to(0, new);
        send(&mut mesh, 0, "b", b"moved");

        mesh.run_for(leaves - LATENCY / 2);
        mesh.set_path(from, to, Path { latency: LATENCY, loss_permille: 1_000, ..Path::default() });
        mesh.run_for(LATENCY);
        mesh.set_path(from, to, Path { latency: LATENCY, ..Path::default() });
        send(&mut mesh, 1, "a", b"followed");
        mesh.run_for(4 * LATENCY);
        assert_eq!(mesh.nodes[0].messages().count(), 0, "the loss holds up the move");

        // These earn `b` the right to a second challenge.
        for _ in 0..20 {
            send(&mut mesh, 0, "b", b"more");
            mesh.run_for(2 * LATENCY);
        }
        assert_eq!(
            (sees_at(&mesh, 1, "a"), mesh.nodes[0].messages().count()),
            (Some(new), 1),
            "{from} to {to}"
        );
    }
}

#[test]
fn a_newcomer_is_told_the_address_that_a_member_has_moved_to() {
    let mut mesh = certified(1, &["a", "b", "c"], &Limits::default());
    connect(&mut mesh, 0, 1);
    let to = addr("10.9.9.9:4000");
    mesh.move_to(0, to);
    assert!(mesh.run_until(SOON, |mesh| sees_at(mesh, 1, "a") == Some(to)), "also without messages");

    // `c` learns of `a` before `a` learns of it.
    mesh.cut(1, 0);
    connect(&mut mesh, 2, 1);
    assert!(mesh.run_until(Duration::from_secs(1), |mesh| sees_at(mesh, 2, "a") == Some(to)));
}

#[test]
fn an_address_at_which_the_peer_does_not_answer_is_not_taken_and_gets_little() {
    let mut mesh = connected_pair(1);
    mesh.run_for(SOON);
    let home = mesh.nodes[0].addr;
    let other = addr("10.7.7.7:53");
    mesh.outbound = Some(Vec::new());

    // For ten seconds, every other message has a source at which nothing listens.
    for _ in 0..2_000 {
        mesh.move_to(0, other);
        send(&mut mesh, 0, "b", b"from elsewhere");
        mesh.move_to(0, home);
        mesh.run_for(Duration::from_millis(2));
        send(&mut mesh, 0, "b", b"from home");
        mesh.run_for(Duration::from_millis(3));
        assert_eq!(sees_at(&mesh, 1, "a"), Some(home));
    }

    mesh.run_for(SOON);
    let outbound = mesh.outbound.iter().flatten();
    let bytes: usize = outbound.filter(|(_, to, _)| *to == other).map(|(_, _, data)| data.len()).sum();
    assert!((1..=120_000).contains(&bytes), "at most 12 kB/s, and a challenge at least: {bytes}");
    assert_eq!(mesh.nodes[1].messages().count(), 4_000);
    assert_eq!((mesh.nodes[1].downs(), mesh.nodes[1].engine.stats().paths_changed), (0, 0));
}

#[test]
fn replayed_and_damaged_packets_from_another_address_neither_move_nor_pin_a_connection() {
    let mut mesh = connected_pair(1);
    mesh.run_for(SOON);
    let [home, there] = [0, 1].map(|node| mesh.nodes[node].addr);
    let other = addr("10.7.7.7:53");

    // While `b` is away, the mesh collects a packet for it.
    mesh.outbound = Some(Vec::new());
    mesh.move_to(1, addr("10.6.6.6:1"));
    send(&mut mesh, 0, "b", b"once");
    mesh.move_to(1, there);
    let (_, _, packet) = mesh.outbound.as_mut().and_then(Vec::pop).expect("it was sent");
    let mut damaged = packet.clone();
    damaged[packet.len() - 1] ^= 1;
    let mut deliver = |from, data: &BytesMut| {
        mesh.act(1, |now, engine, host| engine.handle_datagram(now, from, None, None, data.clone(), host));
    };
    deliver(home, &packet);
    for _ in 0..100 {
        deliver(other, &packet);
        deliver(other, &damaged);
    }
    assert!(mesh.outbound.iter().flatten().all(|(_, to, _)| *to != other));

    // The budget is untouched: the first packet of a real move is taken.
    mesh.move_to(0, addr("10.0.0.1:5000"));
    send(&mut mesh, 0, "b", b"moved");
    mesh.run_for(mesh.path.latency);
    assert!(mesh.nodes[1].messages().eq([&b"once"[..], b"moved"]));
}

#[test]
fn a_dialer_cannot_move_during_its_handshake() {
    let mut mesh = certified(1, &["a", "b"], &Limits::default());
    let token = mesh.connect(0, 1);
    assert!(mesh.run_until(SOON, |mesh| mesh.nodes[0].engine.stats().datagrams_received > 0));
    mesh.move_to(0, addr("10.9.9.9:4000"));
    mesh.run_for(SOON);
    assert!(mesh.nodes[0].dialed(token).is_some_and(Result::is_err));
    assert_eq!(mesh.nodes[1].engine.stats().connections_up, 0);
}

/// Nodes that announce a link-local address, each with the number that the link has on its own host.
fn on_one_link(names: &[&str]) -> Mesh {
    let ca = ca();
    let mut mesh = mesh(1);
    for (number, name) in (1..).zip(names) {
        let mut config = engine(name, number, &issue(&ca, name), Limits::default());
        config.membership.addrs = vec![addr(&format!("[fe80::{number}%{}]:4000", 10 + number))];
        let node = mesh.add(config);
        mesh.move_to(node, addr(&format!("[fe80::{number}%3]:4000")));
    }
    mesh
}

#[test]
fn a_link_local_address_in_gossip_is_dialled_on_the_link_of_the_peer_that_reports_it() {
    let mut mesh = on_one_link(&["a", "b", "c"]);
    connect(&mut mesh, 1, 0);
    connect(&mut mesh, 2, 0);
    assert!(mesh.run_until(SOON, |mesh| is_full(mesh, &[0, 1, 2])));
    let known: Vec<_> = mesh.nodes[2].engine.members().flat_map(|member| member.addrs).collect();
    assert_eq!(known, ["[fe80::1%3]:4000", "[fe80::2%3]:4000"].map(addr));
}

#[test]
fn a_link_local_address_in_gossip_over_another_link_is_dialled_on_the_node_s_own() {
    let mut mesh = on_one_link(&["a", "b"]);
    mesh.move_to(0, addr("10.0.0.1:4000"));
    mesh.move_to(1, addr("10.0.0.2:4000"));
    connect(&mut mesh, 1, 0);
    mesh.run_for(SOON);
    let known: Vec<_> = mesh.nodes[1].engine.members().flat_map(|member| member.addrs).collect();
    assert_eq!(known, [addr("[fe80::1%12]:4000")]);
}

#[test]
fn a_member_whose_only_address_is_on_an_unknown_link_is_rarely_dialled_and_the_cause_is_given() {
    let ca = ca();
    let mut mesh = mesh(1);
    for (number, name) in (1..).zip(["a", "b", "c"]) {
        let mut config = engine(name, number, &issue(&ca, name), Limits::default());
        if name == "b" {
            config.membership.addrs = vec![addr("[fe80::2%7]:4000")];
        }
        mesh.add(config);
    }
    // `a` reaches `b` on a link that `c` is not on.
    mesh.move_to(1, addr("[fe80::2%3]:4000"));
    connect(&mut mesh, 1, 0);
    mesh.cut(1, 2);
    connect(&mut mesh, 2, 0);

    mesh.run_for(Duration::from_secs(60));
    let failures = mesh.nodes[2].host.events.iter().filter_map(|event| match event {
        Event::DialFailed { error: error @ ConnectError::Address { .. }, .. } => Some(error),
        _ => None,
    });
    let failures: Vec<_> = failures.collect();
    assert!((1..=5).contains(&failures.len()), "{failures:?}");
    assert!(failures[0].to_string().contains("link-local") && failures[0].remedy().is_some());
}
