//! A store that counts its failures. A host has no other way to its store, so no caller has to count.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::TryFutureExt;

use super::erased::AnyStore;
use super::{
    Commit, Epoch, JointCommit, JointStore, Opened, OutboxStore, RosterStore, Row, Sharing, Span, Sql,
    SqlRow, SqlStore, Store, StoreError, StoreFuture, Timer, Verdict, Write,
};

pub(crate) struct Counted<S> {
    store: S,
    errors: Arc<AtomicU64>,
}

impl<S: Store> Counted<S> {
    pub(crate) const fn new(store: S, errors: Arc<AtomicU64>) -> Self {
        Self { store, errors }
    }

    fn count<'a, T>(
        &'a self,
        operation: impl Future<Output = Result<T, StoreError>> + Send + 'a,
    ) -> StoreFuture<'a, T> {
        Box::pin(operation.inspect_err(|_| {
            self.errors.fetch_add(1, Ordering::Relaxed);
        }))
    }

    fn inner_outbox(&self) -> &dyn OutboxStore {
        Store::outbox(&self.store).expect("`outbox` has checked that there is one")
    }

    fn inner_joint(&self) -> &dyn JointStore {
        Store::joint(&self.store).expect("`joint` has checked that there is one")
    }

    fn inner_sql(&self) -> &dyn SqlStore {
        Store::sql(&self.store).expect("`sql` has checked that there is one")
    }
}

impl<S: Store> AnyStore for Counted<S> {
    fn open(&self, kind: &'static str, shards: u32) -> StoreFuture<'_, Opened> {
        self.count(Store::open(&self.store, kind, shards))
    }

    fn claim(&self, kind: &'static str, shard: u32) -> StoreFuture<'_, Epoch> {
        self.count(Store::claim(&self.store, kind, shard))
    }

    fn load<'a>(&'a self, kind: &'static str, shard: u32, key: &'a str) -> StoreFuture<'a, Option<Vec<u8>>> {
        self.count(Store::load(&self.store, kind, shard, key))
    }

    fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> StoreFuture<'_, Vec<u32>> {
        self.count(Store::commit(&self.store, kind, commits))
    }

    fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> StoreFuture<'_, Vec<String>> {
        self.count(Store::due(&self.store, kind, shards, now_us, max))
    }

    fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> StoreFuture<'_, Option<Vec<Timer>>> {
        self.count(Store::timers(&self.store, kind, shards, due_us, max))
    }

    fn keys<'a>(
        &'a self,
        kind: &'static str,
        shards: Range<u32>,
        first: &'a str,
        max: u32,
    ) -> StoreFuture<'a, Vec<String>> {
        self.count(Store::keys(&self.store, kind, shards, first, max))
    }

    fn kinds(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        self.count(Store::kinds(&self.store))
    }

    fn concerns(&self) -> Vec<String> {
        Store::concerns(&self.store)
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        Store::outbox(&self.store).and(Some(self))
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        Store::sql(&self.store).and(Some(self))
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        Store::joint(&self.store).and(Some(self))
    }

    /// The roster belongs to the node and not to a kind, so its failures are not counted here.
    fn roster(&self) -> Option<&dyn RosterStore> {
        Store::roster(&self.store)
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would bypass the method of the store")]
impl<S: Store> OutboxStore for Counted<S> {
    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()> {
        self.count(self.inner_outbox().enable(kind))
    }

    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        self.count(self.inner_outbox().enabled())
    }

    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>> {
        self.count(self.inner_outbox().commit_with(kind, commits, writes))
    }

    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>> {
        self.count(self.inner_outbox().read(kind, spans, bytes_max))
    }

    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>> {
        self.count(self.inner_outbox().last_events(kind, shards))
    }

    fn backlog(&self, max: u64) -> StoreFuture<'_, u64> {
        self.count(self.inner_outbox().backlog(max))
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would bypass the method of the store")]
impl<S: Store> JointStore for Counted<S> {
    fn commit_jointly(&self, commit: JointCommit) -> StoreFuture<'_, Verdict> {
        self.count(self.inner_joint().commit_jointly(commit))
    }

    fn sharing(&self) -> &Sharing {
        self.inner_joint().sharing()
    }
}

#[warn(clippy::missing_trait_methods, reason = "a default would bypass the method of the store")]
impl<S: Store> SqlStore for Counted<S> {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        self.count(self.inner_sql().transact(guard, statements))
    }

    fn transact_within(&self, guard: Sql, statements: Vec<Sql>, limit: Duration) -> StoreFuture<'_, bool> {
        self.count(self.inner_sql().transact_within(guard, statements, limit))
    }

    fn query(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        self.count(self.inner_sql().query(query, max))
    }

    fn query_for_host(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        self.count(self.inner_sql().query_for_host(query, max))
    }

    fn projection_rows(&self, prefix: String) -> StoreFuture<'_, Vec<SqlRow>> {
        self.count(self.inner_sql().projection_rows(prefix))
    }
}

#[cfg(all(test, feature = "simulated", feature = "sqlite"))]
mod tests {
    use super::*;
    use crate::store::Simulated;

    #[tokio::test(start_paused = true)]
    async fn each_operation_that_fails_counts_once() {
        let errors = Arc::<AtomicU64>::default();
        let store = Counted::new(Simulated::default(), errors.clone());
        store.open("cart", 1).await.expect("it works");
        store.store.set_away(true);

        let outbox = store.outbox().expect("it has one");
        let sql = store.sql().expect("it runs SQL");
        let any = || Sql::new("SELECT 1");
        let failed = [
            store.open("cart", 1).await.is_err(),
            store.claim("cart", 0).await.is_err(),
            store.load("cart", 0, "k").await.is_err(),
            store.commit("cart", Vec::new()).await.is_err(),
            store.due("cart", vec![0], 0, 1).await.is_err(),
            store.keys("cart", 0..1, "", 1).await.is_err(),
            store.timers("cart", vec![0], 0..1, 1).await.is_err(),
            store.kinds().await.is_err(),
            outbox.enable("cart").await.is_err(),
            outbox.enabled().await.is_err(),
            outbox.commit_with("cart", Vec::new(), Vec::new()).await.is_err(),
            outbox.read("cart", Vec::new(), 1).await.is_err(),
            outbox.last_events("cart", 0..1).await.is_err(),
            outbox.backlog(1).await.is_err(),
            store.joint().expect("it has one").commit_jointly(JointCommit::default()).await.is_err(),
            sql.transact(any(), Vec::new()).await.is_err(),
            sql.transact_within(any(), Vec::new(), Duration::MAX).await.is_err(),
            sql.query(any(), 1).await.is_err(),
            sql.query_for_host(any(), 1).await.is_err(),
            sql.projection_rows(String::new()).await.is_err(),
        ];
        assert!(!failed.contains(&false), "{failed:?}");
        assert_eq!(errors.load(Ordering::Relaxed), failed.len() as u64);
    }
}
