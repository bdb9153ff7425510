//! Raw access to a connection, for tests in which a valid member breaks the rules.

use bytes::Bytes;

use super::connection::{PeerConnection, encode};
use super::state::Engine;
use crate::wire::control::ControlBody;
use crate::wire::features::Features;

/// Sends on a connection without any check, and without effect on the sender's own tables.
#[derive(Debug)]
pub struct RawConnection<'a>(&'a mut PeerConnection);

impl Engine {
    /// The live connection to a peer. What is queued on it leaves with the next [`process`](Self::process).
    pub fn raw(&mut self, peer: &str) -> Option<RawConnection<'_>> {
        let index = self.peers.live(peer)?;
        self.mark_dirty(index);
        self.connections[index as usize].as_deref_mut().map(RawConnection)
    }

    /// Announces these features in later hellos, as a node of another release does.
    pub fn announce_features(&mut self, features: Features) {
        self.features = features;
    }
}

impl RawConnection<'_> {
    /// Queues a control message.
    pub fn control(&mut self, body: ControlBody) {
        self.0.sender.control(encode(body));
    }

    /// Queues bytes on lane 0.
    pub fn lane(&mut self, bytes: &[u8]) {
        self.0.sender.push_raw(0, Bytes::copy_from_slice(bytes));
    }

    /// Queues a datagram, unless it is too large.
    pub fn datagram(&mut self, bytes: Bytes) {
        let _ = self.0.quic.datagrams().send(bytes, true);
    }

    /// The QUIC connection, for other streams and flow control.
    pub fn quic(&mut self) -> &mut quinn_proto::Connection {
        &mut self.0.quic
    }
}
