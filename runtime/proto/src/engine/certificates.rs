//! Certificates after the handshake: they are renewed, revoked, or expire.
//!
//! QUIC cannot repeat its handshake, and a new connection would end all links, monitors and calls. A node
//! therefore shows its new certificate on the control stream.

use std::time::Instant;

use super::config::Credentials;
use super::connection::{PeerConnection, Phase};
use super::state::Engine;
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::CloseReason;
use crate::host::Host;
use crate::wire::control::ControlBody;

impl Engine {
    /// Replaces the node's credentials. Peers are shown the new certificate, and those that are no longer
    /// trusted are disconnected. Lost members are dialled soon, because one side may have refused the other.
    pub fn set_credentials(&mut self, now: Instant, credentials: Box<dyn Credentials>, host: &mut impl Host) {
        // The key of retry tokens stays, so that handshakes in progress succeed.
        self.server.crypto = credentials.server().crypto;
        self.credentials = credentials;
        for connection in self.connections.iter_mut().flatten() {
            connection.certificates.check_at_ms = 0;
            connection.certificates.owes_renewal = true;
        }
        self.members.dial_lost(now);
        self.check_certificates(now, host);
    }

    /// Ends the live connections whose peer has no valid certificate.
    pub(super) fn check_certificates(&mut self, now: Instant, host: &mut impl Host) {
        let wall_ms = host.wall_ms();
        for index in 0..self.connections.len() as ConnectionIndex {
            let connection = self.connections[index as usize].as_deref_mut();
            let Some(connection) = connection.filter(|connection| connection.phase == Phase::Live) else {
                continue;
            };
            let sends = connection.certificates.owes_renewal;
            match connection.update_certificates(&*self.credentials, wall_ms) {
                Ok(()) if sends => self.mark_dirty(index),
                Ok(()) => {}
                Err(refusal) => self.end(now, index, (&refusal).into(), Some(&refusal), host),
            }
        }
    }
}

impl PeerConnection {
    /// Checks the peer's certificate if that is due, and sends this node's if it is new.
    pub(super) fn update_certificates(
        &mut self,
        credentials: &dyn Credentials,
        wall_ms: u64,
    ) -> Result<(), CloseReason> {
        let (state, session, side) = (&mut self.certificates, self.quic.crypto_session(), self.quic.side());
        if let Some(offered) = &state.offered
            && let Ok(checked) = credentials.check(session, !side, Some(offered))
        {
            state.accepted = state.offered.take();
            (state.check_at_ms, self.access.serial) = checked;
        }
        if wall_ms >= state.check_at_ms {
            (state.check_at_ms, self.access.serial) =
                credentials.check(session, !side, state.accepted.as_deref())?;
        }
        if std::mem::take(&mut state.owes_renewal) {
            let renewal = credentials.renewal(session, side);
            self.send_control(ControlBody::Renewal(renewal))?;
        }
        Ok(())
    }
}
