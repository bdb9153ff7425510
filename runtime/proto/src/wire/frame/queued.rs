//! Looks at frames that this node has encoded, and moves their bodies to streams of their own.
//!
//! All functions take whole frames, each with its length. They are never called with the bytes of a peer.

use bytes::{Bytes, BytesMut};

use super::content::{BulkKind, Frame, FrameBody};
use super::decode::{is_bulk, read_from};
use super::encode::put_bulk;
use super::kind;
use crate::signal::{Signal, TargetRef};
use crate::wire::codec::LENGTH_BYTES;
use crate::wire::mark::Mark;
use crate::wire::varint;

/// The sender of the first frame.
#[inline]
pub(crate) fn first_sender(frames: &[u8]) -> u64 {
    varint::take(&mut &frames[LENGTH_BYTES + 1..]).expect("every frame has a sender")
}

/// Whether the first frame is the stub of a large body.
#[inline]
pub(crate) fn begins_with_stub(frames: &[u8]) -> bool {
    is_bulk(frames[LENGTH_BYTES])
}

/// Whether the first frame acknowledges a message.
#[inline]
pub(crate) fn begins_with_ack(frames: &[u8]) -> bool {
    frames[LENGTH_BYTES] == kind::ACK
}

/// The number of the body that a stub stands for.
pub(crate) fn number_of(stub: &Bytes) -> u64 {
    let FrameBody::Bulk { bulk, .. } = read(stub).body else { unreachable!("it is a stub") };
    bulk
}

/// The same stub for the body with another number.
pub(crate) fn with_number(stub: &Bytes, number: u64) -> Bytes {
    let Frame { from, body: FrameBody::Bulk { to, len, bulk_kind, .. } } = read(stub) else {
        unreachable!("it is a stub")
    };

    let mut out = BytesMut::with_capacity(stub.len() + STUB_BYTES);
    put_bulk(&mut out, from, to, number, len, bulk_kind);
    out.freeze()
}

/// Splits a message, request or reply into a stub with the number 0, and its body. `None` for other frames.
pub(crate) fn detach_body(frame: &Bytes) -> Option<(Bytes, Bytes)> {
    let Frame { from, body } = read(frame);
    let (to, signal, encoding) = match body {
        FrameBody::Signal { to, signal } => (to, signal, None),
        FrameBody::Marked { to, signal, mark: Mark::Encoding(encoding) } => (to, signal, Some(encoding)),
        _ => return None,
    };

    let (bulk_kind, body) = match (signal, encoding) {
        (Signal::Message(body), _) => (BulkKind::Message, body),
        (Signal::Request { reference, body }, None) => (BulkKind::Request(reference), body),
        (Signal::Request { reference, body }, Some(encoding)) => {
            (BulkKind::MarkedRequest(reference, encoding), body)
        }
        (Signal::Reply { reference, result: Ok(body) }, None) => (BulkKind::Reply(reference), body),
        (Signal::Reply { reference, result: Ok(body) }, Some(encoding)) => {
            (BulkKind::MarkedReply(reference, encoding), body)
        }
        _ => return None,
    };

    let mut stub = BytesMut::with_capacity(frame.len() - body.len() + STUB_BYTES);
    put_bulk(&mut stub, from, to, 0, body.len() as u64, bulk_kind);
    Some((stub.freeze(), body))
}

/// The stub of a batch of `len` bytes.
pub(crate) fn batch_stub(from: u64, len: usize) -> Bytes {
    let mut stub = BytesMut::new();
    put_bulk(&mut stub, from, TargetRef::Serial(0), 0, len as u64, BulkKind::Batch);
    stub.freeze()
}

pub(crate) fn is_batch_stub(stub: &Bytes) -> bool {
    matches!(read(stub).body, FrameBody::Bulk { bulk_kind: BulkKind::Batch, .. })
}

fn read(frame: &Bytes) -> Frame<'_> {
    read_from(frame, LENGTH_BYTES).expect("this node has encoded the frame")
}

/// Room for what a stub has besides the header of its frame.
const STUB_BYTES: usize = 24;
