//! What a node announces about itself, and how it learns the features of a peer.
//!
//! A hello normally announces them. Two kinds of nodes announce none: one has no feature, and closes the connection
//! for a query that has a version; the other has [`UNANNOUNCED`]. Both refuse an empty query, and only their words tell
//! them apart. So such a peer is sent an empty query with the handshake. Until its reply, queries wait, and the peer
//! counts as having no feature.

use super::connection::PeerConnection;
use super::state::Engine;
use crate::connection::handshake::{VerifiedPeer, application_version};
use crate::host::{Event, Host};
use crate::wire::features::{Feature, Features};
use crate::wire::query::{QueryReply, QueryReplyKind};

impl Engine {
    /// Announces [`Feature::Encodings`] in later hellos. The host must then decode what
    /// [`Host::deliver_marked`] gives it.
    pub fn announce_encodings(&mut self) {
        self.features = self.features.with(Feature::Encodings);
    }

    /// Announces [`Feature::TraceContexts`] in later hellos. The host must then
    /// [split them off](crate::wire::trace_context::TraceContext::split_off) their requests.
    pub fn announce_trace_contexts(&mut self) {
        self.features = self.features.with(Feature::TraceContexts);
    }

    /// Announces [`Feature::ChildStarts`] in later hellos. The host must then implement [`Host::child_spawn_requested`].
    pub fn announce_child_starts(&mut self) {
        self.features = self.features.with(Feature::ChildStarts);
    }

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
            let connection = self.connections[self.peers.live(node)? as usize].as_deref()?;
            &connection.peer.as_ref()?.application_version
        };
        (!version.is_empty()).then_some(version)
    }

    /// Handles the reply to the empty query.
    pub(super) fn features_answered(
        &mut self,
        connection: &mut PeerConnection,
        reply: &QueryReply,
        host: &mut impl Host,
    ) {
        let has_none =
            matches!(&reply.kind, Some(QueryReplyKind::Refused(text)) if text == REFUSAL_WITHOUT_FEATURES);
        connection.set_features(if has_none { Features::NONE } else { UNANNOUNCED });

        self.refuse_unsupported_queries(connection, host);
        host.event(Event::Introduced);
    }
}

impl PeerConnection {
    /// Notes the peer whose hello was accepted.
    pub(super) fn set_peer(&mut self, peer: VerifiedPeer) {
        match peer.features {
            Some(features) => self.set_features(features),
            None => self.owes_empty_query = true,
        }
        self.peer = Some(peer);
    }

    /// What the peer understands, once that is known.
    pub(super) fn features(&self) -> Option<Features> {
        self.sender.budget.peer_features()
    }

    fn set_features(&mut self, features: Features) {
        self.sender.budget.set_peer_features(features);
        // If such a peer had names, they would have been sent before its reply.
        self.is_introduced |= !features.contains(Feature::FirstUpdate) && !self.has_sent_names;
    }
}

/// The features of a node that announces none, but reads queries. New features do not belong here.
const UNANNOUNCED: Features =
    Features::of(&[Feature::Queries, Feature::Denials, Feature::BoundSpawns, Feature::FirstUpdate]);
/// How a node without features refuses an empty query.
const REFUSAL_WITHOUT_FEATURES: &str = "this node does not know the question";
