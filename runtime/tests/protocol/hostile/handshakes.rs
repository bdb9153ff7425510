//! Floods of handshakes, false hellos, and replayed or damaged data.

use std::net::SocketAddr;
use std::time::Duration;

use prost::Message;
use quinn_proto::{ClientConfig, Dir, StreamId};
use regatta::{Incarnation, Limits, NodeId};
use regatta_proto::host::Event;
use regatta_proto::limits::STATELESS_DATAGRAMS_MAX;
use regatta_proto::testing::Mesh;
use regatta_proto::wire::control::{Confirm, Control, ControlBody, Hello};
use regatta_proto::wire::features::Features;
use regatta_proto::wire::query::{Query, QueryReply, QueryReplyKind};

use super::cluster::{STEP, addr};
use super::dialer::Dialer;
use super::frames::{MESSAGE, frame, with_length};
use crate::protocol::world::{ca, connect, engine, issue, mesh};

/// Enough for a few round trips.
const MOMENT: Duration = Duration::from_millis(100);

/// The connected nodes `a` and `b`, the newcomer `c`, and the TLS configuration of the member `x`.
fn world(limits: &Limits) -> (Mesh, ClientConfig) {
    let (ca, mut mesh) = (ca(), mesh(1));
    for (incarnation, name) in (1..).zip(["a", "b", "c"]) {
        mesh.add(engine(name, incarnation, &issue(&ca, name), limits.clone()));
    }
    connect(&mut mesh, 1, 0);
    (mesh, engine("x", 9, &issue(&ca, "x"), Limits::default()).credentials.client())
}

pub(super) fn hello(node: &str, incarnation: u64) -> Hello {
    Hello {
        version_min: 1,
        version_max: 1,
        cluster: "main".into(),
        node: node.into(),
        incarnation,
        features: Features::ALL.bits(),
        application_version: String::new(),
        ..Hello::default()
    }
}

/// Sends a hello and its confirmation. Returns the close code, if there is one.
fn open(mesh: &mut Mesh, config: &ClientConfig, hello: Hello) -> (Dialer, Option<u64>) {
    let mut dialer = Dialer::new(mesh, config.clone(), addr(1));
    assert_eq!(dialer.run_for(mesh, MOMENT), None);
    let stream = dialer.quic.streams().open(Dir::Bi).expect("the control stream is allowed");
    let frames = [ControlBody::Hello(hello), ControlBody::Confirm(Confirm::default())]
        .map(|body| with_length(&Control { body: Some(body), required: true }));
    dialer.quic.send_stream(stream).write(&frames.concat()).expect("it is open");
    let code = dialer.run_for(mesh, MOMENT);
    (dialer, code)
}

/// Starts a handshake and answers a Retry, but nothing else. Returns whether there was a Retry, and the dialer with
/// the node's last answer unread.
fn half_open(
    mesh: &mut Mesh,
    config: &ClientConfig,
    from: SocketAddr,
) -> (bool, Dialer, Vec<bytes::BytesMut>) {
    let mut dialer = Dialer::new(mesh, config.clone(), from);
    let mut answer = dialer.send(mesh);
    let is_retry = answer[0][0] & 0xb0 == 0xb0;
    if is_retry {
        dialer.receive(answer);
        answer = dialer.send(mesh);
    }
    (is_retry, dialer, answer)
}

#[test]
fn a_burst_of_handshakes_gets_retries_and_then_refusals() {
    let (mut mesh, config) = world(&Limits { half_open_retry: 2, half_open_max: 4, ..Limits::default() });
    let dialers = [1, 2, 3, 4, 5].map(|host| half_open(&mut mesh, &config, addr(host)));
    let outcomes = dialers.map(|(is_retry, mut dialer, answer)| {
        dialer.receive(answer);
        (is_retry, dialer.run_for(&mut mesh, STEP))
    });
    assert_eq!(outcomes, [(false, None), (false, None), (true, None), (true, None), (true, Some(0x02))]);
}

#[test]
fn a_distant_newcomer_joins_during_a_flood_of_half_open_handshakes() {
    let (mut mesh, config) = world(&Limits::default());
    mesh.path.latency = Duration::from_millis(30);
    // 1,000 per second from 400 addresses.
    for number in 0..800u16 {
        let [high, low] = (number % 400).to_be_bytes();
        half_open(&mut mesh, &config, SocketAddr::from(([10, 2, high, low], 1 + number)));
        if number == 550 {
            mesh.connect(2, 0);
        }
        mesh.run_for(Duration::from_millis(1));
    }
    // Not exactly 800 - 512: random connection ids of so many handshakes may collide.
    assert!(mesh.nodes[0].engine.stats().handshakes_refused >= 270, "the limit holds");
    assert_eq!((mesh.nodes[0].connections().len(), mesh.nodes[0].downs()), (2, 0));
}

#[test]
fn before_its_hello_a_peer_has_one_stream_and_three_seconds() {
    let (mut mesh, config) = world(&Limits::default());
    let mut dialer = Dialer::new(&mesh, config, addr(1));
    assert_eq!(dialer.run_for(&mut mesh, Duration::from_secs(3) - STEP), None);
    assert_eq!(
        [Dir::Uni, Dir::Bi, Dir::Bi].map(|dir| dialer.quic.streams().open(dir).is_some()),
        [false, true, false]
    );
    assert_eq!(dialer.run_for(&mut mesh, 2 * STEP), Some(0x16));
}

#[test]
fn a_draft_version_is_offered_only_version_1_and_a_flood_of_them_does_not_delay_members() {
    let (mut mesh, mut config) = world(&Limits::default());
    config.version(0xff00_001d);
    let mut dialer = Dialer::new(&mesh, config, addr(1));
    let answer = dialer.send(&mut mesh).remove(0);
    assert_eq!(answer[1..5], [0; 4], "version negotiation");
    let source = 6 + usize::from(answer[5]);
    let versions = answer[source + 1 + usize::from(answer[source])..].chunks(4);
    // Without the reserved versions of RFC 9000, section 15.
    assert_eq!(
        versions.filter(|version| version.iter().any(|byte| byte & 0x0f != 0x0a)).collect::<Vec<_>>(),
        [[0, 0, 0, 1]]
    );

    let sent: Vec<SocketAddr> = mesh.act(0, |now, engine, host| {
        for _ in 0..2 * STATELESS_DATAGRAMS_MAX {
            engine.handle_datagram(now, addr(1), None, None, dialer.sent[0].clone(), host);
        }
        engine.raw("b").expect("they are connected").quic().ping();
        engine.process(now, host);
        std::iter::from_fn(|| Some(engine.poll_transmit(now, 1, &mut Vec::new())?.destination)).collect()
    });
    assert!(sent[..2].contains(&mesh.nodes[1].addr));
    assert_eq!(sent.iter().filter(|to| **to == addr(1)).count(), STATELESS_DATAGRAMS_MAX);
}

#[test]
fn a_false_hello_changes_nothing_and_is_logged_safely() {
    let (mut mesh, config) = world(&Limits::default());
    let before = mesh.nodes[0].connections();
    let client = NodeId::client(Incarnation::from_raw(2));
    for (hello, code) in [
        (hello("b", 9), 0x11),
        (hello("a", 9), 0x11),
        (hello("x", 2), 0x11),
        (hello(client.name.as_str(), 2), 0x11),
        (hello("x\u{1b}[2J\n\0", 9), 0x10),
        (hello(&"x".repeat(1 << 20), 9), 0x10),
        (Hello { cluster: "\n".repeat(5_000), ..hello("x", 9) }, 0x10),
    ] {
        mesh.nodes[0].host.events.clear();
        assert_eq!(open(&mut mesh, &config, hello).1, Some(code));
        let logged = mesh.nodes[0].host.events.iter().find_map(|event| match event {
            Event::PeerRejected { detail, .. } => Some(detail),
            _ => None,
        });
        assert!(
            logged.is_some_and(|detail| detail.len() < 300 && !detail.contains(char::is_control)),
            "{logged:?}"
        );
    }
    assert_eq!((mesh.nodes[0].connections(), mesh.nodes[0].engine.members().count()), (before, 1));
}

#[test]
fn too_many_clients_are_refused_but_members_are_not() {
    let (mut mesh, config) = world(&Limits { clients_max: 2, ..Limits::default() });
    let hellos = [hello("client-5", 5), hello("client-6", 6), hello("client-7", 7), hello("x", 9)];
    assert_eq!(hellos.map(|hello| open(&mut mesh, &config, hello).1), [None, None, Some(0x15), None]);
}

#[test]
fn replayed_packets_have_no_effect_and_a_cut_frame_closes_the_connection() {
    let (mut mesh, config) = world(&Limits::default());
    let (mut dialer, _) = open(&mut mesh, &config, hello("x", 9));
    let (lane, message) =
        (dialer.quic.streams().open(Dir::Uni).expect("it is live"), frame(MESSAGE, &[1, 1], b"once"));
    dialer
        .quic
        .send_stream(lane)
        .write(&[&[1, 0], &message[..], &message[..9]].concat())
        .expect("it is open");
    dialer.run_for(&mut mesh, MOMENT);
    for data in dialer.sent.clone() {
        mesh.act(0, |now, engine, host| engine.handle_datagram(now, addr(1), None, None, data, host));
    }
    assert_eq!(dialer.run_for(&mut mesh, MOMENT), None);
    assert_eq!(mesh.nodes[0].messages().collect::<Vec<_>>(), [b"once"]);
    dialer.quic.send_stream(lane).finish().expect("it is open");
    assert_eq!(dialer.run_for(&mut mesh, MOMENT), Some(0x14));
}

#[test]
fn a_message_that_arrives_in_order_stays_a_slice_of_its_packet() {
    let (mut mesh, config) = world(&Limits::default());
    let (mut dialer, _) = open(&mut mesh, &config, hello("x", 9));
    let lane = dialer.quic.streams().open(Dir::Uni).expect("it is live");
    for bytes in [vec![1, 0], frame(MESSAGE, &[1, 1], b"body")] {
        dialer.quic.send_stream(lane).write(&bytes).expect("it is open");
        dialer.send(&mut mesh);
    }
    let body = mesh.nodes[0].messages().next().expect("it has arrived");
    assert!(dialer.last_packet.contains(&body.as_ptr()));
}

/// Reads what has arrived on a stream, and its end.
fn read(dialer: &mut Dialer, id: StreamId) -> Vec<u8> {
    let mut stream = dialer.quic.recv_stream(id);
    let mut chunks = stream.read(true).expect("it is open");
    std::iter::from_fn(|| chunks.next(usize::MAX).ok()?).flat_map(|chunk| chunk.bytes).collect()
}

#[test]
fn queries_that_cannot_be_decoded_are_refused_and_the_connection_stays() {
    /// Its first field has bytes where a query has its version.
    const MALFORMED: &[u8] = &[5, 0, 0, 0, 0x0a, 3, 0x10, 0xe8, 7];

    let (mut mesh, config) = world(&Limits::default());
    let (mut dialer, _) = open(&mut mesh, &config, hello("x", 9));
    // More than the streams that a peer may have open, so each refusal has freed its stream.
    for _ in 0..40 {
        let id = dialer.quic.streams().open(Dir::Bi).expect("a stream is free");
        let mut stream = dialer.quic.send_stream(id);
        assert_eq!((stream.write(MALFORMED), stream.finish()), (Ok(MALFORMED.len()), Ok(())));
        assert_eq!(dialer.run_for(&mut mesh, 6 * STEP), None);

        let reply = QueryReply::decode(&read(&mut dialer, id)[4..]).expect("a reply");
        assert!(matches!(reply.kind, Some(QueryReplyKind::Refused(_))));
    }
    assert_eq!(mesh.nodes[0].engine.stats().unknown_received, 40);
}

#[test]
fn a_second_frame_in_the_packet_of_a_query_closes_the_connection() {
    let (mut mesh, config) = world(&Limits::default());
    let (mut dialer, code) = open(&mut mesh, &config, hello("x", 9));
    assert_eq!(code, None);

    let id = dialer.quic.streams().open(Dir::Bi).expect("a stream is free");
    dialer.quic.send_stream(id).write(&with_length(&Query::default()).repeat(2)).expect("it is open");
    assert_eq!(dialer.run_for(&mut mesh, MOMENT), Some(0x14));
}

#[test]
fn a_query_that_overtakes_the_confirmation_waits_for_it() {
    let (mut mesh, config) = world(&Limits::default());
    let mut dialer = Dialer::new(&mesh, config, addr(1));
    dialer.run_for(&mut mesh, MOMENT);
    let control = |body| with_length(&Control { body: Some(body), required: true });
    let mut send = |dialer: &mut Dialer, id, bytes: &[u8]| {
        dialer.quic.send_stream(id).write(bytes).expect("it is open");
        assert_eq!(dialer.run_for(&mut mesh, MOMENT), None);
    };

    let first = dialer.quic.streams().open(Dir::Bi).expect("the control stream is allowed");
    send(&mut dialer, first, &control(ControlBody::Hello(hello("x", 9))));
    let second = dialer.quic.streams().open(Dir::Bi).expect("the welcome allows queries");
    for packet in with_length(&Query::default()).chunks(2) {
        send(&mut dialer, second, packet);
    }
    send(&mut dialer, first, &control(ControlBody::Confirm(Confirm::default())));
    assert!(mesh.nodes[0].host.events.iter().any(|event| matches!(event, Event::QueryReceived { .. })));
}
