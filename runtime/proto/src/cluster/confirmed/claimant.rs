//! The claimant's side of confirmed names: requests votes, holds names, and renews them.
//!
//! # Invariants
//! - A name is held for one lease, counted from when the votes of the last successful round were requested.
//! - Votes make a new holder only within half a lease of their request, and renew only a lease that still runs.
//! - A released token is never used again.
//! - An attempt that reaches too few voters asks them only at its start and near its deadline, for its error, and
//!   releases their votes at once.
//! - Every attempt ends: with the name, with an error, or at its deadline.
//! - Nothing that happens to one claim walks the others, so n claims cost n log n.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use super::agenda::Agenda;
use super::listed::RosterLease;
use super::rules::{TOKEN_COUNTER_BITS, is_plausible, needed, round_max};
use crate::id::{Incarnation, Name, NodeName, Pid};
use crate::registry::{ConfirmError, FencingToken, Owner, Quorum};
use crate::wire::control::{Ballot, Released, Verdict, Vote};

/// Duration of the first round without a majority. Later rounds take up to four times as long.
const ROUND: Duration = Duration::from_millis(250);
/// After a collision with another claimant, an attempt releases its votes and pauses for a random time up to
/// this; up to sixteen times as long after repeated collisions, so that one of them succeeds even if the
/// voters are far away.
const COLLISION_PAUSE_MS_MAX: u64 = 60;
/// Rounds per name whose votes still count: those of a whole lease.
const ROUNDS_MAX: usize = CONTESTED_RENEWALS as usize;
/// Renewals per lease.
const RENEWALS: u32 = 4;
/// The same while a rival has a vote that the holder lacks.
const CONTESTED_RENEWALS: u32 = 12;

/// What the engine has to do for the claimant.
#[derive(Debug, PartialEq)]
pub(crate) enum ClaimantAction {
    /// Send a ballot to all voters.
    Ask(Ballot),
    /// Tell all voters that a token is released.
    Release(Released),
    /// The name is held.
    Confirmed { call: u64, name: Name, serial: u64, token: FencingToken },
    /// The attempt failed.
    Refused { call: u64, error: ConfirmError },
    /// The name is no longer held.
    Lost { name: Name, serial: u64, token: FencingToken },
}

/// The number of voters.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Electorate {
    /// All voters that this node has been connected to.
    pub(crate) voters: usize,
    /// Further ones that peers have reported.
    pub(crate) unverified: usize,
    /// Those that it can reach now.
    pub(crate) reach: usize,
}

/// A request to have a name confirmed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) call: u64,
    pub(crate) serial: u64,
    pub(crate) quorum: Quorum,
    pub(crate) deadline: Instant,
    /// Whether the name outlasts the lease in a roster.
    pub(crate) is_fenced: bool,
}

#[derive(Debug)]
pub(super) struct Claim {
    pub(super) serial: u64,
    quorum: Quorum,
    pub(super) token: u64,
    pub(super) state: State,
    /// Whether it outlasts the lease in a roster.
    pub(super) is_fenced: bool,
    /// The number of voters, verified or not, when the name was confirmed.
    voters_at_start: Option<usize>,
    /// The latest rounds, oldest first.
    rounds: VecDeque<Round>,
    /// When to request votes again.
    pub(super) due: Instant,
}

impl Claim {
    /// The number of voters of which it needs a majority. Unverified ones count, because a node that restarts
    /// behind a cut knows the other side only from gossip. Later gossip cannot take a name from its holder.
    fn voters(&self, electorate: Electorate) -> usize {
        let all = electorate.voters + electorate.unverified;
        self.voters_at_start.map_or(all, |then| then.clamp(electorate.voters, all))
    }

    /// Whether this node is connected to enough voters for a majority.
    fn is_in_reach(&self, electorate: Electorate) -> bool {
        electorate.reach >= needed(self.quorum, self.voters(electorate))
    }

    fn next_due(&self) -> Instant {
        match self.state {
            State::Trying { deadline, .. } => self.due.min(deadline),
            State::Held { until } => self.due.min(until),
        }
    }
}

#[derive(Debug)]
pub(super) enum State {
    Trying {
        call: u64,
        deadline: Instant,
        /// The process that holds a vote which this attempt needs.
        contender: Option<Owner>,
        /// A voter has granted a higher token or another claimant: this token cannot win.
        is_stale: bool,
        /// How many times that has happened.
        collisions: u32,
        /// Votes in the last round.
        granted: usize,
    },
    Held {
        until: Instant,
    },
}

#[derive(Debug)]
struct Round {
    number: u64,
    asked_at: Instant,
    /// The voters that granted the name, with the number of voters that each of them knows.
    granted: BTreeMap<NodeName, usize>,
    refused: BTreeSet<NodeName>,
}

impl Round {
    /// Whether some of the grants are a majority of the voters that this node and each of their senders know. A voter
    /// that exaggerates the number thus only devalues its own grant.
    fn has_majority(&self, quorum: Quorum, own_count: usize) -> bool {
        let mut known: Vec<usize> = self.granted.values().copied().collect();
        known.sort_unstable();
        (1..).zip(known).any(|(grants, voters)| grants >= needed(quorum, own_count.max(voters)))
    }
}

#[derive(Debug)]
pub(crate) struct Claimant {
    lease: Duration,
    pub(super) claims: BTreeMap<Name, Claim>,
    /// Set if a roster decides, and no votes are asked for.
    pub(super) roster: Option<RosterLease>,
    /// The highest token seen so far, for any name.
    highest_token: u64,
    rounds: u64,
    random: fastrand::Rng,
    /// When to look at each claim: no later than it is due. A renewal makes it due later, and changes nothing here.
    pub(super) agenda: Agenda,
    /// The names of the claims, by the serial of their process.
    by_process: BTreeMap<u64, BTreeSet<Name>>,
    /// How many claims are not held yet.
    pub(super) attempts: usize,
}

impl Claimant {
    pub(crate) fn new(lease: Duration, seed: u64) -> Self {
        Self {
            lease,
            claims: BTreeMap::new(),
            roster: None,
            highest_token: 0,
            rounds: 0,
            random: fastrand::Rng::with_seed(seed),
            agenda: Agenda::default(),
            by_process: BTreeMap::new(),
            attempts: 0,
        }
    }

    /// The local process that requests or holds the name.
    pub(crate) fn claiming_process(&self, name: &str) -> Option<u64> {
        self.claims.get(name).map(|claim| claim.serial)
    }

    /// The number of names that are requested or held.
    pub(crate) fn len(&self) -> usize {
        self.claims.len()
    }

    /// The number of names that are requested but not held.
    pub(crate) const fn attempts(&self) -> usize {
        self.attempts
    }

    /// Starts an attempt for a name that this node neither requests nor holds.
    pub(crate) fn begin(&mut self, now: Instant, name: Name, attempt: Attempt) {
        let Attempt { call, serial, quorum, deadline, is_fenced } = attempt;
        let state =
            State::Trying { call, deadline, contender: None, is_stale: false, collisions: 0, granted: 0 };
        let rounds = VecDeque::new();

        self.agenda.look_by(&name, now);
        self.by_process.entry(serial).or_default().insert(name.clone());
        self.attempts += 1;
        self.claims.insert(
            name,
            Claim { serial, quorum, token: 0, state, is_fenced, voters_at_start: None, rounds, due: now },
        );
        self.note_change();
    }

    /// Every claim ends here, so that the indexes stay exact.
    pub(super) fn remove(&mut self, name: &str) -> Option<(Name, Claim)> {
        let (name, claim) = self.claims.remove_entry(name)?;
        self.agenda.remove(&name);
        self.attempts -= usize::from(matches!(claim.state, State::Trying { .. }));

        let of_process = self.by_process.get_mut(&claim.serial).expect("each claim is in the index");
        of_process.remove(&name);
        if of_process.is_empty() {
            self.by_process.remove(&claim.serial);
        }
        Some((name, claim))
    }

    /// Notes a token, unless it is implausibly high.
    pub(crate) fn observe_token(&mut self, token: u64, wall_ms: u64) {
        if is_plausible(token, wall_ms) {
            self.highest_token = self.highest_token.max(token);
        }
    }

    /// The highest token seen so far.
    pub(crate) fn highest_token(&self) -> u64 {
        self.highest_token
    }

    /// When to call [`tick`](Self::tick).
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.agenda.next()
    }

    /// Requests and renews votes, and ends attempts and leases that are over. `owner` returns the owner of a
    /// name if another node holds it by a majority.
    pub(crate) fn tick(
        &mut self,
        now: Instant,
        wall_ms: u64,
        electorate: Electorate,
        owner: impl Fn(&Name) -> Option<Owner>,
    ) -> Vec<ClaimantAction> {
        let mut actions = Vec::new();
        let due = self.agenda.take_due(now);
        for name in due.iter().cloned() {
            let claim = self.claims.get_mut(&name).expect("the agenda has only names of claims");
            let is_in_reach = claim.is_in_reach(electorate);
            match &mut claim.state {
                State::Held { until } if *until <= now => {
                    let (serial, token) = (claim.serial, claim.token);
                    self.remove(name.as_str());
                    actions.push(ClaimantAction::Release(Released { name: name.to_string(), token }));
                    actions.push(ClaimantAction::Lost { name, serial, token: FencingToken::from_raw(token) });
                }
                State::Held { .. } if claim.due <= now => {
                    claim.due = now + self.lease / RENEWALS;
                    actions.push(self.ask(now, &name, true));
                }
                State::Trying { call, deadline, contender, is_stale, collisions, granted } => {
                    *granted = claim.rounds.back().map_or(*granted, |round| round.granted.len());
                    let taken = owner(&name);
                    if taken.is_some() || *deadline <= now {
                        let (call, granted, token) = (*call, *granted, claim.token);
                        let error = match taken.or(contender.take()) {
                            Some(owner) => ConfirmError::Taken(owner),
                            None if self.roster.is_some() => ConfirmError::NoRoster,
                            None => {
                                ConfirmError::NoQuorum { granted, needed: self.needed(&name, electorate) }
                            }
                        };
                        self.remove(name.as_str());
                        actions.extend(release(&name, token));
                        actions.push(ClaimantAction::Refused { call, error });
                        continue;
                    }
                    if claim.due > now {
                        continue;
                    }
                    if self.roster.is_some() {
                        claim.due = now + ROUND;
                        continue;
                    }
                    // Votes that cannot make a majority here may be the ones that another claimant lacks.
                    let is_late = |at: Instant| at + 2 * ROUND >= *deadline;
                    let has_asked =
                        claim.rounds.back().is_some_and(|round| is_late(round.asked_at) == is_late(now));
                    if !is_in_reach && has_asked {
                        actions.extend(release(&name, std::mem::take(&mut claim.token)));
                        claim.due = now + ROUND;
                        *is_stale = false;
                        continue;
                    }
                    if std::mem::take(is_stale) {
                        actions.extend(release(&name, claim.token));
                        claim.token = 0;
                        claim.rounds.clear();
                        let rest_ms = COLLISION_PAUSE_MS_MAX << (*collisions).min(4);
                        claim.due = now + Duration::from_millis(self.random.u64(1..=rest_ms));
                        *collisions += 1;
                        continue;
                    }
                    claim.due = now + ROUND * (1 + (*collisions).min(3));
                    if claim.token > 0 {
                        *contender = None;
                    } else {
                        self.highest_token = (wall_ms << TOKEN_COUNTER_BITS).max(self.highest_token + 1);
                        claim.token = self.highest_token;
                    }
                    actions.push(self.ask(now, &name, false));
                }
                State::Held { .. } => {}
            }
        }

        for name in &due {
            if let Some(claim) = self.claims.get(name) {
                self.agenda.look_by(name, claim.next_due());
            }
        }
        actions
    }

    fn ask(&mut self, now: Instant, name: &Name, renews: bool) -> ClaimantAction {
        self.rounds += 1;
        let claim = self.claims.get_mut(name).expect("asked for a claim");
        let number = self.rounds;
        let round = Round { number, asked_at: now, granted: BTreeMap::new(), refused: BTreeSet::new() };
        claim.rounds.push_back(round);
        if claim.rounds.len() > ROUNDS_MAX {
            claim.rounds.pop_front();
        }
        ClaimantAction::Ask(Ballot {
            name: name.to_string(),
            serial: claim.serial,
            token: claim.token,
            lease_ms: u64::try_from(self.lease.as_millis()).unwrap_or(u64::MAX),
            round: number,
            renews,
            timely: true,
        })
    }

    fn needed(&self, name: &Name, electorate: Electorate) -> usize {
        let claim = &self.claims[name];
        // If a voter knows more voters than this node, its number counts.
        let heard = claim.rounds.iter().flat_map(|round| round.granted.values()).max().copied().unwrap_or(0);
        needed(claim.quorum, claim.voters(electorate).max(heard))
    }

    /// Handles a vote. `voters` is the number of voters that the sender knows.
    pub(crate) fn voted(
        &mut self,
        (now, wall_ms): (Instant, u64),
        from: &NodeName,
        voters: usize,
        vote: &Vote,
        electorate: Electorate,
    ) -> Option<ClaimantAction> {
        self.observe_token(vote.highest, wall_ms);
        let (name, claim) = self.claims.get_key_value(vote.name.as_str())?;
        let name = name.clone();
        if claim.token != vote.token {
            return None;
        }
        let claim = self.claims.get_mut(&name).expect("just found");
        let round = claim.rounds.iter_mut().find(|round| round.number == vote.round)?;
        if vote.verdict() == Verdict::Granted {
            round.granted.insert(from.clone(), voters);
        } else {
            round.refused.insert(from.clone());
        }
        if let State::Trying { contender, is_stale, .. } = &mut claim.state {
            match vote.verdict() {
                Verdict::Held => {
                    *is_stale = true;
                    *contender = NodeName::new(&vote.holder).ok().map(|node| Owner {
                        node,
                        pid: Pid::new(Incarnation::from_raw(vote.holder_incarnation), vote.holder_serial),
                        token: None,
                    });
                }
                Verdict::StaleToken => *is_stale = true,
                // The clock was far ahead, and has been corrected. Every higher token would be refused too.
                Verdict::Refused if !is_plausible(vote.token, wall_ms) => {
                    *is_stale = true;
                    if !is_plausible(self.highest_token, wall_ms) {
                        self.highest_token = 0;
                    }
                }
                Verdict::Granted | Verdict::JustStarted | Verdict::Refused => {}
            }
        }

        let claim = self.claims.get_mut(&name).expect("just found");
        let round = claim.rounds.iter().find(|round| round.number == vote.round).expect("just found");
        let begins = if planted!(LeaseFromAnswer) { now } else { round.asked_at };
        let until = begins + self.lease;
        if !round.has_majority(claim.quorum, claim.voters(electorate)) {
            let answered = round.granted.len() + round.refused.len();
            if let State::Trying { is_stale, .. } = claim.state
                && (is_stale || !claim.is_in_reach(electorate))
                && answered >= electorate.reach
            {
                // All reachable voters have answered: release their votes at once.
                claim.due = now;
                self.agenda.look_by(&name, now);
            }
            if matches!(claim.state, State::Held { .. }) && vote.verdict() == Verdict::Held {
                claim.due = claim.due.min(now + self.lease / CONTESTED_RENEWALS);
                self.agenda.look_by(&name, claim.due);
            }
            return None;
        }
        match &mut claim.state {
            // A rival may have won since the lease ended.
            State::Held { until: before } if *before <= now => None,
            State::Held { until: before } => {
                *before = until.max(*before);
                None
            }
            // The voters may have given their votes to a holder as well.
            State::Trying { .. } if begins + round_max(self.lease) <= now => None,
            State::Trying { call, .. } => {
                let call = *call;
                claim.state = State::Held { until };
                claim.voters_at_start = Some(claim.voters(electorate));
                claim.due = round.asked_at + self.lease / RENEWALS;
                self.attempts -= 1;
                self.agenda.look_by(&name, claim.due);
                let (serial, token) = (claim.serial, FencingToken::from_raw(claim.token));
                Some(ClaimantAction::Confirmed { call, name, serial, token })
            }
        }
    }

    /// Releases a name that the process requests or holds.
    pub(crate) fn release(&mut self, name: &str, serial: u64) -> Vec<ClaimantAction> {
        if self.claiming_process(name) != Some(serial) {
            return Vec::new();
        }
        let (name, claim) = self.remove(name).expect("just found");
        let mut actions: Vec<ClaimantAction> = release(&name, claim.token).into_iter().collect();
        if let State::Trying { call, .. } = claim.state {
            actions.push(ClaimantAction::Refused { call, error: ConfirmError::NoProc });
        }
        actions
    }

    /// Releases everything that a process requests or holds, after its end.
    pub(crate) fn process_ended(&mut self, serial: u64) -> Vec<ClaimantAction> {
        let names = self.by_process.get(&serial).cloned().unwrap_or_default();
        names.iter().flat_map(|name| self.release(name.as_str(), serial)).collect()
    }

    /// Releases everything, since the node shuts down.
    pub(crate) fn leave(&mut self) -> Vec<ClaimantAction> {
        let mut actions = Vec::new();
        while let Some(first) = self.claims.keys().next().cloned() {
            let (name, Claim { serial, token, state, .. }) = self.remove(first.as_str()).expect("just found");
            actions.extend(release(&name, token));
            actions.push(match state {
                State::Trying { call, .. } => ClaimantAction::Refused { call, error: ConfirmError::Shutdown },
                State::Held { .. } => {
                    ClaimantAction::Lost { name, serial, token: FencingToken::from_raw(token) }
                }
            });
        }
        actions
    }

    /// When the lease on the name ends.
    #[cfg(test)]
    pub(super) fn held_until(&self, name: &str) -> Option<Instant> {
        match self.claims.get(name)?.state {
            State::Held { until } => Some(until),
            State::Trying { .. } => None,
        }
    }
}

fn release(name: &Name, token: u64) -> Option<ClaimantAction> {
    (token > 0).then(|| ClaimantAction::Release(Released { name: name.to_string(), token }))
}
