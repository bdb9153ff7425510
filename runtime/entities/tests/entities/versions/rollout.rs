//! Two releases and their rollbacks, replica by replica and under load.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::{ClusterNode, Identity};
use regatta_entities::Start;
use regatta_entities::store::{SharedStore, Sql};
use regatta_entities::typed::Client;
use tokio::task::JoinHandle;

use super::accounts::{Sums, original, prepared, using};
use crate::entities::postgres::Server;
use crate::entities::roster;
use crate::entities::world::{LONG, identity, run_within, until, until_ok};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Release {
    Original,
    Prepared,
    Using,
}

/// What the clients of all replicas have been told.
#[derive(Default)]
struct Books {
    begun: AtomicUsize,
    paid: Mutex<BTreeMap<String, Sums>>,
    failures: Mutex<Vec<String>>,
}

struct Replica {
    node: ClusterNode,
    store: SharedStore,
    client: Client,
    is_draining: Arc<AtomicBool>,
    load: Option<JoinHandle<()>>,
}

impl Replica {
    async fn start(release: Release, name: &str, identity: &Identity, url: &str, books: &Arc<Books>) -> Self {
        let store = SharedStore::connect(url).expect("a store");
        let node = roster::replica(name, identity, &store);
        let service = match release {
            Release::Original => original::service(),
            Release::Prepared => prepared::service(),
            Release::Using => using::service(),
        };
        let hosted = service.settings(|all| all.shards(4)).host(&node, store.clone()).await;
        let client = hosted.expect("the node hosts").with_timeout(LONG);

        let is_draining = Arc::<AtomicBool>::default();
        let load = tokio::spawn(load(release, client.clone(), books.clone(), is_draining.clone()));
        Self { node, store, client, is_draining, load: Some(load) }
    }

    /// Finishes its requests, as an HTTP front does before its node leaves.
    async fn drain(&mut self) {
        self.is_draining.store(true, SeqCst);
        if let Some(load) = self.load.take() {
            load.await.expect("it does not panic");
        }
    }

    async fn stop(mut self) {
        self.drain().await;
        self.node.leave(LONG).await;
        assert_eq!(self.node.runtime().stats().refused_typed, 0, "nothing was unreadable, or dropped");
        self.node.runtime().shutdown().await;
    }
}

async fn load(release: Release, client: Client, books: Arc<Books>, is_draining: Arc<AtomicBool>) {
    while !is_draining.load(SeqCst) {
        let number = books.begun.fetch_add(1, SeqCst);
        // Some payers receive nothing, and so have a record without a state.
        let from = (number % (ACCOUNTS + 3)).to_string();
        let to = (number % ACCOUNTS).to_string();
        let sums = Sums { cents: 7, tips: if release == Release::Using { 2 } else { 0 } };

        let paid = match release {
            Release::Original => original::pay(&client, &from, &to, sums).await,
            Release::Prepared => prepared::pay(&client, &from, &to, sums).await,
            Release::Using => using::pay(&client, &from, &to, sums).await,
        };
        match paid {
            Ok(()) => add(&mut books.paid.lock(), to, sums),
            Err(error) => books.failures.lock().push(format!("{release:?}: {error}")),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

fn add(all: &mut BTreeMap<String, Sums>, key: String, more: Sums) {
    let sums = all.entry(key).or_default();
    sums.cents += more.cents;
    sums.tips += more.tips;
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_field_is_added_and_used_under_load_and_each_release_is_rolled_back_without_a_failure_or_a_loss() {
    use Release::{Original, Prepared, Using};

    let server = Server::start();
    run_within(5 * LONG, async {
        let identity = identity();
        let books = Arc::<Books>::default();
        let mut replicas = Vec::new();

        for (step, release) in
            [Original, Prepared, Original, Prepared, Using, Prepared, Using].iter().enumerate()
        {
            for place in 0..REPLICAS {
                let name = format!("n{step}-{place}");
                replicas.push(Replica::start(*release, &name, &identity, &server.url(), &books).await);
                if replicas.len() > REPLICAS {
                    replicas.remove(0).stop().await;
                }
            }

            // So each release writes each account.
            let enough = books.begun.load(SeqCst) + 4 * ACCOUNTS;
            until(async || books.begun.load(SeqCst) >= enough).await;
            assert_eq!(*books.failures.lock(), [""; 0]);
        }

        for replica in &mut replicas {
            replica.drain().await;
        }
        assert_eq!(*books.failures.lock(), [""; 0]);
        let paid = books.paid.lock().clone();
        assert!(paid.len() == ACCOUNTS && paid.values().all(|sums| sums.tips > 0), "{paid:?}");

        audit(&replicas[0], &paid).await;
        for replica in replicas {
            replica.stop().await;
        }
    });
}

/// The states, the table and the feed each have all that was paid.
async fn audit(Replica { client, store, .. }: &Replica, paid: &BTreeMap<String, Sums>) {
    let accounts = client.kind::<using::Account>();
    let tables = accounts.tables::<using::Totals>(store.clone());
    for (key, sums) in paid {
        until_ok(async || {
            let query = Sql::new("SELECT cents, tips FROM {totals} WHERE owner = $1").bind(key);
            let rows: Vec<Sums> = tables.fetch(query).await.map_err(|error| error.to_string())?;
            let state = using::show(client, key).await?;
            let is_right = state == *sums && rows == [*sums];
            is_right
                .then_some(())
                .ok_or_else(|| format!("{key} was paid {sums:?}, and has {state:?} and {rows:?}"))
        })
        .await;
    }

    let mut feed = accounts.feed(Start::Oldest).await.expect("a feed");
    let mut emitted = BTreeMap::new();
    let cents = |all: &BTreeMap<String, Sums>| all.values().map(|sums| sums.cents).sum::<u32>();
    while cents(&emitted) < cents(paid) {
        let next = feed.next().await.expect("an event");
        add(&mut emitted, next.key, Sums { cents: next.event.cents, tips: next.event.tips });
    }
    assert_eq!(emitted, *paid);
}

const ACCOUNTS: usize = 16;
const REPLICAS: usize = 2;
