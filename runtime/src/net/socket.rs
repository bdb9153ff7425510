//! The seam below QUIC: how datagrams leave and arrive.
//!
//! In production this is a UDP socket. A test harness can put its own in between to drop, delay or change
//! datagrams.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::task::{Context, Poll};

use bytes::BytesMut;
use quinn_proto::EcnCodepoint;
use regatta_proto::route::{Route, StreamCommand, StreamEvent};

use super::buffer::ReceiveBuffer;

/// One or more datagrams to one address, sent in one call.
#[derive(Debug, Clone, Copy)]
pub struct Transmit<'a> {
    /// The destination.
    pub destination: SocketAddr,
    /// The explicit congestion notification (ECN) codepoint.
    pub ecn: Option<EcnCodepoint>,
    /// The payloads, one after another.
    pub contents: &'a [u8],
    /// The size of each payload but the last, which may be shorter. `None` for a single datagram.
    pub segment_size: Option<usize>,
    /// The source address, if the socket has several.
    pub src_ip: Option<IpAddr>,
}

/// A received datagram.
#[derive(Debug)]
pub struct Received {
    /// The source.
    pub from: SocketAddr,
    /// The address that it was sent to, if the socket knows.
    pub to: Option<IpAddr>,
    /// The explicit congestion notification (ECN) codepoint.
    pub ecn: Option<EcnCodepoint>,
    /// The payload.
    pub data: BytesMut,
}

/// A node's socket.
pub trait Socket: Send + 'static {
    /// The address that the socket is bound to.
    ///
    /// # Errors
    /// The operating system's error.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Appends a batch of received datagrams to `received`.
    ///
    /// `Pending` means that there are none and the task will be woken. After `Ready`, call again until it is
    /// `Pending`, even if nothing was appended: only then is the waker registered.
    ///
    /// # Errors
    /// The socket failed as a whole. Errors that concern single peers are not reported.
    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>>;

    /// [`poll_receive`](Self::poll_receive) for a thread that is not a task.
    ///
    /// # Errors
    /// `WouldBlock` if there are no datagrams; otherwise the socket failed as a whole.
    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()>;

    /// Stops waking the task for received datagrams until [`poll_receive`](Self::poll_receive) is called
    /// again: a thread polls with [`try_receive`](Self::try_receive) instead. Returns `false` if the socket
    /// cannot do that.
    fn release(&mut self) -> bool {
        false
    }

    /// Whether the node is paused on purpose, so that no thread may do its work. Only a test harness returns
    /// `true`.
    fn is_paused(&self) -> bool {
        false
    }

    /// Sends datagrams.
    ///
    /// # Errors
    /// `WouldBlock` if the send buffer is full; [`poll_writable`](Self::poll_writable) tells when to try
    /// again. Other errors are treated as packet loss.
    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()>;

    /// Ready when [`try_send`](Self::try_send) is worth another try.
    fn poll_writable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;

    /// How many datagrams one [`Transmit`] may hold.
    fn max_segments(&self) -> usize;

    /// Whether the network may fragment large datagrams. QUIC then does not probe for a larger datagram size.
    fn may_fragment(&self) -> bool;

    /// The system's buffer for received datagrams, which the node watches. A socket that wraps a
    /// [`UdpSocket`](super::UdpSocket) should pass that one's on.
    fn receive_buffer(&self) -> Option<ReceiveBuffer> {
        None
    }

    /// The socket's TCP streams, if it has such. A socket that wraps a [`DualSocket`](super::DualSocket) should pass that one's on.
    fn streams(&mut self) -> Option<&mut dyn Streams> {
        None
    }
}

/// The TCP streams of a [`Socket`].
///
/// Their datagrams go through the socket like all others, with an encoded [`Route`] as the address. A stream never makes
/// [`try_send`](Socket::try_send) return `WouldBlock`, which would hold up all peers: it reports [`StreamEvent::Full`].
pub trait Streams {
    /// Opens, keeps or closes a stream.
    fn command(&mut self, route: Route, command: StreamCommand);

    /// What has happened next. The loop asks after each receive, send and command.
    fn next_event(&mut self) -> Option<(Route, StreamEvent)>;

    /// Whether [`next_event`](Self::next_event) would return one.
    fn has_event(&self) -> bool;

    /// The streams that were refused since the last call.
    fn take_refused(&mut self) -> u64 {
        0
    }
}
