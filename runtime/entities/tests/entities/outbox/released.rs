//! What a release stored of an outbox, from `tests/released`: this build finishes its work.
//!
//! The types here have its stored fields and names. Its requests had no names, so they are the earlier form.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::ClusterNode;
use regatta_entities::store::{Postgres, SharedStore, Sql, Sqlite};
use regatta_entities::transfer::import;
use regatta_entities::typed::{
    Answer, Client, Context, Durable, Earlier, EarlierForm, Failure, Handle, Never, OnEffect, OnReply,
    OnTimer, Service, Stop, Upgraded, View, handlers,
};
use regatta_entities::{Effect, EffectAttempt, EffectError, Entities, Projection, Start};
use serde::{Deserialize, Serialize};

use crate::entities::postgres::Server;
use crate::entities::released::{SIXTY_YEARS, soon_after};
use crate::entities::world::{LONG, alone_with_clock, bind, identity, run, until};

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

#[test]
fn a_timer_of_a_release_fires_with_its_data() {
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("parcels.db");
    fs::copy(fixture("parcels.db"), &copy).expect("it is copied");

    run(async {
        let (node, clock) = alone_with_clock();
        let store = SharedStore::new(Sqlite::open(copy).expect("it opens"));
        let client = host(&node, store, Service::new().effect(async |_: Label, _| Ok::<_, String>(()))).await;
        clock.skip(SIXTY_YEARS);

        let sender = client.wait_until(Sender::at("ann"), |sender| sender.reminded_of.is_some()).await;
        assert_eq!(sender.expect("the timer fires").reminded_of, Some(PARCELS - 1));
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
    let client = host(&node, store.clone(), Service::new().effect(print).projection::<Parcels>()).await;
    let count = async || client.call(Sender::at("ann"), Show).await.expect("it replies");

    // The messages arrive once and in order, and their replies come back.
    let all = Vec::from_iter(0..PARCELS);
    until(async || count().await.1 >= PARCELS).await;
    assert_eq!(client.call(Depot::at("north"), Show).await.expect("it replies"), all);

    until(async || printed.lock().len() >= all.len()).await;
    printed.lock().sort_unstable();
    assert_eq!(*printed.lock(), all);

    // A repeated request gets the reply that was stored for it, and sends no further parcel.
    let repeated = client.call_once(Sender::at("ann"), "id-3", Parcel(3)).await;
    assert_eq!(repeated.expect("the id matches"), (4, 0));
    assert_eq!(count().await, (all.len(), PARCELS));

    let senders = client.kind::<Sender>();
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

async fn host(node: &ClusterNode, store: SharedStore, service: Service) -> Client {
    let service = service.entity::<Sender>().entity::<Depot>().settings(|all| all.shards(SHARDS));
    service.host(node, store).await.expect("the node hosts").with_timeout(LONG)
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

#[derive(Serialize, Deserialize)]
struct Show;

#[derive(Serialize, Deserialize)]
struct Parcel(u64);

#[derive(Default, Serialize, Deserialize)]
struct Depot(Vec<u64>);

impl Durable for Depot {
    const KIND: &str = "depot";
    type Event = Never;
}

handlers! {
    Depot {
        views { Show = "show" }
        asks { Parcel = "parcel" }
        earlier { Parcel }
    }
}

impl View<Show> for Depot {
    type Reply = Vec<u64>;

    fn view(&self, _: Show) -> Vec<u64> {
        self.0.clone()
    }
}

impl Handle<Parcel> for Depot {
    type Reply = Vec<u64>;
    type Error = Never;

    async fn handle(
        &mut self,
        Parcel(parcel): Parcel,
        _: &mut Context<'_, Self>,
    ) -> Result<Vec<u64>, Stop<Never>> {
        self.0.push(parcel);
        Ok(self.0.clone())
    }
}

impl Earlier for Depot {
    /// A parcel, or none to read.
    type Call = Option<u64>;
    type Reply = Vec<u64>;

    fn upgrade(parcel: Option<u64>) -> Upgraded<Self> {
        Upgraded::new(Parcel(parcel.expect("no read is stored")))
    }
}

impl EarlierForm<Parcel> for Depot {
    fn to_call(parcel: &Parcel) -> Option<u64> {
        Some(parcel.0)
    }

    fn from_reply(reply: Vec<u64>) -> Result<Vec<u64>, Never> {
        Ok(reply)
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Sender {
    sent: Vec<u64>,
    replies: u64,
    /// The release lacks this field.
    reminded_of: Option<u64>,
}

/// The number of parcels that were sent, and of the depot's replies.
type Counts = (usize, u64);

#[derive(Serialize, Deserialize)]
struct Remind(u64);

impl Durable for Sender {
    const KIND: &str = "sender";
    type Event = u64;
}

handlers! {
    Sender {
        views { Show = "show" }
        calls { Parcel = "parcel" }
        replies { Depot: Parcel }
        effects { Label }
        timers { Remind = "remind" }
        earlier { Parcel }
    }
}

impl View<Show> for Sender {
    type Reply = Counts;

    fn view(&self, _: Show) -> Counts {
        (self.sent.len(), self.replies)
    }
}

impl Handle<Parcel> for Sender {
    type Reply = Counts;
    type Error = Never;

    async fn handle(
        &mut self,
        Parcel(parcel): Parcel,
        ctx: &mut Context<'_, Self>,
    ) -> Result<Counts, Stop<Never>> {
        self.sent.push(parcel);
        ctx.ask(Depot::at("north"), Parcel(parcel));
        ctx.effect(Label(parcel));
        ctx.emit(parcel);
        ctx.set_timer(FIFTY_YEARS, Remind(parcel));
        Ok(self.view(Show))
    }
}

impl OnReply<Depot, Parcel> for Sender {
    async fn on_reply(
        &mut self,
        answer: Answer<Depot, Parcel>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        self.replies += u64::from(answer.result.is_ok());
        Ok(())
    }
}

impl OnEffect<Label> for Sender {
    async fn on_effect(
        &mut self,
        _: Label,
        _: Result<(), EffectError>,
        _: &mut Context<'_, Self>,
    ) -> Result<(), Failure> {
        Ok(())
    }
}

impl OnTimer<Remind> for Sender {
    async fn on_timer(&mut self, Remind(parcel): Remind, _: &mut Context<'_, Self>) -> Result<(), Failure> {
        self.reminded_of = Some(parcel);
        Ok(())
    }
}

impl Earlier for Sender {
    /// A parcel, or none to read.
    type Call = Option<u64>;
    type Reply = Counts;

    fn upgrade(parcel: Option<u64>) -> Upgraded<Self> {
        Upgraded::new(Parcel(parcel.expect("no read is stored")))
    }
}

impl EarlierForm<Parcel> for Sender {
    fn to_call(parcel: &Parcel) -> Option<u64> {
        Some(parcel.0)
    }

    fn from_reply(reply: Counts) -> Result<Counts, Never> {
        Ok(reply)
    }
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
