//! Orderly shutdown: delivers what local processes have sent, then closes every connection.
//!
//! Each connection finishes its lanes behind the queued data, and is closed once the peer has acknowledged
//! everything including the end of the streams. A peer reads all received data before it handles the close
//! frame. Connections that take longer than [`Limits::leave_timeout`](crate::limits::Limits::leave_timeout)
//! are closed without waiting. Data from peers is still accepted during the shutdown.
//! A [TCP stream](super::tcp) then lingers until its close frame has arrived. The goodbye cannot overtake
//! earlier data there, so that takes up to 800 ms more.

use std::time::Instant;

use super::connection::{Exchange, PeerConnection, Phase};
use super::state::Engine;
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::{CloseCode, CloseReason, DisconnectReason};
use crate::host::Host;

impl Engine {
    /// Closes every connection after the queued data is delivered. From now on the engine refuses dials in
    /// both directions, and sends nothing new.
    pub fn shutdown(&mut self, now: Instant, host: &mut impl Host) {
        if self.shut_down {
            return;
        }
        // A dial that is between two attempts gets its next one, and so ends below like all others.
        self.run_races(now, host);
        let actions = self.claimant.leave();
        self.apply_actions(now, actions, host);
        self.send_ballots(now, host);
        self.shut_down = true;
        self.shutdown_deadline = Some(now + self.limits.leave_timeout);
        self.endpoint.set_server_config(None);
        for index in 0..self.connections.len() as ConnectionIndex {
            match self.connections[index as usize].as_deref() {
                Some(connection) if connection.phase == Phase::Live => self.mark_dirty(index),
                Some(_) => self.goodbye(now, index, host),
                None => {}
            }
        }
    }

    /// Whether the peer has received everything, so that the connection can be closed.
    pub(super) fn is_flushed(&self, connection: &mut PeerConnection) -> bool {
        if !self.shut_down || connection.phase != Phase::Live {
            return false;
        }
        if self.carried_by(connection.id).any(|relayed| relayed.phase == Phase::Live || relayed.sending) {
            return false;
        }
        let written = connection.sender.end(&mut connection.quic);
        // The control stream stays open, and so do queries that this node will no longer answer.
        let theirs =
            connection.exchanges.values().filter(|exchange| !matches!(exchange, Exchange::Querying { .. }));
        written && connection.quic.streams().send_streams() <= 1 + theirs.count()
    }

    /// Closes the connections that have exceeded the timeout.
    pub(super) fn close_remaining(&mut self, now: Instant, host: &mut impl Host) {
        if self.shutdown_deadline.is_none_or(|by| by > now) {
            return;
        }
        self.shutdown_deadline = None;
        for index in 0..self.connections.len() as ConnectionIndex {
            self.goodbye(now, index, host);
        }
    }

    pub(super) fn goodbye(&mut self, now: Instant, index: ConnectionIndex, host: &mut impl Host) {
        self.linger(now, index);
        let goodbye = CloseReason::new(CloseCode::Shutdown, "node shutdown");
        self.end(now, index, DisconnectReason::Shutdown, Some(&goodbye), host);
    }
}
