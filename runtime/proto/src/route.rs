//! The ways that a connection's datagrams can take: UDP, a TCP stream, or another node's connections.
//!
//! QUIC and sockets know a peer only by a [`SocketAddr`]. So a [`Route`] other than UDP is written as an IPv6 address whose flow
//! information has one of its upper four bits set, which no real address does. Such addresses pass only between the engine and its
//! socket.

use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::str::FromStr;
use std::{fmt, io};

use thiserror::Error;

/// Whether a node uses TCP besides UDP.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum TcpMode {
    /// The node neither accepts nor dials TCP.
    #[default]
    Off,
    /// It accepts both, and dials over TCP when UDP gets no answer.
    Fallback,
    /// It accepts both, and dials over UDP when TCP gets no answer.
    Prefer,
}

impl FromStr for TcpMode {
    type Err = ParseTcpModeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_lowercase().as_str() {
            "off" => Ok(Self::Off),
            "fallback" => Ok(Self::Fallback),
            "prefer" => Ok(Self::Prefer),
            _ => Err(ParseTcpModeError(text.to_owned())),
        }
    }
}

/// The text names no [`TcpMode`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0:?} is no mode of TCP: write off, fallback (UDP first) or prefer (TCP first)")]
pub struct ParseTcpModeError(String);

/// What carries a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PathKind {
    /// UDP datagrams.
    Udp,
    /// A TCP stream.
    Tcp,
    /// A node that passes datagrams between a client and another node.
    Relay,
}

impl PathKind {
    /// `udp`, `tcp` or `relay`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Udp => "udp",
            Self::Tcp => "tcp",
            Self::Relay => "relay",
        }
    }
}

impl fmt::Display for PathKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// Where a datagram goes or comes from, and by which path.
///
/// ```
/// use regatta_proto::route::{PathKind, Route};
///
/// let peer = "192.0.2.7:50123".parse()?;
/// let from = Route::accepted(peer, 1).encoded(); // what a socket tells the engine
///
/// let route = Route::decode(from);
/// assert_eq!((route.kind(), route.peer()), (PathKind::Tcp, peer));
/// assert_eq!(Route::decode(peer).kind(), PathKind::Udp);
/// # Ok::<(), std::net::AddrParseError>(())
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Route(SocketAddr);

impl Route {
    /// The route that the source or destination of a datagram stands for.
    #[must_use]
    #[inline]
    pub const fn decode(addr: SocketAddr) -> Self {
        Self(addr)
    }

    /// A TCP stream that a socket has accepted. The lower 28 bits of `number` tell it from earlier ones of that address.
    #[must_use]
    pub fn accepted(peer: SocketAddr, number: u32) -> Self {
        Self::tagged(peer, ACCEPTED, number)
    }

    pub(crate) fn dialed(peer: SocketAddr, number: u32) -> Self {
        Self::tagged(peer, DIALED, number)
    }

    pub(crate) fn udp(peer: SocketAddr) -> Self {
        Self(plain(peer))
    }

    /// A circuit within the connection that has the generation `carrier`.
    pub(crate) fn relayed(peer: SocketAddr, carrier: u64, circuit: u32) -> Self {
        let flow = RELAYED | circuit & NUMBER;
        Self(SocketAddrV6::new(*mapped(peer).ip(), peer.port(), flow, carrier as u32).into())
    }

    fn tagged(peer: SocketAddr, tag: u32, number: u32) -> Self {
        let mut addr = mapped(peer);
        addr.set_flowinfo(tag | number & NUMBER);
        Self(addr.into())
    }

    /// The route as the source or destination of a datagram.
    #[must_use]
    pub const fn encoded(self) -> SocketAddr {
        self.0
    }

    /// The real address of the other end.
    #[must_use]
    pub fn peer(self) -> SocketAddr {
        match self.kind() {
            PathKind::Udp => self.0,
            PathKind::Tcp => plain(self.0),
            PathKind::Relay => SocketAddr::new(self.0.ip().to_canonical(), self.0.port()),
        }
    }

    /// What carries the datagrams. A socket never gets a [`PathKind::Relay`].
    #[must_use]
    #[inline]
    pub const fn kind(self) -> PathKind {
        match self.flow() & !NUMBER {
            DIALED | ACCEPTED => PathKind::Tcp,
            RELAYED => PathKind::Relay,
            _ => PathKind::Udp,
        }
    }

    /// The route as its other end sees it, if this end is at `here`.
    #[cfg(feature = "testing")]
    pub(crate) fn reversed(self, here: SocketAddr) -> Self {
        match self.flow() & !NUMBER {
            DIALED => Self::accepted(here, self.number()),
            ACCEPTED => Self::dialed(here, self.number()),
            _ => Self(here),
        }
    }

    /// The number of the stream or circuit.
    pub(crate) const fn number(self) -> u32 {
        self.flow() & NUMBER
    }

    /// Whether this is a circuit within the connection of that generation.
    pub(crate) fn is_within(self, carrier: u64) -> bool {
        self.kind() == PathKind::Relay && mapped(self.0).scope_id() == carrier as u32
    }

    #[inline]
    const fn flow(self) -> u32 {
        match self.0 {
            SocketAddr::V4(_) => 0,
            SocketAddr::V6(addr) => addr.flowinfo(),
        }
    }
}

/// What the engine asks its socket to do with a TCP stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamCommand {
    /// Connect. Of the attempts that are under way, keep only the first, because the path may just be slow. If the route has a stream,
    /// use that until an attempt has connected, and then reset it.
    Open,
    /// The route's stream serves an authenticated peer: end the limits on strangers for it, and give up the attempts to replace it.
    Keep,
    /// Close the stream, and forget the route.
    Close,
    /// The same, and drop what both kernels still hold for it.
    Reset,
}

/// What a socket tells the engine about a TCP stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamEvent {
    /// [`StreamCommand::Open`] has succeeded.
    Opened,
    /// Bytes wait for the stream. The engine holds back the connection's datagrams.
    Full,
    /// They are written.
    Writable,
    /// The route has no stream any more, or got none.
    Ended(io::ErrorKind),
}

fn mapped(addr: SocketAddr) -> SocketAddrV6 {
    match addr {
        SocketAddr::V4(addr) => SocketAddrV6::new(addr.ip().to_ipv6_mapped(), addr.port(), 0, 0),
        SocketAddr::V6(addr) => addr,
    }
}

/// The address as replies carry it: IPv4 if it is a mapped one, and without flow information.
fn plain(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, addr.port()),
        IpAddr::V6(ip) => SocketAddrV6::new(ip, addr.port(), 0, mapped(addr).scope_id()).into(),
    }
}

/// The bits of the flow information that hold a number. The others hold one of the tags below.
pub(crate) const NUMBER: u32 = (1 << 28) - 1;
const DIALED: u32 = 1 << 28;
const ACCEPTED: u32 = 2 << 28;
const RELAYED: u32 = 3 << 28;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn routes_to_one_address_differ_and_give_it_back() {
        for text in ["192.0.2.1:7", "[2001:db8::1]:7", "[fe80::1%3]:7"] {
            let peer: SocketAddr = text.parse().expect("an address");
            let routes = [
                Route::udp(peer),
                Route::dialed(peer, 1),
                Route::dialed(peer, u32::MAX),
                Route::accepted(peer, 1),
            ];

            assert_eq!(BTreeSet::from(routes).len(), 4);
            assert_eq!(routes.map(Route::peer), [peer; 4]);
            assert_eq!(routes.map(|route| route.kind().as_str()), ["udp", "tcp", "tcp", "tcp"]);
        }
    }

    #[test]
    fn an_address_to_dial_cannot_name_another_path() {
        let peer: SocketAddr = "[2001:db8::1]:7".parse().expect("an address");
        assert_eq!(Route::udp(Route::accepted(peer, 1).encoded()).encoded(), peer);
    }
}
