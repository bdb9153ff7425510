//! A client that can reach only the node `a`, and only over TCP, and what `a` refuses to pass on.

use std::time::Duration;

use bytes::Bytes;
use regatta::Limits;
use regatta::net::{PathKind, TcpMode};
use regatta_proto::connection::close::DisconnectReason;
use regatta_proto::engine::EngineConfig;
use regatta_proto::host::Event;
use regatta_proto::signal::TargetRef;
use regatta_proto::testing::{Mesh, Path};
use regatta_proto::wire::relay::{Hop, Relayed};

use super::world::{SOON, ca, connect, ends, engine, issue, mesh};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;
const CLIENT: usize = 3;
const NAME: &str = "client-4";
const MOMENT: Duration = Duration::from_millis(5);

/// Three nodes and the client, none connected. The paths of `c` carry only the smallest datagrams.
fn apart() -> Mesh {
    let ca = ca();
    let mut mesh = mesh(1);
    for (incarnation, name) in (1..).zip(["a", "b", "c"]) {
        let config = engine(name, incarnation, &issue(&ca, name), Limits::default());
        mesh.add(EngineConfig { may_discover_mtu: name != "c", ..config });
    }
    for (incarnation, name) in [(4, NAME), (5, "client-5"), (6, "hidden")] {
        let mut config = engine(name, incarnation, &issue(&ca, "hidden"), Limits::default());
        config.membership.hidden = true;
        mesh.add(config);
    }

    mesh.nodes[CLIENT].engine.set_tcp(TcpMode::Fallback);
    mesh.drop_udp(CLIENT);
    mesh.cut(CLIENT, B);
    mesh.cut(CLIENT, C);
    mesh.outbound = Some(Vec::new());
    mesh
}

fn joined(mut mesh: Mesh) -> Mesh {
    (B..mesh.nodes.len()).for_each(|node| connect(&mut mesh, node, A));
    mesh.run_for(SOON);
    mesh
}

fn paths(mesh: &Mesh) -> [Option<PathKind>; 3] {
    ["a", "b", "c"].map(|node| mesh.nodes[CLIENT].engine.path_to(node))
}

fn grant(mesh: &mut Mesh, node: usize, verb: &str) {
    let acl = format!("grant = {{ peer = '*', verb = '{verb}', target = '*' }}");
    mesh.act(node, |_, engine, host| engine.set_acl(acl.parse().expect("an ACL"), host));
}

fn send(mesh: &mut Mesh, from: usize, to: &str, body: &[u8]) {
    mesh.send(from, to, |outgoing| {
        outgoing.message(1, TargetRef::Serial(1), body).expect("it fits");
    });
}

fn send_raw(mesh: &mut Mesh, from: usize, to: &str, hop: Hop, node: &str, bytes: usize) {
    let hop = Relayed { node: node.to_owned(), ..Relayed::new(hop, 999, Bytes::from(vec![0x40; bytes])) };
    mesh.act(from, |_, engine, _| engine.raw(to).expect("it is connected").datagram(hop.datagram()));
}

fn first_dial_error(mesh: &Mesh) -> String {
    let mut events = mesh.nodes[CLIENT].host.events.iter();
    let error =
        events.find_map(|event| if let Event::DialFailed { error, .. } = event { Some(error) } else { None });
    error.expect("a dial has failed").to_string()
}

#[test]
fn large_messages_pass_both_ways_also_on_a_lossy_path_of_small_datagrams() {
    let mut mesh = joined(apart());
    assert_eq!(paths(&mesh), [PathKind::Tcp, PathKind::Relay, PathKind::Relay].map(Some));

    mesh.path.loss_permille = 10;
    let body = vec![7; 1 << 20];
    for (node, name) in [(B, "b"), (C, "c")] {
        send(&mut mesh, CLIENT, name, &body);
        send(&mut mesh, node, NAME, &body);
    }
    mesh.run_for(SOON);

    let intact = |node: usize| mesh.nodes[node].messages().filter(|it| **it == body).count();
    assert_eq!([A, B, C, CLIENT].map(intact), [0, 1, 1, 2]);
    assert_eq!(mesh.nodes[CLIENT].downs(), 0);
}

#[test]
fn each_node_checks_the_rights_of_the_client_and_not_those_of_the_relay() {
    let mut mesh = joined(apart());
    let acl = "grant = { peer = 'node/a', verb = '*', target = '*' }".parse().expect("an ACL");
    mesh.act(B, |_, engine, host| engine.set_acl(acl, host));

    send(&mut mesh, CLIENT, "b", b"denied");
    send(&mut mesh, A, "b", b"allowed");
    mesh.run_for(MOMENT);
    assert_eq!(mesh.nodes[B].messages().collect::<Vec<_>>(), [b"allowed"]);
    assert_eq!(mesh.nodes[B].engine.stats().requests_denied, 1);
}

#[test]
fn relaying_needs_the_right_to_observe_for_as_long_as_it_lasts() {
    let mut mesh = apart();
    grant(&mut mesh, A, "send");
    let mut mesh = joined(mesh);
    assert_eq!(paths(&mesh), [Some(PathKind::Tcp), None, None]);
    assert!(first_dial_error(&mesh).contains("attach:observe"));
    assert_eq!(mesh.nodes[A].engine.stats().datagrams_relayed, 0);

    grant(&mut mesh, A, "attach:observe");
    assert!(mesh.run_until(7 * SOON, |mesh| paths(mesh).iter().all(Option::is_some)));

    grant(&mut mesh, A, "send");
    send(&mut mesh, CLIENT, "b", b"too late");
    mesh.run_for(MOMENT);
    assert_eq!(paths(&mesh), [Some(PathKind::Tcp), None, None]);
    assert_eq!((mesh.nodes[B].connection(NAME), mesh.nodes[B].messages().count()), (None, 0));
}

#[test]
fn nothing_is_passed_to_a_destination_that_is_no_member() {
    let mut mesh = joined(apart());
    let others = ["unknown", "a", NAME, "client-5", "hidden", "192.0.2.1:53", ""];
    others.iter().for_each(|node| send_raw(&mut mesh, CLIENT, "a", Hop::Forward, node, 100));
    mesh.run_for(MOMENT);

    assert_eq!(mesh.nodes[A].engine.stats().relayed_dropped, others.len() as u64);
    assert_eq!(mesh.outbound, Some(Vec::new()), "no datagram has left the cluster");
}

#[test]
fn members_and_clients_over_udp_get_no_circuit_and_no_peer_can_pose_as_a_relay_or_a_target() {
    let mut mesh = joined(apart());
    for (from, hop) in
        [(B, Hop::Forward), (CLIENT + 1, Hop::Forward), (CLIENT, Hop::Deliver), (B, Hop::Return)]
    {
        let before = mesh.nodes[A].engine.stats().relayed_dropped;
        send_raw(&mut mesh, from, "a", hop, "c", 100);
        mesh.run_for(MOMENT);
        assert_eq!(mesh.nodes[A].engine.stats().relayed_dropped, before + 1, "{hop:?} of node {from}");
    }
}

#[test]
fn a_circuit_within_a_circuit_and_an_oversized_datagram_close_their_connection() {
    for (to, node, bytes) in [("b", B, 100), ("a", A, 1_201)] {
        let mut mesh = joined(apart());
        send_raw(&mut mesh, CLIENT, to, Hop::Forward, "c", bytes);
        mesh.run_for(MOMENT);
        assert!(ends(&mesh.nodes[node])[0].to_string().contains("an invalid relayed datagram"));
    }
}

#[test]
fn a_flood_through_the_relay_is_bounded_and_leaves_the_members_their_share() {
    let mut mesh = joined(apart());
    // A silent target takes nothing, so the relay's queue would grow.
    mesh.pause(B);
    for _ in 0..1_000 {
        (0..10).for_each(|_| send_raw(&mut mesh, CLIENT, "a", Hop::Forward, "b", 1_200));
        mesh.run_for(Duration::from_millis(1));
        assert!(mesh.nodes[A].engine.connections().all(|connection| connection.queued_bytes <= 48 * 1024));
    }
    assert!(mesh.nodes[A].engine.stats().relayed_dropped > 9_000);

    mesh.resume(B);
    send(&mut mesh, A, "b", &vec![0; 1 << 20]);
    for _ in 0..200 {
        (0..10).for_each(|_| send_raw(&mut mesh, CLIENT, "a", Hop::Forward, "b", 1_200));
        mesh.run_for(Duration::from_millis(1));
    }
    assert_eq!((mesh.nodes[B].messages().count(), mesh.nodes[A].downs()), (1, 0));
}

#[test]
fn circuits_end_with_the_connection_to_the_relay() {
    let mut mesh = joined(apart());
    mesh.act(A, |now, engine, host| engine.shutdown(now, host));
    mesh.run_for(MOMENT);

    assert_eq!(paths(&mesh), [None; 3]);
    assert_eq!([B, C].map(|node| mesh.nodes[node].connection(NAME)), [None; 2]);
}

#[test]
fn a_client_that_closes_delivers_what_it_has_sent() {
    let mut mesh = joined(apart());
    send(&mut mesh, CLIENT, "b", &vec![0; 100_000]);
    mesh.act(CLIENT, |now, engine, host| engine.shutdown(now, host));
    mesh.run_for(Limits::default().leave_timeout / 2);

    assert_eq!(mesh.nodes[B].messages().count(), 1);
    assert_eq!([A, B, C].map(|node| mesh.nodes[node].connection(NAME)), [None; 3]);
}

#[test]
fn a_denial_of_the_relay_does_not_end_a_direct_dial() {
    let mut mesh = apart();
    mesh.heal();
    mesh.set_path(CLIENT, B, Path { latency: Duration::from_millis(400), ..Path::default() });
    [A, C].into_iter().for_each(|node| grant(&mut mesh, node, "send"));

    assert_eq!(paths(&joined(mesh)), [Some(PathKind::Tcp); 3]);
}

#[test]
fn a_second_relay_stands_in_for_one_that_lacks_the_connection() {
    let mut mesh = joined(apart());
    mesh.heal();
    [(CLIENT, C), (A, B), (B, A), (A, C), (C, A)].into_iter().for_each(|(from, to)| mesh.cut(from, to));
    mesh.run_for(12 * SOON);

    assert_eq!(paths(&mesh), [PathKind::Tcp, PathKind::Tcp, PathKind::Relay].map(Some));
}

#[test]
fn the_last_message_and_the_goodbye_of_a_member_come_before_the_end_of_its_circuit() {
    let mut mesh = joined(apart());
    send(&mut mesh, B, NAME, b"last");
    mesh.act(B, |now, engine, host| engine.shutdown(now, host));
    // The client then finds both in one batch.
    assert!(mesh.run_until(SOON, |mesh| mesh.nodes[B].connection(NAME).is_none()));
    mesh.pause(CLIENT);
    mesh.run_for(MOMENT);
    mesh.resume(CLIENT);

    assert_eq!(mesh.nodes[CLIENT].messages().collect::<Vec<_>>(), [b"last"]);
    assert_eq!(ends(&mesh.nodes[CLIENT]), [&DisconnectReason::PeerShutdown]);
}
