//! The way from a node to the store, with faults that a test switches on.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::always;
use regatta::cluster::{RosterRow, RosterWrite};
use regatta_entities::store::{
    Commit, Epoch, JointCommit, JointStore, Opened, OutboxStore, RosterStore, Row, Sharing, Simulated, Span,
    Sql, SqlRow, SqlStore, Store, StoreError, StoreFuture, StoreMode, Table, Timer, Verdict, Write,
};
use regatta_harness::behaviour::Setup;
use tokio::time::{Instant, sleep};

use super::environments::Environment;
use super::sabotage::Sabotage;

/// What is wrong in this run.
#[derive(Default)]
pub(crate) struct Faults {
    /// The nodes that do not reach the store.
    pub(crate) cut: Mutex<BTreeSet<String>>,
    /// Whether they learn that only after 5 s.
    pub(crate) is_silent: AtomicBool,
    /// Whether they can still open it, as with a role that may not read the records.
    pub(crate) is_open: AtomicBool,
    pub(crate) is_locked: AtomicBool,
    /// Whether the next commit fails after it has taken effect.
    pub(crate) loses_reply: AtomicBool,
    /// Whether each commit that changes a record fails. Claims still succeed.
    pub(crate) refuses_changes: AtomicBool,
    pub(crate) refused_work: Mutex<RefusedWork>,
    /// What each commit with an event meets.
    pub(crate) events: Mutex<EventTable>,
    /// How many transactions of projections all nodes have tried.
    pub(crate) transactions: AtomicU64,
    /// Whether each statement of a projection takes 20 ms, and a transaction at most a second.
    pub(crate) is_sql_slow: AtomicBool,
    /// How often the bad key has blocked a node.
    pub(crate) blocks: AtomicU64,
    /// How many writes to the roster all nodes have tried.
    pub(crate) roster_writes: AtomicU64,
    /// How many operations all nodes have tried, and how many rows of messages they have sent to the store.
    pub(crate) operations: AtomicU64,
    pub(crate) stored_messages: AtomicU64,
    /// How many records all nodes have loaded.
    pub(crate) loads: AtomicU64,
    /// When each commit has begun that deletes request ids.
    pub(crate) id_deletions: Mutex<Vec<Instant>>,
    pub(crate) connections: Mutex<Connections>,
    /// The nodes whose commits fail if they have any change, as with a role that may not write the records.
    pub(crate) may_not_write: Mutex<BTreeSet<String>>,
}

/// The condition of the table of events.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) enum EventTable {
    #[default]
    Sound,
    /// A commit takes 300 ms.
    Slow,
    /// A commit fails after a second.
    Locked,
    /// A commit fails at once.
    Failing,
}

impl EventTable {
    async fn write(self) -> Result<(), StoreError> {
        let (time_ms, result) = match self {
            Self::Sound => return Ok(()),
            Self::Slow => (300, Ok(())),
            Self::Locked => (1_000, Err(StoreError::new("the events are locked"))),
            Self::Failing => (2, Err(StoreError::new("an event violates a constraint"))),
        };
        sleep(Duration::from_millis(time_ms)).await;
        result
    }
}

/// Which commits of the messages, effects and timers of pads fail.
#[derive(Default, Clone, Copy)]
pub(crate) enum RefusedWork {
    #[default]
    None,
    /// An attempt can still note that it begins.
    Outcomes,
    /// Only the record of a shard can still be written.
    All,
}

impl RefusedWork {
    fn refuses(self, commits: &[Commit], writes: &[Write]) -> bool {
        let mut changes = commits.iter().flat_map(|commit| &commit.changes);
        match self {
            Self::None => false,
            Self::Outcomes => {
                writes.iter().any(|write| write.value.is_none() || write.table == Table::Events)
            }
            Self::All => !writes.is_empty() || changes.any(|change| !change.key.is_empty()),
        }
    }
}

/// Those of all nodes to the store.
#[derive(Default)]
pub(crate) struct Connections {
    pub(crate) open: usize,
    pub(crate) max: Option<usize>,
}

/// As with PostgreSQL, a node opens a connection for each of these when it first needs it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Line {
    Roster,
    Claims,
    Reads,
    Commits,
}

/// The store as one node sees it. It writes 50 MB a second.
pub(crate) struct Way {
    store: Arc<Simulated>,
    faults: Arc<Faults>,
    sabotage: Arc<Sabotage>,
    node: String,
    environment: Environment,
    /// The time from the node to its roster.
    distance: Duration,
    /// Without them, it is like the store of a user who has implemented only `OutboxStore`.
    takes_joint_commits: bool,
    lines: Mutex<BTreeSet<Line>>,
    /// The rows of the roster that this node has last read.
    rows: Mutex<Vec<RosterRow>>,
}

impl Way {
    pub(crate) fn of(setup: &Setup) -> Self {
        let environment = Environment::of(setup);
        Self {
            store: environment.store(setup),
            environment,
            distance: Duration::from_millis(setup.number("roster_ms", 0)) / 2,
            takes_joint_commits: setup.number("joint", 1) == 1,
            lines: Mutex::default(),
            faults: setup.shared(),
            sabotage: setup.shared(),
            node: setup.node.clone(),
            rows: Mutex::default(),
        }
    }

    fn renews_in_vain(&self) -> bool {
        self.sabotage.renews_in_vain && self.faults.cut.lock().contains(&self.node)
    }

    async fn reach(&self, line: Line) -> Result<&Simulated, StoreError> {
        self.faults.operations.fetch_add(1, Relaxed);
        if !self.faults.cut.lock().contains(&self.node) {
            self.sabotage.catch_up(&self.store, &self.node).await;
            return self.connect(line).map(|()| &*self.store);
        }
        sleep(Duration::from_millis(if self.faults.is_silent.load(Relaxed) { 5_000 } else { 1 })).await;
        Err(StoreError::new("the store is not reached"))
    }

    fn connect(&self, line: Line) -> Result<(), StoreError> {
        let mut lines = self.lines.lock();
        if lines.contains(&line) || self.environment == Environment::Other {
            return Ok(());
        }

        let mut connections = self.faults.connections.lock();
        if connections.max.is_some_and(|max| connections.open >= max) {
            return Err(StoreError::new("the store has too many connections"));
        }
        connections.open += 1;
        lines.insert(line);
        Ok(())
    }

    async fn travel(&self) {
        if !self.distance.is_zero() {
            sleep(self.distance).await;
        }
    }

    async fn write(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> Result<Vec<u32>, StoreError> {
        let store = self.reach(Line::Commits).await?;
        sleep(self.admit(&commits, &writes).await?).await;
        self.reply(self.sabotage.commit(store, kind, commits, writes).await?)
    }

    /// Fails a commit that a fault stops. Returns the time that its records take.
    async fn admit(&self, commits: &[Commit], writes: &[Write]) -> Result<Duration, StoreError> {
        let changes = || commits.iter().flat_map(|commit| &commit.changes);
        let is_own = |key: &str| key.is_empty() || Environment::of_key(key) == self.environment;
        always!(
            changes().all(|change| is_own(&change.key)) && !self.node.starts_with(STRAYS),
            "no write reaches the store of another cluster"
        );
        if changes().next().is_some() && self.faults.may_not_write.lock().contains(&self.node) {
            return Err(StoreError::new("the node may not write"));
        }
        if self.faults.is_locked.load(Relaxed) && changes().any(|change| &*change.key == BAD) {
            sleep(Duration::from_millis(2)).await;
            return Err(StoreError::new("it is locked").because_of(vec![BAD.into()]));
        }

        if writes.iter().any(|write| write.table == Table::Events) {
            let events = *self.faults.events.lock();
            events.write().await?;
        }

        let is_refused_work = self.faults.refused_work.lock().refuses(commits, writes);
        if is_refused_work || (self.faults.refuses_changes.load(Relaxed) && changes().next().is_some()) {
            sleep(Duration::from_millis(2)).await;
            return Err(StoreError::new("it takes no changes"));
        }

        let messages = writes.iter().filter(|write| write.table == Table::Messages && write.value.is_some());
        self.faults.stored_messages.fetch_add(messages.count() as u64, Relaxed);
        if writes.iter().any(|write| write.table == Table::Requests && write.value.is_none()) {
            self.faults.id_deletions.lock().push(Instant::now());
        }
        let bytes: usize =
            changes().filter_map(|change| change.record.as_ref()).map(|record| record.len()).sum();
        Ok(Duration::from_millis(bytes as u64 / 50_000))
    }

    fn reply<T>(&self, reply: T) -> Result<T, StoreError> {
        if self.faults.loses_reply.swap(false, Relaxed) {
            return Err(StoreError::new("the reply was lost"));
        }
        Ok(reply)
    }
}

impl Drop for Way {
    fn drop(&mut self) {
        self.faults.connections.lock().open -= self.lines.get_mut().len();
    }
}

impl Store for Way {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        let store =
            if self.faults.is_open.load(Relaxed) { &self.store } else { self.reach(Line::Claims).await? };
        store.open(kind, shards).await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        self.reach(Line::Claims).await?.claim(kind, shard).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.faults.loads.fetch_add(1, Relaxed);
        self.reach(Line::Reads).await?.load(kind, shard, key).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        self.write(kind, commits, Vec::new()).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.reach(Line::Reads).await?.due(kind, shards, now_us, max).await
    }

    async fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Result<Option<Vec<Timer>>, StoreError> {
        self.reach(Line::Reads).await?.timers(kind, shards, due_us, max).await
    }

    async fn keys(
        &self,
        kind: &'static str,
        shards: Range<u32>,
        first: &str,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.reach(Line::Reads).await?.keys(kind, shards, first, max).await
    }

    fn roster(&self) -> Option<&dyn RosterStore> {
        Some(self)
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        Some(self)
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        Some(self)
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        self.takes_joint_commits.then_some(self)
    }
}

impl OutboxStore for Way {
    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()> {
        Box::pin(async move { self.reach(Line::Claims).await?.enable(kind).await })
    }

    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        Box::pin(async { self.reach(Line::Reads).await?.enabled().await })
    }

    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>> {
        Box::pin(self.write(kind, commits, writes))
    }

    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>> {
        Box::pin(async move {
            let rows = self.reach(Line::Reads).await?.read(kind, spans, bytes_max).await;
            if regatta::fault_point!("commits overtake the answer to a read") {
                sleep(Duration::from_millis(50)).await;
            }
            rows
        })
    }

    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>> {
        Box::pin(async move { self.reach(Line::Reads).await?.last_events(kind, shards).await })
    }

    fn backlog(&self, max: u64) -> StoreFuture<'_, u64> {
        Box::pin(async move { self.reach(Line::Reads).await?.backlog(max).await })
    }
}

impl JointStore for Way {
    fn commit_jointly(&self, commit: JointCommit) -> StoreFuture<'_, Verdict> {
        Box::pin(async move {
            let store = self.reach(Line::Commits).await?;
            let mut time = Duration::ZERO;
            for part in &commit.parts {
                time += self.admit(&part.commits, &part.writes).await?;
            }
            sleep(time).await;
            self.reply(self.sabotage.commit_jointly(store, &self.node, commit).await?)
        })
    }

    fn sharing(&self) -> &Sharing {
        self.store.sharing()
    }
}

impl RosterStore for Way {
    fn mode(&self) -> StoreFuture<'_, StoreMode> {
        Box::pin(async { self.reach(Line::Roster).await?.mode().await })
    }

    fn mark(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { self.reach(Line::Roster).await?.mark().await })
    }

    fn unmark(&self) -> StoreFuture<'_, ()> {
        Box::pin(async { self.reach(Line::Roster).await?.unmark().await })
    }

    fn read_roster(&self, _known: u64) -> StoreFuture<'_, Vec<RosterRow>> {
        Box::pin(async {
            if !self.renews_in_vain() {
                self.travel().await;
                *self.rows.lock() = self.reach(Line::Roster).await?.read_roster(0).await?;
                self.travel().await;
            }
            Ok(self.rows.lock().clone())
        })
    }

    fn write_roster(&self, write: RosterWrite) -> StoreFuture<'_, bool> {
        Box::pin(async {
            if self.renews_in_vain() {
                return Ok(true);
            }
            self.faults.roster_writes.fetch_add(1, Relaxed);
            self.travel().await;
            let written = self.sabotage.write_to_roster(self.reach(Line::Roster).await?, write).await;
            self.travel().await;
            written
        })
    }
}

impl SqlStore for Way {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        Box::pin(async move {
            self.faults.transactions.fetch_add(1, Relaxed);
            if self.faults.is_sql_slow.load(Relaxed) {
                let work = sleep(Duration::from_millis(20) * statements.len() as u32);
                tokio::time::timeout(Duration::from_secs(1), work)
                    .await
                    .map_err(|error| StoreError::of(&error))?;
            }
            self.reach(Line::Reads).await?.transact(guard, statements).await
        })
    }

    fn query(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(async move { self.reach(Line::Reads).await?.query(query, max).await })
    }
}

pub(crate) const BAD: &str = "bad";
/// The group of nodes that have another CA, and use the store by mistake.
pub(crate) const STRAYS: &str = "stray";
