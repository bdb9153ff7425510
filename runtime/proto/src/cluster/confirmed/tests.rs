use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use proptest::prelude::*;

use super::claimant::{Attempt, Claimant, ClaimantAction, Electorate};
use super::rules::{round_max, voters_lease};
use super::voter::Voter;
use crate::id::{Incarnation, Name, NodeId, NodeName};
use crate::registry::{ConfirmError, Quorum};
use crate::wire::control::{Ballot, Released, Verdict, Vote};

const LEASE: Duration = Duration::from_secs(3);
const NAME: &str = "leader";

fn start() -> Instant {
    #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
    Instant::now()
}

fn node(index: usize, life: u64) -> NodeId {
    let name = NodeName::new(format!("n{index}")).expect("a name");
    NodeId { name, incarnation: Incarnation::from_raw(life * 100 + index as u64 + 1) }
}

fn ballot(token: u64, renews: bool) -> Ballot {
    let lease_ms = LEASE.as_millis() as u64;
    Ballot { name: NAME.into(), serial: 1, token, lease_ms, round: 1, renews, timely: true }
}

/// A voter that started long enough ago to vote.
fn voter(now: Instant, names_max: usize) -> Voter {
    let mut voter = Voter::new(LEASE, names_max);
    voter.started(now.checked_sub(voters_lease(LEASE)).expect("the clock began earlier"));
    voter
}

#[test]
fn a_restarted_voter_waits_until_its_earlier_grants_have_expired() {
    let now = start();
    let mut voter = Voter::new(LEASE, 10);
    assert_eq!(voter.vote(now, 0, &node(0, 1), &ballot(1, false)).verdict(), Verdict::JustStarted);
    voter.started(now);
    let soon = now + voters_lease(LEASE);
    voter.started(soon);
    let early = voter.vote(soon - Duration::from_millis(1), 0, &node(0, 1), &ballot(1, false));
    assert_eq!(early.verdict(), Verdict::JustStarted);
    assert_eq!(voter.vote(soon, 0, &node(0, 1), &ballot(1, false)).verdict(), Verdict::Granted);
}

#[test]
fn a_grant_lasts_until_it_expires_or_is_released() {
    let now = start();
    let mut voter = voter(now, 10);
    let ask = |voter: &mut Voter, at: Instant, who: usize, token: u64, renews: bool| {
        voter.vote(at, 0, &node(who, 1), &ballot(token, renews)).verdict()
    };
    assert_eq!(ask(&mut voter, now, 0, 5, false), Verdict::Granted);
    assert_eq!(ask(&mut voter, now, 1, 9, false), Verdict::Held);
    let held = voter.vote(now, 0, &node(1, 1), &ballot(9, false));
    assert_eq!((held.holder.as_str(), held.holder_serial, held.highest), ("n0", 1, 5));
    // The voter keeps a grant for longer than the granted lease.
    let end = now + LEASE;
    assert_eq!(ask(&mut voter, end, 1, 9, false), Verdict::Held);
    assert_eq!(ask(&mut voter, end, 0, 5, true), Verdict::Granted, "renewed");
    let over = end + voters_lease(LEASE);
    assert_eq!(ask(&mut voter, over, 1, 5, false), Verdict::StaleToken, "that token was granted before");
    assert_eq!(ask(&mut voter, over, 1, 6, false), Verdict::Granted);
    voter.released(&node(0, 1), NAME, 9);
    assert_eq!(ask(&mut voter, over, 0, 9, false), Verdict::Held, "only the holder can release a name");
    voter.released(&node(1, 1), NAME, 5);
    assert_eq!(ask(&mut voter, over, 0, 9, false), Verdict::Held, "an earlier token releases no later one");
    voter.released(&node(1, 1), NAME, 6);
    assert_eq!(ask(&mut voter, over, 0, 9, false), Verdict::Granted);
    voter.release_all(&node(0, 1));
    assert_eq!(ask(&mut voter, over, 1, 10, false), Verdict::Granted, "the earlier incarnation has ended");
}

#[test]
fn a_renewal_stops_a_rival_and_gets_its_vote_once_its_round_is_over() {
    let now = start();
    let over = now + voters_lease(round_max(LEASE));
    let early = over - Duration::from_millis(1);
    let [holder, rival, third] = [0, 1, 2].map(|index| node(index, 1));
    let mut voter = voter(now, 10);

    assert_eq!(voter.vote(now, 0, &rival, &ballot(9, false)).verdict(), Verdict::Granted);
    assert_eq!(voter.vote(early, 0, &holder, &ballot(5, true)).verdict(), Verdict::Held);
    assert!(!voter.has_granted(NAME, &holder, 5));
    assert_eq!(voter.vote(early, 0, &rival, &ballot(9, false)).holder, "n0");
    assert_eq!(voter.vote(over, 0, &holder, &ballot(5, true)).verdict(), Verdict::Granted);

    voter.released(&holder, NAME, 5);
    assert_eq!(voter.vote(over, 0, &third, &ballot(10, false)).holder, "n1", "the rival may have won");
}

#[test]
fn the_vote_for_a_known_winner_is_not_shared() {
    let now = start();
    let mut voter = voter(now, 10);
    assert_eq!(voter.vote(now, 0, &node(0, 1), &ballot(5, false)).verdict(), Verdict::Granted);
    voter.won(NAME, &node(0, 1), 5);

    assert_eq!(voter.vote(now + LEASE, 0, &node(1, 1), &ballot(9, true)).verdict(), Verdict::Held);
}

#[test]
fn a_late_renewal_does_not_stop_the_next_holder() {
    let now = start();
    let mut voter = voter(now, 10);
    let mut ask = |who, token, renews| voter.vote(now, 0, &node(who, 1), &ballot(token, renews)).verdict();

    assert_eq!([ask(1, 9, false), ask(0, 5, true)], [Verdict::Granted, Verdict::Held]);
    assert_eq!([ask(1, 9, true), ask(0, 5, true)], [Verdict::Granted, Verdict::Held]);
}

#[test]
fn a_vote_is_not_shared_with_a_claimant_that_counts_late_votes() {
    for is_rival_timely in [false, true] {
        let now = start();
        let mut voter = voter(now, 10);
        let attempt = Ballot { timely: is_rival_timely, ..ballot(9, false) };
        let renewal = Ballot { timely: !is_rival_timely, ..ballot(5, true) };

        assert_eq!(voter.vote(now, 0, &node(1, 1), &attempt).verdict(), Verdict::Granted);
        assert_eq!(voter.vote(now + LEASE, 0, &node(0, 1), &renewal).verdict(), Verdict::Held);
    }
}

#[test]
fn a_claimant_ignores_late_votes() {
    let now = start();
    let me = node(0, 1);
    let alone = Electorate { voters: 1, unverified: 0, reach: 1 };
    let mut voter = voter(now, 10);
    let mut claimant = Claimant::new(LEASE, 1);
    let attempt =
        Attempt { is_fenced: false, call: 1, serial: 1, quorum: Quorum::Majority, deadline: now + 3 * LEASE };
    claimant.begin(now, Name::new(NAME).expect("a name"), attempt);

    let mut round = |asked: Instant, answered: Instant| {
        let actions = claimant.tick(asked, 0, alone, |_| None);
        let [ClaimantAction::Ask(ballot)] = &actions[..] else { panic!("{actions:?}") };
        claimant.voted((answered, 0), &me.name, 1, &voter.vote(asked, 0, &me, ballot), alone);
        claimant.held_until(NAME)
    };
    let second = now + LEASE / 2;
    let end = second + LEASE;
    assert_eq!(round(now, second), None);
    assert_eq!(round(second, second), Some(end));
    assert_eq!(round(second + LEASE / 2, end), Some(end));
}

#[test]
fn only_a_later_incarnation_of_the_holder_takes_over() {
    let now = start();
    let mut voter = voter(now, 10);
    assert_eq!(voter.vote(now, 0, &node(0, 1), &ballot(1, false)).verdict(), Verdict::Granted);
    assert_eq!(voter.vote(now, 0, &node(0, 2), &ballot(2, false)).verdict(), Verdict::Granted);
    assert_eq!(voter.vote(now, 0, &node(0, 1), &ballot(3, true)).verdict(), Verdict::Held);
}

#[test]
fn implausible_tokens_and_leases_are_refused() {
    let now = start();
    let mut voter = voter(now, 10);
    assert_eq!(voter.vote(now, 0, &node(0, 1), &ballot(u64::MAX, false)).verdict(), Verdict::Refused);
    let long = Ballot { lease_ms: LEASE.as_millis() as u64 + 1, ..ballot(1, false) };
    assert_eq!(voter.vote(now, 0, &node(0, 1), &long).verdict(), Verdict::Refused);
    let nameless = Ballot { name: String::new(), ..ballot(1, false) };
    assert_eq!(voter.vote(now, 0, &node(0, 1), &nameless).verdict(), Verdict::Refused);
}

#[test]
fn a_full_voter_still_remembers_the_highest_token() {
    let now = start();
    let mut voter = voter(now, 2);
    let of = |name: &str, token| Ballot { name: name.into(), ..ballot(token, false) };
    let mut ask = |at, name: &str, token| voter.vote(at, 0, &node(0, 1), &of(name, token)).verdict();
    assert_eq!(ask(now, "a", 7), Verdict::Granted);
    assert_eq!(ask(now, "b", 3), Verdict::Granted);
    assert_eq!(ask(now, "c", 9), Verdict::Refused, "both are held");
    let over = now + voters_lease(LEASE);
    assert_eq!(ask(over, "c", 7), Verdict::StaleToken, "as high as a forgotten one");
    assert_eq!(ask(over, "c", 8), Verdict::Granted);
}

/// A message in flight.
#[derive(Debug, Clone)]
enum Said {
    Ballot(Ballot),
    Released(Released),
    Vote(Vote),
}

#[derive(Debug)]
struct Node {
    id: NodeId,
    claimant: Claimant,
    voter: Voter,
    /// How far the node's clock is ahead, in milliseconds.
    skew_ms: u64,
    life: u64,
    calls: u64,
}

/// Nodes connected by a network that delays and reorders messages, and can be split.
struct World {
    start: Instant,
    now: Instant,
    nodes: Vec<Node>,
    flying: BTreeMap<(Instant, u64), (usize, usize, Said)>,
    sent: u64,
    delay_ms_max: u64,
    /// The side of the split that each node is on.
    side: Vec<bool>,
    random: fastrand::Rng,
    /// All confirmed tokens, in the order of time.
    confirmed: Vec<u64>,
    refused: Vec<ConfirmError>,
}

impl World {
    fn new(nodes: usize, seed: u64) -> Self {
        let start = start();
        let mut random = fastrand::Rng::with_seed(seed);
        let nodes: Vec<Node> = (0..nodes)
            .map(|index| Node {
                id: node(index, 1),
                claimant: Claimant::new(LEASE, seed + index as u64),
                voter: Voter::new(LEASE, 4),
                skew_ms: random.u64(..2_000),
                life: 1,
                calls: 0,
            })
            .collect();
        let side = vec![false; nodes.len()];
        let mut world = Self {
            start,
            now: start,
            nodes,
            flying: BTreeMap::new(),
            sent: 0,
            delay_ms_max: 400,
            side,
            random,
            confirmed: Vec::new(),
            refused: Vec::new(),
        };
        world.nodes.iter_mut().for_each(|node| node.voter.started(start));
        world
    }

    fn wall_ms(&self, node: usize) -> u64 {
        (self.now - self.start).as_millis() as u64 + self.nodes[node].skew_ms
    }

    fn electorate(&self, node: usize) -> Electorate {
        let reach = self.side.iter().filter(|side| **side == self.side[node]).count();
        Electorate { voters: self.nodes.len(), unverified: 0, reach }
    }

    fn say(&mut self, from: usize, to: usize, said: Said) {
        if self.side[from] != self.side[to] {
            return;
        }
        self.sent += 1;
        let delay = Duration::from_millis(self.random.u64(1..self.delay_ms_max));
        self.flying.insert((self.now + delay, self.sent), (from, to, said));
    }

    fn claim(&mut self, at: usize, deadline: Duration) {
        let node = &mut self.nodes[at];
        if node.claimant.claiming_process(NAME).is_some() {
            return;
        }
        node.calls += 1;
        let (call, quorum) = (node.calls, Quorum::Majority);
        let attempt = Attempt { call, serial: call, quorum, deadline: self.now + deadline, is_fenced: false };
        node.claimant.begin(self.now, Name::new(NAME).expect("a name"), attempt);
        self.tick(at);
    }

    fn release(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        let actions = node.claimant.release(NAME, node.calls);
        self.take(at, actions);
    }

    /// The node loses its state and its process.
    fn restart(&mut self, at: usize) {
        let seed = self.random.u64(..);
        let node = &mut self.nodes[at];
        node.life += 1;
        node.id = self::node(at, node.life);
        node.claimant = Claimant::new(LEASE, seed);
        node.voter = Voter::new(LEASE, 4);
        node.voter.started(self.now);
        self.flying.retain(|_, (from, to, _)| *from != at && *to != at);
    }

    fn tick(&mut self, at: usize) {
        let (wall_ms, electorate) = (self.wall_ms(at), self.electorate(at));
        let node = &mut self.nodes[at];
        node.voter.started(self.now);
        let actions = node.claimant.tick(self.now, wall_ms, electorate, |_| None);
        self.take(at, actions);
    }

    fn take(&mut self, at: usize, actions: Vec<ClaimantAction>) {
        for action in actions {
            match action {
                ClaimantAction::Ask(ballot) => {
                    (0..self.nodes.len()).for_each(|to| self.say(at, to, Said::Ballot(ballot.clone())));
                }
                ClaimantAction::Release(released) => {
                    (0..self.nodes.len()).for_each(|to| self.say(at, to, Said::Released(released.clone())));
                }
                ClaimantAction::Confirmed { token, .. } => self.confirmed.push(token.raw()),
                ClaimantAction::Refused { error, .. } => self.refused.push(error),
                ClaimantAction::Lost { .. } => {}
            }
        }
        self.check();
    }

    fn arrives(&mut self, from: usize, to: usize, said: Said) {
        let (wall_ms, electorate, now) = (self.wall_ms(to), self.electorate(to), self.now);
        let (voters, id) = (self.nodes.len(), self.nodes[from].id.clone());
        let node = &mut self.nodes[to];
        match said {
            Said::Ballot(ballot) => {
                let vote = node.voter.vote(now, wall_ms, &id, &ballot);
                self.say(to, from, Said::Vote(vote));
            }
            Said::Released(released) => node.voter.released(&id, &released.name, released.token),
            Said::Vote(vote) => {
                let action = node.claimant.voted((now, wall_ms), &id.name, voters, &vote, electorate);
                self.take(to, action.into_iter().collect());
            }
        }
    }

    fn run(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let packet = self.flying.keys().next().map(|(at, _)| *at);
            let due = self.nodes.iter().filter_map(|node| node.claimant.next_due()).min();
            let Some(next) = packet.into_iter().chain(due).min().filter(|next| *next <= end) else { break };
            self.now = self.now.max(next);
            while let Some(entry) = self.flying.first_entry()
                && entry.key().0 <= self.now
            {
                let (from, to, said) = entry.remove();
                self.arrives(from, to, said);
            }
            for at in 0..self.nodes.len() {
                self.tick(at);
            }
        }
        self.now = end;
        (0..self.nodes.len()).for_each(|at| self.tick(at));
    }

    fn holders(&self) -> Vec<usize> {
        let holds =
            |at: &usize| self.nodes[*at].claimant.held_until(NAME).is_some_and(|until| until > self.now);
        (0..self.nodes.len()).filter(holds).collect()
    }

    /// Invariants that hold at any time.
    fn check(&self) {
        assert!(
            self.holders().len() <= 1,
            "{:?} hold the name at {:?}",
            self.holders(),
            self.now - self.start
        );
        assert!(self.confirmed.is_sorted_by(|one, next| one < next), "tokens grow: {:?}", self.confirmed);
    }
}

#[derive(Debug, Clone)]
enum Act {
    Claim(usize),
    Release(usize),
    Restart(usize),
    Cut(u8),
    Heal,
    Run(u64),
}

fn act() -> impl Strategy<Value = Act> {
    prop_oneof![
        4 => (0usize..5).prop_map(Act::Claim),
        1 => (0usize..5).prop_map(Act::Release),
        1 => (0usize..5).prop_map(Act::Restart),
        2 => any::<u8>().prop_map(Act::Cut),
        2 => Just(Act::Heal),
        6 => (1u64..4_000).prop_map(Act::Run),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(if cfg!(miri) { 1 } else { 2_000 }))]

    /// At any time at most one process holds the name, and each holder has a higher token than the previous
    /// one. Once the network is whole and no other node wants the name, a claimant gets it.
    #[test]
    fn a_name_never_has_two_holders_and_tokens_grow(
        seed in any::<u64>(),
        acts in prop::collection::vec(act(), 1..40),
        nodes in 2usize..6,
    ) {
        let mut world = World::new(nodes, seed);
        world.run(voters_lease(LEASE));
        for act in acts {
            match act {
                Act::Claim(at) => world.claim(at % nodes, Duration::from_secs(2)),
                Act::Release(at) => world.release(at % nodes),
                Act::Restart(at) => world.restart(at % nodes),
                Act::Cut(sides) => (0..nodes).for_each(|at| world.side[at] = sides >> at & 1 == 1),
                Act::Heal => world.side.fill(false),
                Act::Run(ms) => world.run(Duration::from_millis(ms)),
            }
            world.check();
        }
        world.side.fill(false);
        world.run(3 * LEASE);
        (0..nodes).for_each(|at| world.release(at));
        world.run(Duration::from_secs(1));
        world.claim(0, Duration::from_secs(10));
        world.run(Duration::from_secs(10));
        prop_assert_eq!(world.holders(), [0]);
    }

    /// Votes of all ages meet rivals, renewals and leases that end. The world checks each state.
    #[test]
    fn slow_votes_never_make_two_holders(seed in any::<u64>(), nodes in 3usize..6) {
        let mut world = World::new(nodes, seed);
        world.run(voters_lease(LEASE));
        for _ in 0..20 {
            world.delay_ms_max = [100, 800, 3_000][world.random.usize(..3)];
            let claimant = world.random.usize(..nodes);
            world.claim(claimant, 2 * LEASE);
            let pause = Duration::from_millis(world.random.u64(..1_000));
            world.run(pause);
        }
    }

    /// All nodes request the name at once, and one of them soon gets it.
    #[test]
    fn one_of_several_concurrent_claimants_gets_the_name(seed in any::<u64>(), nodes in 2usize..6) {
        let mut world = World::new(nodes, seed);
        world.run(voters_lease(LEASE));
        (0..nodes).for_each(|at| world.claim(at, Duration::from_secs(20)));
        world.run(Duration::from_secs(20));
        prop_assert_eq!(world.holders().len(), 1);
        let taken = world.refused.iter().filter(|error| matches!(error, ConfirmError::Taken(_))).count();
        prop_assert_eq!(taken, nodes - 1, "{:?}", world.refused);
    }

    /// A minority that is cut off gets no name, and loses the names that it had.
    #[test]
    fn a_minority_holds_no_name_after_a_lease(seed in any::<u64>(), holder in 0usize..5) {
        let mut world = World::new(5, seed);
        world.run(voters_lease(LEASE));
        world.claim(holder, Duration::from_secs(10));
        world.run(Duration::from_secs(2));
        prop_assert_eq!(world.holders(), [holder]);
        let other = (holder + 1) % 5;
        for at in [holder, other] {
            world.side[at] = true;
        }
        world.run(LEASE);
        prop_assert_eq!(world.holders(), []);
        world.claim(other, Duration::from_secs(2));
        world.run(Duration::from_secs(2));
        let refused = |error: &ConfirmError| matches!(error, ConfirmError::NoQuorum { needed: 3, .. } | ConfirmError::Taken(_));
        prop_assert!(world.refused.iter().any(refused), "{:?}", world.refused);
        let third = (holder + 2) % 5;
        world.claim(third, Duration::from_secs(10));
        world.run(Duration::from_secs(10));
        prop_assert_eq!(world.holders(), [third]);
        world.side.fill(false);
        world.run(LEASE);
        prop_assert_eq!(world.holders(), [third]);
    }
}
