//! What a release stored of an outbox, from `tests/released`: this build finishes its work. The types here are those that wrote it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_entities::store::{Postgres, SharedStore, Sql, Sqlite};
use regatta_entities::transfer::import;
use regatta_entities::{
    Effect, EffectAttempt, Emits, Entities, Entity, EntityContext, Projection, Start, StoredReply,
};
use serde::{Deserialize, Serialize};

use crate::entities::postgres::Server;
use crate::entities::released::soon_after;
use crate::entities::world::{bind, host, identity, run, until};

#[test]
fn the_work_in_the_sqlite_file_of_a_release_is_finished_and_its_cursor_resumes() {
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("parcels.db");
    fs::copy(fixture("parcels.db"), &copy).expect("it is copied");

    run(async {
        let store = SharedStore::new(Sqlite::open(copy).expect("it opens"));
        let senders = finish_the_work(store).await;

        let cursor = fs::read_to_string(fixture("parcels.cursor")).expect("readable");
        let start = Start::resume(Some(&cursor)).expect("a cursor");
        let mut feed = senders.feed(start).await.expect("the cursor is valid");
        assert_eq!(feed.next().await.expect("an event").event, EVENTS_BEFORE_CURSOR);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_work_in_the_postgres_tables_of_a_release_is_finished() {
    let server = Server::start();
    server.restore(&fixture("parcels.sql"));

    run(async {
        finish_the_work(SharedStore::new(Postgres::new(&server.url()).expect("settings"))).await;
    });
}

#[test]
fn the_work_in_the_exports_of_a_release_is_finished() {
    let folder = tempfile::tempdir().expect("a folder");

    run(async {
        let store = Sqlite::open(folder.path().join("new.db")).expect("it opens");
        for kind in [Sender::KIND, Depot::KIND] {
            let lines = BufReader::new(File::open(fixture(&format!("{kind}.jsonl"))).expect("readable"));
            import(&store, kind, None, lines).await.expect("it is imported");
        }
        finish_the_work(SharedStore::new(store)).await;
    });
}

/// Hosts the store. Each parcel has a waiting message, a waiting effect, an event and a request id there.
async fn finish_the_work(store: SharedStore) -> Entities<Sender> {
    let node = bind("n0", soon_after(WRITTEN_AT), &identity(), 1);

    let printed = Arc::new(Mutex::new(Vec::new()));
    let printer = printed.clone();
    let print = move |Label(parcel), _: EffectAttempt| {
        printer.lock().push(parcel);
        async { Ok::<_, String>(()) }
    };
    let senders = Entities::<Sender>::builder().shards(SHARDS).store(store.clone());
    let senders = host(senders.effect(print).projection::<Parcels>(), &node).await;
    let depots = host(Entities::<Depot>::builder().shards(SHARDS).store(store.clone()).outbox(), &node).await;

    // The messages arrive once and in order, and their replies come back.
    let all = Vec::from_iter(0..PARCELS);
    until(async || senders.call("ann", None).await.expect("it replies").1 >= PARCELS).await;
    assert_eq!(depots.call("north", None).await.expect("it replies"), all);

    until(async || printed.lock().len() >= all.len()).await;
    printed.lock().sort_unstable();
    assert_eq!(*printed.lock(), all);

    // A repeated request gets the reply that was stored for it, and sends no further parcel.
    let repeated = senders.call_once("ann", "id-3", Some(3)).await;
    assert_eq!(repeated.expect("the id matches"), (4, 0));
    assert_eq!(senders.call("ann", None).await.expect("it replies"), (all.len(), PARCELS));

    let mut feed = senders.feed(Start::Oldest).await.expect("a feed");
    for parcel in &all {
        assert_eq!(feed.next().await.expect("an event").event, *parcel);
    }

    // After an import, the table does not exist until the projection has been built.
    let projected = async || {
        let query = Sql::new("SELECT number FROM parcels ORDER BY number");
        let rows: Vec<BTreeMap<String, u64>> = query.fetch(&store).await.unwrap_or_default();
        Vec::from_iter(rows.iter().map(|row| row["number"]))
    };
    until(async || projected().await.len() >= all.len()).await;
    assert_eq!(projected().await, all);

    senders
}

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/a345edf7").join(name)
}

#[derive(Serialize, Deserialize)]
struct Label(u64);

impl Effect for Label {
    const NAME: &'static str = "label";
    const DEADLINE: Duration = FIFTY_YEARS;
    type Output = ();
}

#[derive(Default, Serialize, Deserialize)]
struct Depot(Vec<u64>);

impl Entity for Depot {
    const KIND: &'static str = "depot";
    /// A parcel that arrives, or none to read.
    type Call = Option<u64>;
    type Reply = Vec<u64>;

    async fn call(&mut self, parcel: Option<u64>, _: &mut EntityContext<'_>) -> Vec<u64> {
        self.0.extend(parcel);
        self.0.clone()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Sender {
    sent: Vec<u64>,
    replies: u64,
}

impl Entity for Sender {
    const KIND: &'static str = "sender";
    /// A parcel to send, or none to read.
    type Call = Option<u64>;
    /// The number of parcels that were sent, and of the depot's replies.
    type Reply = (usize, u64);

    async fn call(&mut self, parcel: Option<u64>, ctx: &mut EntityContext<'_>) -> (usize, u64) {
        if let Some(parcel) = parcel {
            self.sent.push(parcel);
            ctx.ask::<Depot>("north", Some(parcel));
            ctx.effect(Label(parcel));
            ctx.emit::<Self>(parcel);
            ctx.set_timer_with("remind", FIFTY_YEARS, parcel);
        }
        (self.sent.len(), self.replies)
    }

    async fn reply(&mut self, reply: &StoredReply, _: &mut EntityContext<'_>) {
        if reply.of::<Depot>().is_some() {
            self.replies += 1;
        }
    }
}

impl Emits for Sender {
    type Event = u64;
}

struct Parcels;

impl Projection for Parcels {
    const NAME: &'static str = "parcels";
    type Entity = Sender;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("DROP TABLE IF EXISTS parcels"), Sql::new("CREATE TABLE parcels (number bigint)")]
    }

    fn state(key: &str, sender: Sender) -> Vec<Sql> {
        sender.sent.into_iter().flat_map(|parcel| Self::event(key, parcel)).collect()
    }

    fn event(_: &str, parcel: u64) -> Vec<Sql> {
        vec![Sql::new("INSERT INTO parcels VALUES ($1)").bind(parcel as i64)]
    }
}

// These describe the fixtures.
const PARCELS: u64 = 12;
const SHARDS: u32 = 4;
const EVENTS_BEFORE_CURSOR: u64 = 5;
/// Since 1970.
const WRITTEN_AT: Duration = Duration::from_secs(1_798_502_335);
/// The writer's deadlines are so long that its work still waits.
const FIFTY_YEARS: Duration = Duration::from_secs(50 * 365 * 86_400);
