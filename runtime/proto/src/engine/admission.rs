//! Keeps the nodes of other rosters out, even if they have the same secret or CA.
//!
//! Nothing that is stored can tell two clusters apart, because a copy of the database copies it too. But two nodes
//! list each other only if they use the same roster, and both ends check. A peer that announces a roster is admitted on one of these proofs:
//!
//! | This node | Proof |
//! |---|---|
//! | any | Another peer with a roster is connected to the new peer, and so has checked it. |
//! | has a roster | That roster lists the new peer. |
//! | has none, as a client | The new peer is a known member of its cluster, or is its only peer with a roster and so chooses the cluster. |
//!
//! A new member dials before the others have read its row, so an opening without a proof waits for a while.

use std::time::Instant;

use super::connection::{Awaited, Contest, PeerConnection, Phase, Side, Stop};
use super::contest::CHECK_INTERVAL;
use super::state::Engine;
use crate::connection::close::{CloseCode, CloseReason};
use crate::host::{Event, Host};
use crate::id::{Incarnation, NodeId};
use crate::wire::control::{ControlBody, Welcome};

/// What a node remembers in order to admit peers.
#[derive(Default)]
pub(super) struct Admission {
    /// The members of its roster, as it has last read them.
    pub(super) listed: Vec<NodeId>,
    /// How many peers have begun to wait for a read.
    pub(super) applicants: u64,
    /// Without a roster: the members that it knew before a peer chose its cluster anew. They may be of another one.
    former: Vec<Incarnation>,
}

impl Engine {
    /// Returns the message if it can be handled now.
    ///
    /// # Errors
    /// The peer is of another roster, or is not who it claims to be.
    pub(super) fn admit(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        message: ControlBody,
        host: &mut impl Host,
    ) -> Result<Option<ControlBody>, Stop> {
        let peer = match (connection.side, connection.phase, &message) {
            (Side::Acceptor, Phase::Opening, ControlBody::Hello(hello))
            | (
                Side::Dialer { .. },
                Phase::Opening,
                ControlBody::Welcome(Welcome { hello: Some(hello), .. }),
            ) if hello.has_roster => self.verify_hello(connection, hello)?.id,
            _ => return Ok(Some(message)),
        };

        let waiting = connection.contest.take_if(|contest| contest.awaits == Awaited::Admission);
        if self.is_of_own_cluster(&peer) {
            return Ok(Some(message));
        }

        // Half of the time, so that the peer learns the reason before its own end of the opening times out.
        let since = waiting.as_ref().map_or(now, |contest| contest.since);
        if now.saturating_duration_since(since) >= self.limits.handshake_timeout / 2 {
            return Err(self.refusal_of(&peer).into());
        }

        if waiting.is_none() && self.claimant.has_roster() {
            // This wakes the driver, which then reads the roster.
            self.admission.applicants += 1;
            host.event(Event::ViewChanged);
        }
        let check_at = now + CHECK_INTERVAL;
        connection.contest =
            Some(Contest { awaits: Awaited::Admission, since, check_at, message: Some(message) });
        Ok(None)
    }

    fn is_of_own_cluster(&mut self, peer: &NodeId) -> bool {
        // An earlier start of the peer may still count as connected, but proves nothing about this one.
        let open = self.open_peers().map(|(_, other)| other);
        let others = open.filter(|other| other.has_roster && other.id.name != peer.name);
        let has_others = others.clone().next().is_some();
        if others.into_iter().any(|other| self.topology.reports(other.id.incarnation, peer.incarnation)) {
            return true;
        }
        if self.claimant.has_roster() {
            return self.admission.listed.contains(peer);
        }

        let is_known = self.members.knows(peer.name.as_str(), peer.incarnation)
            && !self.admission.former.contains(&peer.incarnation);
        if !is_known && !has_others {
            let known = self.members.all().map(|member| member.id.incarnation);
            self.admission.former = known.filter(|member| *member != peer.incarnation).collect();
        }
        is_known || !has_others
    }

    fn refusal_of(&self, peer: &NodeId) -> CloseReason {
        let me = &self.me.name;
        let peer = &peer.name;
        let detail = if self.claimant.has_roster() {
            format!(
                "{OTHER_CLUSTER}`{me}` has not found `{peer}` in its roster, so the two use different databases, or one of \
                 them does not reach its database; a reused address needs no remedy"
            )
        } else {
            format!("{OTHER_CLUSTER}`{me}` is connected to nodes with a roster that do not know `{peer}`")
        };
        CloseReason::new(CloseCode::BadHello, detail)
    }
}

/// The reason of such a refusal begins with this, also on the wire.
pub(super) const OTHER_CLUSTER: &str = "another cluster: ";
