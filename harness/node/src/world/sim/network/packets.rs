//! The packets of the services' own sockets on the virtual network. They meet the same faults as those of the cluster.

use std::time::Duration;

use regatta_os::sockets::{Body, Packet, SEGMENT_BYTES};

use super::datagrams::{DATAGRAM_BYTES_MAX, LATENCY_NS, Network};
use crate::fault::capture::{Captured, ServicePacket};
use crate::fault::emulator::PacketFate;
use crate::fault::network::{Key, OWN};

/// About the bytes of a TCP header with timestamps, beyond those of a UDP header.
const TCP_HEADER_BYTES: usize = 24;

impl Network {
    /// Sends a packet. Returns when its copies arrive.
    pub(crate) fn carry(&mut self, now_ns: u64, packet: &Packet) -> Vec<u64> {
        let bytes = match &packet.body {
            Body::Tcp(segment) => segment_bytes(&segment.data),
            Body::Udp(data, _) => data.len(),
            Body::PortUnreachable => 0,
        };
        let arrival_ns = |late: Duration| now_ns + LATENCY_NS + late.as_nanos() as u64;
        let arrivals =
            self.delays(now_ns, packet, bytes).map(|all| Vec::from_iter(all.into_iter().map(arrival_ns)));
        self.record(now_ns, packet, arrivals.as_deref().map_err(|fault| *fault));
        arrivals.unwrap_or_default()
    }

    /// Adds a packet to the digest and the capture, with the times at which its copies arrive, or the fault that has dropped it.
    pub(crate) fn record(&mut self, now_ns: u64, packet: &Packet, fate: Result<&[u64], Key>) {
        let (data, tcp) = match &packet.body {
            Body::Tcp(segment) => (&segment.data[..], Some(segment.header)),
            Body::Udp(data, _) => (&data[..], None),
            Body::PortUnreachable => (&[][..], None),
        };
        let arrivals = fate.unwrap_or_default();
        let sent = [now_ns, packet.from_host as u64, packet.to_host as u64, u64::from(crc32fast::hash(data))];
        sent.iter().chain(arrivals).for_each(|word| self.digest.mix(*word));

        if let Some(capture) = self.capture.as_mut().filter(|_| !matches!(packet.body, Body::PortUnreachable))
        {
            let Packet { from_host, to_host, from, to, .. } = *packet;
            let service =
                Some(ServicePacket { from_host, to_host, tcp, arrives_ns: arrivals.first().copied() });
            capture.push(Captured {
                at_ns: now_ns,
                from,
                to,
                data: data.into(),
                dropped: fate.err(),
                service,
                headers: None,
            });
        }
    }

    /// Whether this is a TCP segment that is too large for its path, however often it is repeated.
    pub(crate) fn is_oversized_segment(&self, packet: &Packet) -> bool {
        let Body::Tcp(segment) = &packet.body else { return false };
        self.emulator.exceeds_mtu(packet.from_host, packet.to_host, segment_bytes(&segment.data))
    }

    /// How late each copy is, or the fault that drops the packet. A large datagram travels in fragments, and needs all of them.
    fn delays(&mut self, now_ns: u64, packet: &Packet, bytes: usize) -> Result<Vec<Duration>, Key> {
        let mut delays = vec![Duration::ZERO];
        if packet.from_host == packet.to_host {
            return Ok(delays);
        }

        self.has_left_a_host = true;
        for offset in (0..bytes.max(1)).step_by(DATAGRAM_BYTES_MAX) {
            // To the fault `drop-nth`, zeros are of the kind `data`.
            let fragment = &[0; DATAGRAM_BYTES_MAX][..(bytes - offset).min(DATAGRAM_BYTES_MAX)];
            let fate =
                self.emulator.judge(Duration::from_nanos(now_ns), packet.from_host, packet.to_host, fragment);
            if let PacketFate::Dropped(key) = fate {
                return Err(key);
            }

            // The checksum turns damage into loss.
            let earliest = delays[0];
            delays =
                fate.copies().filter(|copy| copy.flipped.is_none()).map(|it| it.late.max(earliest)).collect();
            if delays.is_empty() {
                return Err(self.emulator.damaging_rule(packet.from_host, packet.to_host).unwrap_or(OWN));
            }
        }
        Ok(delays)
    }
}

/// The size that faults see. A full segment stands for the largest packet that every path carries, with its header.
fn segment_bytes(data: &[u8]) -> usize {
    (data.len() + TCP_HEADER_BYTES).min(SEGMENT_BYTES)
}
