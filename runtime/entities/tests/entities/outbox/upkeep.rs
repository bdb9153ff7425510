//! Messages take effect once and in order while an administrator works on the tables of the store.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use futures_util::future::join_all;
use regatta_entities::store::{Postgres, Sql, SqlStore, Sqlite, Store};
use regatta_entities::typed::{Context, Durable, Failure, Handle, Never, OnEffect, Stop, handlers};
use regatta_entities::{Effect, EffectError};
use serde::{Deserialize, Serialize};
use tokio::sync::{Barrier, mpsc};
use tokio::time::sleep;

use crate::entities::postgres::Server;
use crate::entities::stores::session;
use crate::entities::world::{
    SHARDS, alone, cluster, host, identity, run, until, until_concern, until_spread,
};
use crate::kind::Hosting;

const KEYS: u64 = 8;

#[test]
#[ignore = "needs PostgreSQL"]
fn messages_take_effect_once_while_their_rows_are_rewritten() {
    let rewrite = "UPDATE regatta_messages SET value = value; SELECT pg_sleep(0.02)";
    exchange_messages_during(&[rewrite; 40], Duration::from_millis(50));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn messages_take_effect_once_through_the_upkeep_of_the_database() {
    let chores = [
        "VACUUM FULL regatta_store, regatta_messages, regatta_entities, regatta_shards",
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'regatta-entities'",
        "REINDEX TABLE CONCURRENTLY regatta_messages",
        "SELECT FROM regatta_entities WHERE key = '1' FOR UPDATE; SELECT pg_sleep(0.5)",
        "UPDATE regatta_entities SET record = record; SELECT pg_sleep(0.03)",
        "UPDATE regatta_shards SET epoch = epoch; SELECT pg_sleep(0.03)",
    ];
    exchange_messages_during(&chores, Duration::from_millis(700));
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_message_whose_row_leaves_postgres_and_comes_back_takes_effect_once() {
    let server = Server::start();
    run(move_row_during_handler(Postgres::new(&server.url()).expect("settings")));
}

#[test]
fn a_message_whose_row_leaves_sqlite_and_comes_back_takes_effect_once() {
    let folder = tempfile::tempdir().expect("a folder");
    run(move_row_during_handler(Sqlite::open(folder.path().join("store.db")).expect("it opens")));
}

async fn move_row_during_handler(store: impl Store + Clone) {
    let node = alone();
    let handler = Arc::new(Barrier::new(2));
    let builder = posts_on(store.clone()).shards(1).extension(handler.clone());
    let posts = host(builder, &node).await;
    posts.call("0", Work::Send { to: 1, count: 1 }).await.expect("a reply");
    let execute = async |statements: &[&'static str]| {
        let guard = Sql::new("UPDATE regatta_kinds SET shards = shards");
        let statements = statements.iter().copied().map(Sql::new).collect();
        assert_eq!(store.sql().expect("it runs SQL").transact(guard, statements).await, Ok(true));
    };

    handler.wait().await;
    execute(&["CREATE TABLE aside AS SELECT * FROM regatta_messages", "DELETE FROM regatta_messages"]).await;
    handler.wait().await;
    until_concern(&node, "the post `1` cannot be committed").await;

    execute(&["INSERT INTO regatta_messages SELECT * FROM aside"]).await;
    handler.wait().await;
    handler.wait().await;
    assert_eq!(posts.call("1", Work::Show).await, Ok(vec![vec![0]]));
}

#[test]
fn an_effect_whose_row_is_deleted_during_its_attempt_makes_room_for_the_next() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Sqlite::open(folder.path().join("store.db")).expect("it opens");
    run(async {
        let node = alone();
        let (done, mut attempts) = mpsc::unbounded_channel();
        let builder = posts_on(store.clone()).shards(1).effect(move |DeleteEffects, _| {
            let store = store.clone();
            let done = done.clone();
            async move { done.send(store.transact(Sql::new("DELETE FROM regatta_effects"), Vec::new()).await) }
        });
        let posts = host(builder, &node).await;

        for _ in 0..2 {
            posts.call("0", Work::Effect).await.expect("a reply");
            assert_eq!(attempts.recv().await, Some(Ok(true)));
        }
    });
}

#[derive(Serialize, Deserialize)]
struct DeleteEffects;

impl Effect for DeleteEffects {
    const NAME: &'static str = "delete-effects";
    const CONCURRENCY: usize = 1;
    type Output = ();
}

fn exchange_messages_during(chores: &[&str], pause: Duration) {
    let server = Server::start();
    run(async {
        let nodes = cluster(2, &identity()).await;
        let builder = || posts_on(Postgres::new(&server.url()).expect("settings")).shards(SHARDS);
        let posts = join_all(nodes.iter().map(|node| host(builder(), node))).await.remove(0);
        until_spread(&nodes).await;

        let admin = session(&server).await;
        let is_over = AtomicBool::new(false);
        let work = async {
            for chore in chores {
                sleep(pause).await;
                admin.batch_execute(chore).await.expect(chore);
            }
            is_over.store(true, SeqCst);
        };
        let send = async |key: u64| {
            let mut sent = 0;
            for round in (key..).take_while(|_| !is_over.load(SeqCst)) {
                // One message is direct, and six are read from the store.
                let count = if round % 3 == 0 { 6 } else { 1 };
                posts.call(&key.to_string(), Work::Send { to: round % KEYS, count }).await.expect("a reply");
                sent += count;
                sleep(Duration::from_millis(30)).await;
            }
            sent
        };
        let (sent, ()) = tokio::join!(join_all((0..KEYS).map(send)), work);

        until(async || admin.execute("SELECT FROM regatta_messages", &[]).await.expect("SQL") == 0).await;
        let mut received = 0;
        for key in 0..KEYS {
            for numbers in posts.call(&key.to_string(), Work::Show).await.expect("a reply") {
                assert_eq!(numbers, Vec::from_iter(0..numbers.len() as u64));
                received += numbers.len() as u64;
            }
        }
        assert_eq!(received, sent.iter().sum::<u64>());
    });
}

/// Numbers its messages to each receiver, and notes those of each sender.
#[derive(Default, Serialize, Deserialize)]
struct Post {
    sent: BTreeMap<u64, u64>,
    received: BTreeMap<String, Vec<u64>>,
}

#[derive(Serialize, Deserialize)]
enum Work {
    Send { to: u64, count: u64 },
    Receive { from: String, number: u64 },
    Show,
    Effect,
}

impl Durable for Post {
    const KIND: &str = "post";
    type Event = Never;
}

handlers! {
    Post {
        calls { Work = "work" }
        effects { DeleteEffects }
    }
}

impl Handle<Work> for Post {
    type Reply = Vec<Vec<u64>>;
    type Error = Never;

    async fn handle(
        &mut self,
        work: Work,
        ctx: &mut Context<'_, Self>,
    ) -> Result<Vec<Vec<u64>>, Stop<Never>> {
        match work {
            Work::Send { to, count } => {
                let sent = self.sent.entry(to).or_default();
                for number in *sent..*sent + count {
                    ctx.send(Self::at(&to.to_string()), Work::Receive { from: ctx.key().to_owned(), number });
                }
                *sent += count;
            }
            Work::Receive { from, number } => {
                // A test can act between the two waits.
                if let Some(barrier) = ctx.extension::<Arc<Barrier>>() {
                    barrier.wait().await;
                    barrier.wait().await;
                }
                self.received.entry(from).or_default().push(number);
            }
            Work::Effect => ctx.effect(DeleteEffects),
            Work::Show => return Ok(self.received.values().cloned().collect()),
        }
        Ok(Vec::new())
    }
}

impl OnEffect<DeleteEffects> for Post {
    async fn on_effect(
        &mut self,
        _: DeleteEffects,
        _: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        Ok(())
    }
}

/// The effect does nothing, unless a test gives it another function.
fn posts_on(store: impl Store) -> Hosting<Post> {
    Hosting::on(store).effect(async |DeleteEffects, _| Ok::<_, String>(()))
}
