//! What a node announces about itself in its hello, and what its peers have announced.

use super::state::Engine;
use crate::connection::handshake::{VerifiedPeer, application_version};
use crate::wire::features::Features;

impl Engine {
    /// Announces the version of the application in later hellos: its first 64 bytes, without control characters.
    pub fn announce_version(&mut self, version: &str) {
        self.application_version = application_version(version);
    }

    /// The version of the application that this node or a connected one has announced.
    #[must_use]
    pub fn version_of(&self, node: &str) -> Option<&str> {
        let version = if node == self.me.name.as_str() {
            &self.application_version
        } else {
            &self.live_peer(node)?.application_version
        };
        (!version.is_empty()).then_some(version)
    }

    /// What a connected node understands. It includes [`Features::REQUIRED`].
    #[must_use]
    pub fn features_of(&self, node: &str) -> Option<Features> {
        Some(self.live_peer(node)?.features)
    }

    fn live_peer(&self, node: &str) -> Option<&VerifiedPeer> {
        self.connections[self.peers.live(node)? as usize].as_deref()?.peer.as_ref()
    }
}
