//! Heartbeats: datagrams that show that a node is alive, and carry probes about other nodes and their replies.
//!
//! They are protobuf, so that later versions can add fields. Any of them may be lost: the next one repeats
//! what matters.

use bytes::{BufMut, Bytes, BytesMut};
use prost::Message;

/// The kind of a datagram with a [`Heartbeat`].
pub(crate) const DATAGRAM_HEARTBEAT: u8 = 1;
/// Maximum number of probes, or of replies, in one heartbeat. With this many it still fits into the smallest
/// datagram.
pub const PROBES_PER_HEARTBEAT_MAX: usize = 48;
/// Maximum number of runs of packets in one heartbeat, for the same reason.
pub(crate) const RUNS_PER_HEARTBEAT_MAX: usize = 48;

/// A sign of life, with digests of the sender's state. Every field may be missing.
#[derive(Clone, PartialEq, Message)]
pub struct Heartbeat {
    /// Digest of the agreed view: members, and pairs of them that are not connected. 0 in probes,
    /// replies and reports of late packets.
    #[prost(fixed64, tag = "1")]
    pub view: u64,
    /// Version of the sender's own global names.
    #[prost(uint64, tag = "2")]
    pub names_version: u64,
    /// Digest of the sender's own global names.
    #[prost(fixed64, tag = "3")]
    pub names_digest: u64,
    /// Incarnations of nodes that the sender suspects. The receiver replies with when it last heard them.
    #[prost(fixed64, repeated, tag = "8")]
    pub probes: Vec<u64>,
    /// Replies to the probes of the receiver.
    #[prost(message, repeated, tag = "9")]
    pub replies: Vec<ProbeReply>,
    /// The runs around packets of the receiver that arrived late.
    #[prost(message, repeated, tag = "10")]
    pub arrived: Vec<PacketRun>,
}

/// Consecutive QUIC packets that have all arrived.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct PacketRun {
    /// The number of the first packet.
    #[prost(uint64, tag = "1")]
    pub start: u64,
    /// The number of the last packet, plus 1.
    #[prost(uint64, tag = "2")]
    pub end: u64,
}

/// The reply to a probe: when a node was last heard.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ProbeReply {
    /// The incarnation of the node.
    #[prost(fixed64, tag = "1")]
    pub incarnation: u64,
    /// Milliseconds since its last packet; missing if the nodes are not connected.
    #[prost(uint64, optional, tag = "2")]
    pub ago_ms: Option<u64>,
}

impl Heartbeat {
    /// Encodes the datagram.
    #[must_use]
    pub fn datagram(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(1 + self.encoded_len());
        out.put_u8(DATAGRAM_HEARTBEAT);
        self.encode(&mut out).expect("the buffer grows");
        out.freeze()
    }

    /// Decodes a heartbeat without the datagram's kind.
    ///
    /// # Errors
    /// If the bytes are not a valid message.
    pub(crate) fn read(heartbeat: &[u8]) -> Result<Self, prost::DecodeError> {
        Self::decode(heartbeat)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn the_bytes_of_a_heartbeat_are_stable() {
        let heartbeat = Heartbeat {
            view: 0x0807_0605_0403_0201,
            names_version: 300,
            names_digest: 5,
            probes: vec![9],
            replies: vec![
                ProbeReply { incarnation: 9, ago_ms: Some(0) },
                ProbeReply { incarnation: 10, ago_ms: None },
            ],
            arrived: vec![PacketRun { start: 3, end: 7 }],
        };
        #[rustfmt::skip]
        let bytes: &[u8] = &[
            1,
            0x09, 1, 2, 3, 4, 5, 6, 7, 8,
            0x10, 0xac, 0x02,
            0x19, 5, 0, 0, 0, 0, 0, 0, 0,
            0x42, 8, 9, 0, 0, 0, 0, 0, 0, 0,
            0x4a, 11, 0x09, 9, 0, 0, 0, 0, 0, 0, 0, 0x10, 0,
            0x4a, 9, 0x09, 10, 0, 0, 0, 0, 0, 0, 0,
            0x52, 4, 0x08, 3, 0x10, 7,
        ];
        assert_eq!(heartbeat.datagram(), bytes);
        assert_eq!(Heartbeat::read(&bytes[1..]), Ok(heartbeat));
        assert_eq!(
            Heartbeat::default().datagram(),
            &[1][..],
            "an idle node without names or peers sends an empty heartbeat"
        );
    }

    #[test]
    fn the_largest_heartbeat_fits_into_the_smallest_datagram() {
        let probes = vec![u64::MAX; PROBES_PER_HEARTBEAT_MAX];
        let heard = ProbeReply { incarnation: u64::MAX, ago_ms: Some(u64::MAX) };
        let full = Heartbeat {
            view: u64::MAX,
            names_version: u64::MAX,
            names_digest: u64::MAX,
            ..Heartbeat::default()
        };
        let asking = Heartbeat { probes, ..full.clone() };
        let answering = Heartbeat { replies: vec![heard; PROBES_PER_HEARTBEAT_MAX], ..full };
        // 1,200 bytes minus QUIC's overhead.
        assert!(asking.datagram().len() < 1_150 && answering.datagram().len() < 1_150);

        let arrived = vec![PacketRun { start: 1 << 62, end: 1 << 62 }; RUNS_PER_HEARTBEAT_MAX];
        assert!(Heartbeat { arrived, ..Heartbeat::default() }.datagram().len() < 1_150);
    }

    proptest! {
        /// Random bytes are hardly ever a heartbeat, so the next test seldom reaches its comparison.
        #[test]
        fn any_heartbeat_round_trips(numbers: [u64; 4], probes: Vec<u64>, ago_ms: Option<u64>) {
            let [view, names_version, names_digest, incarnation] = numbers;
            let replies = vec![ProbeReply { incarnation, ago_ms }];
            let arrived = vec![PacketRun { start: view, end: incarnation }];
            let heartbeat = Heartbeat { view, names_version, names_digest, probes, replies, arrived };
            let datagram = heartbeat.datagram();
            prop_assert_eq!(Heartbeat::read(&datagram[1..]), Ok(heartbeat));
        }

        #[test]
        fn any_bytes_are_a_heartbeat_or_an_error(input in prop::collection::vec(any::<u8>(), 0..200)) {
            if let Ok(heartbeat) = Heartbeat::read(&input) {
                prop_assert_eq!(Heartbeat::read(&heartbeat.datagram()[1..]), Ok(heartbeat));
            }
        }
    }
}
