//! Which path a dial takes, and how long a stream lingers. The streams themselves are tested in `cluster::tcp`, and under faults in `scenarios/tcp`.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use regatta::Limits;
use regatta::net::{PathKind, Route, StreamEvent, TcpMode};
use regatta_proto::host::{ConnectError, Event};
use regatta_proto::limits::NEXT_PATH_AFTER;
use regatta_proto::signal::TargetRef;
use regatta_proto::testing::{Mesh, Path};

use super::world::{SOON, ca, certified, connect, dial, engine, issue, rejected};

fn nodes(names: &[&str], mode: TcpMode) -> Mesh {
    let mut mesh = certified(1, names, &Limits::default());
    mesh.nodes.iter_mut().for_each(|node| node.engine.set_tcp(mode));
    mesh
}

fn pair_over_tcp() -> Mesh {
    let mut mesh = nodes(&["a", "b"], TcpMode::Prefer);
    mesh.path = Path { latency: Duration::from_millis(10), ..Path::default() };
    connect(&mut mesh, 0, 1);
    mesh.run_for(SOON);
    assert_eq!(mesh.nodes[0].engine.path_to("b"), Some(PathKind::Tcp));
    mesh
}

/// Shuts `a` down with a message that the crashed `b` never acknowledges. Returns the route of their stream.
fn shut_down_unheard(mesh: &mut Mesh) -> Route {
    mesh.crash(1);
    mesh.send(0, "b", |out| {
        out.message(1, TargetRef::Serial(9), b"last").expect("it fits");
    });
    mesh.act(0, |now, engine, host| {
        engine.shutdown(now, host);
        engine.process(now, host);
        Route::decode(engine.poll_transmit(now, 1, &mut Vec::new()).expect("the end of the lane").destination)
    })
}

fn dials_ended(mesh: &Mesh) -> usize {
    mesh.nodes[0].host.events.iter().filter(|event| matches!(event, Event::DialEnded { .. })).count()
}

#[test]
fn udp_wins_if_it_answers_also_after_tcp_has_begun() {
    for latency_ms in [1, 300] {
        let mut mesh = nodes(&["a", "b"], TcpMode::Fallback);
        mesh.path = Path { latency: Duration::from_millis(latency_ms), ..Path::default() };
        connect(&mut mesh, 0, 1);
        mesh.run_for(2 * SOON);

        assert_eq!(
            [mesh.nodes[0].engine.path_to("b"), mesh.nodes[1].engine.path_to("a")],
            [Some(PathKind::Udp); 2]
        );
        assert_eq!((dials_ended(&mesh), mesh.nodes[0].downs()), (1, 0));
    }
}

#[test]
fn a_stream_gets_one_handshake_and_streams_from_one_address_do_not_lock_it_out() {
    let mut mesh = nodes(&["a", "b"], TcpMode::Off);
    let nowhere = "192.0.2.1:1".parse().expect("an address");
    let mut first_packets = Vec::new();
    for token in 100..400 {
        mesh.outbound = Some(Vec::new());
        mesh.act(0, |now, engine, host| engine.connect(now, nowhere, token, host));
        // With the hybrid key exchange, a second one follows.
        first_packets.push(mesh.outbound.take().expect("it is set").remove(0));
    }

    // The last hundred first packets share a stream with an earlier one.
    let proxy = SocketAddr::new(mesh.nodes[0].addr.ip(), 50_000);
    for (number, (_, _, first_packet)) in (0..).zip(first_packets) {
        let from = Route::accepted(proxy, number.min(199)).encoded();
        mesh.act(1, |now, engine, host| engine.handle_datagram(now, from, None, None, first_packet, host));
    }
    assert_eq!(mesh.nodes[1].engine.stats().handshakes_refused, 100);

    mesh.nodes[0].engine.set_tcp(TcpMode::Prefer);
    connect(&mut mesh, 0, 1);
    assert_eq!(mesh.nodes[1].engine.path_to("a"), Some(PathKind::Tcp));
}

#[test]
fn only_the_pairs_without_udp_fall_back() {
    let mut mesh = nodes(&["a", "b", "c"], TcpMode::Fallback);
    mesh.drop_udp(0);
    connect(&mut mesh, 0, 1);
    assert!(mesh.elapsed() < NEXT_PATH_AFTER + Duration::from_millis(5));

    connect(&mut mesh, 2, 1);
    mesh.run_for(SOON);
    assert_eq!(
        ["a", "b"].map(|peer| mesh.nodes[2].engine.path_to(peer)),
        [Some(PathKind::Tcp), Some(PathKind::Udp)]
    );
    assert_eq!(mesh.nodes.iter().map(rejected).sum::<usize>(), 0);
}

#[test]
fn one_lost_packet_does_not_move_a_connection_to_tcp() {
    let mut mesh = nodes(&["a", "b"], TcpMode::Fallback);
    mesh.cut(0, 1);
    mesh.connect(0, 1);
    mesh.heal();
    mesh.run_for(SOON);
    assert_eq!(mesh.nodes[0].engine.path_to("b"), Some(PathKind::Udp));
}

#[test]
fn a_dial_without_an_answer_on_any_path_ends_once_and_in_time() {
    let mut mesh = nodes(&["a", "b"], TcpMode::Fallback);
    mesh.crash(1);
    assert_eq!(dial(&mut mesh, 0, 1), Err(ConnectError::Timeout(mesh.nodes[1].addr)));
    assert_eq!(mesh.elapsed(), Limits::default().handshake_timeout);

    mesh.run_for(2 * SOON);
    assert_eq!(dials_ended(&mesh), 1);
    assert!(mesh.nodes[0].engine.is_drained());
}

#[test]
fn a_refusal_and_a_shutdown_end_the_dial_on_all_paths() {
    let mut mesh = nodes(&["a"], TcpMode::Prefer);
    mesh.add(engine("b", 2, &issue(&ca(), "b"), Limits::default()));
    assert!(matches!(dial(&mut mesh, 0, 1), Err(ConnectError::NotTrusted(_))));
    mesh.run_for(SOON);
    assert_eq!(rejected(&mesh.nodes[1]), 1);

    mesh.crash(1);
    let token = mesh.connect(0, 1);
    mesh.run_for(2 * NEXT_PATH_AFTER);
    mesh.act(0, |now, engine, host| engine.shutdown(now, host));
    mesh.run_for(SOON);
    assert_eq!((mesh.nodes[0].dialed(token), dials_ended(&mesh)), (Some(&Err(ConnectError::Shutdown)), 2));
}

#[test]
fn a_stream_lingers_until_the_goodbye_is_answered() {
    for leaver in [0, 1] {
        let mut mesh = pair_over_tcp();
        mesh.act(leaver, |now, engine, host| engine.shutdown(now, host));
        assert!(mesh.run_until(SOON, |mesh| mesh.nodes[leaver].engine.has_lingering_streams()));

        let goodbye = mesh.elapsed();
        assert!(mesh.run_until(SOON, |mesh| !mesh.nodes[leaver].engine.has_lingering_streams()));
        assert!(mesh.elapsed() - goodbye < 3 * mesh.path.latency, "the answer takes one round trip");
        assert_eq!(mesh.nodes[1 - leaver].downs(), 1);
    }
}

#[test]
fn a_stream_waits_for_a_goodbye_that_a_stall_has_delayed() {
    let mut mesh = pair_over_tcp();
    let stall_ends = mesh.act(0, |now, engine, host| {
        engine.shutdown(now, host);
        engine.process(now, host);
        assert!(engine.has_lingering_streams(), "with nothing to deliver, it closes at once");

        let stall_ends = now + Duration::from_secs(2);
        engine.handle_timeout(stall_ends, host);
        engine.process(stall_ends, host);
        stall_ends
    });

    let engine = &mut mesh.nodes[0].engine;
    assert!(engine.has_lingering_streams());
    assert!(engine.poll_timeout().is_some_and(|due| due < stall_ends + Duration::from_secs(1)));
}

#[test]
fn a_stream_to_a_silent_peer_outlives_its_connection_by_less_than_a_second() {
    let mut mesh = pair_over_tcp();
    shut_down_unheard(&mut mesh);

    mesh.run_for(Duration::from_millis(870));
    assert!(mesh.nodes[0].engine.is_drained() && mesh.nodes[0].engine.has_lingering_streams());
    mesh.run_for(Duration::from_millis(20));
    assert!(!mesh.nodes[0].engine.has_lingering_streams());
}

#[test]
fn a_stream_that_ends_before_or_after_the_goodbye_does_not_linger() {
    for ends_after_ms in [40, 400] {
        let mut mesh = pair_over_tcp();
        let route = shut_down_unheard(&mut mesh);
        mesh.run_for(Duration::from_millis(ends_after_ms));

        // The second end is that of the attempt to replace the stream.
        for cause in [ErrorKind::UnexpectedEof, ErrorKind::ConnectionRefused] {
            let ended = StreamEvent::Ended(cause);
            mesh.act(0, |now, engine, host| engine.handle_stream_event(now, route, ended, host));
        }
        mesh.run_for(Limits::default().leave_timeout);
        assert!(!mesh.nodes[0].engine.has_lingering_streams());
    }
}
