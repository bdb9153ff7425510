//! Peers of earlier and later releases. Their bytes and words are those of the real builds.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use quinn_proto::{Dir, StreamId, VarInt};
use regatta::cluster::{Feature, Features, SpawnRefusal};
use regatta::telemetry::TraceContext;
use regatta::{ExitReason, Limits};
use regatta_proto::host::{CallError, CallOutcome, Event};
use regatta_proto::signal::{Delivery, ReplyError, Signal, TargetRef};
use regatta_proto::spawn::SpawnRequest;
use regatta_proto::testing::Mesh;
use regatta_proto::wire::mark::{Encoding, Mark};
use regatta_proto::wire::query::{Query, QueryReply, QueryReplyKind};

use super::world::{SOON, certified, connect, connected_pair, pid, reference, signals};

/// How the two releases that announce no features refuse an empty query.
const WITHOUT_QUERIES: &str = "this node does not know the question";
const WITH_QUERIES: &str = "the request has version 0, and the node speaks version 1";
const MOMENT: Duration = Duration::from_millis(10);

/// `a` is connected to `b`, which announces no features and has not answered the empty query yet.
fn with_unannounced(dialer: usize) -> Mesh {
    let mut mesh = certified(1, &["a", "b"], &Limits::default());
    mesh.nodes[1].engine.announce_features(Features::NONE);
    connect(&mut mesh, dialer, 1 - dialer);
    mesh.run_for(MOMENT);
    mesh
}

/// The queries that have reached the host of `b`, with their streams.
fn queries(mesh: &Mesh) -> Vec<(u64, Query)> {
    let queries = mesh.nodes[1].host.events.iter().filter_map(|event| match event {
        Event::QueryReceived { stream, query, .. } => Some((*stream, query.clone())),
        _ => None,
    });
    queries.collect()
}

fn refuse_first_query(mesh: &mut Mesh, words: &str) {
    let connection = mesh.nodes[1].connection("a").expect("they are connected");
    let (stream, _) = queries(mesh)[0];
    let reply = QueryReply { kind: Some(QueryReplyKind::Refused(words.to_owned())) };
    mesh.act(1, |_, engine, _| engine.reply(connection, stream, &reply));
    mesh.run_for(MOMENT);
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

/// The features of `b`, as `a` knows them.
fn features(mesh: &Mesh) -> Option<Features> {
    mesh.nodes[0].host.events.iter().find_map(|event| match event {
        Event::Connected { budget, .. } => budget.peer_features(),
        _ => None,
    })
}

#[test]
fn a_peer_that_announces_its_features_is_not_asked_for_them() {
    let mut mesh = connected_pair(1);
    mesh.run_for(MOMENT);
    assert_eq!((features(&mesh), queries(&mesh)), (Some(Features::ALL), vec![]));
}

#[test]
fn queries_wait_for_the_features_of_a_peer_that_announces_none() {
    for dialer in [0, 1] {
        let mut mesh = with_unannounced(dialer);
        ask(&mut mesh, 1);
        let [(_, only)] = &queries(&mesh)[..] else { panic!("{:?}", queries(&mesh)) };
        assert_eq!((only.encoded_len(), features(&mesh)), (0, None));
        assert_eq!(mesh.nodes[0].engine.awaited().len(), 1, "`connect` waits for the features");

        refuse_first_query(&mut mesh, WITH_QUERIES);
        assert_eq!(features(&mesh).map(Features::bits), Some(0b1111));
        assert_eq!((queries(&mesh).len(), mesh.nodes[0].engine.awaited().len()), (2, 0));
    }
}

#[test]
fn a_peer_that_would_close_the_connection_for_a_query_is_sent_none() {
    let mut mesh = with_unannounced(0);
    ask(&mut mesh, 1);
    refuse_first_query(&mut mesh, WITHOUT_QUERIES);
    ask(&mut mesh, 2);

    assert_eq!((features(&mesh), queries(&mesh).len()), (Some(Features::NONE), 1));
    let results = results(&mesh, 0);
    assert!(matches!(results[..], [Err(CallError::Refused(_)), Err(CallError::Refused(_))]), "{results:?}");
}

#[test]
fn a_peer_gets_denials_only_if_it_reads_them() {
    let [with, without] = [WITH_QUERIES, WITHOUT_QUERIES].map(|words| {
        let mut mesh = with_unannounced(0);
        refuse_first_query(&mut mesh, words);
        deny_everything(&mut mesh);
        assert_eq!(mesh.nodes[0].downs(), 0);
        (signals(&mesh.nodes[1]).into_iter().map(|(_, _, signal)| signal).collect(), results(&mesh, 1))
    });

    let outcomes =
        |delivery, refusal| vec![Ok(CallOutcome::Delivery(delivery)), Ok(CallOutcome::Spawned(Err(refusal)))];
    assert_eq!(with, (denials(), outcomes(Delivery::Denied, SpawnRefusal::Denied)));
    let substitutes = answers(ReplyError::NoProc, ReplyError::MailboxFull, ExitReason::NoConnection);
    assert_eq!(without, (substitutes, outcomes(Delivery::NoProc, SpawnRefusal::NoFactory)));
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
        out.spawn(1, &spawn).expect("it fits");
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
    answers(ReplyError::Denied, ReplyError::Limited, ExitReason::Denied)
}

fn answers(denied: ReplyError, limited: ReplyError, reason: ExitReason) -> Vec<Signal> {
    vec![
        Signal::Reply { reference: reference(1), result: Err(denied) },
        Signal::Reply { reference: reference(2), result: Err(limited) },
        Signal::Down { reference: reference(3), reason: reason.clone() },
        Signal::LinkExit(reason.clone()),
        Signal::Exit(reason),
    ]
}

#[test]
fn a_peer_has_only_the_features_that_it_announces() {
    let mut mesh = certified(1, &["a", "b"], &Limits::default());
    let some = Features::of(&[Feature::Denials, Feature::FirstUpdate]);
    mesh.nodes[1].engine.announce_features(some);
    connect(&mut mesh, 0, 1);
    ask(&mut mesh, 1);
    assert_eq!((features(&mesh), queries(&mesh)), (Some(some), vec![]));
    assert!(matches!(results(&mesh, 0)[..], [Err(CallError::Refused(_))]));
}

#[test]
fn the_cause_of_a_refusal_reaches_only_a_peer_that_reads_marks() {
    let cause = Mark::Cause("unknown variant".to_owned());
    let refusal = Signal::Reply { reference: reference(1), result: Err(ReplyError::BadRequest) };
    for (features, marks) in [(Features::ALL, vec![cause.clone()]), (Features::NONE, vec![])] {
        let mut mesh = certified(1, &["a", "b"], &Limits::default());
        mesh.nodes[1].engine.announce_features(features);
        connect(&mut mesh, 0, 1);
        let server = pid(&mesh, 0, 1);
        let caller = pid(&mesh, 1, 1);

        mesh.send(1, "a", |out| {
            let request = Signal::Request { reference: Some(reference(1)), body: Bytes::new() };
            out.signal(1, server, request).expect("it fits");
        });
        mesh.run_for(MOMENT);
        mesh.send(0, "b", |out| {
            out.marked_reply(1, caller, refusal.clone(), &cause).expect("it fits");
        });
        mesh.run_for(MOMENT);

        let host = &mesh.nodes[1].host;
        assert_eq!(host.delivered.last().map(|(_, _, signal)| signal), Some(&refusal));
        assert_eq!(host.marks(), marks);
    }
}

#[test]
fn a_trace_context_is_added_only_for_a_peer_that_reads_it() {
    let context = TraceContext::new(1, 2, 1, "").expect("a context");
    let earlier = Features::ALL.without(Feature::TraceContexts);
    for (features, encoding, len) in [(Features::ALL, Encoding::Traced, 29), (earlier, Encoding::Cbor, 1)] {
        let mut mesh = certified(1, &["a", "b"], &Limits::default());
        mesh.nodes[1].engine.announce_features(features);
        connect(&mut mesh, 0, 1);

        let mut body = vec![7];
        mesh.send(0, "b", |out| {
            assert_eq!(out.add_context(&context, Some(Encoding::Cbor), &mut body), Some(encoding));
        });
        assert_eq!(body.len(), len);
    }
}

#[test]
fn small_and_large_requests_keep_their_marks_and_their_order() {
    let mut mesh = connected_pair(1);
    let at = pid(&mesh, 1, 0).incarnation();
    let sent = [(Encoding::Custom, 100_000), (Encoding::Cbor, 1)];
    mesh.send(0, "b", |out| {
        for (encoding, len) in sent {
            out.request_in(Some(encoding), 1, TargetRef::Name("cart"), at, None, vec![0; len].into())
                .expect("it fits");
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
