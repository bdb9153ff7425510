//! A bare QUIC client that dials the first node of a mesh.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use quinn_proto::{
    ClientConfig, Connection, ConnectionError, DatagramEvent, Endpoint, EndpointConfig, Event,
};
use regatta_proto::testing::Mesh;

use super::cluster::STEP;

pub(super) struct Dialer {
    endpoint: Endpoint,
    pub(super) quic: Connection,
    addr: SocketAddr,
    now: Instant,
    /// All datagrams so far.
    pub(super) sent: Vec<BytesMut>,
    /// Where in memory the node got the last one.
    pub(super) last_packet: Range<*const u8>,
}

impl Dialer {
    pub(super) fn new(mesh: &Mesh, config: ClientConfig, addr: SocketAddr) -> Self {
        let (mut endpoint, now) =
            (Endpoint::new(Arc::new(EndpointConfig::default()), None, false, None), Instant::now());
        let (_, quic) =
            endpoint.connect(now, config, mesh.nodes[0].addr, "member.main.internal").expect("it dials");
        Self { endpoint, quic, addr, now, sent: Vec::new(), last_packet: Range::default() }
    }

    /// Sends what is queued, and returns the node's datagrams without reading them.
    pub(super) fn send(&mut self, mesh: &mut Mesh) -> Vec<BytesMut> {
        mesh.outbound.get_or_insert_default();
        let mut buffer = Vec::new();
        while let Some(transmit) = self.quic.poll_transmit(self.now, 1, &mut buffer) {
            let data = BytesMut::from(&buffer[..transmit.size]);
            self.sent.push(data.clone());
            self.last_packet = data.as_ptr_range();
            mesh.act(0, |now, engine, host| engine.handle_datagram(now, self.addr, None, None, data, host));
            buffer.clear();
        }
        let outbound = mesh.outbound.iter_mut().flat_map(std::mem::take);
        outbound.filter(|(_, to, _)| *to == self.addr).map(|(_, _, data)| data).collect()
    }

    pub(super) fn receive(&mut self, datagrams: Vec<BytesMut>) {
        for data in datagrams {
            let event =
                self.endpoint.handle(self.now, self.quic.remote_address(), None, None, data, &mut Vec::new());
            if let Some(DatagramEvent::ConnectionEvent(_, event)) = event {
                self.quic.handle_event(event);
            }
        }
    }

    /// Follows QUIC's rules for some time. Returns the code with which the node has closed the connection.
    pub(super) fn run_for(&mut self, mesh: &mut Mesh, time: Duration) -> Option<u64> {
        let end = self.now + time;
        while self.now < end {
            let datagrams = self.send(mesh);
            self.receive(datagrams);
            mesh.run_for(STEP);
            self.now += STEP;
            self.quic.handle_timeout(self.now);
        }
        std::iter::from_fn(|| self.quic.poll()).find_map(|event| match event {
            Event::ConnectionLost { reason: ConnectionError::ApplicationClosed(close) } => {
                Some(close.error_code.into())
            }
            Event::ConnectionLost { reason: ConnectionError::ConnectionClosed(close) } => {
                Some(close.error_code.into())
            }
            _ => None,
        })
    }
}
