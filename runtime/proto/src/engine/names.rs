//! Global names in the engine: local claims on their way to the peers, and the peers' claims on their way to
//! the host.

use std::time::{Duration, Instant};

use super::connection::{PeerConnection, Stop, encode};
use super::state::Engine;
use crate::cluster::confirmed::rules::TOKEN_MAX;
use crate::cluster::names::{Change, TooMany};
use crate::cluster::peers::ConnectionIndex;
use crate::connection::close::{CloseCode, CloseReason};
use crate::constants::drawn;
use crate::host::{Event, Host};
use crate::id::{Name, Pid};
use crate::limits::GROUP_JOINS_MAX;
use crate::registry::{ClaimError, Owner};
use crate::wire::control;

impl Engine {
    /// The owner of a global name, as this node sees it.
    #[must_use]
    pub fn owner(&self, name: &str) -> Option<Owner> {
        self.names.owner(name)
    }

    /// The serial of the local process that claims a global name, or waits for its confirmation.
    #[must_use]
    pub fn local_claimant(&self, name: &str) -> Option<u64> {
        self.names.local_holder(name).or_else(|| self.claimant.claiming_process(name))
    }

    /// Whether a process of another node claims any global name, as this node sees it.
    #[must_use]
    pub fn lists_names_of(&self, pid: Pid) -> bool {
        self.names.has_claims_of(pid)
    }

    /// Claims a global name for a local process. Peers learn of it after the next [`process`](Self::process)
    /// that is due.
    ///
    /// # Errors
    /// [`ClaimError`]. Nothing changed.
    pub fn register(
        &mut self,
        now: Instant,
        name: Name,
        serial: u64,
        host: &mut impl Host,
    ) -> Result<(), ClaimError> {
        self.may_claim_name(&name)?;
        self.names.claim(name.clone(), serial, host.wall_ms()).map_err(ClaimError::Taken)?;
        let pid = Pid::new(self.me.incarnation, serial);
        let owner = Owner { node: self.me.name.clone(), pid, token: None };
        host.event(Event::NameOwner { name, owner: Some(owner) });
        self.names_changed(now);
        Ok(())
    }

    /// [`register`](Self::register) for a starting server. The name has no owner on any node until the server has [won](Self::win).
    ///
    /// # Errors
    /// [`ClaimError`]. Nothing changed.
    pub fn compete(
        &mut self,
        now: Instant,
        name: Name,
        serial: u64,
        host: &mut impl Host,
    ) -> Result<(), ClaimError> {
        self.may_claim_name(&name)?;
        self.names.compete(name, serial, host.wall_ms()).map_err(ClaimError::Taken)?;
        self.names_changed(now);
        Ok(())
    }

    /// Makes a local process the owner of a name, if it still competes for it.
    pub fn win(&mut self, now: Instant, name: &Name, serial: u64, host: &mut impl Host) {
        let changes = self.names.win(name, serial);
        if !changes.is_empty() {
            self.report(changes, host);
            self.names_changed(now);
        }
    }

    /// The process whose claim to a name wins so far, even if it still competes.
    #[must_use]
    pub fn leader(&self, name: &str) -> Option<Owner> {
        self.names.leader(name)
    }

    fn may_claim_name(&self, name: &Name) -> Result<(), ClaimError> {
        match self.names.leader(name.as_str()).or_else(|| self.claimed_here(name.as_str())) {
            Some(owner) => Err(ClaimError::Taken(owner)),
            None => self.may_claim(1),
        }
    }

    /// The local process that a majority is being asked to confirm for this name.
    pub(super) fn claimed_here(&self, name: &str) -> Option<Owner> {
        let serial = self.claimant.claiming_process(name)?;
        let pid = Pid::new(self.me.incarnation, serial);
        Some(Owner { node: self.me.name.clone(), pid, token: None })
    }

    /// Checks the limit beyond which peers would end their connections.
    pub(super) fn may_claim(&self, more: usize) -> Result<(), ClaimError> {
        let max = self.limits.names_per_peer_max;
        let claimed = self.names.own_count() + more;
        // Confirmed names are counted twice here; the exact count is slow and only needed near the limit.
        let fits = claimed + self.claimant.len() <= max || claimed + self.claimant.attempts() <= max;
        if fits { Ok(()) } else { Err(ClaimError::TooMany { max }) }
    }

    /// Withdraws a global name if the local process `serial` holds it. Returns whether it did.
    pub fn unregister(&mut self, now: Instant, name: &str, serial: u64, host: &mut impl Host) -> bool {
        let actions = self.claimant.release(name, serial);
        self.apply_actions(now, actions, host);
        let Some(change) = self.names.withdraw(name, serial) else { return false };
        self.report(vec![change], host);
        self.names_changed(now);
        true
    }

    /// A local process ended: withdraws its global names.
    pub fn process_ended(&mut self, now: Instant, serial: u64, host: &mut impl Host) {
        let actions = self.claimant.process_ended(serial);
        self.apply_actions(now, actions, host);
        let changes = self.names.process_ended(serial);
        if !changes.is_empty() {
            self.report(changes, host);
            self.names_changed(now);
        }
    }

    /// Sets a local process's join count for a group, and announces it to peers like a global name. Above
    /// `names_per_peer_max`, a new membership is not announced, and counted in `memberships_unannounced`.
    pub fn set_membership(&mut self, now: Instant, group: Name, serial: u64, count: u32) {
        self.stats.memberships_unannounced += u64::from(count > GROUP_JOINS_MAX);
        let count = count.min(GROUP_JOINS_MAX);
        let more = count.saturating_sub(self.names.membership(&group, serial));
        if more > 0 && self.may_claim(more as usize).is_err() {
            self.stats.memberships_unannounced += 1;
            return;
        }
        if self.names.set_membership(group, serial, count) {
            self.names_changed(now);
        }
    }

    /// Schedules the announcement of name changes, together with others made at about the same time.
    pub(super) fn names_changed(&mut self, now: Instant) {
        let soonest = self.names_again.map_or(now, |again| now.max(again));
        self.names_due.get_or_insert(soonest);
    }

    /// Announces name changes to the peers, if due.
    pub(super) fn send_names(&mut self, now: Instant, host: &mut impl Host) {
        if self.names_due.is_none_or(|due| due > now) {
            return;
        }
        self.names_due = None;
        let peers = u32::try_from(self.peers.live_connections().count()).unwrap_or(u32::MAX);
        self.names_again = Some(now + NAMES_PAUSE_MAX.min(NAMES_PAUSE_EACH.saturating_mul(peers)));
        if self.names.has_updates() {
            self.send_updates(now, host);
        }
        self.send_names_exchanges(now, host);
    }

    fn send_updates(&mut self, now: Instant, host: &mut impl Host) {
        let Some(messages) = self.names.take_updates() else {
            let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
            for index in live {
                self.connections[index as usize].as_mut().expect("a live connection exists").paging =
                    Some(None);
                self.mark_dirty(index);
            }
            return;
        };
        let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
        for message in messages {
            let message = encode(control::ControlBody::Names(message));
            for index in &live {
                let Some(Some(connection)) = self.connections.get_mut(*index as usize) else { continue };
                match connection.send_encoded(message.clone()) {
                    Ok(()) => self.mark_dirty(*index),
                    Err(refusal) => self.end(now, *index, (&refusal).into(), Some(&refusal), host),
                }
            }
        }
    }

    /// A connection is live: sends the local names that the peer's copy lacks. If it lacks none, sends that,
    /// because the peer waits for the end of the names ([`Engine::awaited`]).
    pub(super) fn send_missing_names(&mut self, connection: &mut PeerConnection) -> Result<(), Stop> {
        match self.names.updates_since(&connection.held) {
            Some(mut messages) => {
                if messages.is_empty() {
                    let control::NamesVersion { version, digest } = connection.held;
                    messages.push(control::Names { version, base: version, digest, ..Default::default() });
                }
                for message in messages {
                    connection.send_control(control::ControlBody::Names(message))?;
                }
            }
            None => connection.paging = Some(None),
        }
        #[cfg(feature = "planted")]
        if planted!(ForeignClaim) {
            connection.send_control(control::ControlBody::Names(self.names.foreign_claims()))?;
        }
        Ok(())
    }

    /// Continues a full transfer, as far as the control stream has room.
    pub(super) fn send_name_pages(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
    ) -> Result<(), CloseReason> {
        while let Some(after) = connection
            .paging
            .take_if(|_| connection.sender.control_waiting_bytes() < drawn("queued pages", PAGES_BYTES))
        {
            let (page, next) = self.names.page(after.as_ref());
            connection.send_control(control::ControlBody::Names(page))?;
            connection.paging = next.map(Some);
        }
        if connection.paging.is_none() && connection.names_exchanges.is_due {
            self.names_changed(now);
        }
        Ok(())
    }

    /// Reports name changes to the host.
    pub(super) fn report(&mut self, changes: Vec<Change>, host: &mut impl Host) {
        for change in changes {
            host.event(match change {
                Change::Owner { name, owner } => Event::NameOwner { name, owner },
                Change::Member { group, pid, count } => Event::GroupMember { group, pid, count },
                Change::Lost { name, serial, winner } => Event::NameLost { name, serial, winner },
            });
        }
    }

    /// A peer sent changes to its claims.
    pub(super) fn handle_names(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        names: control::Names,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let forged = self.names.forged_withdrawals(connection.peer_id(), &names);
        if forged > 0 {
            self.count_forgeries(connection, forged, "a withdrawal of another node's name")?;
        }
        let peer = connection.peer_id();
        let (version, is_last) = (names.version, !names.more);
        check_numbers(&names)?;
        let granted = names
            .claimed
            .iter()
            .filter(|claim| claim.token > 0 && self.voter.has_granted(&claim.name, peer, claim.token));
        let granted: Vec<control::Claim> = granted.cloned().collect();
        granted.iter().for_each(|claim| self.voter.won(&claim.name, peer, claim.token));
        let mut changes = match self.names.handle_update(peer, names, host.wall_ms()) {
            Ok(changes) => changes,
            Err(TooMany { claims, changes }) => {
                self.report(changes, host);
                let max = self.limits.names_per_peer_max;
                let detail = format!("{claims} global names and group memberships exceed the limit of {max}");
                return Err(CloseReason::new(CloseCode::Limit, detail).into());
            }
        };
        for claim in granted {
            changes.extend(self.names.granted(&claim.name, peer, claim.token));
        }
        let is_complete = is_last && self.names.copy_version(peer).version == version;
        self.report(changes, host);
        if peer.is_client() {
            connection.client_claims = self.names.copy_count(peer);
        }
        if let Some(held) = connection.names_exchanges.held.filter(|_| is_complete) {
            self.handle_names_exchange(now, connection, held, host);
        }
        if is_complete && !std::mem::replace(&mut connection.is_introduced, true) {
            host.event(Event::Introduced);
        }
        if self.names.has_updates() {
            self.names_changed(now);
        }
        Ok(())
    }
}

/// Refuses numbers that no honest node sends.
fn check_numbers(names: &control::Names) -> Result<(), CloseReason> {
    if let Some(count) =
        names.memberships.iter().map(|membership| membership.count).find(|count| *count > GROUP_JOINS_MAX)
    {
        let detail = format!("{count} joins of one group exceed the limit of {GROUP_JOINS_MAX}");
        return Err(CloseReason::new(CloseCode::Limit, detail));
    }
    if let Some(token) = names.claimed.iter().map(|claim| claim.token).find(|token| *token > TOKEN_MAX) {
        return Err(CloseReason::protocol(format_args!("token {token} exceeds the limit of {TOKEN_MAX}")));
    }
    Ok(())
}

/// Minimum pause between two name announcements, per peer. Changes in between leave in one message, and a
/// node sends at most 20,000 such messages per second in total.
const NAMES_PAUSE_EACH: Duration = Duration::from_micros(50);
/// The longest pause, reached with 100 peers.
const NAMES_PAUSE_MAX: Duration = Duration::from_millis(5);
/// Pages of names are added until this many bytes wait on a control stream.
const PAGES_BYTES: usize = 256 * 1024;
