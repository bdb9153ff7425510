//! Peers of earlier and later releases.

use std::time::Duration;

use bytes::Bytes;
use quinn_proto::{Dir, StreamId, VarInt};
use regatta::cluster::SpawnRefusal;
use regatta::{ExitReason, Limits};
use regatta_proto::host::{CallError, CallOutcome, ConnectError, Event};
use regatta_proto::signal::{Delivery, ReplyError, Signal, TargetRef};
use regatta_proto::spawn::SpawnRequest;
use regatta_proto::testing::Mesh;
use regatta_proto::wire::features::Features;
use regatta_proto::wire::mark::{Encoding, Mark};
use regatta_proto::wire::query::{Query, QueryReply};

use super::world::{SOON, certified, connected_pair, dial, pid, reference, signals};

const MOMENT: Duration = Duration::from_millis(10);

/// The queries that have reached the host of `b`, with their streams.
fn queries(mesh: &Mesh) -> Vec<(u64, Query)> {
    let queries = mesh.nodes[1].host.events.iter().filter_map(|event| match event {
        Event::QueryReceived { stream, query, .. } => Some((*stream, query.clone())),
        _ => None,
    });
    queries.collect()
}

/// Sends a query from `a` to `b`.
fn ask(mesh: &mut Mesh, call: u64) {
    let connection = mesh.nodes[0].connection("b").expect("they are connected");
    let query = Query { version: 1, ..Query::default() };
    mesh.act(0, |now, engine, host| engine.query(now, connection, call, &query, SOON, host));
    mesh.run_for(MOMENT);
}

fn results(mesh: &Mesh, node: usize) -> Vec<Result<CallOutcome, CallError>> {
    let results = mesh.nodes[node].host.events.iter().filter_map(|event| match event {
        Event::CallEnded { result, .. } => Some(result.clone()),
        _ => None,
    });
    results.collect()
}

/// Release 0.1.6 falls back or refuses if one of these bits is missing.
#[test]
fn a_node_announces_the_ten_features_of_the_last_release() {
    let mesh = connected_pair(1);
    assert_eq!(mesh.nodes[0].engine.features_of("b").map(|features| features.bits() & 0x3ff), Some(0x3ff));
}

#[test]
fn a_peer_that_lacks_a_required_feature_is_refused_with_the_remedy() {
    let lacking_one = Features::REQUIRED.iter().map(|feature| Features::ALL.without(feature));
    for features in lacking_one.chain([Features::of(&[])]) {
        for dialer in [0, 1] {
            let mut mesh = certified(1, &["a", "b"], &Limits::default());
            mesh.nodes[1].engine.announce_features(features);

            let remedy = "node b runs Regatta 0.1.5 or earlier; upgrade it to 0.1.6 first";
            let result = dial(&mut mesh, dialer, 1 - dialer);
            assert!(
                matches!(&result, Err(ConnectError::Incompatible(detail)) if detail.contains(remedy)),
                "{features:?}: {result:?}"
            );
            mesh.run_for(MOMENT);
            assert!(mesh.nodes.iter().all(|node| node.connections().is_empty()));
        }
    }
}

#[test]
fn each_kind_of_denial_reaches_the_peer() {
    let mut mesh = connected_pair(1);
    deny_everything(&mut mesh);

    let delivered: Vec<_> = signals(&mesh.nodes[1]).into_iter().map(|(_, _, signal)| signal).collect();
    assert_eq!(delivered, denials());
    assert_eq!(
        results(&mesh, 1),
        [Ok(CallOutcome::Delivery(Delivery::Denied)), Ok(CallOutcome::Spawned(Err(SpawnRefusal::Denied)))]
    );
    assert_eq!(mesh.nodes[0].downs(), 0);
}

/// Process 1 of `b` makes each request that has an answer, and process 1 of `a` denies it.
fn deny_everything(mesh: &mut Mesh) {
    let target = pid(mesh, 0, 1);
    let caller = pid(mesh, 1, 1);
    let spawn = SpawnRequest {
        call: 5,
        factory: "factory".parse().expect("a name"),
        register: None,
        link: false,
        bound: false,
        monitor: None,
        deadline: SOON,
        args: Bytes::new(),
    };

    mesh.send(1, "a", |out| {
        let call = |number| Signal::Request { reference: Some(reference(number)), body: Bytes::new() };
        for signal in [call(1), call(2), Signal::Monitor { reference: reference(3) }, Signal::Link] {
            out.signal(1, target, signal).expect("it fits");
        }
        out.message_with_ack(1, TargetRef::Serial(1), Bytes::new(), 4, SOON).expect("it fits");
        out.spawn(1, target.incarnation(), &spawn, None).expect("it fits");
    });
    mesh.run_for(MOMENT);

    mesh.send(0, "b", |out| {
        for signal in denials() {
            out.signal(1, caller, signal).expect("it fits");
        }
        out.ack(4, Delivery::Denied);
        out.spawn_reply(0, caller, &spawn, &Err(SpawnRefusal::Denied));
    });
    mesh.run_for(MOMENT);
}

fn denials() -> Vec<Signal> {
    vec![
        Signal::Reply { reference: reference(1), result: Err(ReplyError::Denied) },
        Signal::Reply { reference: reference(2), result: Err(ReplyError::Limited) },
        Signal::Down { reference: reference(3), reason: ExitReason::Denied },
        Signal::LinkExit(ExitReason::Denied),
        Signal::Exit(ExitReason::Denied),
    ]
}

#[test]
fn small_and_large_requests_keep_their_marks_and_their_order() {
    let mut mesh = connected_pair(1);
    let at = pid(&mesh, 1, 0).incarnation();
    let sent = [(Encoding::Custom, 100_000), (Encoding::Cbor, 1)];
    mesh.send(0, "b", |out| {
        for (encoding, len) in sent {
            out.request(Some(encoding), 1, TargetRef::Name("cart"), at, None, vec![0; len]).expect("it fits");
        }
    });
    mesh.run_for(SOON);
    assert_eq!(mesh.nodes[1].host.marks(), sent.map(|(encoding, _)| Mark::Encoding(encoding)));
}

#[test]
fn a_reply_that_is_not_understood_is_no_refusal_and_the_connection_stays() {
    // A reply of the kind 9, and a field that is cut off.
    for reply in [&[2, 0, 0, 0, 0x4a, 0], &[2, 0, 0, 0, 0x0a, 9]] {
        let mut mesh = connected_pair(1);
        ask(&mut mesh, 1);
        let stream = VarInt::from_u64(queries(&mesh)[0].0).expect("a stream");
        mesh.act(1, |_, engine, _| {
            let mut raw = engine.raw("a").expect("they are connected");
            raw.quic().send_stream(stream.into()).write(reply).expect("it is open");
        });
        mesh.run_for(MOMENT);
        assert_eq!(results(&mesh, 0), [Ok(CallOutcome::Queried(QueryReply { kind: None }))]);
        assert_eq!(mesh.nodes[0].downs(), 0);
    }
}

#[test]
fn optional_additions_of_a_later_release_are_skipped_and_counted() {
    let mut mesh = connected_pair(1);
    mesh.act(0, |_, engine, _| {
        let mut raw = engine.raw("b").expect("they are connected");
        let control = StreamId::new(quinn_proto::Side::Client, Dir::Bi, 0);
        raw.quic().send_stream(control).write(&[2, 0, 0, 0, 0x72, 0]).expect("it is open");
        raw.lane(&[3, 0, 0, 0, 0x9f, 1, 1]);
        raw.datagram(Bytes::from_static(&[9]));
        raw.datagram(Bytes::from_static(&[2, 0x9f, 1, 1]));
    });
    mesh.run_for(MOMENT);
    assert_eq!((mesh.nodes[1].downs(), mesh.nodes[1].engine.stats().unknown_received), (0, 4));
}
