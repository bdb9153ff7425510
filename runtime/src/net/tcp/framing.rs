//! The bytes on a stream: a preamble in each direction, and then datagrams, each behind its length as a big-endian `u16`.

#![cfg_attr(not(feature = "hostile"), expect(unreachable_pub, reason = "only fuzz targets need these types"))]

use regatta_proto::limits::TCP_DATAGRAM_BYTES_MAX;

/// Tells a node from a program that has dialled the wrong port. The last byte is the version of the framing.
pub(super) const PREAMBLE: &[u8] = b"regatta\x01";
const LENGTH_BYTES: usize = 2;

/// What precedes a datagram of this size.
pub(super) const fn prefix(datagram_bytes: usize) -> [u8; LENGTH_BYTES] {
    (datagram_bytes as u16).to_be_bytes()
}

/// The stream does not follow the format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Malformed;

/// Cuts a stream into datagrams. It holds less than one.
#[derive(Debug, Default)]
pub struct Deframer {
    /// How much of the preamble has arrived.
    greeted_bytes: usize,
    /// The start of the next datagram, with its length.
    partial: Vec<u8>,
}

impl Deframer {
    /// Takes the next bytes of the stream, and calls `deliver` with each datagram that they complete.
    ///
    /// # Errors
    /// The preamble is wrong, or a length is 0 or above [`TCP_DATAGRAM_BYTES_MAX`]. The datagrams before that were delivered.
    pub fn push(&mut self, bytes: &[u8], mut deliver: impl FnMut(&[u8])) -> Result<(), Malformed> {
        let expected = &PREAMBLE[self.greeted_bytes..];
        let (greeting, mut bytes) = bytes.split_at(expected.len().min(bytes.len()));
        if !expected.starts_with(greeting) {
            return Err(Malformed);
        }
        self.greeted_bytes += greeting.len();

        while !self.partial.is_empty() {
            let missing = needed(&self.partial)? - self.partial.len();
            if missing == 0 {
                deliver(&self.partial[LENGTH_BYTES..]);
                self.partial.clear();
            } else if bytes.is_empty() {
                return Ok(());
            } else {
                let (next, rest) = bytes.split_at(missing.min(bytes.len()));
                self.partial.extend_from_slice(next);
                bytes = rest;
            }
        }

        while let Some((frame, rest)) = bytes.split_at_checked(needed(bytes)?) {
            deliver(&frame[LENGTH_BYTES..]);
            bytes = rest;
        }
        self.partial.extend_from_slice(bytes);
        Ok(())
    }
}

/// The size of the frame that begins like this, or that of its length while that is incomplete.
fn needed(start: &[u8]) -> Result<usize, Malformed> {
    match start.first_chunk().copied().map(u16::from_be_bytes) {
        None => Ok(LENGTH_BYTES),
        Some(length @ 1..=TCP_DATAGRAM_BYTES_MAX) => Ok(LENGTH_BYTES + usize::from(length)),
        Some(_) => Err(Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(stream: &[u8], piece_bytes: usize) -> Result<Vec<Vec<u8>>, Malformed> {
        let mut deframer = Deframer::default();
        let mut datagrams = Vec::new();
        for piece in stream.chunks(piece_bytes) {
            deframer.push(piece, |datagram| datagrams.push(datagram.to_vec()))?;
        }
        Ok(datagrams)
    }

    #[test]
    fn datagrams_are_found_wherever_the_stream_is_cut() {
        let stream = b"regatta\x01\0\x01a\0\x05hello\0\x02hi";
        for piece_bytes in 1..=stream.len() {
            assert_eq!(read(stream, piece_bytes), Ok(vec![b"a".to_vec(), b"hello".to_vec(), b"hi".to_vec()]));
        }
    }

    #[test]
    fn other_protocols_and_impossible_lengths_are_refused_at_once() {
        for stream in [&b"G"[..], b"regatta\x02", b"regatta\x01\0\0", b"regatta\x01\x3e\x81"] {
            assert_eq!([read(stream, 1), read(stream, 99)], [Err(Malformed), Err(Malformed)]);
        }
        assert_eq!(read(b"regatta\x01\x3e\x80", 1), Ok(Vec::new()));
    }
}
