//! Orderly shutdown: everything that was sent arrives, and it does not take long.

use std::time::Duration;

use bytes::Bytes;
use regatta::{ExitReason, Limits};
use regatta_proto::host::{Event, NodeChange};
use regatta_proto::signal::Signal;
use regatta_proto::signal::TargetRef;
use regatta_proto::testing::{Node, Path};

use super::detection::{full, story};
use super::world::{SOON, certified, connect, connected_pair, ends, pid, reference, signals};

const LEAVE: Duration = Duration::from_millis(100);

#[test]
fn everything_sent_before_a_shutdown_arrives() {
    let mut mesh = connected_pair(1);
    mesh.path = Path { latency: Duration::from_millis(2), ..Path::default() };
    mesh.run_for(SOON);
    mesh.send(0, "b", |out| {
        for number in 0..10_000u64 {
            out.message(number % 64 + 1, TargetRef::Serial(9), &number.to_be_bytes()).expect("it fits");
        }
        for sender in [3, 77] {
            out.message_owned(sender, TargetRef::Serial(9), Bytes::from(vec![7; 200_000])).expect("it fits");
            out.message(sender, TargetRef::Serial(9), b"behind").expect("it fits");
        }
    });
    let start = mesh.elapsed();
    mesh.act(0, |now, engine, host| engine.shutdown(now, host));
    assert!(mesh.run_until(SOON, |mesh| story(&mesh.nodes[1], "a") == ["left"]));
    assert!(mesh.elapsed() - start <= LEAVE, "{:?}", mesh.elapsed() - start);
    let received: Vec<&[u8]> = mesh.nodes[1].messages().collect();
    assert_eq!(received.len(), 10_004);
    assert_eq!(received.iter().filter(|body| body.len() == 200_000).count(), 2);
    assert_eq!(mesh.nodes[0].engine.stats().signals_dropped, 0);
    mesh.run_for(SOON);
    assert!(mesh.nodes[0].engine.is_drained());
}

#[test]
fn a_node_that_has_nothing_to_send_leaves_at_once() {
    let mut mesh = full(1, 5);
    mesh.run_for(SOON);
    let start = mesh.elapsed();
    mesh.act(2, |now, engine, host| engine.shutdown(now, host));
    let others = [0, 1, 3, 4];
    let left = |node: &usize| story(&mesh.nodes[*node], "n002") == ["left"];
    assert!(!others.iter().any(left));
    let path = mesh.path.latency;
    mesh.run_for(2 * path);
    assert!(others.iter().all(|node| story(&mesh.nodes[*node], "n002") == ["left"]));
    assert!(mesh.elapsed() - start <= 2 * path);
}

#[test]
fn a_node_leaves_others_whatever_time_has_no_end() {
    let endless: [fn(&mut Limits) -> &mut Duration; 13] = [
        |limits| &mut limits.near_rtt,
        |limits| &mut limits.idle_timeout,
        |limits| &mut limits.keep_alive,
        |limits| &mut limits.heartbeat_interval,
        |limits| &mut limits.suspect_after,
        |limits| &mut limits.down_denied_after,
        |limits| &mut limits.down_unanswered_after,
        |limits| &mut limits.handshake_timeout,
        |limits| &mut limits.redial_timeout,
        |limits| &mut limits.leave_timeout,
        |limits| &mut limits.forget_after,
        |limits| &mut limits.call_timeout,
        |limits| &mut limits.lease,
    ];
    for (number, time) in endless.into_iter().enumerate() {
        let mut limits = Limits::default();
        *time(&mut limits) = Duration::MAX;
        let mut mesh = certified(1, &["a", "b", "c"], &limits);
        connect(&mut mesh, 0, 1);
        connect(&mut mesh, 2, 1);
        mesh.run_for(SOON);
        mesh.act(2, |now, engine, host| engine.shutdown(now, host));
        mesh.run_for(SOON);
        // Without heartbeats, an idle peer is suspected.
        let mut changes = story(&mesh.nodes[0], "c");
        changes.retain(|change| limits.heartbeat_interval != Duration::MAX || *change != "suspect");
        assert_eq!(changes, ["left"], "limit {number}");
        assert_eq!(mesh.nodes[0].connections().len(), 1, "limit {number}");
        // It is lost without a close frame, and dialled again.
        mesh.crash(1);
        mesh.run_for(SOON);
    }
}

#[test]
fn signals_to_a_node_that_has_left_fail_with_no_connection() {
    let mut mesh = connected_pair(1);
    mesh.path = Path { latency: Duration::from_millis(10), ..Path::default() };
    mesh.run_for(SOON);
    let process = pid(&mesh, 0, 4);
    mesh.act(0, |now, engine, host| engine.shutdown(now, host));
    // The peer's close frame is in flight when this is sent.
    mesh.send(1, "a", |out| {
        out.signal(9, process, Signal::Monitor { reference: reference(1) }).expect("it fits");
        out.signal(9, process, Signal::Link).expect("it fits");
    });
    mesh.run_for(SOON);
    let reason = ExitReason::NoConnection;
    assert_eq!(
        signals(&mesh.nodes[1]),
        [
            (process, 9, Signal::LinkExit(reason.clone())),
            (process, 9, Signal::Down { reference: reference(1), reason }),
        ]
    );
    assert_eq!(mesh.nodes[1].node_changes().pop().map(|(.., change)| change), Some(NodeChange::Left));
}

#[test]
fn a_node_does_not_wait_for_peers_that_do_not_answer() {
    let mut mesh = full(1, 3);
    mesh.run_for(SOON);
    mesh.cut(1, 0);
    mesh.send(0, "n001", |out| {
        out.message(1, TargetRef::Serial(9), b"lost").expect("it fits");
    });
    let start = mesh.elapsed();
    mesh.act(0, |now, engine, host| engine.shutdown(now, host));
    let over = mesh.run_until(SOON, |mesh| mesh.nodes[0].connections().is_empty());
    assert!(over && mesh.elapsed() - start <= LEAVE, "{:?}", mesh.elapsed() - start);
    assert_eq!(ends(&mesh.nodes[0]).len(), 2);
    mesh.run_for(SOON);
    // The close frame arrived, so the shutdown is not taken for a crash.
    assert_eq!(story(&mesh.nodes[1], "n000"), ["left"]);
}

#[test]
fn a_node_that_exceeds_its_leave_timeout_still_sends_a_close_frame() {
    let mut mesh = connected_pair(1);
    mesh.path = Path { latency: Duration::from_millis(40), ..Path::default() };
    mesh.run_for(SOON);
    mesh.send(0, "b", |out| {
        for sender in 0..64 {
            out.message_owned(sender, TargetRef::Serial(9), Bytes::from(vec![7; 200_000])).expect("it fits");
        }
    });
    let start = mesh.elapsed();
    mesh.act(0, |now, engine, host| engine.shutdown(now, host));
    assert!(mesh.run_until(SOON, |mesh| story(&mesh.nodes[1], "a") == ["left"]), "found out by silence");
    assert!(mesh.elapsed() - start <= LEAVE + mesh.path.latency, "{:?}", mesh.elapsed() - start);
    assert!(mesh.nodes[1].messages().count() < 64, "more than the path takes in that time");
}

#[test]
fn a_node_that_stalls_between_its_shutdown_and_its_next_turn_still_sends_a_close_frame() {
    let mut mesh = connected_pair(1);
    mesh.run_for(SOON);

    // With nothing to deliver, the connection is closed at once. QUIC then keeps it for a few round trips only.
    let start = mesh.act(0, |now, _, _| now);
    let Node { engine, host, .. } = &mut mesh.nodes[0];
    engine.shutdown(start, host);
    engine.process(start, host);
    mesh.pause(0);
    mesh.run_for(Duration::from_secs(2));
    mesh.resume(0);

    mesh.run_for(SOON);
    assert_eq!(story(&mesh.nodes[1], "a").last(), Some(&"left"));
    assert!(mesh.nodes[0].engine.is_drained());
}

#[test]
fn two_nodes_that_leave_at_the_same_time_both_end() {
    let mut mesh = connected_pair(1);
    for (node, peer) in [(0, "b"), (1, "a")] {
        mesh.send(node, peer, |out| {
            out.message(1, TargetRef::Serial(9), b"last").expect("it fits");
        });
        mesh.act(node, |now, engine, host| engine.shutdown(now, host));
    }
    mesh.run_for(SOON);
    for node in &mesh.nodes {
        assert!(node.engine.is_drained());
        assert_eq!(node.messages().count(), 1, "what had been sent when the other left");
        let downs = node.host.events.iter().filter(|event| matches!(event, Event::Disconnected { .. }));
        assert_eq!(downs.count(), 1);
    }
}
