//! Widens a connection whose path holds more than a lane's window.
//!
//! A *wide* connection has twice the default windows, and takes batches: runs of a sender's frames that travel like large
//! bodies. The node whose backlog fills a long path widens its end and says so, and the peer follows. Each end counts the
//! memory first, and waits while it has none to spare. QUIC cannot take back a window, so a connection stays wide.
//!
//! A larger window for each stream is no substitute for batches. quinn-proto closes a connection if one stream has more than
//! 1,024 gaps, which a burst of losses in a few megabytes would cause.

use super::connection::PeerConnection;
use super::state::Engine;
use crate::connection::close::CloseReason;
use crate::wire::control::{ControlBody, Widened};

/// Which ends of a connection are wide.
#[derive(Debug, Default)]
pub(crate) struct Width {
    is_wide: bool,
    /// How much the windows of this end have grown. A window that the user has chosen stays as it is.
    growth_bytes: usize,
    /// What the peer has announced, until this end is wide too and makes use of it.
    pub(super) offered: Option<Widened>,
}

impl Width {
    pub(super) fn held_bytes(&self) -> usize {
        self.growth_bytes
    }
}

impl Engine {
    /// Widens a live connection if either end needs that.
    ///
    /// # Errors
    /// As [`PeerConnection::send_control`].
    #[inline]
    pub(super) fn adjust_windows(&self, connection: &mut PeerConnection) -> Result<(), CloseReason> {
        let width = &connection.width;
        if width.offered.is_some() || !width.is_wide && connection.observer.outgrows_lane() {
            self.widen(connection)?;
        }
        Ok(())
    }

    #[cold]
    fn widen(&self, connection: &mut PeerConnection) -> Result<(), CloseReason> {
        let limits = self.limits.wide();
        if !connection.width.is_wide {
            let growth_bytes = self.limits.window_growth_bytes();
            // The other half is left for memory that cannot be refused without closing a connection.
            let has_memory = self.held_bytes + growth_bytes <= limits.held_bytes_max / 2;
            if !has_memory {
                return Ok(());
            }

            connection.width.is_wide = true;
            connection.width.growth_bytes = growth_bytes;
            connection.quic.set_receive_window(limits.connection_window_bytes.into());
            connection.receiver.takes_batches = limits.takes_batches();
            connection.send_control(ControlBody::Widened(Widened {
                bodies_bytes_max: limits.bodies_received_bytes_max(),
                takes_batches: limits.takes_batches(),
            }))?;
        }

        if let Some(peer) = connection.width.offered.take() {
            connection.quic.set_send_window(limits.send_window_bytes);
            connection.observer.set_flight_bytes_max(limits.flight_bytes_max());
            connection.sender.set_bodies_bytes_max(peer.bodies_bytes_max.min(limits.bodies_sent_bytes_max()));
            connection.sender.set_peer_takes_batches(peer.takes_batches);
        }
        Ok(())
    }
}
