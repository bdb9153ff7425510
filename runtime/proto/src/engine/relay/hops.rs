//! Sends and receives relayed datagrams within a carrier.

use std::time::Instant;

use super::News;
use crate::connection::close::CloseReason;
use crate::connection::transport::MTU;
use crate::engine::connection::{PeerConnection, Phase, live};
use crate::engine::state::Engine;
use crate::host::{Host, PeerConnectionId};
use crate::route::{NUMBER, PathKind};
use crate::wire::relay::{Hop, Part, Relayed};

impl Engine {
    /// Takes a hop from the connection that is being serviced.
    ///
    /// # Errors
    /// No honest peer sends it.
    pub(in crate::engine) fn hop_received(
        &mut self,
        connection: &mut PeerConnection,
        mut hop: Relayed,
    ) -> Result<(), CloseReason> {
        let bytes_max = if hop.part() == Part::Whole { MTU } else { MTU / 2 };
        if hop.data.len() > bytes_max.into() || hop.circuit > NUMBER || !connection.may_carry() {
            return Err(CloseReason::protocol("an invalid relayed datagram"));
        }

        // Halves that do not belong together fail to decrypt, and so count as a loss.
        match (hop.part(), connection.carrier.first_half.take()) {
            (Part::Whole, _) => {}
            (Part::Second, Some(first)) => hop.data = [first, hop.data].concat().into(),
            (Part::Second, None) => return Ok(()),
            (Part::First, _) => {
                connection.carrier.first_half = Some(hop.data);
                return Ok(());
            }
        }
        self.relay.news.push_back((connection.id, News::Received(hop)));
        Ok(())
    }

    /// Notes that a live connection has ended.
    pub(in crate::engine) fn carrier_ended(&mut self, carrier: PeerConnectionId) {
        self.relay.news.push_back((carrier, News::Ended));
    }

    /// Handles what has happened on carriers. No connection may be out of the table.
    #[inline]
    pub(in crate::engine) fn run_relay(&mut self, now: Instant, host: &mut impl Host) {
        // A connection reads its last datagrams before it hears that their circuit has ended.
        while self.dirty.is_empty()
            && let Some((carrier, news)) = self.relay.news.pop_front()
        {
            self.handle_news(now, carrier, news, host);
        }
    }

    #[cold]
    fn handle_news(&mut self, now: Instant, carrier: PeerConnectionId, news: News, host: &mut impl Host) {
        let News::Received(hop) = news else {
            self.close_circuits(carrier);
            return self.end_relayed(now, carrier, None, host);
        };

        match hop.hop() {
            Hop::Forward => self.pass_to_member(now, carrier, hop, host),
            Hop::Return => self.pass_to_client(carrier, hop),
            Hop::Deliver | Hop::Answer => self.receive_relayed(now, carrier, &hop, host),
            Hop::Denied | Hop::Unreachable | Hop::Left => self.end_relayed(now, carrier, Some(&hop), host),
            Hop::Unknown => self.stats.unknown_received += 1,
        }
    }

    /// Queues a hop, or drops it if the carrier has no room.
    pub(super) fn send_hop(&mut self, id: PeerConnectionId, hop: Relayed) {
        let Some(carrier) = live(&mut self.connections, id) else { return };
        let whole = hop.datagram();

        let is_queued = if carrier.quic.datagrams().max_size().is_some_and(|max| whole.len() <= max) {
            carrier.sender.relay(whole)
        } else {
            hop.halves().iter().all(|half| carrier.sender.relay(half.datagram()))
        };
        self.stats.relayed_dropped += u64::from(!is_queued);
        self.resume_sending(id.index);
    }
}

impl PeerConnection {
    /// Whether circuits can go through this connection.
    pub(super) fn may_carry(&self) -> bool {
        self.phase == Phase::Live && self.route.kind() != PathKind::Relay
    }

    /// Whether the node at one end of this connection relays for a client at the other.
    pub(in crate::engine) fn is_relay(&self) -> bool {
        self.route.kind() == PathKind::Tcp && self.may_carry()
    }
}
