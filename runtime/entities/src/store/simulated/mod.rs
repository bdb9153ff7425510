//! A store in memory, with the faults of a database behind a network.

mod cost;
mod joint;
mod outbox;
mod roster;
#[cfg(feature = "sqlite")]
mod statements;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::UnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use regatta::cluster::{RosterRow, RosterWrite};
use regatta::{Bytes, fault_point, sometimes};
use tokio::time::sleep;

use self::cost::Cost;
use super::contract::{Change, Commit, Epoch, Opened, Store, StoreError, StoreId, Timer};
use super::{JointCommit, JointStore, OutboxStore, RosterStore, Sharing, Verdict, Write};
use crate::placement::mix;

/// A store in memory for tests whose nodes run in one process. In a scenario, get it from `Setup::shared`.
///
/// Each operation takes 2 ms of tokio's time, and 1 ms more for every 50 records, rows or statements that it writes. As in
/// PostgreSQL, a commit fails without an effect after 4 s, and a projection's transaction after 10 s.
///
/// With `fault_points`, which `regatta explore` sets, operations are also refused,
/// take effect although they fail, or take effect long after they have failed.
///
/// With the feature `sqlite`, it runs the SQL of projections, in a database in memory. That accepts statements which PostgreSQL
/// refuses, so `record` them and replay them there.
///
/// ```
/// use regatta_entities::store::{Simulated, Store};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let store = Simulated::default();
/// assert!(store.claim("cart", 7).await.is_ok());
/// store.set_away(true);
/// assert!(store.claim("cart", 7).await.is_err());
/// # }
/// ```
#[derive(Debug, Default)]
pub struct Simulated {
    tables: Mutex<Tables>,
    id: AtomicU64,
    is_away: AtomicBool,
    delay: Mutex<Duration>,
    sharing: Sharing,
}

// Programs may rely on this. The connection to SQLite lacks it, but is shared with nothing that outlives the store.
impl UnwindSafe for Simulated {}

#[derive(Debug, Default)]
struct Tables {
    shard_counts: BTreeMap<&'static str, u32>,
    shards: BTreeMap<(&'static str, u32), Shard>,
    outboxes: BTreeSet<&'static str>,
    rows: outbox::Rows,
    /// `None` without the mark.
    roster: Option<BTreeMap<u64, RosterRow>>,
    #[cfg(feature = "sqlite")]
    database: Option<rusqlite::Connection>,
    #[cfg(feature = "sqlite")]
    log: super::replay::log::Log,
    /// The number of operations so far.
    now: u64,
    /// Operations that have failed, each with the number of the one before which it takes effect.
    late: Vec<(u64, Late)>,
    ignores_epochs: bool,
}

#[derive(Debug, Default)]
struct Shard {
    epoch: u64,
    /// Whether the store has got its mark since the last claim.
    is_fenced: bool,
    /// Each record, and when it is due.
    records: BTreeMap<Arc<str>, (Bytes, Option<u64>)>,
}

#[derive(Debug)]
enum Late {
    Claim(&'static str, u32),
    Commit(&'static str, Vec<Commit>, Vec<Write>),
    Joint(JointCommit),
    Roster(RosterWrite),
}

impl Simulated {
    /// Makes all operations fail without an effect, or work again.
    pub fn set_away(&self, is_away: bool) {
        self.is_away.store(is_away, Ordering::Relaxed);
    }

    /// Makes each operation that begins from now on wait for this time first, as on a database that is overloaded.
    pub fn set_delay(&self, delay: Duration) {
        *self.delay.lock() = delay;
    }

    /// Makes it another store in the eyes of the nodes that open it from now on. The default id is 0.
    pub fn set_id(&self, id: StoreId) {
        self.id.store(id.0, Ordering::Relaxed);
    }

    /// Makes it accept commits under any epoch. That breaks the contract, and shows that a test would notice.
    pub fn ignore_epochs(&self) {
        self.tables.lock().ignores_epochs = true;
    }

    /// An operation whose size does not matter.
    async fn exchange<T>(
        &self,
        act: impl FnOnce(&mut Tables) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        self.exchange_at(Cost::default(), act).await
    }

    /// The way to the store, the operation, and the way back.
    async fn exchange_at<T>(
        &self,
        cost: Cost,
        act: impl FnOnce(&mut Tables) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let delay = *self.delay.lock();
        sleep(ONE_WAY + delay).await;
        if self.is_away.load(Ordering::Relaxed) || fault_point!("the store refuses an operation") {
            return Err(StoreError::new("the simulated store is away"));
        }

        cost.pay().await?;
        let result = act(&mut self.advance());
        sleep(ONE_WAY).await;
        if fault_point!("the store's reply is lost") {
            return Err(StoreError::new("the reply of the simulated store was lost"));
        }
        result
    }

    /// Counts an operation, and lets the late ones take effect whose time has come.
    fn advance(&self) -> MutexGuard<'_, Tables> {
        let mut tables = self.tables.lock();
        tables.now += 1;

        let now = tables.now;
        let landing: Vec<_> = tables.late.extract_if(.., |(at, _)| *at <= now).collect();
        for (_, late) in landing {
            match late {
                Late::Claim(kind, shard) => {
                    tables.claim(kind, shard);
                }
                Late::Commit(kind, commits, writes) => {
                    let applied = tables.commit(kind, commits, writes);
                    sometimes!(!applied.is_empty(), "a commit takes effect after it has failed");
                }
                Late::Joint(commit) => {
                    let is_applied = tables.commit_jointly(commit) == Verdict::Applied;
                    sometimes!(is_applied, "a joint commit takes effect after it has failed");
                }
                Late::Roster(write) => {
                    let is_applied = tables.roster.as_mut().is_some_and(|rows| write.apply(rows));
                    sometimes!(is_applied, "a write to the roster takes effect after it has failed");
                }
            }
        }
        tables
    }
}

impl Tables {
    fn claim(&mut self, kind: &'static str, shard: u32) -> Epoch {
        let shard = self.shards.entry((kind, shard)).or_default();
        shard.epoch += 1;
        shard.is_fenced = false;
        Epoch(shard.epoch)
    }

    fn commit(&mut self, kind: &'static str, commits: Vec<Commit>, writes: Vec<Write>) -> Vec<u32> {
        let mut applied = Vec::new();
        for commit in commits {
            let has_epoch = self.has_epoch(kind, &commit);
            let Some(shard) = self.shards.get_mut(&(kind, commit.shard)).filter(|_| has_epoch) else {
                continue;
            };

            for Change { key, record, due_us } in commit.changes {
                match record {
                    Some(record) => shard.records.insert(key, (record, due_us)),
                    None => shard.records.remove(&key),
                };
            }
            applied.push(commit.shard);
        }

        for write in writes.into_iter().filter(|write| applied.contains(&write.fence)) {
            self.apply(write);
        }
        applied
    }

    fn has_epoch(&self, kind: &'static str, commit: &Commit) -> bool {
        let is_current = |shard: &Shard| !shard.is_fenced && Epoch(shard.epoch) == commit.epoch;
        self.shards.get(&(kind, commit.shard)).is_some_and(|shard| is_current(shard) || self.ignores_epochs)
    }

    /// Holds an operation up for 1 to 128 others, mostly for few.
    fn delay(&mut self, late: Late) -> StoreError {
        self.late.push((self.now + (1 << (mix(self.now) % 8)), late));
        StoreError::new("the simulated store has not replied in time")
    }
}

impl Store for Simulated {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        let id = StoreId(self.id.load(Ordering::Relaxed));
        self.exchange(|tables| Ok(Opened { id, shards: *tables.shard_counts.entry(kind).or_insert(shards) }))
            .await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        let claim = |tables: &mut Tables| {
            if fault_point!("a claim reaches the store late") {
                return Err(tables.delay(Late::Claim(kind, shard)));
            }
            Ok(tables.claim(kind, shard))
        };
        self.exchange(claim).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let load = |tables: &mut Tables| {
            let found = tables.shards.get(&(kind, shard)).and_then(|shard| shard.records.get(key));
            Ok(found.map(|(record, _)| record.to_vec()))
        };
        self.exchange(load).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        self.commit_with(kind, commits, Vec::new()).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        let timers = self.timers(kind, shards, 0..now_us.saturating_add(1), max).await?;
        Ok(timers.into_iter().flatten().map(|timer| timer.key).collect())
    }

    async fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Result<Option<Vec<Timer>>, StoreError> {
        let find = |tables: &mut Tables| {
            let records = shards
                .iter()
                .filter_map(|shard| tables.shards.get(&(kind, *shard)))
                .flat_map(|shard| &shard.records);
            let mut due: Vec<_> = records
                .filter_map(|(key, (_, at))| Some((at.filter(|at| due_us.contains(at))?, key)))
                .collect();
            due.sort_unstable();

            let first = due.into_iter().take(max as usize);
            Ok(Some(first.map(|(due_us, key)| Timer { key: key.to_string(), due_us }).collect()))
        };
        self.exchange(find).await
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        let list = |tables: &mut Tables| {
            let shards = shards.filter_map(|shard| tables.shards.get(&(kind, shard)));
            let mut keys: Vec<_> =
                shards.flat_map(|shard| shard.records.keys()).filter(|key| ***key >= *first).collect();
            keys.sort_unstable();
            Ok(keys.into_iter().take(max as usize).map(ToString::to_string).collect())
        };
        self.exchange(list).await
    }

    async fn kinds(&self) -> Result<Vec<(String, u32)>, StoreError> {
        self.exchange(|tables| {
            Ok(tables.shard_counts.iter().map(|(kind, shards)| ((*kind).to_owned(), *shards)).collect())
        })
        .await
    }

    fn roster(&self) -> Option<&dyn RosterStore> {
        Some(self)
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        Some(self)
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        Some(self)
    }

    #[cfg(feature = "sqlite")]
    fn sql(&self) -> Option<&dyn super::SqlStore> {
        Some(self)
    }
}

const ONE_WAY: Duration = Duration::from_millis(1);
