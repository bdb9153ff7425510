//! The bank in three OS processes on PostgreSQL, under load, while they and the database are killed and restarted.

#![expect(clippy::print_stdout, reason = "the test shows its figures")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::try_join_all;
use regatta::Runtime;
use regatta_entities::store::Postgres;
use regatta_entities::typed::{Callable, Never};
use regatta_harness::behaviour::Random;
use rustix::process::Signal;
use tokio::time::sleep;

use crate::bank::{self, Account, Order, Readers};
use crate::entities::cluster::{Cluster, Program, serve};
use crate::entities::world::run_within;
use crate::kind::{Hosting, Kind};

const TEST: &str = "entities::outbox::processes::twenty_restarts_and_faults_keep_the_books";
const SHARDS: u32 = 30;
const ACCOUNTS: u64 = 8;

#[test]
#[ignore = "needs PostgreSQL, and takes two minutes"]
fn twenty_restarts_and_faults_keep_the_books() {
    let is_node = serve(async |node, store| {
        let giros = Hosting::on(store.clone()).shards(SHARDS);
        bank::host(node, giros, Hosting::on(store).shards(7)).await
    });
    if !is_node {
        run_within(Duration::from_secs(560), check());
    }
}

async fn check() {
    let mut cluster = Cluster::start(Program { test: TEST, kind: "giro", shards: SHARDS as usize }).await;
    let store = Postgres::new(&cluster.database.url()).expect("settings");
    let runtime = cluster.client.runtime().clone();

    let readers = Arc::<Readers>::default();
    for index in 0..readers.0.len() {
        let readers = readers.clone();
        runtime.spawn(move |ctx| async move { bank::read(ctx.runtime(), &readers.0[index], 100).await });
    }
    let is_over = Arc::<AtomicBool>::default();
    let mut payers = Vec::new();
    for account in 0..ACCOUNTS {
        payers.push(tokio::spawn(pay::<false>(runtime.clone(), account, is_over.clone())));
        payers.push(tokio::spawn(pay::<true>(runtime.clone(), account, is_over.clone())));
    }

    for turn in 0..20 {
        cluster.end(turn % 3, Signal::TERM).await;
        cluster.join(turn % 3).await;
        // Early, because a rebuild would hide what earlier faults have done to the projection.
        if turn == 0 {
            bank::rebuild(&store).await;
        }
    }
    for node in 0..3 {
        cluster.end(node, Signal::KILL).await;
        cluster.join(node).await;
    }
    cluster.database.crash();
    cluster.database.resume();
    cluster.until_even(3).await;

    is_over.store(true, Relaxed);
    let paid: u64 = try_join_all(payers).await.expect("each reply is right").iter().sum();
    let booked = loop {
        match bank::audit(&runtime, &store, &readers).await {
            Ok(booked) => break booked,
            Err(error) => println!("not yet: {error}"),
        }
        sleep(Duration::from_secs(1)).await;
    };
    assert_eq!(booked, paid);
    println!("{paid} transfers, each with five messages, an effect and three events");
}

/// Only this payer uses the account, so it knows the one right reply to each call. Returns the number of its transfers.
async fn pay<const IS_SAVINGS: bool>(runtime: Runtime, account: u64, is_over: Arc<AtomicBool>) -> u64
where
    Account<IS_SAVINGS>: Callable<Order, Reply = u64, Error = Never>,
{
    let accounts = Kind::<Account<IS_SAVINGS>>::new(&runtime);
    let mut count = 0;
    while !is_over.load(Relaxed) {
        let id = format!("transfer {count}");
        let mut random = Random::apart(account, &id);
        let to = random.below(ACCOUNTS).to_string();
        let order =
            Order::Transfer { to, is_savings: random.happens(0.5), cents: random.below(1_000) as i64 };

        // The outcome of the last one must be known too.
        let reply = loop {
            sleep(Duration::from_millis(100)).await;
            match accounts.call_once(&account.to_string(), &id, order.clone()).await {
                Ok(reply) => break reply,
                Err(error) => println!("{id} of {account}: {error}"),
            }
        };
        count += 1;
        assert_eq!(reply, count);
    }
    count
}
