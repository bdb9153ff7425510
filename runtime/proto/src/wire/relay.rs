//! A datagram between a client and a node, inside a datagram of each connection to their relay.
//!
//! ```text
//! client                     relay                      node
//!   Forward(node) ------------->  Deliver ---------------->
//!   <------------------- Answer   <----------------- Return
//!   <----- Denied, Unreachable    Left ------------------->
//! ```

use bytes::Bytes;
use prost::{Enumeration, Message};

/// The kind of such a datagram.
pub(super) const DATAGRAM_RELAYED: u8 = 3;

/// One hop of a relayed datagram, or the end of its circuit.
#[derive(Clone, PartialEq, Message)]
pub struct Relayed {
    /// Which hop this is.
    #[prost(enumeration = "Hop", tag = "1")]
    pub hop: i32,
    /// The circuit, below 2^28. The client chooses the number on its connection, and the relay on that to the node.
    #[prost(uint32, tag = "2")]
    pub circuit: u32,
    /// The node that a [`Hop::Forward`] is for.
    #[prost(string, tag = "3")]
    pub node: String,
    /// The datagram, or a half of it. Only the client and the node can decrypt it.
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
    /// Which part of the datagram that is.
    #[prost(enumeration = "Part", tag = "5")]
    pub part: i32,
}

impl Relayed {
    /// A hop with a whole datagram, or with none.
    #[must_use]
    pub fn new(hop: Hop, circuit: u32, data: Bytes) -> Self {
        Self { hop: hop.into(), circuit, data, ..Self::default() }
    }

    /// Encodes it as a datagram.
    #[must_use]
    pub fn datagram(&self) -> Bytes {
        let mut out = Vec::with_capacity(1 + self.encoded_len());
        out.push(DATAGRAM_RELAYED);
        self.encode(&mut out).expect("a vector grows");
        out.into()
    }

    /// Its two halves, for a connection whose datagrams are too small for it.
    pub(crate) fn halves(mut self) -> [Self; 2] {
        let data = self.data.split_to(self.data.len() / 2);
        [Self { data, part: Part::First.into(), ..self.clone() }, Self { part: Part::Second.into(), ..self }]
    }
}

/// Who sends a [`Relayed`] to whom.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum Hop {
    /// A kind of a later version.
    Unknown = 0,
    /// From the client to the relay.
    Forward = 1,
    /// From the relay to the node.
    Deliver = 2,
    /// From the node to the relay.
    Return = 3,
    /// From the relay to the client.
    Answer = 4,
    /// To the client: it may not use this relay.
    Denied = 5,
    /// To the client: the relay has no circuit to the node.
    Unreachable = 6,
    /// To the node: the circuit has ended.
    Left = 7,
}

/// A part of a relayed datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
pub enum Part {
    /// All of it.
    Whole = 0,
    /// Its first half.
    First = 1,
    /// Its second half, which follows directly.
    Second = 2,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_relayed_datagram_are_stable() {
        let whole =
            Relayed { node: "b".to_owned(), ..Relayed::new(Hop::Forward, 9, Bytes::from_static(b"xy")) };
        assert_eq!(whole.datagram()[..], [3, 0x08, 1, 0x10, 9, 0x1a, 1, b'b', 0x22, 2, b'x', b'y']);

        let ends = whole.halves().map(|half| half.datagram()[8..].to_vec());
        assert_eq!(ends, [[0x22, 1, b'x', 0x28, 1], [0x22, 1, b'y', 0x28, 2]]);
    }
}
