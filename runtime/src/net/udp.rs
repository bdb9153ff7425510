//! A UDP socket on tokio, with segmentation offload, receive coalescing and batched receives where the system
//! has them.
//!
//! The socket is registered for readability only. With writability in the mask, the kernel would wake the
//! loop each time a sent datagram leaves the send buffer.

use std::collections::VecDeque;
use std::io::{self, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use quinn_proto::EcnCodepoint;
use quinn_udp::{RecvMeta, UdpSocketState};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::Sleep;

use super::buffer::{ReceiveBuffer, ask_for};
use super::no_tokio::NoTokio;
use super::platform::HAS_BATCHES;
use super::segments::SegmentBuffers;
use super::socket::{Received, Socket, Transmit};

/// The most buffers that one receive takes.
const BATCH_SIZE: usize = if HAS_BATCHES { quinn_udp::BATCH_SIZE } else { 1 };
/// Room for the largest datagram, or for as many as the system coalesces into one.
const RECEIVE_BYTES: usize = 64 * 1024;
/// Buffers passed to one receive on a quiet socket. One more than needed: a batch that is not full has
/// drained the socket.
const QUIET_BATCH: usize = 2;
/// Buffers passed to one receive while they come back well filled, so that their content is still cached when it is decrypted.
const BULK_BATCH: usize = 4;
/// Requested size of the socket's send and receive buffers. With the system's defaults, bursts on loopback
/// are lost.
const SOCKET_BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// How long to wait before trying a full send buffer again.
const RETRY: Duration = Duration::from_millis(1);

/// The registration of a socket with the runtime.
type Readiness = AsyncFd<Arc<std::net::UdpSocket>>;

/// A bound UDP socket.
#[derive(Debug)]
pub struct UdpSocket {
    socket: Arc<std::net::UdpSocket>,
    /// Wakes the loop. `None` while a thread polls the socket instead.
    readiness: Option<Readiness>,
    inbound: Inbound,
    retry: Option<Pin<Box<Sleep>>>,
    receive_buffer: ReceiveBuffer,
}

impl UdpSocket {
    /// Binds a socket to `addr`, with buffers of 4 MiB if the system grants them. Port 0 lets the system choose.
    ///
    /// # Errors
    /// The operating system's error; `Unsupported` outside a tokio runtime with I/O and time enabled.
    pub fn bind(addr: SocketAddr) -> io::Result<Self> {
        Self::bind_with_buffers(addr, SOCKET_BUFFER_BYTES)
    }

    /// Like [`bind`](Self::bind), and asks for a send and a receive buffer of `bytes` each.
    ///
    /// ```
    /// use regatta::net::UdpSocket;
    /// use regatta::{ClusterNode, Identity, Runtime};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let socket = UdpSocket::bind_with_buffers("127.0.0.1:0".parse()?, 16 << 20)?;
    /// let node = ClusterNode::builder("london", Runtime::new(), &Identity::generate()?).start(socket)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`bind`](Self::bind). Smaller buffers are no error: see [`Socket::receive_buffer`].
    pub fn bind_with_buffers(addr: SocketAddr, bytes: usize) -> io::Result<Self> {
        // The timer is needed only when the send buffer is full, which is too late to report its lack.
        NoTokio::catch(|| drop(tokio::time::sleep(RETRY)))?;

        // The system takes an `int`.
        let bytes = bytes.min(i32::MAX as usize);
        let domain = socket2::Domain::for_address(addr);
        let socket = socket2::Socket::new(domain, socket2::Type::DGRAM, Some(socket2::Protocol::UDP))?;
        // Best effort: smaller buffers only cost speed.
        ask_for(bytes, |bytes| socket.set_recv_buffer_size(bytes));
        ask_for(bytes, |bytes| socket.set_send_buffer_size(bytes));
        if addr.is_ipv6() {
            // Dual-stack whatever the system's default. A system without IPv4 refuses, and the socket is IPv6
            // only.
            let _ = socket.set_only_v6(false);
        }
        socket.set_nonblocking(true)?;
        socket.bind(&addr.into())?;
        let socket = std::net::UdpSocket::from(socket);
        let state = UdpSocketState::new((&socket).into())?;
        let socket = Arc::new(socket);
        let readiness = Some(NoTokio::catch(|| register(&socket))??);
        let receive_buffer = ReceiveBuffer::of(&socket, bytes);
        let buffer = vec![0; RECEIVE_BYTES * BATCH_SIZE].into();
        let inbound = Inbound {
            state,
            buffer,
            segments: SegmentBuffers::default(),
            batch: QUIET_BATCH,
            pinned: !addr.ip().is_unspecified(),
            is_v6: addr.is_ipv6(),
        };
        Ok(Self { socket, readiness, inbound, retry: None, receive_buffer })
    }

    /// Ready [`RETRY`] after the first call, then starts over.
    fn poll_retry(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let retry = self.retry.get_or_insert_with(|| Box::pin(tokio::time::sleep(RETRY)));
        std::task::ready!(retry.as_mut().poll(cx));
        self.retry = None;
        Poll::Ready(())
    }
}

fn register(socket: &Arc<std::net::UdpSocket>) -> io::Result<Readiness> {
    // SAFETY: the registration keeps the socket alive, and nothing replaces the socket's descriptor:
    // `as_raw_fd` returns the same open descriptor for as long as the registration exists.
    unsafe { AsyncFd::register_with_interest(socket.clone(), Interest::READABLE) }.map_err(io::Error::from)
}

/// The receiving side.
#[derive(Debug)]
struct Inbound {
    state: UdpSocketState,
    buffer: Box<[u8]>,
    segments: SegmentBuffers,
    /// How many buffers the next receive passes.
    batch: usize,
    /// Bound to a single address, so datagrams need not carry the one that they were sent to.
    pinned: bool,
    /// An IPv6 socket: the system uses IPv4-mapped addresses, the rest of the node plain IPv4 ones.
    is_v6: bool,
}

impl Inbound {
    /// Receives a batch. Returns whether there may be more.
    fn receive(
        &mut self,
        socket: &std::net::UdpSocket,
        received: &mut VecDeque<Received>,
    ) -> io::Result<bool> {
        let mut metas = [RecvMeta::default(); BATCH_SIZE];
        let mut pieces = self.buffer.chunks_mut(RECEIVE_BYTES).map(IoSliceMut::new);
        let mut slices: [IoSliceMut<'_>; BATCH_SIZE] =
            std::array::from_fn(|_| pieces.next().expect("the buffer has a piece for each of the batch"));
        let batch = self.batch.min(BATCH_SIZE);
        let count = match self.state.recv(socket.into(), &mut slices[..batch], &mut metas[..batch]) {
            // The answer to an earlier datagram that reached a closed port. The socket is fine.
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => return Ok(true),
            result => result?,
        };
        let full = count == batch;
        self.batch = match full {
            false => QUIET_BATCH,
            true if metas[..count].iter().any(|meta| meta.len > RECEIVE_BYTES / 4) => BULK_BATCH,
            true => BATCH_SIZE,
        };
        for (meta, slice) in metas[..count].iter().zip(&slices) {
            let ecn = meta.ecn.and_then(|ecn| EcnCodepoint::from_bits(ecn as u8));
            let from = if self.is_v6 { canonical(meta.addr) } else { meta.addr };
            for datagram in slice[..meta.len].chunks(meta.stride.max(1)) {
                let is_segment = datagram.len() == meta.stride && meta.len > meta.stride;
                let data = if is_segment { self.segments.copy(datagram) } else { BytesMut::from(datagram) };
                let to = if self.pinned { None } else { meta.dst_ip };
                received.push_back(Received { from, to, ecn, data });
            }
        }
        Ok(full)
    }
}

/// Turns an IPv4-mapped IPv6 address into the IPv4 address.
fn canonical(addr: SocketAddr) -> SocketAddr {
    match addr.ip().to_canonical() {
        ip @ IpAddr::V4(_) => SocketAddr::new(ip, addr.port()),
        IpAddr::V6(_) => addr,
    }
}

/// Turns an IPv4 address into an IPv4-mapped IPv6 address, as an IPv6 socket needs it.
fn mapped(addr: SocketAddr) -> SocketAddr {
    match addr.ip() {
        IpAddr::V4(ip) => SocketAddr::new(ip.to_ipv6_mapped().into(), addr.port()),
        IpAddr::V6(_) => addr,
    }
}

impl Socket for UdpSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        let readiness = match &self.readiness {
            Some(readiness) => readiness,
            None => {
                // A new registration does not report datagrams that arrived before it, so the socket is read
                // below.
                match register(&self.socket) {
                    Ok(readiness) => self.readiness = Some(readiness),
                    // The system is out of resources. Until it has some, poll with a timer.
                    Err(_) => while self.poll_retry(cx).is_ready() {},
                }
                match self.inbound.receive(&self.socket, received) {
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                    result => return Poll::Ready(result.map(drop)),
                }
                let Some(readiness) = &self.readiness else { return Poll::Pending };
                readiness
            }
        };
        let Poll::Ready(guard) = readiness.poll_read_ready(cx) else { return Poll::Pending };
        let mut guard = guard?;
        match self.inbound.receive(guard.get_inner(), received) {
            Ok(true) => {}
            // A short batch has drained the socket: this saves the call that would return `WouldBlock`.
            Ok(false) => guard.clear_ready(),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => guard.clear_ready(),
            Err(error) => return Poll::Ready(Err(error)),
        }
        Poll::Ready(Ok(()))
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        self.inbound.receive(&self.socket, received).map(|_| ())
    }

    fn release(&mut self) -> bool {
        self.readiness = None;
        true
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        let transmit = quinn_udp::Transmit {
            destination: if self.inbound.is_v6 { mapped(transmit.destination) } else { transmit.destination },
            ecn: transmit.ecn.and_then(|ecn| quinn_udp::EcnCodepoint::from_bits(ecn as u8)),
            contents: transmit.contents,
            segment_size: transmit.segment_size,
            src_ip: transmit.src_ip,
        };
        self.inbound.state.send((&*self.socket).into(), &transmit)
    }

    fn poll_writable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_retry(cx).map(Ok)
    }

    fn max_segments(&self) -> usize {
        if HAS_BATCHES { self.inbound.state.max_gso_segments() } else { 1 }
    }

    fn may_fragment(&self) -> bool {
        self.inbound.state.may_fragment()
    }

    fn receive_buffer(&self) -> Option<ReceiveBuffer> {
        Some(self.receive_buffer.clone())
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    /// A socket that was released and then received a datagram.
    fn released() -> UdpSocket {
        let mut socket = UdpSocket::bind(SocketAddr::from(([127, 0, 0, 1], 0))).expect("it is bound");
        assert!(socket.release());
        send(&socket, b"before");
        socket
    }

    fn send(to: &UdpSocket, body: &[u8]) {
        let from = std::net::UdpSocket::bind("127.0.0.1:0").expect("it is bound");
        from.send_to(body, to.local_addr().expect("it is bound")).expect("loopback takes it");
    }

    /// Waits until something arrives, as the loop does.
    async fn next(socket: &mut UdpSocket) -> Vec<u8> {
        let mut received = VecDeque::new();
        while received.is_empty() {
            poll_fn(|cx| socket.poll_receive(cx, &mut received)).await.expect("the socket is sound");
        }
        assert_eq!(received.len(), 1);
        received[0].data.to_vec()
    }

    #[tokio::test]
    async fn datagrams_that_arrived_while_released_are_found_by_the_next_poll() {
        let mut socket = released();
        let mut received = VecDeque::new();
        let mut cx = Context::from_waker(std::task::Waker::noop());
        assert!(socket.poll_receive(&mut cx, &mut received).is_ready());
        assert_eq!(received[0].data[..], *b"before");
        send(&socket, b"after");
        assert_eq!(next(&mut socket).await, b"after");
    }

    #[tokio::test]
    #[cfg_attr(not(target_os = "linux"), ignore = "only epoll refuses a second registration")]
    async fn a_socket_that_cannot_be_registered_again_is_polled_until_it_can() {
        let mut socket = released();
        // A descriptor can only be registered once, so this blocks the socket's own registration.
        let other = register(&socket.socket).expect("it is free");
        assert_eq!(next(&mut socket).await, b"before");
        assert!(socket.readiness.is_none());
        send(&socket, b"after");
        assert_eq!(next(&mut socket).await, b"after");
        drop(other);
        send(&socket, b"registered");
        assert_eq!(next(&mut socket).await, b"registered");
        assert!(socket.readiness.is_some());
    }
}
