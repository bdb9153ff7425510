//! The socket of a node's cluster on the virtual network.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use regatta::net::{PathKind, Received, Route, Socket, StreamCommand, StreamEvent, Streams, Transmit};

use super::network::SocketId;
use super::queue::SimEvent;
use super::simulation::Sim;

/// Datagrams in one transmit, like with segmentation offload.
const SEGMENTS_MAX: usize = 10;

/// A socket on the virtual network.
pub(super) struct SimSocket {
    pub(super) sim: Arc<Sim>,
    pub(super) id: SocketId,
    pub(super) has_tcp: bool,
}

impl Drop for SimSocket {
    fn drop(&mut self) {
        self.sim.network.lock().close(self.id);
    }
}

impl Socket for SimSocket {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.sim.network.lock().address(self.id)
    }

    fn poll_receive(
        &mut self,
        cx: &mut Context<'_>,
        received: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        let any = self.sim.network.lock().receive(self.id, received, Some(cx.waker()));
        if any { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    fn try_receive(&mut self, received: &mut VecDeque<Received>) -> io::Result<()> {
        let any = self.sim.network.lock().receive(self.id, received, None);
        if any { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
    }

    fn try_send(&mut self, transmit: &Transmit<'_>) -> io::Result<()> {
        if Route::decode(transmit.destination).kind() == PathKind::Tcp {
            self.sim.with_streams(|network, time| network.send_on_stream(time, self.id, transmit));
            return Ok(());
        }

        let mut queue = self.sim.queue.lock();
        self.sim.network.lock().send(self.sim.now_ns(), self.id, transmit, |at_ns, datagram| {
            queue.add(at_ns, SimEvent::Arrival(datagram));
        });
        Ok(())
    }

    fn poll_writable(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        SEGMENTS_MAX
    }

    fn may_fragment(&self) -> bool {
        false
    }

    fn streams(&mut self) -> Option<&mut dyn Streams> {
        if self.has_tcp { Some(self) } else { None }
    }
}

impl Streams for SimSocket {
    fn command(&mut self, route: Route, command: StreamCommand) {
        self.sim.with_streams(|network, time| network.command(time, self.id, route, command));
    }

    fn next_event(&mut self) -> Option<(Route, StreamEvent)> {
        self.sim.network.lock().next_stream_event(self.id)
    }

    fn has_event(&self) -> bool {
        self.sim.network.lock().has_stream_event(self.id)
    }
}
