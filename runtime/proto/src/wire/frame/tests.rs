//! Golden vectors, round trips, and arbitrary input.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;

use super::kind::{self, OPTIONAL};
use super::*;
use crate::id::{Incarnation, Name, Pid, Reference};
use crate::reason::ExitReason;
use crate::signal::{Delivery, ReplyError, Signal, TargetRef};
use crate::spawn::{ChildStart, SpawnRefusal, SpawnRequest};
use crate::wire::mark::{CAUSE_BYTES_MAX, Encoding, Mark};

fn whole(out: BytesMut) -> Bytes {
    let frame = out.freeze();
    assert_eq!(u32::from_le_bytes(frame[..4].try_into().unwrap()) as usize, frame.len() - 4);
    frame.slice(4..)
}

#[test]
fn the_bytes_of_a_group_message_are_stable() {
    let mut out = BytesMut::new();
    put_message(&mut out, 5, TargetRef::Group("g"), b"hi");
    let frame = whole(out);
    assert_eq!(&frame[..], [0x61, 5, 1, b'g', b'h', b'i']);
    let signal = Signal::Message(Bytes::from_static(b"hi"));
    let body = FrameBody::Signal { to: TargetRef::Group("g"), signal };
    assert_eq!(read(&frame), Ok(Frame { from: 5, body }));
    // Only messages can be sent to a group, and a group has a name.
    assert_eq!(read(&Bytes::from_static(&[0x63, 5, 1, b'g'])), Err(FrameError::Unknown(0x63)));
    assert_eq!(read(&Bytes::from_static(&[0x21, 5, 1, b'g'])), Err(FrameError::Unknown(0x21)));
}

#[test]
fn the_fast_path_reads_requests_and_replies_as_the_full_decoder_does() {
    let alphabet = [0, 1, 2, 9, b'a'];
    let mut tails = vec![Vec::new()];
    for len in 0..5 {
        let longest = tails.iter().filter(|tail: &&Vec<u8>| tail.len() == len);
        let longer: Vec<_> =
            longest.flat_map(|tail| alphabet.map(|byte| [&tail[..], &[byte]].concat())).collect();
        tails.extend(longer);
    }

    let mut kinds = std::collections::BTreeSet::new();
    for (kind, tail) in (0..=u8::MAX).flat_map(|kind| tails.iter().map(move |tail| (kind, tail))) {
        let frame = Bytes::from([&[kind, 5], &tail[..]].concat());
        let Some((head, start)) = read_typed(&frame) else { continue };
        let signal = head.with(frame.slice(start..));
        let body = match head.encoding {
            Some(encoding) => FrameBody::Marked { to: head.to, signal, mark: Mark::Encoding(encoding) },
            None => FrameBody::Signal { to: head.to, signal },
        };
        assert_eq!(read(&frame), Ok(Frame { from: head.from, body }));
        kinds.insert(kind);
    }
    assert_eq!(kinds.len(), 5, "a reply, and requests with and without a mark and a name");
}

fn signals() -> Vec<Signal> {
    let reference = Reference::from_raw(70_000);
    vec![
        Signal::Message(Bytes::from_static(b"hello")),
        Signal::Link,
        Signal::Unlink { id: 9 },
        Signal::UnlinkAck { id: 9 },
        Signal::TraceMark { trace: 1 << 60, number: 7 },
        Signal::Monitor { reference },
        Signal::Demonitor { reference },
        Signal::LinkExit(ExitReason::Panic("index out of bounds".into())),
        Signal::Exit(ExitReason::custom(b"\x00\xff")),
        Signal::Down { reference, reason: ExitReason::NoConnection },
        Signal::Request { reference: Some(reference), body: Bytes::from_static(b"hello") },
        Signal::Request { reference: None, body: Bytes::from_static(b"hello") },
        Signal::Reply { reference, result: Ok(Bytes::from_static(b"hello")) },
        Signal::Reply { reference, result: Err(ReplyError::NoReply) },
        Signal::Reply { reference, result: Err(ReplyError::NoServer) },
        Signal::Reply { reference, result: Err(ReplyError::MailboxFull) },
        Signal::Reply { reference, result: Err(ReplyError::BadRequest) },
        Signal::Reply { reference, result: Err(ReplyError::BadReply) },
        Signal::Reply { reference, result: Err(ReplyError::NoProc) },
    ]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|b| format!("{b:02x}")).collect()
}

/// Golden vectors. A change here is a change of the protocol.
#[test]
fn the_bytes_of_every_signal_are_stable() {
    let expected = [
        "090000000105412c68656c6c6f",
        "040000000305412c",
        "050000000405412c09",
        "050000000505412c09",
        "0d0000009205412cd00000000000000007",
        "080000000605412c80011170",
        "080000000705412c80011170",
        "1a0000000805412c051300696e646578206f7574206f6620626f756e6473",
        "090000000905412c06020000ff",
        "0b0000000a05412c80011170030000",
        "0d0000000d05412c8001117068656c6c6f",
        "0a0000000d05412c0068656c6c6f",
        "0e0000000e05412c800111700068656c6c6f",
        "090000000e05412c8001117001",
        "090000000e05412c8001117002",
        "090000000e05412c8001117003",
        "090000000e05412c8001117004",
        "090000000e05412c8001117005",
        "090000000e05412c8001117006",
    ];
    assert_eq!(signals().len(), expected.len());
    for (signal, expected) in signals().iter().zip(expected) {
        let mut out = BytesMut::new();
        put_signal(&mut out, 5, 300, signal);
        assert_eq!(hex(&out), expected, "{signal:?}");
    }
    let mut out = BytesMut::new();
    put_message(&mut out, 0, TargetRef::Name("greeter"), b"hi");
    assert_eq!(hex(&out), "0c000000410007677265657465726869");
    let mut out = BytesMut::new();
    put_bulk(&mut out, 5, TargetRef::Serial(300), 2, 1 << 20, BulkKind::Message);
    assert_eq!(hex(&out), "090000000205412c0280100000");
    let mut out = BytesMut::new();
    put_bulk(&mut out, 5, TargetRef::Serial(300), 2, 1 << 20, BulkKind::Request(None));
    assert_eq!(hex(&out), "0b0000000205412c02801000000100");
    let mut out = BytesMut::new();
    put_fence(&mut out);
    assert_eq!(hex(&out), "03000000110000");
}

/// Golden vectors too.
#[test]
fn the_bytes_of_marked_requests_and_replies_are_stable() {
    let reference = Reference::from_raw(7);
    let to = TargetRef::Serial(6);
    let body = Bytes::from_static(b"hi");
    let check = |put: &dyn Fn(&mut BytesMut), expected: &str, signal, mark| {
        let mut out = BytesMut::new();
        put(&mut out);
        assert_eq!(hex(&out), expected);
        assert_eq!(read(&whole(out)), Ok(Frame { from: 5, body: FrameBody::Marked { to, signal, mark } }));
    };

    check(
        &|out| put_request(out, 5, to, Some(reference), Some(Encoding::Cbor), &body),
        "0700000013050607016869",
        Signal::Request { reference: Some(reference), body: body.clone() },
        Mark::Encoding(Encoding::Cbor),
    );
    check(
        &|out| put_reply(out, 5, 6, reference, Some(Encoding::Custom), &body),
        "080000000e05060709026869",
        Signal::Reply { reference, result: Ok(body.clone()) },
        Mark::Encoding(Encoding::Custom),
    );
    check(
        &|out| put_refusal(out, 5, 6, reference, "hi"),
        "070000000e0506070a6869",
        Signal::Reply { reference, result: Err(ReplyError::BadRequest) },
        Mark::Cause("hi".to_owned()),
    );
    let mut out = BytesMut::new();
    put_bulk(&mut out, 5, to, 2, 1 << 20, BulkKind::MarkedRequest(Some(reference), Encoding::Cbor));
    assert_eq!(hex(&out), "0b0000000205060280100000030701");
}

#[test]
fn an_unknown_encoding_is_an_error_and_a_long_cause_is_cut() {
    assert_eq!(read(&Bytes::from_static(&[kind::MARKED_REQUEST, 5, 6, 7, 4])), Err(FrameError::Encoding(4)));

    let long = Bytes::from([&[kind::REPLY, 5, 6, 7, 10][..], &[b'x'; 1_000]].concat());
    let Ok(Frame { body: FrameBody::Marked { mark, .. }, .. }) = read(&long) else { panic!("no refusal") };
    assert_eq!(mark, Mark::Cause("x".repeat(CAUSE_BYTES_MAX)));
}

#[test]
fn a_fence_is_empty_and_required() {
    let mut out = BytesMut::new();
    put_fence(&mut out);
    assert!(is_fence(&whole(out)));
    assert!(is_fence(&[OPTIONAL | kind::FENCE, 0, 0]));
    for wrong in [&[kind::FENCE, 1, 0][..], &[kind::FENCE, 0, 0, 0], &[OPTIONAL | kind::FENCE, 0, 7]] {
        assert!(!is_fence(wrong), "{wrong:?}");
        assert_eq!(read(&Bytes::copy_from_slice(wrong)), Err(FrameError::Fence), "{wrong:?}");
    }
}

#[test]
fn the_stub_of_a_large_body_names_its_kind() {
    let reference = Reference::from_raw(70_000);
    for bulk_kind in [
        BulkKind::Message,
        BulkKind::Batch,
        BulkKind::Request(None),
        BulkKind::Request(Some(reference)),
        BulkKind::Reply(reference),
        BulkKind::MarkedRequest(None, Encoding::Cbor),
        BulkKind::MarkedReply(reference, Encoding::Custom),
    ] {
        let mut out = BytesMut::new();
        put_bulk(&mut out, 5, TargetRef::Serial(300), 2, 1 << 20, bulk_kind);
        let body = FrameBody::Bulk { to: TargetRef::Serial(300), bulk: 2, len: 1 << 20, bulk_kind };
        assert_eq!(read(&whole(out)), Ok(Frame { from: 5, body }));
    }
    let unknown = Bytes::from_static(&[kind::BULK, 0, 1, 0, 1, 6, 0]);
    assert_eq!(read(&unknown), Err(FrameError::BulkKind(6)));
}

#[test]
fn the_bytes_of_an_acknowledgement_request_are_stable() {
    let mut out = BytesMut::new();
    put_ack_request(&mut out, 5, 300);
    assert_eq!(hex(&out), "050000000f0500412c");
    let mut out = BytesMut::new();
    put_ack(&mut out, 300, Delivery::MailboxFull);
    assert_eq!(hex(&out), "06000000100000412c02");
}

#[test]
fn acknowledgement_requests_and_replies_round_trip() {
    let mut out = BytesMut::new();
    put_ack_request(&mut out, 5, 77);
    assert_eq!(read(&whole(out)), Ok(Frame { from: 5, body: FrameBody::AckRequest { call: 77 } }));
    for delivery in [Delivery::Delivered, Delivery::NoProc, Delivery::MailboxFull] {
        let mut out = BytesMut::new();
        put_ack(&mut out, 77, delivery);
        assert_eq!(read(&whole(out)), Ok(Frame { from: 0, body: FrameBody::Ack { call: 77, delivery } }));
    }
    let unknown = Bytes::from_static(&[kind::ACK, 0, 0, 1, 4]);
    assert_eq!(read(&unknown), Err(FrameError::Status(4)));
}

#[test]
fn every_signal_round_trips() {
    for signal in signals() {
        let mut out = BytesMut::new();
        put_signal(&mut out, 5, 300, &signal);
        let frame = whole(out);
        let read = read(&frame).expect("a frame");
        assert_eq!(read, Frame { from: 5, body: FrameBody::Signal { to: TargetRef::Serial(300), signal } });
    }
}

#[test]
fn a_spawn_and_its_replies_round_trip() {
    let request = SpawnRequest {
        bound: false,
        call: 77,
        factory: Name::new("counter").unwrap(),
        register: Some(Name::new("svc/counter").unwrap()),
        link: true,
        monitor: Some(Reference::from_raw(3)),
        deadline: Duration::from_millis(1500),
        args: Bytes::from_static(b"from 10"),
    };
    let mut out = BytesMut::new();
    put_spawn(&mut out, 6, &request, None);
    assert_eq!(read(&whole(out)).expect("a frame").body, FrameBody::Spawn { request, start: None });

    for result in [
        Ok(()),
        Err(SpawnRefusal::NoFactory),
        Err(SpawnRefusal::Limited),
        Err(SpawnRefusal::Denied),
        Err(SpawnRefusal::BadArgs("no number".into())),
        Err(SpawnRefusal::Panicked("oh".into())),
        Err(SpawnRefusal::NameTaken),
    ] {
        let mut out = BytesMut::new();
        put_spawn_reply(&mut out, 8, 77, &result);
        let frame = whole(out);
        assert_eq!(read(&frame), Ok(Frame { from: 8, body: FrameBody::SpawnReply { call: 77, result } }));
    }
}

#[test]
fn the_bytes_of_a_childs_spawn_and_of_the_notice_of_leaving_are_stable() {
    let request = SpawnRequest {
        call: 7,
        factory: Name::new("f").unwrap(),
        register: None,
        link: true,
        bound: false,
        monitor: None,
        deadline: Duration::from_millis(50),
        args: Bytes::from_static(b"x"),
    };
    let start = ChildStart::new(Reference::from_raw(3), vec![Pid::new(Incarnation::from_raw(0x0102), 9)]);
    let mut out = BytesMut::new();
    put_spawn(&mut out, 6, &request, Some(&start));
    let frame = whole(out);
    assert_eq!(&frame[..], [20, 6, 0, 3, 1, 2, 1, 0, 0, 0, 0, 0, 0, 9, 7, 17, 50, 1, b'f', b'x']);
    assert_eq!(read(&frame), Ok(Frame { from: 6, body: FrameBody::Spawn { request, start: Some(start) } }));
    assert_eq!(read(&frame.slice(..9)), Err(FrameError::Short("predecessors")));

    let mut out = BytesMut::new();
    put_leaving(&mut out, 6);
    let frame = whole(out);
    assert_eq!(&frame[..], [21, 6, 0]);
    assert_eq!(read(&frame), Ok(Frame { from: 6, body: FrameBody::Leaving }));
}

#[test]
fn an_unknown_kind_closes_the_connection_unless_it_is_optional() {
    assert_eq!(read(&Bytes::from_static(&[0x3f, 0, 0])), Err(FrameError::Unknown(0x3f)));
    let optional = Bytes::from_static(&[0xbf, 0, 0, 1, 2, 3]);
    assert_eq!(read(&optional), Ok(Frame { from: 0, body: FrameBody::Skipped }));
}

#[test]
fn a_truncated_frame_is_an_error_or_a_shorter_body() {
    for signal in signals() {
        let mut out = BytesMut::new();
        put_signal(&mut out, 5, 300, &signal);
        let frame = whole(out);
        for len in 0..frame.len() {
            let cut = frame.slice(..len);
            let shorter = |read: &Signal| match (read, &signal) {
                (Signal::Message(_), Signal::Message(_)) => true,
                (Signal::Request { reference: a, .. }, Signal::Request { reference: b, .. }) => a == b,
                (Signal::Reply { reference: a, result: Ok(_) }, Signal::Reply { reference: b, .. }) => a == b,
                _ => false,
            };
            match read(&cut) {
                Ok(Frame { body: FrameBody::Signal { signal, .. }, .. }) if shorter(&signal) => {}
                result => assert!(result.is_err(), "{signal:?} cut to {len} gave {result:?}"),
            }
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic_the_reader(bytes in prop::collection::vec(any::<u8>(), 0..300)) {
        let _ = read(&Bytes::from(bytes));
    }

    #[test]
    fn the_message_fast_path_accepts_exactly_the_message_frames(
        kind in any::<u8>(),
        rest in prop::collection::vec(any::<u8>(), 0..40),
        // Valid names of all lengths, also truncated.
        name in "[a-z/\u{e4}]{0,20}",
        cut in 0usize..80,
    ) {
        let mut named = BytesMut::new();
        put_message(&mut named, 7, TargetRef::Name(&name), &rest);
        let mut group = BytesMut::new();
        put_message(&mut group, u64::from(kind) << 40, TargetRef::Group(&name), &rest);
        let mut serial = BytesMut::new();
        put_message(&mut serial, 300, TargetRef::Serial(u64::from(kind) << 20), &rest);
        let random = Bytes::from([&[kind][..], &rest].concat());
        for frame in [random, whole(named), whole(group), whole(serial)] {
            for frame in [frame.slice(..frame.len().min(cut)), frame] {
                let as_message = read_message(&frame).map(|(from, to, start)| {
                    (from, to, frame.slice(start..))
                });
                let as_any = match read(&frame) {
                    Ok(Frame { from, body: FrameBody::Signal { to, signal: Signal::Message(body) } }) => {
                        Some((from, to, body))
                    }
                    _ => None,
                };
                prop_assert_eq!(as_message, as_any);
            }
        }
    }

    #[test]
    fn every_frame_that_is_read_encodes_to_the_same_meaning(bytes in prop::collection::vec(any::<u8>(), 0..64)) {
        let bytes = Bytes::from(bytes);
        if let Ok(Frame { from, body: FrameBody::Signal { to: TargetRef::Serial(to), signal } }) = read(&bytes) {
            let mut out = BytesMut::new();
            put_signal(&mut out, from, to, &signal);
            let again = whole(out);
            prop_assert_eq!(read(&again), Ok(Frame { from, body: FrameBody::Signal { to: TargetRef::Serial(to), signal } }));
        }
    }
}
