//! A dial that has several paths tries them in order, and keeps the first whose handshake completes.
//!
//! Each attempt is a connection. The next begins after [`NEXT_PATH_AFTER`](crate::limits::NEXT_PATH_AFTER), or when all earlier
//! ones have failed. The host and the member table see one dial, with the result of the winner, of a refusal, or of the last attempt.
//!
//! Over TCP, that wait starts again when the stream opens. TCP needs one more round trip, so a preferred TCP still loses to UDP on a
//! path whose round trip is longer than the wait. It can also lose if the other node starts during the dial.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Instant;

use super::connection::{Dial, PeerConnection};
use super::state::Engine;
use crate::cluster::members::lacks_scope;
use crate::cluster::peers::ConnectionIndex;
use crate::host::{ConnectError, Host};
use crate::id::NodeName;
use crate::route::{PathKind, Route, TcpMode};

/// A dial that no attempt has won yet.
#[derive(Debug)]
pub(super) struct Race {
    pub(super) id: u64,
    pub(super) dial: Dial,
    pub(super) wanted: Option<NodeName>,
    /// Those that have not been tried.
    pub(super) routes: VecDeque<Route>,
    pub(super) began: Instant,
    pub(super) next_at: Instant,
    /// Why a relay has passed nothing on. That says more than the silence of an address in another network.
    pub(super) relay_error: Option<ConnectError>,
}

impl Race {
    /// When the next attempt begins.
    pub(super) fn due(&self) -> Option<Instant> {
        (!self.routes.is_empty()).then_some(self.next_at)
    }
}

impl Engine {
    /// The routes to an address, best first; at least one. A stream or circuit gets `number`.
    pub(super) fn routes_to(
        &self,
        now: Instant,
        addr: SocketAddr,
        member: Option<&NodeName>,
        number: u32,
    ) -> Result<VecDeque<Route>, String> {
        let relay = member.and_then(|member| self.relay_to(now, member, number));
        let udp = Route::udp(addr);
        let tcp = Route::dialed(addr, number);
        let mut routes: VecDeque<Route> = match (self.obstacle(addr), self.tcp) {
            (Some(obstacle), _) if relay.is_none() => return Err(obstacle),
            (Some(_), _) => [].into(),
            (None, TcpMode::Off) => [udp].into(),
            (None, TcpMode::Fallback) => [udp, tcp].into(),
            (None, TcpMode::Prefer) => [tcp, udp].into(),
        };

        if let Some(relay) = relay {
            // Behind a forwarded port, the addresses of the members probably belong to another network.
            let is_forwarded = relay.addr.ip().is_loopback() && !addr.ip().is_loopback();
            let place = if is_forwarded { 0 } else { routes.len() };
            routes.insert(place, Route::relayed(addr, relay.id.generation, number));
        }
        Ok(routes)
    }

    /// Why the socket cannot dial an address.
    fn obstacle(&self, addr: SocketAddr) -> Option<String> {
        if !self.families.has(&addr) {
            Some(
                "this node's socket does not support the address family; bind it to [::] for both".to_owned(),
            )
        } else if lacks_scope(&addr) {
            Some("a link-local address needs the number of its interface, as in [fe80::1%2]:4000".to_owned())
        } else {
            (addr.port() == 0 || addr.ip().is_unspecified())
                .then(|| format!("invalid remote address: {addr}"))
        }
    }

    /// Begins the attempts that are due.
    pub(super) fn run_races(&mut self, now: Instant, host: &mut impl Host) {
        let due = self.races.extract_if(.., |_, race| race.due().is_some_and(|due| due <= now));
        for (id, mut race) in due.collect::<Vec<_>>() {
            let addr = race.routes[0].peer();
            match self.attempt(now, &mut race) {
                Err(detail) if self.attempts(id).next().is_none() => {
                    self.dial_failed(
                        now,
                        addr,
                        race.dial,
                        race.wanted,
                        ConnectError::Address { addr, detail },
                        host,
                    );
                }
                _ => drop(self.races.insert(id, race)),
            }
        }
    }

    /// An attempt has failed. Returns the error of the dial, or `None` if others take its place: then it is removed.
    pub(super) fn attempt_failed(
        &mut self,
        now: Instant,
        index: ConnectionIndex,
        error: ConnectError,
    ) -> Option<ConnectError> {
        let failed = self.connections.get_mut(index as usize)?.as_deref_mut()?;
        let path = failed.route.kind();
        let Some(id) = failed.race.take() else { return Some(error) };
        let has_others = self.attempts(id).next().is_some();
        let Some(race) = self.races.get_mut(&id) else { return Some(error) };

        // A node that has refused the connection would do so on every path.
        if !matches!(error, ConnectError::Timeout(_) | ConnectError::Lost(_)) {
            self.end_race(id);
            return Some(error);
        }
        if !has_others && race.routes.is_empty() {
            return self.races.remove(&id)?.relay_error.or(Some(error));
        }

        if !has_others {
            race.next_at = now;
        }
        if path == PathKind::Relay {
            race.relay_error = Some(error);
        }
        self.discard(index);
        None
    }

    /// The handshake of a connection is complete, so it is the only attempt of its dial from here on.
    pub(super) fn race_won(&mut self, connection: &mut PeerConnection) {
        if let Some(id) = connection.race.take() {
            self.end_race(id);
        }
    }

    pub(super) fn end_race(&mut self, id: u64) {
        if self.races.remove(&id).is_some() {
            for index in self.attempts(id).collect::<Vec<_>>() {
                self.discard(index);
            }
        }
    }

    fn attempts(&self, id: u64) -> impl Iterator<Item = ConnectionIndex> {
        let all = self.connections.iter().flatten();
        all.filter(move |connection| connection.race == Some(id)).map(|connection| connection.id.index)
    }
}
