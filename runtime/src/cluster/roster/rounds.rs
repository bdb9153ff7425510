//! The task that talks to the database. It does one operation at a time, so it always knows what it has asked for.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use prost::Message;
use regatta_proto::engine::Engine;
use regatta_proto::id::Name;
use regatta_proto::registry::FencingToken;
use regatta_text::plural;
use tokio::sync::watch;

use super::contract::{AnyRoster, RosterRow, RosterWrite, RoundError};
use super::names::{Plan, Planner};
use super::peers::Peers;
use super::rows::{Holder, Member, MemberId, NAMES_ID, Names, Snapshot};
use super::silence::Silence;
use super::strangers::Strangers;
use super::turns::Turns;
use crate::cluster::core::Core;
use crate::cluster::state::concerns::Concern;
use crate::cluster::state::life::Stage;
use crate::cluster::state::standing::{Place, Standing};
use crate::cluster::trust::Fingerprints;

pub(in crate::cluster) struct Rounds {
    core: Arc<Core>,
    roster: AnyRoster,
    lease: Duration,
    random: fastrand::Rng,
    snapshot: Snapshot,
    read_at: Instant,
    /// The id of the latest registration. The node is a member while the snapshot has it.
    id: Option<MemberId>,
    /// Whether a read has shown the row of that registration, and so all rows that were inserted before it.
    has_read_own_row: bool,
    renew_at: Instant,
    /// The engine's count of changes to claims when the last plan was made.
    planned_changes: u64,
    /// Its count of peers that wait for admission, when the last read began.
    applicants: u64,
    /// The next pause after a round that has left something to do.
    retry_pause: Duration,
    silence: Silence,
    strangers: Strangers,
    peers: Peers,
    planner: Planner,
    turns: Turns,
}

/// Whether a round has left something to do before the next renewal.
enum Outcome {
    Settled,
    Unsettled,
}

impl Rounds {
    pub(in crate::cluster) fn new(core: &Arc<Core>, roster: AnyRoster) -> Self {
        core.standing.get_or_init(Standing::default);
        let (lease, names_max) =
            core.read_engine(|engine| (engine.limits().lease, engine.limits().confirmed_names_max));
        let now = core.runtime.clock().now();

        // Nodes that start in the same microsecond may have the same incarnation, but not the same name.
        let mix = |seed: u64, byte: u8| fastrand::Rng::with_seed(seed ^ u64::from(byte)).u64(..);
        let seed = core.id.name.as_str().bytes().fold(core.id.incarnation.raw(), mix);
        Self {
            core: core.clone(),
            roster,
            lease,
            random: fastrand::Rng::with_seed(seed),
            snapshot: Snapshot::default(),
            read_at: now,
            id: None,
            has_read_own_row: false,
            renew_at: now,
            planned_changes: 0,
            applicants: 0,
            retry_pause: RETRY_PAUSE_MIN,
            silence: Silence::new(lease),
            strangers: Strangers::default(),
            peers: Peers::new(core.clone(), lease),
            planner: Planner::new(names_max),
            turns: Turns::new(lease),
        }
    }

    /// Keeps the node in the roster until it shuts down, and then deletes its row.
    pub(in crate::cluster) async fn run(mut self) {
        let core = self.core.clone();
        tokio::select! {
            biased;
            () = core.reached(Stage::Closing) => {}
            () = self.repeat() => {}
        }

        let timeout = core.sleep_until(self.now() + LEAVE_WITHIN);
        let left = tokio::select! {
            biased;
            left = self.leave() => left.map_err(|error| error.to_string()),
            () = timeout => Err(format!("no answer within {LEAVE_WITHIN:?}")),
        };
        if let Err(error) = left {
            tracing::warn!(node = %core.id.name, error, "the node may still be in its roster; the others remove it after a lease");
        }
    }

    async fn repeat(&mut self) {
        let mut changes = self.core.changes.subscribe();
        loop {
            let outcome = self.round().await.unwrap_or_else(|error| {
                self.failed(&error);
                Outcome::Unsettled
            });
            if self.core.has_lease() {
                self.core.concerns.clear(Concern::Roster);
            }

            let next = match outcome {
                Outcome::Settled => {
                    self.retry_pause = RETRY_PAUSE_MIN;
                    self.renew_at
                }
                Outcome::Unsettled => {
                    // Nodes whose writes have collided must not try again in step.
                    let pause = self.retry_pause.mul_f64(0.5 + self.random.f64() / 2.0);
                    self.retry_pause = (2 * self.retry_pause).min(self.lease / RETRIES);
                    self.now() + pause
                }
            };
            self.wait(next, &mut changes).await;
        }
    }

    /// Waits until `next`, until a process wants or releases a name, or until a peer waits for admission.
    async fn wait(&mut self, next: Instant, changes: &mut watch::Receiver<u64>) {
        loop {
            changes.mark_unchanged();
            let has_begun_to_serve = self.place() != Place::Serving && self.update_place() == Place::Serving;
            let has_applicant = self.core.read_engine(Engine::roster_applicants) != self.applicants;
            if has_begun_to_serve
                || has_applicant
                || self.core.read_engine(Engine::roster_changes) != self.planned_changes
            {
                self.planned_changes = self.core.read_engine(Engine::roster_changes);
                self.retry_pause = RETRY_PAUSE_MIN;
                return self.core.sleep_until(next.min(self.now() + GATHER)).await;
            }

            tokio::select! {
                biased;
                () = self.core.sleep_until(next) => return,
                _ = changes.changed() => {}
            }
        }
    }

    async fn round(&mut self) -> Result<Outcome, RoundError> {
        self.read().await?;

        if self.is_kept_out() {
            return self.keep_out().await;
        }

        let is_new = self.me().is_none();
        if is_new || self.now() >= self.renew_at {
            let renewed = self.renew().await;
            // A node that finds the roster full must be able to make room.
            if matches!(renewed, Ok(true) | Err(RoundError::Full(_))) {
                self.silence.reached(self.now());
                self.remove(self.silence.overdue(self.now(), |id| self.peers.grace(id))).await;
            }
            if !renewed? {
                return Ok(Outcome::Unsettled);
            }
        }

        // Two strangers may register at once. Each reads after it has written, so at least one sees the other.
        if is_new {
            self.read().await?;
            if self.is_kept_out() {
                return self.keep_out().await;
            }
        }

        self.update_place();
        self.peers.follow(self.now(), &self.snapshot);
        self.settle_names().await
    }

    /// Reads the rows, and gives up what they do not confirm.
    async fn read(&mut self) -> Result<(), RoundError> {
        self.applicants = self.core.read_engine(Engine::roster_applicants);
        let rows = self.roster.read(self.snapshot.names_stamp().unwrap_or(0)).await?;
        let was_member = self.me().is_some();
        self.snapshot.update(&rows)?;

        self.read_at = self.now();
        self.silence.read(self.read_at, &self.snapshot);
        self.planner.observe(&self.snapshot.names);
        self.peers.weigh_cuts(self.read_at, &self.snapshot, self.me());
        self.strangers
            .find(&self.snapshot, &self.fingerprints(), |id| self.peers.is_aside(id) || Some(id) == self.id);
        self.has_read_own_row = self.me().is_some();
        let listed = self.snapshot.members.values().filter_map(Member::node).collect();
        self.core.with_engine(|_, engine, _| engine.roster_listed(listed));
        self.standing().members.store(self.snapshot.members.len(), Ordering::Relaxed);

        if was_member && self.me().is_none() {
            self.standing().lease_end.store(0, Ordering::Release);
            let cause =
                "it was paused or blocked, it did not reach the database, or the database has lost commits";
            tracing::warn!(node = %self.core.id.name, cause, "the node was removed from its roster, and joins again");
        }
        self.update_place();

        let me = self.me();
        let holders = &self.snapshot.names.holders;
        self.revoke(|name, token| {
            let listed = me.map(|member| Holder { member, token: token.raw() });
            listed.is_none() || holders.get(name.as_str()) != listed.as_ref()
        });
        Ok(())
    }

    /// A node that serves stays. If it has become the stranger, its cuts put it aside once it loses its connections.
    fn is_kept_out(&self) -> bool {
        self.strangers.count() > 0 && self.place() != Place::Serving
    }

    /// Takes the node's row out of the roster, and removes the other rows once none of them is renewed.
    async fn keep_out(&mut self) -> Result<Outcome, RoundError> {
        self.standing().lease_end.store(0, Ordering::Release);
        self.core.concerns.clear(Concern::Roster);

        // Without a row, this changes nothing. It still shows that the database takes writes, so the others could renew.
        let id = self.me().unwrap_or(NAMES_ID);
        let expected = self.me().map_or(0, |me| self.snapshot.stamps[&me]);
        if self.roster.write(RosterWrite::Delete { id, expected }).await? {
            self.snapshot.members.remove(&id);
            self.update_place();
        }
        self.silence.reached(self.now());

        let overdue = self.silence.overdue(self.now(), |_| self.strangers.grace());
        let mut running =
            self.snapshot.members.iter().filter(|(id, _)| overdue.iter().all(|(silent, _)| silent != *id));
        let own = self.fingerprints();
        if running.all(|(_, member)| !own.exclude(&member.fingerprints())) {
            self.remove(overdue).await;
            return Ok(Outcome::Unsettled);
        }

        // Two strangers that have both left must not return in step.
        self.renew_at = self.now() + (self.lease / RENEWALS).mul_f64(0.5 + self.random.f64());
        Ok(Outcome::Settled)
    }

    /// Writes the node's own row. Returns `false` if another write has come first.
    async fn renew(&mut self) -> Result<bool, RoundError> {
        let members = &self.snapshot.members;
        let (id, rank) = match self.me() {
            Some(id) => (id, members[&id].rank),
            None if members.len() >= MEMBERS_MAX => return Err(RoundError::Full(members.len())),
            None => {
                let highest = members.values().map(|member| member.rank).max().unwrap_or(0);
                // Never the id of an earlier try: that may have been inserted late, and removed since.
                (self.draw(), highest.saturating_add(1))
            }
        };
        self.id = Some(id);

        let asked_at = self.now();
        let Fingerprints { issuers, trusted } = self.fingerprints();
        let member = Member {
            name: self.core.id.name.to_string(),
            incarnation: self.core.id.incarnation.raw(),
            addrs: self.core.addresses.advertised.iter().map(ToString::to_string).collect(),
            lease_ms: u64::try_from(self.lease.as_micros().div_ceil(1_000)).unwrap_or(u64::MAX),
            rank,
            misses: self.peers.misses(asked_at),
            stake: self.standing().stake.lock().number(),
            issuers,
            trusted,
            asks_for_turn: self.turns.asks(),
        };
        if !self.put(id, member.encode_to_vec()).await? {
            return Ok(false);
        }

        if self.snapshot.members.insert(id, member).is_none() {
            let members = self.snapshot.members.len();
            tracing::info!(node = %self.core.id.name, members, "the node has joined its roster");
        }
        self.renew_at = asked_at + self.lease / RENEWALS;
        self.extend_lease(asked_at + self.lease);
        Ok(true)
    }

    /// Deletes the rows that stand still. A failure must not keep the node from its names, so it only ends this step.
    async fn remove(&mut self, overdue: Vec<(MemberId, u64)>) {
        let me = self.me();
        for (id, expected) in overdue.into_iter().filter(|(id, _)| Some(*id) != me) {
            match self.roster.write(RosterWrite::Delete { id, expected }).await {
                Ok(true) => {
                    let member = self.snapshot.members.remove(&id).unwrap_or_default().name;
                    self.standing().removals.fetch_add(1, Ordering::Relaxed);
                    tracing::warn!(node = %self.core.id.name, member, "removed a member that has not renewed its lease");
                }
                // It has renewed its row after all, or another node was faster.
                Ok(false) => {}
                Err(error) => return self.count(&error),
            }
            // With a slow database, the others wait for the next round, so that this node keeps its own lease.
            if self.now() >= self.renew_at {
                break;
            }
        }
    }

    async fn settle_names(&mut self) -> Result<Outcome, RoundError> {
        let Some(me) = self.me() else { return Ok(Outcome::Unsettled) };
        let (changes, mut claims) =
            self.core.read_engine(|engine| (engine.roster_changes(), engine.roster_claims()));
        self.planned_changes = changes;
        if self.place() != Place::Serving {
            claims.wanted.clear();
        }

        let is_waited_for = !claims.wanted.is_empty();
        let wall_ms = self.core.runtime.clock().unix_us() / 1_000;
        let mut plan = self.planner.plan(&self.snapshot, me, claims, wall_ms);
        if let Some(row) = plan.row.take() {
            if !self.write_names(me, &row).await? {
                return Ok(Outcome::Unsettled);
            }
            self.planner.observe(&row);
            self.snapshot.names = row;
        }
        self.turns.settled();
        self.announce_turn(me);

        // A request that has ended during the write has left its name in the row, and one for a taken name waits. Another round sees to both.
        self.answer(plan);
        Ok(if is_waited_for { Outcome::Unsettled } else { Outcome::Settled })
    }

    /// Returns `false` if another member has written the row first, or has the turn.
    async fn write_names(&mut self, me: MemberId, row: &Names) -> Result<bool, RoundError> {
        let now = self.now();
        let mut others = self.snapshot.members.iter().filter(|(id, _)| **id != me);
        let another_asks = others.any(|(id, member)| member.asks_for_turn && self.silence.is_fresh(now, *id));
        if !self.turns.may_write(now, another_asks) {
            return Ok(false);
        }

        let is_written = self.put(NAMES_ID, row.encode_to_vec()).await?;
        if !is_written {
            self.turns.lost();
            self.announce_turn(me);
        }
        Ok(is_written)
    }

    /// Brings the next renewal forward if the node has begun or ceased to ask for a turn.
    fn announce_turn(&mut self, me: MemberId) {
        if self.snapshot.members[&me].asks_for_turn != self.turns.asks() {
            self.renew_at = self.now();
        }
    }

    /// Deletes the node's row, which frees all its names.
    async fn leave(&mut self) -> Result<(), RoundError> {
        self.standing().lease_end.store(0, Ordering::Release);
        self.revoke(|_, _| true);
        let Some(id) = self.id else { return Ok(()) };

        // A write that was under way may change the stamp once more.
        loop {
            let rows = self.roster.read(self.snapshot.names_stamp().unwrap_or(0)).await?;
            let Some(row) = rows.iter().find(|row| row.id == id) else { return Ok(()) };
            if self.roster.write(RosterWrite::Delete { id, expected: row.stamp }).await? {
                return Ok(());
            }
            self.core.sleep_until(self.now() + RETRY_PAUSE_MIN).await;
        }
    }

    /// Writes a row if it is still as in the snapshot.
    async fn put(&mut self, id: u64, value: Vec<u8>) -> Result<bool, RoundError> {
        let stamp = self.draw();
        let row = RosterRow { id, stamp, value };
        let write = match self.snapshot.stamps.get(&id) {
            Some(expected) => RosterWrite::Replace { expected: *expected, row },
            None => RosterWrite::Insert(row),
        };

        let is_written = self.roster.write(write).await?;
        if is_written {
            self.snapshot.stamps.insert(id, stamp);
        }
        Ok(is_written)
    }

    /// Decides on the node's place from the snapshot and the connections, and acts on a change.
    fn update_place(&mut self) -> Place {
        self.peers.look(self.now(), &self.snapshot);
        let before = self.place();
        let place = match self.me().filter(|_| self.has_read_own_row) {
            // A node that was removed while it served has no claim to stay.
            None if self.strangers.count() > 0 => Place::Untrusted(self.strangers.count()),
            None => Place::Unlisted,
            Some(_) if self.is_kept_out() => Place::Untrusted(self.strangers.count()),
            Some(me) => self.peers.place(self.read_at, &self.snapshot, me, before),
        };
        if place == before {
            return place;
        }

        *self.standing().place.lock() = place;
        if let Place::Aside(nodes) = place {
            let text = format!(
                "the node stands aside, because it reaches its roster but not {}; check the network between the nodes, and \
                 that no certificate has expired or is revoked",
                plural(nodes, "member")
            );
            self.core.concerns.raise(Concern::CutOff, text);
            self.revoke(|_, _| true);
        } else {
            self.core.concerns.clear(Concern::CutOff);
        }
        if let Place::Untrusted(_) = place {
            self.core.concerns.raise(Concern::Untrusted, self.strangers.explain(&self.snapshot));
        } else {
            self.core.concerns.clear(Concern::Untrusted);
        }
        if place == Place::Serving {
            self.standing().stake.lock().has_served = true;
        }
        self.core.changed();
        place
    }

    fn extend_lease(&self, end: Instant) {
        self.core.with_engine(|_, engine, _| engine.roster_renewed(end));
        let had_lease = self.core.has_lease();
        self.standing().lease_end.store(self.core.runtime.age_at(end), Ordering::Release);
        if !had_lease {
            self.core.changed();
        }
    }

    /// Takes some of their names from the node's processes.
    fn revoke(&self, which: impl Fn(&Name, FencingToken) -> bool) {
        let mut held = self.core.read_engine(Engine::roster_claims).held;
        held.retain(|(name, token)| which(name, *token));
        if held.is_empty() {
            return;
        }

        self.core.with_engine(|now, engine, host| {
            for (name, token) in held {
                engine.roster_revoked(now, name, token, host);
            }
        });
    }

    fn answer(&self, plan: Plan) {
        if plan.answers.is_empty() {
            return;
        }

        self.core.with_engine(|now, engine, host| {
            for (name, call, answer) in plan.answers {
                engine.roster_answered(now, name, call, answer, host);
            }
        });
    }

    fn failed(&self, error: &RoundError) {
        self.count(error);

        // A failure within the lease has no consequence yet.
        if !self.core.has_lease() {
            let text = format!("the node has no lease, because its roster cannot be used: {error}");
            self.core.concerns.raise(Concern::Roster, text);
        }
    }

    fn count(&self, error: &RoundError) {
        self.standing().failures.fetch_add(1, Ordering::Relaxed);
        tracing::debug!(node = %self.core.id.name, %error, "an operation on the roster has failed");
    }

    /// The node's id, if it is a member.
    fn me(&self) -> Option<MemberId> {
        self.id.filter(|id| self.snapshot.members.contains_key(id))
    }

    fn place(&self) -> Place {
        *self.standing().place.lock()
    }

    /// Those of the current identity, which the program may replace at any time.
    fn fingerprints(&self) -> Fingerprints {
        Fingerprints::of(self.core.guard.credentials.lock().identity())
    }

    fn standing(&self) -> &Standing {
        self.core.standing.get().expect("it is set before the rounds begin")
    }

    /// A new id or stamp. It fits a signed column, and is not the id of the row of names.
    fn draw(&mut self) -> u64 {
        self.random.u64(1..1 << 63)
    }

    fn now(&self) -> Instant {
        self.core.runtime.clock().now()
    }
}

/// Also when the tokio runtime ends first.
impl Drop for Rounds {
    fn drop(&mut self) {
        self.standing().has_left.advance(|_| true);
    }
}

/// Renewals in a lease, as with majorities: two can fail without a consequence.
const RENEWALS: u32 = 4;
/// The pause before a round is repeated doubles from this to a lease divided by `RETRIES`. A name that another member is just
/// releasing is free after a few round trips to the database, and a database that is down gets four dials a second from each node.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
const RETRIES: u32 = 12;
/// A host asks for its shards in a burst, and one write should carry them all.
const GATHER: Duration = Duration::from_millis(2);
/// A node that ends waits so long for the database. Without its answer, a hand-over only takes as long as after a crash.
const LEAVE_WITHIN: Duration = Duration::from_secs(1);
/// Each member reads all rows, so the load on the database grows with the square of this. Nodes that join at the same moment can
/// exceed it by their number.
const MEMBERS_MAX: usize = 256;
