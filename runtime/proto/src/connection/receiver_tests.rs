//! Order, limits and errors of the receiving half.

use proptest::prelude::*;

use super::*;
use crate::connection::outgoing::Outgoing;
use crate::signal::Signal;

/// The lane and the bodies as `outgoing` would send them.
fn wire(outgoing: &mut Outgoing, lane: usize) -> (Bytes, Vec<(Bytes, Bytes)>) {
    let mut bytes = BytesMut::from(&[STREAM_LANE, lane as u8][..]);
    bytes.unsplit(outgoing.lanes[lane].split());
    let bodies = outgoing.bulk.drain(..).enumerate().map(|(number, body)| {
        let mut preface = vec![STREAM_BULK];
        preface.extend_from_slice(&(number as u64).to_le_bytes());
        preface.extend_from_slice(&(body.len() as u64).to_le_bytes());
        (Bytes::from(preface), body)
    });
    (bytes.freeze(), bodies.collect())
}

fn describe(ready: &Ready<'_>) -> (u64, usize) {
    let (frame, whole) = match ready {
        Ready::Message { from, body, .. } => return (*from, body.len()),
        Ready::Typed { head, body } => return (head.from, body.len()),
        Ready::Frame { frame, body } => (frame, body),
    };
    let Frame { from, body } = frame::read(frame).expect("a frame");
    let len = match (body, whole) {
        (FrameBody::Signal { signal: crate::signal::Signal::Message(body), .. }, None) => body.len(),
        (FrameBody::Bulk { .. }, Some(body)) => body.len(),
        other => panic!("{other:?}"),
    };
    (from, len)
}

#[test]
fn a_large_body_delays_only_its_own_sender() {
    let mut out = Outgoing::new(1 << 20);
    for (from, len) in [(16, 10), (16, 100_000), (16, 11), (32, 12), (16, 200_000), (16, 13)] {
        out.message(from, TargetRef::Serial(1), &vec![0; len]).expect("fits");
    }
    let (lane, bodies) = wire(&mut out, 0);
    let mut receiver = Receiver::new(1 << 20, 1 << 22, BodyBuffers::default());
    let mut seen = Vec::new();
    let mut ready = |r: Ready<'_>| {
        seen.push(describe(&r));
        Ok(())
    };
    receiver.chunk(&mut Stream::default(), lane, &mut ready).expect("valid");
    // The second body arrives first: nothing of sender 16 may pass yet.
    for (preface, body) in bodies.into_iter().rev() {
        let mut stream = Stream::default();
        receiver.chunk(&mut stream, preface, &mut ready).expect("valid");
        receiver.chunk(&mut stream, body, &mut ready).expect("valid");
        receiver.end(stream, &mut ready).expect("valid");
    }
    assert_eq!(seen, [(16, 10), (32, 12), (16, 100_000), (16, 11), (16, 200_000), (16, 13)]);
    assert_eq!(receiver.held_bytes, 0);
}

#[test]
fn a_body_that_arrives_before_its_stub_waits() {
    let mut out = Outgoing::new(1 << 20);
    out.message(3, TargetRef::Serial(1), &vec![7; 100_000]).expect("fits");
    let (lane, bodies) = wire(&mut out, 3);
    let mut receiver = Receiver::new(1 << 20, 1 << 22, BodyBuffers::default());
    let mut seen = Vec::new();
    let mut ready = |r: Ready<'_>| {
        seen.push(describe(&r));
        Ok(())
    };
    let mut stream = Stream::default();
    for part in [bodies[0].0.slice(..5), bodies[0].0.slice(5..), bodies[0].1.clone()] {
        receiver.chunk(&mut stream, part, &mut ready).expect("valid");
    }
    receiver.end(stream, &mut ready).expect("valid");
    receiver.chunk(&mut Stream::default(), lane, &mut ready).expect("valid");
    assert_eq!(seen, [(3, 100_000)]);
}

#[test]
fn held_bytes_are_limited_before_they_are_allocated() {
    let mut receiver = Receiver::new(1 << 20, 1 << 20, BodyBuffers::default());
    let mut none = |_: Ready<'_>| Ok(());
    let preface = |len: u64| {
        let mut bytes = vec![STREAM_BULK];
        bytes.extend_from_slice(&1u64.to_le_bytes());
        bytes.extend_from_slice(&len.to_le_bytes());
        Bytes::from(bytes)
    };
    let huge = receiver.chunk(&mut Stream::default(), preface(4 << 30), &mut none);
    assert_eq!(huge, Err(ReceiveError::Message { len: 4 << 30, max: 1 << 20 }));
    assert!(receiver.chunk(&mut Stream::default(), preface(1 << 20), &mut none).is_ok());
    let more = receiver.chunk(&mut Stream::default(), preface(1), &mut none);
    assert_eq!(more, Err(ReceiveError::Held { max: 1 << 20 }));
    assert!(more.unwrap_err().is_limit());
    // The start of a 512 KiB frame, on several streams.
    let mut receiver = Receiver::new(1 << 20, 1 << 20, BodyBuffers::default());
    let start = Bytes::from_static(&[STREAM_UNORDERED, 0, 0, 8, 0, 1]);
    let mut streams = [(); 3].map(|()| Stream::default());
    let results = streams.each_mut().map(|stream| receiver.chunk(stream, start.clone(), &mut none));
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 1, "{results:?}");
    assert_eq!(results[2], Err(ReceiveError::Held { max: 1 << 20 }));
}

/// The lanes of a connection, each received in order but in pieces, and at its own pace.
struct Lanes {
    receiver: Receiver,
    streams: Vec<Stream>,
    waiting: Vec<BytesMut>,
    seen: Vec<(u64, u64)>,
}

impl Lanes {
    fn new() -> Self {
        let preface = |lane: usize| BytesMut::from(&[STREAM_LANE, lane as u8][..]);
        Self {
            receiver: Receiver::new(1 << 20, 1 << 22, BodyBuffers::default()),
            streams: (0..LANES).map(|_| Stream::default()).collect(),
            waiting: (0..LANES).map(preface).collect(),
            seen: Vec::new(),
        }
    }

    fn sent(&mut self, out: &mut Outgoing) {
        for (waiting, sent) in self.waiting.iter_mut().zip(&mut out.lanes) {
            waiting.extend_from_slice(&sent.split());
        }
    }

    /// Receives up to `bytes` bytes of a lane.
    fn arrive(&mut self, lane: usize, bytes: usize) {
        let Self { receiver, streams, waiting, seen } = self;
        let mut ready = |ready: Ready<'_>| {
            let Ready::Message { from, body, .. } = ready else {
                let Ready::Frame { frame, .. } = ready else { unreachable!() };
                let Frame { from, body: FrameBody::Signal { signal: Signal::Message(body), .. } } =
                    frame::read(&frame).expect("a frame")
                else {
                    panic!("only messages were sent")
                };
                seen.push((from, u64::from_le_bytes(body[..].try_into().expect("8 bytes"))));
                return Ok(());
            };
            seen.push((from, u64::from_le_bytes(body[..].try_into().expect("8 bytes"))));
            Ok(())
        };
        if receiver.is_at_fence(&streams[lane]) {
            return;
        }
        let bytes = bytes.min(waiting[lane].len());
        let chunk = waiting[lane].split_to(bytes).freeze();
        receiver.chunk(&mut streams[lane], chunk, &mut ready).expect("valid");
        while receiver.all_fences_reached() {
            for stream in streams.iter_mut() {
                receiver.resume_lane(stream, &mut ready).expect("valid");
            }
        }
    }
}

proptest! {
    #[test]
    fn a_senders_order_survives_any_lane_changes(
        acts in prop::collection::vec((0u8..10, 0u64..40, 1usize..200), 1..400),
    ) {
        let (mut out, mut lanes, mut sent) = (Outgoing::new(1 << 20), Lanes::new(), [0_u64; 40]);
        let mut spread = [LANES, 4, 1, 2, 8].into_iter().cycle();
        for (act, sender, bytes) in acts {
            match act {
                0 => {
                    out.lanes.iter_mut().for_each(frame::put_fence);
                    out.set_lanes(spread.next().expect("cycle"));
                    lanes.sent(&mut out);
                }
                1..=5 => {
                    let number = &mut sent[sender as usize];
                    out.message(sender, TargetRef::Serial(1), &number.to_le_bytes()).expect("fits");
                    *number += 1;
                    lanes.sent(&mut out);
                }
                _ => lanes.arrive(sender as usize % LANES, bytes),
            }
        }
        // Each round takes every lane at least to its next fence.
        for _ in 0..400 {
            (0..LANES).for_each(|lane| lanes.arrive(lane, usize::MAX));
        }
        prop_assert!(lanes.waiting.iter().all(BytesMut::is_empty), "held forever");
        let mut next = [0_u64; 40];
        for (sender, number) in &lanes.seen {
            prop_assert_eq!(*number, next[*sender as usize], "sender {}", sender);
            next[*sender as usize] += 1;
        }
        prop_assert_eq!(next, sent);
    }
}

#[test]
fn a_truncated_or_unknown_stream_is_an_error() {
    let mut receiver = Receiver::new(1 << 20, 1 << 20, BodyBuffers::default());
    let mut none = |_: Ready<'_>| Ok(());
    let mut push = |bytes: &'static [u8]| {
        let mut stream = Stream::default();
        receiver.chunk(&mut stream, Bytes::from_static(bytes), &mut none)?;
        receiver.end(stream, &mut none)
    };
    assert_eq!(push(&[9]), Err(ReceiveError::Kind(9)));
    assert_eq!(push(&[STREAM_LANE, 99]), Err(ReceiveError::Lane(99)));
    assert_eq!(push(&[STREAM_LANE, 0, 5, 0, 0]), Err(ReceiveError::Cut));
    assert_eq!(push(&[STREAM_LANE, 0]), Err(ReceiveError::Lane(0)), "opened a second time");
    assert_eq!(push(&[STREAM_BULK, 1]), Err(ReceiveError::Cut));
    assert_eq!(push(&[STREAM_UNORDERED, 5, 0, 0]), Err(ReceiveError::Cut));
    let link = &[STREAM_UNORDERED, 3, 0, 0, 0, 3, 1, 1];
    assert_eq!(push(link), Err(ReceiveError::Order(3)), "links are always ordered");
}
