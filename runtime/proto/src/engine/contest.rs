//! Two starts of one node: whether a new connection may take over the name of another one.
//!
//! A restarted node dials before its peers have noticed that its earlier start is gone. Incarnations contain the time
//! of a clock that may have been set back, so a lower one may be the later start. A start with a certificate and a
//! higher incarnation always takes over. For any other, this node pings the connected one, and the opening waits: if
//! that answers, the new one is refused; if its connection ends, the new one takes over.
//!
//! Over UDP, the ping reaches a new start on the same address, whose stateless reset ends the connection. A TCP stream does not
//! lead there. So a start that announces the address of the connected one takes over once the answer is overdue.

use std::time::{Duration, Instant};

use super::connection::{Awaited, Contest, PeerConnection, Phase, Side, Stop};
use super::heartbeats::update_last_heard;
use super::state::Engine;
use crate::connection::close::{CloseCode, CloseReason};
use crate::host::Host;
use crate::route::PathKind;
use crate::wire::control::{ControlBody, Welcome};

/// How long the connected start has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// What an answer may take beyond its round trips. TCP repeats a lost segment after 200 ms.
const ANSWER_DELAY: Duration = Duration::from_millis(300);
/// Time between two looks for its answer.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(10);

impl Engine {
    /// Returns the message if it can be handled now.
    ///
    /// # Errors
    /// Another start of the peer is alive, or the peer is not who it claims to be.
    pub(super) fn contest(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        message: ControlBody,
        host: &mut impl Host,
    ) -> Result<Option<ControlBody>, Stop> {
        let from = match (connection.side, connection.phase, &message) {
            (Side::Acceptor, Phase::Opening, ControlBody::Hello(hello))
            | (
                Side::Dialer { .. },
                Phase::Opening,
                ControlBody::Welcome(Welcome { hello: Some(hello), .. }),
            ) => self.verify_hello(connection, hello)?,
            (Side::Acceptor, Phase::Confirming, ControlBody::Confirm(_)) => {
                connection.peer.clone().expect("set with the welcome")
            }
            _ => return Ok(Some(message)),
        };
        let contest = connection.contest.take();
        let Some(index) = self.peers.rival(&from) else { return Ok(Some(message)) };
        let Some(Some(rival)) = self.connections.get_mut(index as usize) else { return Ok(Some(message)) };
        update_last_heard(rival, &mut self.detector);
        let since = contest.map_or(now, |contest| contest.since);
        let name = &from.id.name;
        if rival.heard_at.is_some_and(|at| at > since) {
            let detail = format!("another node called \"{name}\" is connected and answers");
            return Err(CloseReason::new(CloseCode::IdentityMismatch, detail).into());
        }
        let has_its_address = rival.route.kind() == PathKind::Tcp
            && from.addr.is_some()
            && rival.peer.as_ref().is_some_and(|peer| peer.addr == from.addr)
            && rival.route.peer().ip() == connection.route.peer().ip();
        let timeout = if has_its_address {
            ANSWER_TIMEOUT.min(ANSWER_DELAY + 3 * rival.quic.rtt())
        } else {
            ANSWER_TIMEOUT
        };
        if now.saturating_duration_since(since) < timeout {
            if since == now {
                rival.quic.ping();
                self.mark_dirty(index);
            }
            let check_at = now + CHECK_INTERVAL;
            connection.contest =
                Some(Contest { awaits: Awaited::Rival, since, check_at, message: Some(message) });
            return Ok(None);
        }
        if !from.certified && !has_its_address {
            let detail =
                format!("another node called \"{name}\" was connected a moment ago; try again later");
            return Err(CloseReason::new(CloseCode::IdentityMismatch, detail).into());
        }
        self.supersede(now, &from.id, vec![index], host);
        Ok(Some(message))
    }

    /// Handles the message that waits, if it is time to look for an answer.
    pub(super) fn resume_contest(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let contest = connection.contest.as_mut().filter(|contest| contest.check_at <= now);
        let Some(message) = contest.and_then(|contest| contest.message.take()) else { return Ok(()) };
        self.handle_control(now, connection, message, host)
    }
}
