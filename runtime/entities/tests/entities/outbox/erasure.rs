//! A key is erased from three OS processes on PostgreSQL, under load, and a dump of the database is searched for it.

#![expect(clippy::print_stdout, reason = "the test shows its figures")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use regatta_console::{Command, Console};
use regatta_entities::store::{Postgres, Sql};
use regatta_entities::{EffectAttempt, Projection};

use super::wallets::{
    Balances, Changed, Load, Mail, Order, SHARDS, Wallet, same, states, until_balanced, until_projected,
};
use crate::entities::cluster::{Cluster, Notes, Program, serve};
use crate::entities::postgres::Server;
use crate::entities::world::{LONG, run_within, until, until_ok};
use crate::kind::{Hosting, Kind};

const TEST: &str = "entities::outbox::erasure::after_an_erasure_a_dump_has_no_trace_of_the_name";
/// The key, and a part of all that it stores.
const NAME: &str = "Zaphod-Beeblebrox";

#[test]
#[ignore = "needs PostgreSQL"]
fn after_an_erasure_a_dump_has_no_trace_of_the_name() {
    let is_node = serve(async |node, store| {
        let wallets =
            Hosting::<Wallet>::on(store).shards(SHARDS).set(|it| it.message_attempts(1)).effect(hang);
        wallets.projection::<Balances<1>>().projection::<Names>().host(node).await.map(drop)
    });
    if !is_node {
        run_within(Duration::from_secs(400), check());
    }
}

async fn check() {
    let cluster = Cluster::start(Program { test: TEST, kind: "wallet", shards: SHARDS as usize }).await;
    let store = Postgres::new(&cluster.database.url()).expect("settings");
    let wallets = Kind::<Wallet>::new(cluster.client.runtime()).with_timeout(LONG);
    let load = Load::start(&wallets, "load");

    leave_traces(&cluster, &wallets).await;
    let everywhere = ["balances", "effects", "entities", "events", "messages", "names", "requests"];
    let everywhere = BTreeSet::from(everywhere.map(str::to_owned));
    until_ok(async || same("the tables with the name", &traces(&cluster.database), &everywhere)).await;

    let begun = Instant::now();
    wallets.erase(NAME).await.expect("it is erased");
    let erased_after = begun.elapsed();

    // Only projections, and the cancellation that the friend gets, may take longer.
    let left = traces(&cluster.database);
    assert!(left.iter().all(|table| ["balances", "messages", "names"].contains(&table.as_str())), "{left:?}");
    until_ok(async || same("the tables with the name", traces(&cluster.database), BTreeSet::new())).await;
    let gone_after = begun.elapsed();

    let payments = load.finish().await;
    until_balanced(&wallets, &store, payments).await;
    until_projected::<1>(&wallets, &store).await;
    until_ok(async || {
        let query = Sql::new("SELECT CAST(count(*) AS bigint) AS count FROM {names}");
        let rows = wallets.tables::<Names>(store.clone()).fetch::<Count>(query).await;
        same("the rebuilt rows", rows.expect("it answers")[0].count, states(&wallets).await?.len())
    })
    .await;

    assert_eq!(traces(&cluster.database), BTreeSet::new(), "nothing has brought it back");
    assert_eq!(wallets.call(NAME, Order::Read).await, Ok(0));
    println!("erased in {erased_after:.1?}, no trace after {gone_after:.1?}, beside {payments} payments");
}

/// Puts the name into each place that can have it.
async fn leave_traces(cluster: &Cluster, wallets: &Kind<Wallet>) {
    let text = || format!("for {NAME}");
    let orders = [
        Order::SetName(text()),
        Order::Credit(42),
        Order::Remind(text()),
        Order::Mail(text()),
        Order::Ask { to: "clerk".to_owned(), order: Order::Panic(text()).into() },
    ];
    for (number, order) in orders.into_iter().enumerate() {
        wallets.call_once(NAME, &format!("{NAME} {number}"), order).await.expect("a reply");
    }
    until(async || !cluster.notes().lines("mails").is_empty()).await;

    // Last, because the wallet answers no call after it. Without an id, which would be a copy in another entity.
    let ask = Order::Ask { to: NAME.to_owned(), order: Order::Hang(text()).into() };
    wallets.call("friend", ask).await.expect("a reply");

    let waiting = Command::parse(&format!("entity waiting wallet/{NAME}")).expect("a command");
    until_ok(async || {
        let shown = Console::new(cluster.client.attach(), "n0").run(&waiting).await.to_string();
        let has = |parts: [&str; 2]| shown.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        let work = [
            ["message", "wallet/friend"],
            ["wallet/clerk", "parked"],
            ["mail", "running"],
            ["timer", "remind"],
        ];
        if work.into_iter().all(has) { Ok(()) } else { Err(shown) }
    })
    .await;
}

/// The tables in whose part of a dump the name occurs, as text or in hexadecimal. Their prefix and their version are left out.
fn traces(database: &Server) -> BTreeSet<String> {
    let hex: String = NAME.bytes().map(|byte| format!("{byte:02x}")).collect();
    let dump = database.run("pg_dump", [database.url()]);

    let mut tables = BTreeSet::new();
    let mut table = "the schema";
    for line in dump.lines() {
        if let Some(rest) = line.strip_prefix("COPY public.regatta_") {
            table = rest.split(['_', ' ']).next().expect("it has a name");
        }
        if line.contains(NAME) || line.contains(&hex) {
            tables.insert(table.to_owned());
        }
    }
    tables
}

async fn hang(_: Mail, _: EffectAttempt) -> Result<(), String> {
    Notes::of_node().add("mails", "begun");
    std::future::pending().await
}

/// It has no hook for an erasure.
struct Names;

impl Projection for Names {
    const NAME: &'static str = "names";
    const TABLES: &'static [&'static str] = &["names"];
    type Entity = Wallet;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("CREATE TABLE {names} (owner text PRIMARY KEY, name text)")]
    }

    fn state(owner: &str, wallet: Wallet) -> Vec<Sql> {
        vec![Sql::new(SET_NAME).bind(owner).bind(wallet.name)]
    }

    fn event(owner: &str, changed: Changed) -> Vec<Sql> {
        vec![Sql::new(SET_NAME).bind(owner).bind(changed.name)]
    }
}

#[derive(serde::Deserialize)]
struct Count {
    count: usize,
}

const SET_NAME: &str = "INSERT INTO {names} VALUES ($1, $2) ON CONFLICT (owner) DO UPDATE SET name = $2";
