//! The socket of a real node, which applies faults to what the node sends.
//!
//! Only the sender applies them, so each datagram meets them exactly once, wherever the two nodes run. While there is no
//! fault, a call costs one relaxed load more.
//!
//! Over TCP, faults meet whole datagrams before these enter the stream.

use std::collections::{BTreeMap, VecDeque};
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};
use std::time::Instant;

use bytes::BytesMut;
use parking_lot::Mutex;
use regatta::net::{DualSocket, EcnCodepoint, Received, Route, Socket, Streams, Transmit, UdpSocket};
use regatta_os::NodeIndex;
use regatta_scenario::model::Tcp;
use regatta_scenario::random::Random;
use tokio::time::Sleep;

use super::capture::{Capture, Captured};
use super::emulator::{Counts, NetworkEmulator, PacketFate};
use super::network::{Key, Network};

/// A socket of the system.
pub(crate) trait RealSocket: Socket + std::fmt::Debug {}

impl RealSocket for UdpSocket {}
impl RealSocket for DualSocket {}

/// Binds the socket that a node with this setting would bind itself.
pub(crate) fn bind_socket(addr: SocketAddr, tcp: Tcp) -> io::Result<Box<dyn RealSocket>> {
    Ok(if tcp == Tcp::Off { Box::new(UdpSocket::bind(addr)?) } else { Box::new(DualSocket::bind(addr)?) })
}

/// The harness's control of one node's socket.
#[derive(Debug)]
pub(crate) struct Tap {
    /// Whether the socket has more to do than to carry datagrams.
    busy: AtomicBool,
    inner: Mutex<Inner>,
    node: NodeIndex,
    tcp: Tcp,
    started: Instant,
}

#[derive(Debug)]
struct Inner {
    emulator: NetworkEmulator,
    /// Whether the node is paused: nothing leaves, and nothing is read.
    paused: bool,
    /// The socket that replaces the present one.
    next: Option<Box<dyn RealSocket>>,
    addr: SocketAddr,
    /// The IP address that peers see, if the socket is bound to all.
    known_as: Option<IpAddr>,
    capture: Option<Capture>,
    /// Wakes the node's I/O loop.
    waker: Option<Waker>,
}

impl Tap {
    /// For a node whose socket is bound to `addr`. Times are counted from `started`.
    pub(crate) fn new(
        node: NodeIndex,
        addr: SocketAddr,
        tcp: Tcp,
        random: Random,
        started: Instant,
        capture: Option<Capture>,
    ) -> Arc<Self> {
        let busy = AtomicBool::new(capture.is_some());
        let inner = Inner {
            emulator: NetworkEmulator::new(random),
            paused: false,
            next: None,
            addr,
            known_as: None,
            capture,
            waker: None,
        };
        Arc::new(Self { busy, inner: Mutex::new(inner), node, tcp, started })
    }

    fn change(&self, change: impl FnOnce(&mut Inner)) {
        let mut inner = self.inner.lock();
        change(&mut inner);
        let busy =
            inner.emulator.has_rules() || inner.paused || inner.next.is_some() || inner.capture.is_some();
        self.busy.store(busy, Relaxed);
        let waker = inner.waker.clone();
        drop(inner);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Replaces the rules.
    pub(crate) fn network(&self, network: Network) {
        let own =
            network.addresses.iter().rev().find(|(_, node)| *node == self.node).map(|(addr, _)| addr.ip());
        self.change(|inner| {
            inner.known_as = own.filter(|_| inner.addr.ip().is_unspecified());
            inner.emulator.set(network);
        });
    }

    /// Pauses or resumes the node.
    pub(crate) fn pause(&self, paused: bool) {
        self.change(|inner| inner.paused = paused);
    }

    /// Gives the node another socket, and returns its address. Runs inside the node's tokio runtime.
    ///
    /// # Errors
    /// The operating system's error.
    pub(crate) fn rebind(&self) -> io::Result<SocketAddr> {
        let ip = self.inner.lock().addr.ip();
        let next = bind_socket(SocketAddr::new(ip, 0), self.tcp)?;
        let addr = next.local_addr()?;
        self.change(|inner| {
            inner.next = Some(next);
            inner.addr = addr;
        });
        Ok(addr)
    }

    /// What the faults have done at this socket.
    pub(crate) fn counts(&self) -> BTreeMap<Key, Counts> {
        self.inner.lock().emulator.counts().clone()
    }

    /// The last datagrams, and the number of older ones that were dropped from the capture.
    pub(crate) fn captured(&self) -> (Vec<Captured>, u64) {
        self.inner.lock().capture.as_mut().map(Capture::take).unwrap_or_default()
    }

    /// What becomes of datagrams that leave now; `None` if the node is paused.
    fn judge<'a>(
        &self,
        now: Instant,
        destination: SocketAddr,
        datagrams: impl Iterator<Item = &'a [u8]>,
    ) -> Option<Vec<PacketFate>> {
        let mut inner = self.inner.lock();
        let Inner { emulator, capture, addr, known_as, paused, .. } = &mut *inner;
        let source = known_as.map_or(*addr, |ip| SocketAddr::new(ip, addr.port()));
        let since = now - self.started;
        let route = Route::decode(destination);
        let to = emulator.node_by(route);
        let judge = |datagram: &[u8]| {
            let fate = to.map_or(PacketFate::Pass, |to| emulator.judge(since, self.node, to, datagram));
            if let Some(capture) = capture.as_mut() {
                let at_ns = since.as_nanos() as u64;
                capture.keep(at_ns, source, route.peer(), datagram, fate.dropped_by());
            }
            fate
        };
        (!*paused).then(|| datagrams.map(judge).collect())
    }
}

/// A datagram that leaves later.
#[derive(Debug)]
struct Late {
    to: SocketAddr,
    ecn: Option<EcnCodepoint>,
    data: BytesMut,
}

/// A node's socket with faults.
pub(crate) struct FaultSocket {
    socket: Box<dyn RealSocket>,
    tap: Arc<Tap>,
    /// Datagrams that leave later, by time and then in order.
    late: BTreeMap<(Instant, u64), Late>,
    /// The number of datagrams that were ever late.
    count: u64,
    /// Wakes the loop for the next late datagram.
    sleep: Pin<Box<Sleep>>,
    /// Whether the tap knows the waker of the loop.
    registered: bool,
}

impl FaultSocket {
    /// Wraps a bound socket. Runs inside a tokio runtime.
    pub(crate) fn new(socket: Box<dyn RealSocket>, tap: Arc<Tap>) -> Self {
        let sleep = Box::pin(tokio::time::sleep_until(Instant::now().into()));
        Self { socket, tap, late: BTreeMap::new(), count: 0, sleep, registered: false }
    }

    fn is_busy(&self) -> bool {
        self.tap.busy.load(Relaxed) || !self.late.is_empty()
    }

    /// Does what the harness has asked for. Returns whether the node is paused.
    fn update(&mut self, waker: Option<&Waker>) -> bool {
        let mut inner = self.tap.inner.lock();
        if let Some(waker) = waker
            && !self.registered
        {
            // The loop is one task, and keeps its waker.
            (inner.waker, self.registered) = (Some(waker.clone()), true);
        }
        if let Some(next) = inner.next.take() {
            self.socket = next;
        }
        inner.paused
    }

    /// Sends what is due. Returns `false` if the socket takes no more for now.
    fn send_due(&mut self) -> bool {
        let now = Instant::now();
        while let Some(first) = self.late.first_entry().filter(|first| first.key().0 <= now) {
            let Late { to, ecn, data } = first.get();
            let (destination, ecn) = (*to, *ecn);
            let transmit = Transmit { destination, ecn, contents: data, segment_size: None, src_ip: None };
            if would_block(&self.socket.try_send(&transmit)) {
                return false;
            }
            first.remove();
        }
        true
    }

    /// Sends what is due, and has the loop woken for what is not.
    fn flush(&mut self, cx: &mut Context<'_>) {
        while !self.send_due() {
            // The socket wakes the loop when it is worth another try.
            if self.socket.poll_writable(cx).is_pending() {
                return;
            }
        }
        let Some(((next, _), _)) = self.late.first_key_value() else { return };
        if self.sleep.deadline() != (*next).into() {
            self.sleep.as_mut().reset((*next).into());
        }
        if self.sleep.as_mut().poll(cx).is_ready() {
            cx.waker().wake_by_ref();
        }
    }
}

impl Socket for FaultSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        if self.is_busy() || !self.registered {
            if self.update(Some(cx.waker())) {
                return Poll::Pending;
            }
            self.flush(cx);
        }
        self.socket.poll_receive(cx, received)
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        if self.is_busy() {
            if self.update(None) {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            // What the socket does not take now is sent with the next call.
            self.send_due();
        }
        self.socket.try_receive(received)
    }

    fn release(&mut self) -> bool {
        // The loop has to run for datagrams that leave late.
        !self.is_busy() && self.socket.release()
    }

    fn is_paused(&self) -> bool {
        self.tap.busy.load(Relaxed) && self.tap.inner.lock().paused
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        if !self.is_busy() {
            return self.socket.try_send(transmit);
        }
        let now = Instant::now();
        let size = transmit.segment_size.unwrap_or(transmit.contents.len()).max(1);
        let fates = self.tap.judge(now, transmit.destination, transmit.contents.chunks(size));
        let fates = fates.ok_or(io::ErrorKind::WouldBlock)?;
        // What leaves now must not overtake what is late only because the socket was full.
        if self.late.is_empty() && fates.iter().all(|fate| *fate == PacketFate::Pass) {
            return self.socket.try_send(transmit);
        }
        for (datagram, fate) in transmit.contents.chunks(size).zip(fates) {
            for copy in fate.copies() {
                let data = copy.data(datagram);
                let at_once = Transmit { contents: &data, segment_size: None, ..*transmit };
                if copy.late.is_zero() && !would_block(&self.socket.try_send(&at_once)) {
                    continue;
                }
                self.count += 1;
                let late = Late { to: transmit.destination, ecn: transmit.ecn, data };
                self.late.insert((now + copy.late, self.count), late);
            }
        }
        // The loop has polled this socket for receiving before it sends; it must do so again to arm the timer.
        if !self.late.is_empty()
            && let Some(waker) = self.tap.inner.lock().waker.clone()
        {
            waker.wake();
        }
        Ok(())
    }

    fn poll_writable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_paused() { Poll::Pending } else { self.socket.poll_writable(cx) }
    }

    fn max_segments(&self) -> usize {
        self.socket.max_segments()
    }

    fn may_fragment(&self) -> bool {
        self.socket.may_fragment()
    }

    fn streams(&mut self) -> Option<&mut dyn Streams> {
        self.socket.streams()
    }
}

/// Whether the socket takes no more for now. A datagram with any other error is lost.
fn would_block(sent: &io::Result<()>) -> bool {
    sent.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
}
