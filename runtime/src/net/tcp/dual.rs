//! [`DualSocket`]: UDP and TCP on one port, on tokio.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use mio::net::TcpListener;
use regatta_proto::limits::NEVER;
use regatta_proto::route::{PathKind, Route};
use socket2::{Domain, Type};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::{Instant, Sleep};

use super::table::StreamTable;
use crate::net::buffer::ReceiveBuffer;
use crate::net::socket::{Received, Socket, Streams, Transmit};
use crate::net::udp::UdpSocket;

/// A UDP socket, and TCP streams on the same port. [`ClusterNodeBuilder::bind`] makes one if [`tcp`] is set.
///
/// [`ClusterNodeBuilder::bind`]: crate::cluster::ClusterNodeBuilder::bind
/// [`tcp`]: crate::cluster::ClusterNodeBuilder::tcp
#[derive(Debug)]
pub struct DualSocket {
    udp: UdpSocket,
    table: StreamTable,
    selector: Arc<OwnedFd>,
    /// Wakes the loop. `None` while a thread polls the socket instead.
    readiness: Option<AsyncFd<Arc<OwnedFd>>>,
    timer: Option<Pin<Box<Sleep>>>,
}

impl DualSocket {
    /// Binds both protocols to `addr`. Port 0 lets the system choose one that is free for both.
    ///
    /// # Errors
    /// As [`UdpSocket::bind`].
    pub fn bind(addr: SocketAddr) -> io::Result<Self> {
        let mut tries_left = if addr.port() == 0 { PORTS_TRIED } else { 0 };
        loop {
            match Self::beside(UdpSocket::bind(addr)?) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse && tries_left > 0 => tries_left -= 1,
                result => return result,
            }
        }
    }

    /// Listens for TCP at the address of a UDP socket, such as one with [other buffers](UdpSocket::bind_with_buffers).
    ///
    /// # Errors
    /// The operating system's error.
    pub fn beside(udp: UdpSocket) -> io::Result<Self> {
        let listener = listen(udp.local_addr()?);
        let listener = listener.map_err(|error| io::Error::new(error.kind(), format!("TCP: {error}")))?;
        Self::new(udp, Some(listener))
    }

    /// A socket that opens streams and accepts none, for a client.
    pub(crate) fn without_listener(udp: UdpSocket) -> io::Result<Self> {
        Self::new(udp, None)
    }

    fn new(udp: UdpSocket, listener: Option<TcpListener>) -> io::Result<Self> {
        let table = StreamTable::new(udp.local_addr()?, listener)?;
        let selector = Arc::new(table.descriptor()?);
        Ok(Self { udp, table, selector, readiness: None, timer: None })
    }

    /// How long an accepted stream may stay without a completed handshake. Default 3 s, like [`Limits::handshake_timeout`].
    ///
    /// [`Limits::handshake_timeout`]: crate::Limits::handshake_timeout
    #[must_use]
    pub fn handshake_timeout(mut self, timeout: Duration) -> Self {
        self.table.strangers.timeout = timeout.min(NEVER);
        self
    }

    /// Lets the table learn which streams are ready. Returns `false` once there is no news and the task will be woken.
    fn select(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        let Some(readiness) = &self.readiness else {
            // SAFETY: the registration keeps the descriptor open, and nothing replaces it.
            self.readiness =
                unsafe { AsyncFd::register_with_interest(self.selector.clone(), Interest::READABLE) }.ok();
            return Ok(self.table.select()? || self.readiness.is_some());
        };

        let Poll::Ready(guard) = readiness.poll_read_ready(cx) else { return Ok(false) };
        let mut guard = guard?;
        if !self.table.select()? {
            guard.clear_ready();
        }
        Ok(true)
    }

    fn poll_timer(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // The system is out of resources. Until it has some, poll with the timer.
        let retry = self.readiness.is_none().then(|| Instant::now() + RETRY);
        let Some(due) = retry.or(self.table.due()) else {
            self.timer = None;
            return Poll::Pending;
        };

        let timer = self.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(due)));
        if timer.deadline() != due {
            timer.as_mut().reset(due);
        }
        timer.as_mut().poll(cx)
    }
}

impl Socket for DualSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.udp.local_addr()
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        let udp = self.udp.poll_receive(cx, received)?;
        let has_news = self.select(cx)?;
        let has_worked = self.table.receive(received);

        if udp.is_ready() || has_news || has_worked {
            Poll::Ready(Ok(()))
        } else {
            self.poll_timer(cx).map(Ok)
        }
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        self.table.select()?;
        let has_worked = self.table.receive(received);

        match self.udp.try_receive(received) {
            Err(error) if has_worked && error.kind() == io::ErrorKind::WouldBlock => Ok(()),
            result => result,
        }
    }

    fn release(&mut self) -> bool {
        self.readiness = None;
        self.udp.release()
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        let route = Route::decode(transmit.destination);
        if route.kind() == PathKind::Udp {
            return self.udp.try_send(transmit);
        }
        self.table.send(route, transmit);
        Ok(())
    }

    fn poll_writable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.udp.poll_writable(cx)
    }

    fn max_segments(&self) -> usize {
        self.udp.max_segments()
    }

    fn may_fragment(&self) -> bool {
        self.udp.may_fragment()
    }

    fn receive_buffer(&self) -> Option<ReceiveBuffer> {
        self.udp.receive_buffer()
    }

    fn streams(&mut self) -> Option<&mut dyn Streams> {
        Some(&mut self.table)
    }
}

fn listen(addr: SocketAddr) -> io::Result<TcpListener> {
    let socket = socket2::Socket::new(Domain::for_address(addr), Type::STREAM, None)?;
    if addr.is_ipv6() {
        // Both families, like the UDP socket.
        let _ = socket.set_only_v6(false);
    }
    // The streams of the node's last start linger for a minute.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&addr.into())?;
    socket.listen(BACKLOG)?;
    Ok(TcpListener::from_std(socket.into()))
}

/// Further ports that are tried when the system has chosen one that is free only for UDP.
const PORTS_TRIED: u32 = 32;
/// Streams that the system keeps until they are accepted.
const BACKLOG: i32 = 1_024;
const RETRY: Duration = Duration::from_millis(1);
