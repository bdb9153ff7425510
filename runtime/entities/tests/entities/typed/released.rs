//! The stores of format 3 in `tests/released`, which the template of a release wrote until its node was killed, and
//! a store with the record of a busy wallet.
//!
//! The types here have the stored fields and names of those templates. Today's template is free to change.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::task::{self, Poll};
use std::time::Duration;
use std::{fs, io};

use regatta::ClusterNode;
use regatta::net::{Received, Socket, Transmit};
use regatta_entities::store::{Json, SharedStore, Sql, Store, StoreId};
use regatta_entities::typed::{Client, Context, Durable, Handle, Never, Service, Stop, View, handlers};
use regatta_entities::{Projection, Start, Tables};
use serde::{Deserialize, Serialize};

use crate::entities::postgres::Server;
use crate::entities::released::soon_after;
use crate::entities::world::{LONG, bind, identity, run};

#[test]
fn the_sqlite_file_of_a_release_with_a_roster_opens_whole() {
    sqlite_opens_whole(&WITH_ROSTER);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_postgres_tables_of_a_release_with_a_roster_open_whole() {
    postgres_opens_whole(&WITH_ROSTER);
}

#[test]
fn the_sqlite_file_of_a_release_with_fingerprints_opens_whole() {
    sqlite_opens_whole(&WITH_FINGERPRINTS);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_postgres_tables_of_a_release_with_fingerprints_open_whole() {
    postgres_opens_whole(&WITH_FINGERPRINTS);
}

#[test]
fn the_sqlite_file_of_6acead8b_opens_whole() {
    sqlite_opens_whole(&WITH_HORIZONS);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_postgres_tables_of_6acead8b_open_whole() {
    postgres_opens_whole(&WITH_HORIZONS);
}

/// One node has deposited a coin, and a second node 40 more. So only the horizons in the record still name the first node.
#[test]
fn the_record_of_a_busy_entity_keeps_its_state_and_the_horizon_of_each_caller() {
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("busy.db");
    fs::copy(WITH_HORIZONS.fixture("busy.db"), &copy).expect("it is copied");

    run(async {
        let store = SharedStore::connect(&copy.display().to_string()).expect("a store");
        let node = bind("n0", soon_after(BUSY_WRITTEN_AT), &identity(), 1);
        let service = Service::new().entity::<Wallet>().settings(|all| all.shards(1).start_timeout(LONG));
        let client = service.host(&node, store.clone()).await.expect("the node hosts").with_timeout(LONG);
        assert_eq!(client.call(Wallet::at("busy"), Deposit { coins: 1 }).await.expect("it replies"), 42);

        // The deposit has replaced the record. A horizon that had not been read would be missing from the new one.
        let record = store.load("wallet", 0, "busy").await.expect("readable").expect("a record");
        let horizon = postcard::to_allocvec(&FIRST_CALLERS_HORIZON).expect("numbers can be encoded");
        assert!(record.windows(horizon.len()).any(|part| part == horizon), "{record:02x?}");
    });
}

fn sqlite_opens_whole(release: &Release) {
    let folder = tempfile::tempdir().expect("a folder");
    let copy = folder.path().join("shop.db");
    fs::copy(release.fixture("shop.db"), &copy).expect("it is copied");

    run(opens_whole(&copy.display().to_string(), release.sqlite_id, release.written_at));
}

fn postgres_opens_whole(release: &Release) {
    let server = Server::start();
    server.restore(&release.fixture("shop.sql"));

    run(opens_whole(&server.url(), release.postgres_id, release.written_at));
}

/// Each customer has deposited 10 coins, and has paid 3 for one of 50 pieces of tea.
async fn opens_whole(place: &str, store_id: StoreId, written_at: Duration) {
    let store = SharedStore::connect(place).expect("a store");
    assert!(lists_the_writer(&store).await);

    let node = ClusterNode::builder("n0", soon_after(written_at), &identity()).roster(store.clone());
    let node = node.start(Unplugged).expect("the node starts");
    let service = Service::new().entity::<Cart>().entity::<Stock>().entity::<Wallet>().projection::<List>();
    let service = service.settings(|all| all.shards(SHARDS).start_timeout(LONG));
    let client = service.host(&node, store.clone()).await.expect("the node hosts").with_timeout(LONG);

    assert_eq!(client.call(Stock::at("tea"), Show).await.expect("it replies"), 38);
    // The writer held every shard, so the answer has had to wait for its removal.
    assert!(!lists_the_writer(&store).await);
    // With another id, running nodes of the release would refuse the store as a replaced one.
    assert_eq!(store.open("stock", SHARDS).await.expect("it opens").id, store_id);

    for number in 1..=CUSTOMERS {
        let customer = format!("c{number}");
        // A repeated request gets the reply that was stored for it, and adds no coins.
        let repeated = client.call_once(Wallet::at(&customer), format!("d{number}"), Deposit { coins: 10 });
        assert_eq!(repeated.await.expect("the id matches"), 10);
        assert_eq!(client.call(Wallet::at(&customer), Show).await.expect("it replies"), 7);
        assert!(client.call(Cart::at(&customer), Show).await.expect("it replies").is_empty());
    }

    let tables = client.kind::<Order>().tables::<List>(store);
    let mut orders = listed(&tables).await;
    has_every_order_and_event(&client, &orders).await;

    // The projection goes on from its checkpoint, in the table of the release.
    let (id, details) = &mut orders[0];
    client.call(Order::at(id), Cancel).await.expect("it replies");
    tables.wait_for_key(id).await.expect("the projection follows");
    details.status = Status::Cancelled;
    assert_eq!(listed(&tables).await, orders);
}

async fn has_every_order_and_event(client: &Client, orders: &[(String, Details)]) {
    let steps = [Status::Reserving, Status::Paying, Status::Paid];
    let mut feed = client.kind::<Order>().feed(Start::Oldest).await.expect("a feed");
    let mut events: BTreeMap<String, Vec<Details>> = BTreeMap::new();
    for _ in 0..CUSTOMERS * steps.len() {
        let next = feed.next().await.expect("an event");
        events.entry(next.key).or_default().push(next.event);
    }

    assert_eq!(orders.len(), CUSTOMERS);
    for (number, (id, listed)) in (1..).zip(orders) {
        let details = |status| Details {
            customer: format!("c{number}"),
            items: vec!["tea".to_owned()],
            coins: 3,
            placed_ms: listed.placed_ms,
            status,
        };
        assert_eq!(*listed, details(Status::Paid));
        assert_eq!(events[id], steps.map(details));

        let order = client.call(Order::at(id), Show).await.expect("it replies");
        assert_eq!(order, Order { details: Some(details(Status::Paid)), reserved: 1 });
    }
}

/// The id and the details of each order in the projection, the oldest first.
async fn listed(tables: &Tables<List>) -> Vec<(String, Details)> {
    #[derive(Deserialize)]
    struct Row {
        id: String,
        details: Json<Details>,
    }

    let rows = tables.fetch::<Row>(Sql::new("SELECT id, details FROM {orders} ORDER BY placed_ms")).await;
    rows.expect("the table is there").into_iter().map(|row| (row.id, row.details.0)).collect()
}

async fn lists_the_writer(store: &SharedStore) -> bool {
    let rows = store.roster().expect("it keeps one").read_roster(0).await.expect("readable");
    rows.iter().any(|row| String::from_utf8_lossy(&row.value).contains(WRITER))
}

/// The two stores that a release wrote.
struct Release {
    commit: &'static str,
    /// Since 1970.
    written_at: Duration,
    sqlite_id: StoreId,
    postgres_id: StoreId,
}

impl Release {
    fn fixture(&self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released").join(self.commit).join(name)
    }
}

/// A socket that loses everything. The node dials the writer's port on loopback, which another program may have now.
struct Unplugged;

impl Socket for Unplugged {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(([127, 0, 0, 1], 1).into())
    }

    fn poll_receive(
        &mut self,
        _: &mut task::Context<'_>,
        _: &mut VecDeque<Received>,
    ) -> Poll<io::Result<()>> {
        Poll::Pending
    }

    fn try_receive(&mut self, _: &mut VecDeque<Received>) -> io::Result<()> {
        Err(io::ErrorKind::WouldBlock.into())
    }

    fn try_send(&mut self, _: &Transmit<'_>) -> io::Result<()> {
        Ok(())
    }

    fn poll_writable(&mut self, _: &mut task::Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn max_segments(&self) -> usize {
        1
    }

    fn may_fragment(&self) -> bool {
        true
    }
}

#[derive(Serialize, Deserialize)]
struct Show;

#[derive(Default, Serialize, Deserialize)]
struct Cart {
    items: Vec<String>,
}

impl Durable for Cart {
    const KIND: &str = "cart";
    const VERSION: u32 = 1;
    type Event = Never;
}

handlers! { Cart { views { Show = "show" } } }

impl View<Show> for Cart {
    type Reply = Vec<String>;

    fn view(&self, _: Show) -> Vec<String> {
        self.items.clone()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Stock {
    pieces: u64,
}

impl Durable for Stock {
    const KIND: &str = "stock";
    type Event = Never;
}

handlers! { Stock { views { Show = "show" } } }

impl View<Show> for Stock {
    type Reply = u64;

    fn view(&self, _: Show) -> u64 {
        self.pieces
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Wallet {
    coins: u64,
}

impl Durable for Wallet {
    const KIND: &str = "wallet";
    type Event = Never;
}

handlers! { Wallet { views { Show = "show" } calls { Deposit = "deposit" } } }

impl View<Show> for Wallet {
    type Reply = u64;

    fn view(&self, _: Show) -> u64 {
        self.coins
    }
}

#[derive(Serialize, Deserialize)]
struct Deposit {
    coins: u64,
}

impl Handle<Deposit> for Wallet {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, deposit: Deposit, _: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        self.coins += deposit.coins;
        Ok(self.coins)
    }
}

#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
struct Order {
    details: Option<Details>,
    reserved: usize,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Details {
    customer: String,
    items: Vec<String>,
    coins: u64,
    placed_ms: i64,
    status: Status,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Status {
    Reserving,
    Paying,
    Paid,
    Cancelled,
}

impl Durable for Order {
    const KIND: &str = "order";
    const VERSION: u32 = 1;
    type Event = Details;
}

handlers! { Order { views { Show = "show" } calls { Cancel = "cancel" } } }

impl View<Show> for Order {
    type Reply = Self;

    fn view(&self, _: Show) -> Self {
        self.clone()
    }
}

#[derive(Serialize, Deserialize)]
struct Cancel;

impl Handle<Cancel> for Order {
    type Reply = ();
    type Error = Never;

    async fn handle(&mut self, _: Cancel, ctx: &mut Context<'_, Self>) -> Result<(), Stop<Never>> {
        let details = self.details.as_mut().expect("the order is placed");
        details.status = Status::Cancelled;
        ctx.emit(details.clone());
        Ok(())
    }
}

/// It inserts no row, so a rebuild would leave the table empty and fail the test.
struct List;

impl Projection for List {
    const NAME: &str = "list";
    const VERSION: u32 = 1;
    const TABLES: &[&str] = &["orders"];
    type Entity = Order;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("CREATE TABLE {orders} (id text PRIMARY KEY, placed_ms bigint, details jsonb)")]
    }

    fn state(_: &str, _: Order) -> Vec<Sql> {
        Vec::new()
    }

    fn event(id: &str, details: Details) -> Vec<Sql> {
        let update = Sql::new("UPDATE {orders} SET details = $1 WHERE id = $2");
        vec![update.bind(serde_json::json!(details)).bind(id)]
    }
}

// These describe the fixtures.
const CUSTOMERS: usize = 12;
const SHARDS: u32 = 64;
const WRITER: &str = "shop-write";
const WITH_ROSTER: Release = Release {
    commit: "da456825",
    written_at: Duration::from_secs(1_798_624_930),
    sqlite_id: StoreId(6_948_524_388_297_018_236),
    postgres_id: StoreId(14_766_033_938_355_033_887),
};
/// The writer's row in the roster has the fingerprints of its secret, which the node of the test does not share.
const WITH_FINGERPRINTS: Release = Release {
    commit: "0440d572",
    written_at: Duration::from_secs(1_798_786_435),
    sqlite_id: StoreId(228_408_165_534_871_852),
    postgres_id: StoreId(7_523_533_239_651_634_673),
};
const WITH_HORIZONS: Release = Release {
    commit: "6acead8b",
    written_at: Duration::from_secs(1_799_178_550),
    sqlite_id: StoreId(2_052_255_377_917_816_627),
    postgres_id: StoreId(9_213_716_188_013_726_347),
};
const BUSY_WRITTEN_AT: Duration = Duration::from_secs(1_799_184_456);
/// The stamp, the runtime and the number of that caller's only request.
const FIRST_CALLERS_HORIZON: [u64; 3] = [1_799_184_454_505_389, 906_639_979_110_793_104, 2];
