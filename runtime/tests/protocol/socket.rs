//! A network in memory, for complete nodes in virtual time.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use bytes::BytesMut;
use parking_lot::Mutex;
use regatta::net::{Received, Socket, Transmit};
use tokio::time::{Instant, Sleep, sleep};

#[derive(Clone, Default)]
pub(super) struct Network {
    pub(super) settings: Settings,
    ports: Arc<Mutex<BTreeMap<SocketAddr, Port>>>,
}

/// How all sockets of a network behave.
#[derive(Clone, Copy)]
pub(super) struct Settings {
    /// The one-way delay of each datagram.
    pub(super) latency: Duration,
    /// How many datagrams a socket takes at once.
    pub(super) segments_max: usize,
    /// If false, each connection searches for the largest datagram.
    pub(super) may_fragment: bool,
    /// Every so many sends, a socket is full for a moment.
    pub(super) full_every: u64,
}

/// The datagrams that have passed a socket.
#[derive(Clone, Copy, Default)]
pub(super) struct Traffic {
    pub(super) sent: u64,
    pub(super) sent_bytes: u64,
    pub(super) received: u64,
}

#[derive(Default)]
struct Port {
    /// Each with the time of its arrival.
    datagrams: VecDeque<(Instant, Received)>,
    waker: Option<Waker>,
    is_cut_off: bool,
    traffic: Traffic,
}

impl Default for Settings {
    fn default() -> Self {
        Self { latency: Duration::ZERO, segments_max: 1, may_fragment: false, full_every: u64::MAX }
    }
}

impl Network {
    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, ports: Arc::default() }
    }

    pub(super) fn socket(&self, addr: SocketAddr) -> MemorySocket {
        MemorySocket { network: self.clone(), addr, arrival: Box::pin(sleep(Duration::ZERO)), sends: 0 }
    }

    pub(super) fn send(&self, from: SocketAddr, to: SocketAddr, data: BytesMut) {
        let is_cut_off = self.at(from, |port| {
            port.traffic.sent += 1;
            port.traffic.sent_bytes += data.len() as u64;
            port.is_cut_off
        });

        self.at(to, |port| {
            if !is_cut_off && !port.is_cut_off {
                let arrival = Instant::now() + self.settings.latency;
                port.datagrams.push_back((arrival, Received { from, to: None, ecn: None, data }));
                port.waker.take().into_iter().for_each(Waker::wake);
            }
        });
    }

    /// Takes the datagrams that have arrived at an address.
    pub(super) fn take(&self, addr: SocketAddr) -> VecDeque<Received> {
        let now = Instant::now();
        self.at(addr, |port| {
            let count = port.datagrams.partition_point(|(arrival, _)| *arrival <= now);
            port.traffic.received += count as u64;
            port.datagrams.drain(..count).map(|(_, datagram)| datagram).collect()
        })
    }

    /// Loses all further datagrams from and to an address.
    pub(super) fn cut_off(&self, addr: SocketAddr) {
        self.at(addr, |port| port.is_cut_off = true);
    }

    pub(super) fn heal(&self) {
        self.ports.lock().values_mut().for_each(|port| port.is_cut_off = false);
    }

    pub(super) fn traffic(&self, addr: SocketAddr) -> Traffic {
        self.at(addr, |port| port.traffic)
    }

    fn at<T>(&self, addr: SocketAddr, act: impl FnOnce(&mut Port) -> T) -> T {
        act(self.ports.lock().entry(addr).or_default())
    }
}

pub(super) struct MemorySocket {
    network: Network,
    addr: SocketAddr,
    /// Ends when the next datagram arrives.
    arrival: Pin<Box<Sleep>>,
    sends: u64,
}

impl Socket for MemorySocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.addr)
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        self.network.at(self.addr, |port| port.waker = Some(cx.waker().clone()));
        while self.try_receive(received).is_err() {
            let next = self.network.at(self.addr, |port| port.datagrams.front().map(|(arrival, _)| *arrival));
            let Some(next) = next else { return Poll::Pending };
            self.arrival.as_mut().reset(next);
            ready!(self.arrival.as_mut().poll(cx));
        }
        Poll::Ready(Ok(()))
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        let arrived = self.network.take(self.addr);
        if arrived.is_empty() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        received.extend(arrived);
        Ok(())
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.sends += 1;
        if self.sends.is_multiple_of(self.network.settings.full_every) {
            return Err(io::ErrorKind::WouldBlock.into());
        }

        // Segments beyond the maximum are lost, so that a node which sends too many fails its test.
        let datagrams = transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX));
        for data in datagrams.take(self.max_segments()) {
            self.network.send(self.addr, transmit.destination, data.into());
        }
        Ok(())
    }

    fn poll_writable(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        self.network.settings.segments_max
    }

    fn may_fragment(&self) -> bool {
        self.network.settings.may_fragment
    }
}
