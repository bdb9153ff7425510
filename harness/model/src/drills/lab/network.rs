//! Datagrams in memory: each arrives after the same latency, unless one of its ends is cut off.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::net::{Received, Socket, Transmit};
use tokio::time::{Instant, Sleep, sleep};

use crate::dice::Dice;

pub(in crate::drills) struct Network {
    pub(in crate::drills) latency: Duration,
    segments_max: usize,
    /// Otherwise each connection searches for the largest datagram, which costs more than most drills.
    may_fragment: bool,
    /// Every so many sends, a socket is full for a moment.
    full_every: u64,
    ports: Mutex<BTreeMap<SocketAddr, Port>>,
    cut_off: Mutex<BTreeSet<SocketAddr>>,
}

/// The datagrams that have passed a socket.
#[derive(Clone, Copy, Default)]
pub(in crate::drills) struct Traffic {
    pub(in crate::drills) sent: u64,
    pub(in crate::drills) sent_bytes: u64,
    pub(in crate::drills) received: u64,
}

#[derive(Default)]
struct Port {
    arriving: VecDeque<(Instant, Received)>,
    reader: Option<Waker>,
    traffic: Traffic,
}

pub(in crate::drills) struct MemorySocket {
    network: Arc<Network>,
    address: SocketAddr,
    arrival: Pin<Box<Sleep>>,
    sends: u64,
}

impl Network {
    pub(super) fn draw(dice: &mut Dice) -> Arc<Self> {
        Arc::new(Self {
            latency: Duration::from_millis(dice.within(1..=3)),
            segments_max: dice.pick(&[1, 4, 64]),
            may_fragment: dice.happens(0.8),
            full_every: dice.pick(&[3, 10, u64::MAX]),
            ports: Mutex::default(),
            cut_off: Mutex::default(),
        })
    }

    pub(in crate::drills) fn open(self: &Arc<Self>, address: SocketAddr) -> MemorySocket {
        self.ports.lock().insert(address, Port::default());
        MemorySocket { network: self.clone(), address, arrival: Box::pin(sleep(Duration::ZERO)), sends: 0 }
    }

    pub(in crate::drills) fn cut_off(&self, address: SocketAddr) {
        self.cut_off.lock().insert(address);
    }

    pub(in crate::drills) fn heal(&self) {
        self.cut_off.lock().clear();
    }

    pub(in crate::drills) fn traffic(&self, address: SocketAddr) -> Traffic {
        self.ports.lock().entry(address).or_default().traffic
    }
}

impl Socket for MemorySocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        while self.try_receive(received).is_err() {
            let mut ports = self.network.ports.lock();
            let port = ports.entry(self.address).or_default();
            let Some((due, _)) = port.arriving.front() else {
                port.reader = Some(cx.waker().clone());
                return Poll::Pending;
            };

            self.arrival.as_mut().reset(*due);
            ready!(self.arrival.as_mut().poll(cx));
        }
        Poll::Ready(Ok(()))
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        let mut ports = self.network.ports.lock();
        let port = ports.entry(self.address).or_default();
        let now = Instant::now();
        let count = port.arriving.partition_point(|(due, _)| *due <= now);

        port.traffic.received += count as u64;
        received.extend(port.arriving.drain(..count).map(|(_, datagram)| datagram));
        if count > 0 { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        self.sends += 1;
        if self.sends.is_multiple_of(self.network.full_every) {
            return Err(io::ErrorKind::WouldBlock.into());
        }

        let datagrams = transmit.contents.chunks(transmit.segment_size.unwrap_or(usize::MAX));
        let mut ports = self.network.ports.lock();
        let traffic = &mut ports.entry(self.address).or_default().traffic;
        traffic.sent += datagrams.len() as u64;
        traffic.sent_bytes += transmit.contents.len() as u64;
        if [self.address, transmit.destination].iter().any(|end| self.network.cut_off.lock().contains(end)) {
            return Ok(());
        }

        let port = ports.entry(transmit.destination).or_default();
        let due = Instant::now() + self.network.latency;
        for data in datagrams.take(self.network.segments_max) {
            let datagram = Received { from: self.address, to: None, ecn: transmit.ecn, data: data.into() };
            port.arriving.push_back((due, datagram));
        }
        port.reader.take().into_iter().for_each(Waker::wake);
        Ok(())
    }

    fn poll_writable(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        self.network.segments_max
    }

    fn may_fragment(&self) -> bool {
        self.network.may_fragment
    }
}
