//! A network in memory, for complete nodes in virtual time.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::BytesMut;
use parking_lot::Mutex;
use regatta::net::{Received, Socket, Transmit};

#[derive(Default)]
struct Port {
    datagrams: VecDeque<Received>,
    waker: Option<Waker>,
}

#[derive(Clone, Default)]
pub(super) struct Network(Arc<Mutex<BTreeMap<SocketAddr, Port>>>);

impl Network {
    pub(super) fn socket(&self, addr: SocketAddr) -> MemorySocket {
        MemorySocket { network: self.clone(), addr }
    }

    pub(super) fn send(&self, from: SocketAddr, to: SocketAddr, data: BytesMut) {
        let mut ports = self.0.lock();
        let port = ports.entry(to).or_default();
        port.datagrams.push_back(Received { from, to: None, ecn: None, data });
        port.waker.take().into_iter().for_each(Waker::wake);
    }

    /// Takes the datagrams that have arrived at an address.
    pub(super) fn take(&self, addr: SocketAddr) -> VecDeque<Received> {
        std::mem::take(&mut self.0.lock().entry(addr).or_default().datagrams)
    }
}

pub(super) struct MemorySocket {
    network: Network,
    addr: SocketAddr,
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
        self.network.0.lock().entry(self.addr).or_default().waker = Some(cx.waker().clone());
        if self.try_receive(received).is_ok() { Poll::Ready(Ok(())) } else { Poll::Pending }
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
        self.network.send(self.addr, transmit.destination, transmit.contents.into());
        Ok(())
    }

    fn poll_writable(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        1
    }

    fn may_fragment(&self) -> bool {
        false
    }
}
