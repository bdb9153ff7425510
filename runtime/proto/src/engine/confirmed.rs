//! Confirmed names in the engine: requests to the voters, votes for others, and the resulting claims and
//! events.

use std::time::{Duration, Instant};

use super::connection::{PeerConnection, Stop, encode};
use super::state::Engine;
use crate::cluster::confirmed::claimant::{Attempt, ClaimantAction, Electorate};
use crate::cluster::confirmed::rules::voters_lease;
use crate::cluster::names::Names;
use crate::cluster::peers::{ConnectionIndex, PeerTable};
use crate::constants::drawn;
use crate::host::{Event, Host};
use crate::id::{Name, NodeName, Pid};
use crate::limits::NEVER;
use crate::registry::{ClaimError, ConfirmError, Owner, Quorum};
use crate::wire::control::{Ballots, ControlBody, Verdict, Vote, Votes};

/// Ballots per control message. With the longest names it stays below the limit of a control frame.
const BALLOTS_PER_MESSAGE: usize = 150;

/// A request to have a name confirmed by a majority.
#[derive(Debug, Clone)]
pub struct ConfirmRequest {
    /// The caller's number for the request.
    pub call: u64,
    /// The name.
    pub name: Name,
    /// The local process that is to hold it.
    pub serial: u64,
    /// Which nodes have to agree.
    pub quorum: Quorum,
    /// How long the request may take.
    pub deadline: Duration,
}

/// The nodes that vote on confirmed names, as one node sees them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Voters {
    /// How many the cluster [is to have](Engine::expect_voters), if that was set.
    pub expected: Option<usize>,
    /// How many this node knows, connected or not, including itself.
    pub known: usize,
    /// How many it is connected to, including itself.
    pub connected: usize,
    /// Of how many a new name needs a majority: the known ones and those that others report, or else the expected ones.
    pub counted: usize,
    /// The time until its own votes count: zero once they do, and `None` if it is no voter.
    pub votes_in: Option<Duration>,
}

impl Engine {
    /// From now on a majority is one of at least so many voters, also for the peers that ask this node.
    pub fn expect_voters(&mut self, count: usize) {
        self.expected_voters = count;
    }

    /// The nodes that vote on confirmed names.
    #[must_use]
    pub fn voters(&self, now: Instant) -> Voters {
        let electorate = self.electorate(now, None);
        Voters {
            expected: Some(self.expected_voters).filter(|count| *count > 0),
            known: self.known_voters(now),
            connected: electorate.reach,
            counted: electorate.voters + electorate.unverified,
            votes_in: self.members.votes().then(|| self.voter.votes_in(now)),
        }
    }

    /// The voters that are lost and still count, ordered by name.
    pub fn lost_voters(&self) -> impl Iterator<Item = &NodeName> {
        self.members.lost_voters()
    }

    /// Asks a majority to confirm that a local process holds a name. The result arrives as
    /// [`Event::ConfirmEnded`] with the same `call`, at the latest when the deadline expires.
    /// [`unregister`](Self::unregister) cancels the request, or releases the name once it is held.
    pub fn confirm(&mut self, now: Instant, request: ConfirmRequest, host: &mut impl Host) {
        self.begin_attempt(now, request, false, host);
    }

    /// As [`confirm`](Self::confirm). With a [roster](Self::use_roster), the process keeps the name after the lease has ended.
    pub fn confirm_fenced(&mut self, now: Instant, request: ConfirmRequest, host: &mut impl Host) {
        self.begin_attempt(now, request, true, host);
    }

    /// Whether the local process `serial` has a name confirmed, or waits for that.
    #[must_use]
    pub fn is_confirming(&self, name: &str, serial: u64) -> bool {
        self.claimant.claiming_process(name) == Some(serial)
    }

    /// Undoes a [`confirm`](Self::confirm) of the local process `serial`. If the name is not confirmed yet, an ordinary
    /// registration of it stays.
    pub fn cancel_confirm(&mut self, now: Instant, name: &str, serial: u64, host: &mut impl Host) {
        if self.names.owner(name).is_some_and(|owner| owner.token.is_some()) {
            self.unregister(now, name, serial, host);
        } else {
            let actions = self.claimant.release(name, serial);
            self.apply_actions(now, actions, host);
        }
    }

    fn begin_attempt(
        &mut self,
        now: Instant,
        request: ConfirmRequest,
        is_fenced: bool,
        host: &mut impl Host,
    ) {
        let ConfirmRequest { call, name, serial, quorum, deadline } = request;
        // A process may have its ordinary registration confirmed.
        let is_another = |owner: &Owner| owner.pid != Pid::new(self.me.incarnation, serial);
        let refused = if self.shut_down {
            Some(ConfirmError::Shutdown)
        } else if let Some(owner) =
            certain_owner(&self.names, &self.peers, &self.me.name, &name).filter(is_another)
        {
            Some(ConfirmError::Taken(owner))
        } else if let Some(owner) = self.claimed_here(name.as_str()) {
            Some(ConfirmError::Taken(owner))
        } else if let Err(ClaimError::TooMany { max }) = self.may_claim(1) {
            Some(ConfirmError::TooMany { max })
        } else {
            None
        };
        if let Some(error) = refused {
            return host.event(Event::ConfirmEnded { call, result: Err(error) });
        }
        let deadline = now + deadline.min(NEVER);
        self.claimant.begin(now, name, Attempt { call, serial, quorum, deadline, is_fenced });
        self.run_confirmed_timers(now, host);
    }

    /// Repeats unanswered requests, and ends those whose deadline has passed.
    pub(super) fn run_confirmed_timers(&mut self, now: Instant, host: &mut impl Host) {
        if self.shut_down || self.claimant.next_due().is_none_or(|due| due > now) {
            return;
        }
        let electorate = self.electorate(now, None);
        let me = &self.me.name;
        let owner =
            |name: &Name| certain_owner(&self.names, &self.peers, me, name).filter(|owner| owner.node != *me);
        let actions = self.claimant.tick(now, host.wall_ms(), electorate, owner);

        let lost = actions.iter().filter(|action| matches!(action, ClaimantAction::Lost { .. }));
        self.stats.leases_lost += lost.count() as u64;
        self.apply_actions(now, actions, host);
    }

    fn known_voters(&self, now: Instant) -> usize {
        self.members.voters(now, 2 * voters_lease(self.limits.lease))
    }

    /// The number of voters. `connection` is the one that the engine has taken out to service it.
    fn electorate(&self, now: Instant, connection: Option<&PeerConnection>) -> Electorate {
        let known = self.known_voters(now);
        let voters = known.max(self.expected_voters);
        let peer = |index: ConnectionIndex| {
            self.connections[index as usize].as_deref().or(connection)?.peer.as_ref()
        };
        let connected = self.peers.live_connections().filter_map(peer);
        let connected = connected.filter(|peer| self.members.is_voter(&peer.id.name));
        Electorate {
            voters,
            unverified: (known + self.members.unverified_voters()).saturating_sub(voters),
            reach: connected.count() + usize::from(self.members.votes()),
        }
    }

    pub(super) fn apply_actions(&mut self, now: Instant, actions: Vec<ClaimantAction>, host: &mut impl Host) {
        let mut actions: std::collections::VecDeque<ClaimantAction> = actions.into();
        while let Some(action) = actions.pop_front() {
            match action {
                ClaimantAction::Ask(ballot) => {
                    if self.members.votes() {
                        let vote = self.voter.vote_for_itself(now, host.wall_ms(), &self.me, &ballot);
                        let electorate = self.electorate(now, None);
                        let (me, voters, clock) = (&self.me.name, electorate.voters, (now, host.wall_ms()));
                        actions.extend(self.claimant.voted(clock, me, voters, &vote, electorate));
                    }
                    self.ballots.ballots.push(ballot);
                }
                ClaimantAction::Release(_) if self.claimant.has_roster() => self.claimant.note_change(),
                ClaimantAction::Release(released) => {
                    self.voter.released(&self.me, &released.name, released.token);
                    // A request that was not sent yet need not be withdrawn.
                    self.ballots
                        .ballots
                        .retain(|ballot| ballot.name != released.name || ballot.token > released.token);
                    self.ballots.released.push(released);
                }
                ClaimantAction::Confirmed { call, name, serial, token } => {
                    self.voter.won(name.as_str(), &self.me, token.raw());
                    let changes = self.names.claim_confirmed(name, serial, token, host.wall_ms());
                    self.report(changes, host);
                    self.names_changed(now);
                    host.event(Event::ConfirmEnded { call, result: Ok(token) });
                }
                ClaimantAction::Refused { call, error } => {
                    host.event(Event::ConfirmEnded { call, result: Err(error) });
                }
                ClaimantAction::Lost { name, serial, token } => {
                    if let Some(change) = self.names.withdraw(name.as_str(), serial) {
                        self.report(vec![change], host);
                        self.names_changed(now);
                    }
                    host.event(Event::ConfirmationLost { name, serial, token });
                }
            }
        }
    }

    /// Sends the pending ballots to the voters.
    pub(super) fn send_ballots(&mut self, now: Instant, host: &mut impl Host) {
        if self.ballots.ballots.is_empty() && self.ballots.released.is_empty() {
            return;
        }
        let Ballots { mut released, mut ballots, .. } = std::mem::take(&mut self.ballots);
        let live: Vec<ConnectionIndex> = self.peers.live_connections().collect();
        while !released.is_empty() || !ballots.is_empty() {
            let part = Ballots {
                released: released
                    .drain(..released.len().min(drawn("ballots", BALLOTS_PER_MESSAGE)))
                    .collect(),
                // Releases go first, because a released name may be requested again.
                ballots: match released.is_empty() {
                    true => {
                        ballots.drain(..ballots.len().min(drawn("ballots", BALLOTS_PER_MESSAGE))).collect()
                    }
                    false => Vec::new(),
                },
                seen: self.claimant.highest_token(),
            };
            let message = encode(ControlBody::Ballots(part));
            for index in &live {
                let Some(Some(connection)) = self.connections.get_mut(*index as usize) else { continue };
                if !connection.peer.as_ref().is_some_and(|peer| self.members.is_voter(&peer.id.name)) {
                    continue;
                }
                match connection.send_encoded(message.clone()) {
                    Ok(()) => self.mark_dirty(*index),
                    Err(refusal) => self.end(now, *index, (&refusal).into(), Some(&refusal), host),
                }
            }
        }
    }

    /// A peer requests votes of this node, or releases them.
    pub(super) fn handle_ballots(
        &mut self,
        now: Instant,
        connection: &mut PeerConnection,
        ballots: &Ballots,
        host: &mut impl Host,
    ) -> Result<(), Stop> {
        let peer = connection.peer_id().clone();
        for released in &ballots.released {
            self.voter.released(&peer, &released.name, released.token);
        }
        self.claimant.observe_token(ballots.seen, host.wall_ms());
        if ballots.ballots.is_empty() || !self.members.votes() || self.claimant.has_roster() {
            return Ok(());
        }
        let asked = ballots.ballots.iter().take(BALLOTS_PER_MESSAGE);
        let votes: Vec<Vote> =
            asked.map(|ballot| self.voter.vote(now, host.wall_ms(), &peer, ballot)).collect();
        self.stats.votes_refused +=
            votes.iter().filter(|vote| vote.verdict() == Verdict::Refused).count() as u64;
        for vote in votes.iter().filter(|vote| vote.verdict() == Verdict::Granted) {
            let changes = self.names.granted(&vote.name, &peer, vote.token);
            self.report(changes, host);
        }
        let voters = self.known_voters(now).max(self.expected_voters) as u64;
        connection.send_control(ControlBody::Votes(Votes { votes, voters }))?;
        Ok(())
    }

    /// A voter has replied.
    pub(super) fn handle_votes(
        &mut self,
        now: Instant,
        connection: &PeerConnection,
        votes: &Votes,
        host: &mut impl Host,
    ) {
        let peer = connection.peer_id().name.clone();
        if !self.members.is_voter(&peer) {
            return;
        }
        let electorate = self.electorate(now, Some(connection));
        let voters = usize::try_from(votes.voters).unwrap_or(usize::MAX).min(self.limits.members_max);
        for vote in &votes.votes {
            let action = self.claimant.voted((now, host.wall_ms()), &peer, voters, vote, electorate);
            self.apply_actions(now, action.into_iter().collect(), host);
        }
    }
}

/// The owner of a name, unless it may have lost its lease without this node hearing of that. The claims of an unreachable
/// node stay, so only the voters can tell whether a confirmed one still holds.
fn certain_owner(names: &Names, peers: &PeerTable, me: &NodeName, name: &Name) -> Option<Owner> {
    let is_heard = |node: &NodeName| node == me || peers.live(node.as_str()).is_some();
    names.leader(name.as_str()).filter(|owner| owner.token.is_none() || is_heard(&owner.node))
}
