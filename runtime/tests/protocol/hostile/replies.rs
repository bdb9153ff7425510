//! Replies to calls that went to another peer.

use regatta::{Bytes, Limits};
use regatta_proto::connection::close::{CloseCode, DisconnectReason};
use regatta_proto::signal::{Signal, TargetRef};
use regatta_proto::testing::Mesh;

use super::cluster::STEP;
use super::frames::{ACK, DOWN, MONITOR, NAMED, REPLY, frame};
use crate::protocol::world::{SOON, certified, connect, ends, pid, reference, signals};

/// Process 1 of `a` waits for the reply to request 5 and the acknowledgement 6 from `b`.
fn calling() -> Mesh {
    let mut mesh = certified(1, &["a", "b", "x"], &Limits::default());
    (1..3).for_each(|node| connect(&mut mesh, node, 0));
    let server = pid(&mesh, 1, 2);
    mesh.send(0, "b", |out| {
        out.signal(1, server, Signal::Request { reference: Some(reference(5)), body: Bytes::new() })
            .expect("it fits");
        out.message_with_ack(1, TargetRef::Serial(2), Bytes::new(), 6, SOON).expect("it fits");
    });
    mesh
}

/// Sends frames from `x` to `a`. Returns whether `a` closes the connection for a protocol error.
fn is_refused(mesh: &mut Mesh, frames: &[u8]) -> bool {
    mesh.act(2, |_, engine, _| engine.raw("a").expect("they are connected").lane(frames));
    mesh.run_for(STEP);
    matches!(ends(&mesh.nodes[0])[..], [DisconnectReason::Closed { code: CloseCode::Protocol, .. }])
}

#[test]
fn forged_replies_are_ignored_and_the_third_closes_the_connection() {
    let mut mesh = calling();
    assert!(
        !is_refused(&mut mesh, &frame(REPLY, &[2, 1, 4], b"\0late").repeat(10)),
        "a late reply is no offence"
    );
    assert!(!is_refused(&mut mesh, &frame(REPLY, &[2, 1, 5], b"\0forged")));
    assert!(!is_refused(&mut mesh, &frame(DOWN, &[2, 1, 5], &[0; 3])));
    assert!(is_refused(&mut mesh, &frame(ACK, &[0, 0, 6], &[0])));
    assert_eq!(mesh.nodes[0].engine.stats().forgeries, 3);

    let (caller, reply) =
        (pid(&mesh, 0, 1), Signal::Reply { reference: reference(5), result: Ok("real".into()) });
    mesh.send(1, "a", |out| {
        out.signal(2, caller, reply.clone()).expect("it fits");
    });
    mesh.run_for(STEP);
    assert_eq!(signals(&mesh.nodes[0]), [(pid(&mesh, 1, 2), 1, reply)]);
}

#[test]
fn a_name_as_target_does_not_bypass_the_checks() {
    for (kind, rest) in
        [(REPLY, &b"\x01n\x05\0forged"[..]), (DOWN, b"\x01n\x05\0\0\0"), (MONITOR, b"\x01n\x05")]
    {
        let mut mesh = calling();
        assert!(is_refused(&mut mesh, &frame(kind | NAMED, &[2], rest)), "kind {kind}");
        assert_eq!(mesh.nodes[0].host.delivered, []);
    }
}
