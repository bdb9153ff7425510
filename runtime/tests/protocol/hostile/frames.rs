//! Frames and streams, written by hand from `docs/contributing/WIRE.md`.

use quinn_proto::{Dir, StreamId};
use regatta_proto::engine::RawConnection;

pub(super) const MESSAGE: u8 = 1;
pub(super) const BULK: u8 = 2;
pub(super) const LINK: u8 = 3;
pub(super) const UNLINK: u8 = 4;
pub(super) const UNLINK_ACK: u8 = 5;
pub(super) const MONITOR: u8 = 6;
pub(super) const DEMONITOR: u8 = 7;
pub(super) const LINK_EXIT: u8 = 8;
pub(super) const EXIT: u8 = 9;
pub(super) const DOWN: u8 = 10;
pub(super) const SPAWN: u8 = 11;
pub(super) const SPAWN_REPLY: u8 = 12;
pub(super) const REQUEST: u8 = 13;
pub(super) const REPLY: u8 = 14;
pub(super) const ACK_REQUEST: u8 = 15;
pub(super) const ACK: u8 = 16;
pub(super) const TRACE_MARK: u8 = 0x92;
/// Added to a kind: the target is a name.
pub(super) const NAMED: u8 = 0x40;
/// Added to that: the name is a group.
pub(super) const GROUP: u8 = 0x20;
/// The first byte of a datagram with a message.
pub(super) const DATAGRAM_MESSAGE: u8 = 2;
/// An unknown kind that the receiver skips.
pub(super) const PADDING: u8 = 0x9f;

/// A frame that starts with numbers: the sender, the target, and those of its kind.
pub(super) fn frame(kind: u8, numbers: &[u64], rest: &[u8]) -> Vec<u8> {
    let len = 1 + 8 * numbers.len() + rest.len();
    let mut frame = Vec::with_capacity(4 + len);
    frame.extend_from_slice(&(len as u32).to_le_bytes());
    frame.push(kind);
    for number in numbers {
        frame.extend_from_slice(&(number | 3 << 62).to_be_bytes());
    }
    frame.extend_from_slice(rest);
    frame
}

/// Opens the stream of a large body, and sends only its number and length.
pub(super) fn begin_body(raw: &mut RawConnection<'_>, number: u64, len: u64) -> StreamId {
    let stream = raw.quic().streams().open(Dir::Uni).expect("a stream is free");
    let preface = [&[2][..], &number.to_le_bytes(), &len.to_le_bytes()].concat();
    raw.quic().send_stream(stream).write(&preface).expect("the window is open");
    stream
}

/// A frame of the control stream or of a query.
pub(super) fn with_length(message: &impl prost::Message) -> Vec<u8> {
    [(message.encoded_len() as u32).to_le_bytes().to_vec(), message.encode_to_vec()].concat()
}
