//! One part's trouble is not everybody's: a slow projection, a burst of messages, a locked row.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use regatta_entities::Projection;
use regatta_entities::store::{
    Commit, Epoch, Opened, OutboxStore, Postgres, Row, Span, Sql, Sqlite, Store, StoreError, StoreFuture,
    Write,
};
use regatta_entities::typed::{Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::locks::session;
use super::wallets::{Order, Wallet, same, wallets_on};
use crate::entities::postgres::Server;
use crate::entities::world::{SHORT, alone, host, run, until_concern, until_ok};
use crate::kind::Hosting;

#[test]
fn calls_are_answered_between_the_steps_of_a_slow_projection_in_sqlite() {
    // They would fit into one step, in which the file is locked for many seconds.
    const EVENTS: u32 = 1_000;
    let folder = tempfile::tempdir().expect("a folder");
    let store = Sqlite::open(folder.path().join("firms.db")).expect("it opens");

    run(async {
        let node = alone();
        let firms = host(Hosting::<Firm>::on(store.clone()).shards(1).projection::<Items>(), &node).await;
        let applied = async || {
            let query = Sql::new("SELECT events FROM progress");
            firms.tables::<Items>(store.clone()).fetch::<Progress>(query).await.expect("it answers")[0].events
        };
        assert_eq!(applied().await, 0);
        firms.call("shop", Work::Emit(EVENTS)).await.expect("a reply");

        let mut steps = vec![0];
        let mut longest = Duration::ZERO;
        while steps.len() <= 4 {
            let begun = Instant::now();
            firms.call("other", Work::Emit(0)).await.expect("a reply");
            longest = longest.max(begun.elapsed());

            // This needs no bound on time: a call that had waited for the projection would find it at its end.
            steps.push(applied().await);
            steps.dedup();
            assert!(steps.iter().all(|events| *events < EVENTS), "{steps:?}");
            sleep(Duration::from_millis(50)).await;
        }
        println!("calls were answered after {steps:?} events, each within {longest:.1?}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_burst_of_messages_is_committed_in_batches_of_bounded_rows() {
    const FIRMS: usize = 24;
    const WALLETS: usize = 1_000;
    let server = Server::start();

    run(async {
        let node = alone();
        let counts = Arc::<Counts>::default();
        let postgres = with_unhosted_wallets(&server).await;
        let store = Gathering { postgres, payrolls: FIRMS, counts: counts.clone() };
        let builder = Hosting::<Firm>::on(store).shards(4).extension(counts.clone());
        let firms = host(builder, &node).await;

        firms.call("bank", Work::Announce { firms: FIRMS, wallets: WALLETS }).await.expect("a reply");
        firms.call("other", Work::Emit(0)).await.expect("a reply");
        let stored = || server.sql("SELECT count(*) FROM regatta_messages WHERE kind = 'wallet'");
        until_ok(async || same("the messages", stored(), (FIRMS * WALLETS).to_string())).await;

        // Without a bound there would be two commits, so one of them would have at least half of the rows.
        let largest = counts.largest_commit.load(Ordering::SeqCst);
        println!("the largest commit had {largest} of {} messages", FIRMS * WALLETS);
        assert!(largest < FIRMS * WALLETS / 2);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_locked_message_holds_up_only_its_own_key() {
    let server = Server::start();

    run(async {
        let node = alone();
        let store = with_unhosted_wallets(&server).await;
        let firms = host(Hosting::<Firm>::on(store.clone()).shards(1), &node).await;
        firms.call("mill", Work::Payroll(1)).await.expect("a reply");

        let other = session(&server.url()).await;
        other.batch_execute("BEGIN; SELECT FROM regatta_messages FOR UPDATE").await.expect("it locks");
        firms.call("mill", Work::Payroll(3)).await.expect("a reply");

        // They share one shard. The first wallet has the locked message, and one behind it.
        let wallets = host(wallets_on(store).shards(1), &node).await;
        until_concern(&node, "the wallet `0` cannot be committed: another session has locked its row").await;
        for round in 1..=3 {
            for key in ["1", "2"] {
                until_ok(async || same(key, wallets.call(key, Order::Read).await, Ok(round))).await;
            }
            firms.call("mill", Work::Payroll(3)).await.expect("a reply");
        }
        let waiting = || server.sql("SELECT count(*) FROM regatta_messages");
        until_ok(async || same("the messages of the first wallet", waiting().as_str(), "5")).await;

        other.batch_execute("ROLLBACK").await.expect("it unlocks");
        until_ok(async || same("the messages", waiting().as_str(), "0")).await;
        until_ok(async || same("the cents", wallets.call("0", Order::Read).await, Ok(5))).await;
    });
}

/// Messages to wallets wait in this store until a node hosts them.
async fn with_unhosted_wallets(server: &Server) -> Postgres {
    let store = Postgres::new(&server.url()).expect("settings");
    store.open(Wallet::KIND, 1).await.expect("it opens");
    store.enable(Wallet::KIND).await.expect("it is enabled");
    store
}

/// Counts its requests, so that each needs a commit.
#[derive(Default, Serialize, Deserialize)]
struct Firm(u64);

#[derive(Serialize, Deserialize)]
enum Work {
    /// So many events.
    Emit(u32),
    /// Sends a cent to each of so many wallets.
    Payroll(usize),
    /// Has so many firms each run a payroll.
    Announce { firms: usize, wallets: usize },
}

impl Durable for Firm {
    const KIND: &str = "firm";
    type Event = u32;
}

handlers! { Firm { calls { Work = "work" } } }

impl Handle<Work> for Firm {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, work: Work, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        self.0 += 1;
        match work {
            Work::Emit(events) => (0..events).for_each(|item| ctx.emit(item)),
            Work::Payroll(wallets) => {
                (0..wallets).for_each(|wallet| ctx.send(Wallet::at(&wallet.to_string()), Order::Credit(1)));
                if let Some(counts) = ctx.extension::<Arc<Counts>>() {
                    counts.payrolls.fetch_add(1, Ordering::SeqCst);
                }
            }
            Work::Announce { firms, wallets } => {
                (0..firms).for_each(|firm| ctx.send(Self::at(&firm.to_string()), Work::Payroll(wallets)));
            }
        }
        Ok(())
    }
}

/// Each event reads a large table that lacks an index.
struct Items;

#[derive(Deserialize)]
struct Progress {
    events: u32,
}

impl Projection for Items {
    const NAME: &'static str = "items";
    type Entity = Firm;

    fn reset() -> Vec<Sql> {
        let fill = "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 200000)
                    INSERT INTO items SELECT i, 0 FROM n";
        let statements = [
            "DROP TABLE IF EXISTS items",
            "DROP TABLE IF EXISTS progress",
            "CREATE TABLE items (item bigint, sold bigint)",
            "CREATE TABLE progress AS SELECT 0 AS events",
            fill,
        ];
        statements.map(Sql::new).into()
    }

    fn state(_: &str, _: Firm) -> Vec<Sql> {
        Vec::new()
    }

    fn event(_: &str, item: u32) -> Vec<Sql> {
        vec![
            Sql::new("UPDATE items SET sold = sold + 1 WHERE item = $1").bind(item),
            Sql::new("UPDATE progress SET events = events + 1"),
        ]
    }
}

/// PostgreSQL, which is slow to commit messages to wallets until so many payrolls have run. So those gather for the next commit.
struct Gathering {
    postgres: Postgres,
    payrolls: usize,
    counts: Arc<Counts>,
}

#[derive(Default)]
struct Counts {
    /// The handlers that have run.
    payrolls: AtomicUsize,
    /// In messages to wallets.
    largest_commit: AtomicUsize,
}

impl Store for Gathering {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        self.postgres.open(kind, shards).await
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        self.postgres.claim(kind, shard).await
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        self.postgres.load(kind, shard, key).await
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        self.postgres.commit(kind, commits).await
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        self.postgres.due(kind, shards, now_us, max).await
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        Some(self)
    }
}

impl OutboxStore for Gathering {
    fn commit_with(
        &self,
        kind: &'static str,
        commits: Vec<Commit>,
        writes: Vec<Write>,
    ) -> StoreFuture<'_, Vec<u32>> {
        Box::pin(async move {
            let messages = writes.iter().filter(|write| &*write.kind == Wallet::KIND).count();
            self.counts.largest_commit.fetch_max(messages, Ordering::SeqCst);

            // A host may also hold handlers back until this commit has ended.
            let deadline = Instant::now() + SHORT;
            while messages > 0
                && self.counts.payrolls.load(Ordering::SeqCst) < self.payrolls
                && Instant::now() < deadline
            {
                sleep(Duration::from_millis(20)).await;
            }
            self.postgres.commit_with(kind, commits, writes).await
        })
    }

    fn enable(&self, kind: &'static str) -> StoreFuture<'_, ()> {
        self.postgres.enable(kind)
    }

    fn enabled(&self) -> StoreFuture<'_, Vec<(String, u32)>> {
        self.postgres.enabled()
    }

    fn read(&self, kind: &'static str, spans: Vec<Span>, bytes_max: usize) -> StoreFuture<'_, Vec<Vec<Row>>> {
        self.postgres.read(kind, spans, bytes_max)
    }

    fn last_events(&self, kind: &'static str, shards: Range<u32>) -> StoreFuture<'_, Vec<Option<Vec<u8>>>> {
        self.postgres.last_events(kind, shards)
    }

    fn backlog(&self, max: u64) -> StoreFuture<'_, u64> {
        self.postgres.backlog(max)
    }
}
