//! QUIC datagrams: one byte for the kind, followed by the content. Any of them may be lost.
//!
//! ```text
//! 1  heartbeat   protobuf, see `heartbeat`
//! 2  message     a message frame, see `frame`
//! 3  relayed     protobuf, see `relay`
//! ```
//!
//! Unknown kinds are skipped, so that later versions can add some.

use bytes::{Bytes, BytesMut};
use prost::Message as _;
use thiserror::Error;

use super::codec::LENGTH_BYTES;
use super::frame::{self, Frame, FrameBody, FrameError};
use super::heartbeat::{DATAGRAM_HEARTBEAT, Heartbeat};
use super::relay::{DATAGRAM_RELAYED, Relayed};
use crate::limits::{DATAGRAM_BYTES_MAX, TooLarge};
use crate::signal::{Signal, TargetRef};

/// The kind of a datagram with a message.
const DATAGRAM_MESSAGE: u8 = 2;

/// The content of a datagram.
#[derive(Debug, PartialEq)]
pub(crate) enum Datagram<'a> {
    Heartbeat(Heartbeat),
    Message {
        from: u64,
        to: TargetRef<'a>,
        body: Bytes,
    },
    Relayed(Relayed),
    /// A kind that this version does not know.
    Skipped,
}

/// Why a datagram is malformed. The connection ends.
#[derive(Debug, Error)]
pub(crate) enum DatagramError {
    #[error("malformed heartbeat: {0}")]
    Heartbeat(#[from] prost::DecodeError),
    #[error("malformed relayed datagram: {0}")]
    Relayed(prost::DecodeError),
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("a datagram contains a frame that is not a message")]
    NoMessage,
}

/// Encodes a message as a datagram.
///
/// # Errors
/// [`TooLarge`] if it does not fit into the smallest datagram. The limit depends on the length of the name.
pub(crate) fn message(from: u64, to: TargetRef<'_>, body: &[u8]) -> Result<Bytes, TooLarge> {
    let mut out = BytesMut::with_capacity(body.len() + 64);
    frame::put_message(&mut out, from, to, body);
    // A datagram has a length of its own: replace the frame's length with the kind.
    let mut out = out.split_off(LENGTH_BYTES - 1);
    out[0] = DATAGRAM_MESSAGE;
    if out.len() > DATAGRAM_BYTES_MAX {
        let around = out.len() - body.len();
        return Err(TooLarge { len: body.len(), max: DATAGRAM_BYTES_MAX - around });
    }
    Ok(out.freeze())
}

/// Decodes a datagram.
///
/// # Errors
/// [`DatagramError`] if the content does not match the kind.
pub(crate) fn read(datagram: &Bytes) -> Result<Datagram<'_>, DatagramError> {
    match &datagram[..] {
        [DATAGRAM_HEARTBEAT, heartbeat @ ..] => Ok(Datagram::Heartbeat(Heartbeat::read(heartbeat)?)),
        [DATAGRAM_MESSAGE, ..] => {
            let Frame { from, body } = frame::read_from(datagram, 1)?;
            match body {
                FrameBody::Signal { to, signal: Signal::Message(body) } => {
                    Ok(Datagram::Message { from, to, body })
                }
                FrameBody::Skipped => Ok(Datagram::Skipped),
                _ => Err(DatagramError::NoMessage),
            }
        }
        [DATAGRAM_RELAYED, hop @ ..] => {
            Relayed::decode(hop).map(Datagram::Relayed).map_err(DatagramError::Relayed)
        }
        _ => Ok(Datagram::Skipped),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_bytes_of_a_message_are_stable() {
        let to_serial = message(300, TargetRef::Serial(7), b"hi").expect("fits");
        assert_eq!(&to_serial[..], &[2, 1, 0x41, 0x2c, 7, b'h', b'i'][..]);
        let to_name = message(1, TargetRef::Name("ab"), b"").expect("fits");
        assert_eq!(&to_name[..], &[2, 0x41, 1, 2, b'a', b'b'][..]);
        let read = read(&to_name).expect("a datagram");
        assert_eq!(read, Datagram::Message { from: 1, to: TargetRef::Name("ab"), body: Bytes::new() });
    }

    #[test]
    fn a_body_fits_or_the_error_names_the_limit() {
        let name = "n".repeat(200);
        for to in [TargetRef::Serial(u64::from(u32::MAX)), TargetRef::Name(&name)] {
            let TooLarge { len, max } = message(9, to, &[0; 4_000]).expect_err("too large");
            assert_eq!(len, 4_000);
            assert_eq!(message(9, to, &vec![0; max]).expect("fits").len(), DATAGRAM_BYTES_MAX);
            assert!(message(9, to, &vec![0; max + 1]).is_err());
        }
    }

    #[test]
    fn other_frames_are_refused_and_unknown_datagrams_skipped() {
        let mut frame = BytesMut::new();
        frame::put_signal(&mut frame, 1, 2, &Signal::Link);
        frame[LENGTH_BYTES - 1] = DATAGRAM_MESSAGE;
        let datagram = frame.split_off(LENGTH_BYTES - 1).freeze();
        assert!(matches!(read(&datagram), Err(DatagramError::NoMessage)));
        assert_eq!(read(&Bytes::from_static(&[9, 1])).expect("skipped"), Datagram::Skipped);
        let optional_frame = Bytes::from_static(&[DATAGRAM_MESSAGE, 0x9f, 1, 2]);
        assert_eq!(read(&optional_frame).expect("skipped"), Datagram::Skipped);
        assert_eq!(read(&Bytes::new()).expect("skipped"), Datagram::Skipped);
    }

    proptest! {
        #[test]
        fn any_bytes_are_a_datagram_or_an_error(input in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = read(&Bytes::from(input));
        }

        #[test]
        fn a_message_reads_back(
            from in 0_u64..1 << 60,
            to in 0_u64..1 << 60,
            body in prop::collection::vec(any::<u8>(), 0..900),
        ) {
            let datagram = message(from, TargetRef::Serial(to), &body).expect("fits");
            let read = read(&datagram).expect("a datagram");
            prop_assert_eq!(read, Datagram::Message { from, to: TargetRef::Serial(to), body: body.into() });
        }
    }
}
