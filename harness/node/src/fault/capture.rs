//! The last datagrams that a node sent, kept for a report, and the older ones that are needed to decrypt them.
//!
//! A reader such as Wireshark needs a connection's handshake to find its keys, and its first packets to learn its further
//! connection ids. It also has to follow the packet numbers: a packet may carry only the last byte of its number, which is
//! completed from the highest number so far (RFC 9000, section 17.1). So when datagrams become too old, a thin trail of them
//! stays.
//!
//! The trail has up to 16 MiB, which lasts for at most about 1.5 GB of traffic. After that, a reader cannot decrypt the
//! latest datagrams. The comment of the pcapng file says how many datagrams were left out.

use std::collections::{HashMap, VecDeque};
use std::net::SocketAddr;

use regatta_os::NodeIndex;
use regatta_os::sockets::TcpHeader;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::network::Key;

/// A datagram that a node sent.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Captured {
    /// When it was sent, in nanoseconds since the run's start.
    pub at_ns: u64,
    /// The sender.
    pub from: SocketAddr,
    /// The receiver.
    pub to: SocketAddr,
    /// Its bytes.
    #[serde(serialize_with = "to_hex", deserialize_with = "from_hex")]
    pub data: Box<[u8]>,
    /// The fault that dropped it.
    pub dropped: Option<Key>,
    /// Set if a socket of the service has sent it, and not the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServicePacket>,
    /// Its real headers from that of IP on, if the switch has seen it.
    #[serde(skip)]
    pub headers: Option<Box<[u8]>>,
}

/// What is known of the packets of a service's own sockets.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct ServicePacket {
    /// The sender's node.
    pub from_host: NodeIndex,
    /// The receiver's node.
    pub to_host: NodeIndex,
    /// `None` for UDP.
    pub tcp: Option<TcpHeader>,
    /// When it reaches the other host, unless it is dropped.
    pub arrives_ns: Option<u64>,
}

/// Two hexadecimal digits for each byte.
pub fn hex(data: &[u8]) -> String {
    let mut text = String::with_capacity(2 * data.len());
    for byte in data {
        text.push(char::from(HEX_DIGITS[usize::from(byte >> 4)]));
        text.push(char::from(HEX_DIGITS[usize::from(byte & 15)]));
    }
    text
}

fn to_hex<S: Serializer>(data: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&hex(data))
}

fn from_hex<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<[u8]>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let byte = |at| u8::from_str_radix(text.get(at..at + 2).unwrap_or_default(), 16);
    (0..text.len()).step_by(2).map(byte).collect::<Result<_, _>>().map_err(serde::de::Error::custom)
}

/// A bounded store, which drops the oldest datagrams.
#[derive(Debug)]
pub struct Capture {
    kept: VecDeque<Captured>,
    trail: Trail,
    bytes: usize,
    bytes_max: usize,
    /// How many datagrams it has dropped.
    forgotten: u64,
}

impl Capture {
    /// A store for about `bytes_max` bytes of the last datagrams, and twice as many of older ones.
    pub fn new(bytes_max: usize) -> Self {
        Self { kept: VecDeque::new(), trail: Trail::default(), bytes: 0, bytes_max, forgotten: 0 }
    }

    /// Keeps a datagram that is sent now, with the fault that drops it.
    pub fn keep(&mut self, at_ns: u64, from: SocketAddr, to: SocketAddr, data: &[u8], dropped: Option<Key>) {
        self.push(Captured { at_ns, from, to, data: data.into(), dropped, service: None, headers: None });
    }

    /// Adds a packet, and drops the oldest ones beyond the bound.
    pub fn push(&mut self, packet: Captured) {
        self.bytes += packet.data.len() + OVERHEAD_BYTES;
        self.kept.push_back(packet);
        while self.bytes > self.bytes_max
            && let Some(oldest) = self.kept.pop_front()
        {
            self.bytes -= oldest.data.len() + OVERHEAD_BYTES;
            if !self.trail.offer(oldest, 2 * self.bytes_max) {
                self.forgotten += 1;
            }
        }
    }

    /// Takes the datagrams, oldest first. Returns them and the number of older ones that were dropped.
    pub fn take(&mut self) -> (Vec<Captured>, u64) {
        self.bytes = 0;
        let mut all = std::mem::take(&mut self.trail).kept;
        all.extend(std::mem::take(&mut self.kept));
        (all, std::mem::take(&mut self.forgotten))
    }
}

/// The old datagrams that stay.
#[derive(Debug, Default)]
struct Trail {
    kept: Vec<Captured>,
    bytes: usize,
    /// How many datagrams each flow has offered. Each has one in `kept`, which bounds this too.
    offered: HashMap<Flow, u64>,
}

/// One direction of a connection: its sender, its receiver, and the start of its destination connection id.
type Flow = (SocketAddr, SocketAddr, Option<[u8; 4]>);

impl Trail {
    /// Keeps a datagram if a reader needs it and there is room. Returns whether it is kept.
    fn offer(&mut self, datagram: Captured, bytes_max: usize) -> bool {
        if self.bytes >= bytes_max || datagram.service.is_some() {
            return false;
        }

        let is_handshake = datagram.data.first().is_some_and(|first| first & LONG_HEADER != 0);
        let is_needed = is_handshake || {
            let id = datagram.data.get(1..).and_then(|rest| rest.first_chunk().copied());
            let offered = self.offered.entry((datagram.from, datagram.to, id)).or_default();
            *offered += 1;
            *offered <= TRAIL_FIRST || offered.is_multiple_of(TRAIL_EVERY)
        };
        if is_needed {
            self.bytes += datagram.data.len() + OVERHEAD_BYTES;
            self.kept.push(datagram);
        }
        is_needed
    }
}

/// About the memory of an entry beside its data.
const OVERHEAD_BYTES: usize = 96;
/// The bit of the first byte that marks the packets of a handshake.
const LONG_HEADER: u8 = 0x80;
/// How many of the first datagrams of a flow stay.
const TRAIL_FIRST: u64 = 4;
/// Of the others, one in so many stays. A reader completes a packet number that is up to 128 ahead.
const TRAIL_EVERY: u64 = 100;
const HEX_DIGITS: &[u8; 16] = b"0123456789abcdef";

#[cfg(test)]
mod tests {
    use super::*;

    /// The times of the datagrams that a store for ten keeps of these, and how many it drops.
    fn kept(first_bytes: impl Iterator<Item = u8>) -> (Vec<u64>, u64) {
        let addr = SocketAddr::from(([127, 0, 0, 1], 1));
        let mut capture = Capture::new(10 * (OVERHEAD_BYTES + 5));
        for (first, at_ns) in first_bytes.zip(0..) {
            capture.keep(at_ns, addr, addr, &[first, 1, 2, 3, 4], None);
        }
        let (kept, forgotten) = capture.take();
        (kept.iter().map(|datagram| datagram.at_ns).collect(), forgotten)
    }

    #[test]
    fn the_oldest_datagrams_give_way_and_are_counted_but_for_handshakes_and_a_trail() {
        let (kept, forgotten) = kept((0..300).map(|at| if at == 250 { LONG_HEADER } else { 0 }));
        assert_eq!(kept, [0, 1, 2, 3, 99, 199, 250].into_iter().chain(290..300).collect::<Vec<_>>());
        assert_eq!(forgotten, 283);
    }

    #[test]
    fn handshakes_are_bounded_too() {
        let (kept, forgotten) = kept(std::iter::repeat_n(LONG_HEADER, 1_000));
        assert_eq!((kept.len(), forgotten), (30, 970));
    }
}
