//! A projection gets a column in a rolling upgrade of three OS processes on PostgreSQL, and loses it in the rollback.

#![expect(clippy::print_stdout, reason = "the test shows its figures")]

use std::collections::BTreeSet;
use std::time::Duration;

use regatta::ClusterNode;
use regatta_entities::HostError;
use regatta_entities::store::Postgres;
use rustix::process::Signal;
use tokio::time::sleep;

use super::wallets::{
    Balances, Load, SHARDS, Wallet, balances, states, until_balanced, until_projected, wallets_on,
};
use crate::entities::cluster::{Cluster, Notes, Program, serve};
use crate::entities::world::{run_within, until, until_ok};
use crate::kind::Kind;

const TEST: &str = "entities::outbox::rollout::no_query_fails_or_lacks_a_row_in_an_upgrade_and_its_rollback";

#[test]
#[ignore = "needs PostgreSQL"]
fn no_query_fails_or_lacks_a_row_in_an_upgrade_and_its_rollback() {
    let is_node = serve(async |node, store| match Notes::of_node().lines(VERSIONS).last() {
        Some(version) if version == "2" => host::<2>(node, store).await,
        _ => host::<1>(node, store).await,
    });
    if !is_node {
        run_within(Duration::from_secs(400), check());
    }
}

async fn check() {
    let mut cluster = Cluster::start(Program { test: TEST, kind: "wallet", shards: SHARDS as usize }).await;
    let store = Postgres::new(&cluster.database.url()).expect("settings");
    let wallets = Kind::<Wallet>::new(cluster.client.runtime());

    let load = Load::start(&wallets, "upgrade");
    roll(&mut cluster, &wallets, 2).await;
    let mut payments = load.finish().await;
    until_balanced(&wallets, &store, payments).await;
    until_projected::<2>(&wallets, &store).await;

    let load = Load::start(&wallets, "rollback");
    roll(&mut cluster, &wallets, 1).await;
    payments += load.finish().await;
    until_balanced(&wallets, &store, payments).await;
    until_projected::<1>(&wallets, &store).await;

    let notes = cluster.notes();
    assert_eq!(notes.lines(FAULTS), [""; 0]);
    let rows = balances::<1>(&wallets, &store).await.expect("it answers").len();
    println!("{} queries, {payments} payments, {rows} rows", notes.lines(QUERIES).len());
}

/// Replaces one node after the other by the build with this version.
async fn roll(cluster: &mut Cluster, wallets: &Kind<Wallet>, version: u32) {
    let notes = cluster.notes();
    notes.add(VERSIONS, &version.to_string());

    for node in 0..3 {
        cluster.end(node, Signal::TERM).await;

        // The wallets that exist include all that any table has.
        let known = BTreeSet::from_iter(notes.lines(OWNERS));
        let owners = until_ok(async || states(wallets).await).await.into_keys();
        owners.filter(|owner| !known.contains(owner)).for_each(|owner| notes.add(OWNERS, &owner));

        let reader = format!("n{node} with version {version}");
        let queries = || notes.lines(QUERIES).iter().filter(|line| **line == reader).count();
        let before = queries();
        cluster.join(node).await;
        until(async || queries() >= before + 5).await;
    }
}

async fn host<const VERSION: u32>(node: &ClusterNode, store: Postgres) -> Result<(), HostError> {
    let owners = BTreeSet::from_iter(Notes::of_node().lines(OWNERS));
    let builder = wallets_on(store.clone()).shards(SHARDS);
    let wallets = builder.projection::<Balances<VERSION>>().host(node).await?;

    // Without any patience, a query fails where it would wait for its tables.
    tokio::spawn(query::<VERSION>(node.clone(), wallets.with_timeout(Duration::ZERO), store, owners));
    Ok(())
}

/// Queries until the node has left. Each answer must have these owners, and those of all earlier answers.
async fn query<const VERSION: u32>(
    node: ClusterNode,
    wallets: Kind<Wallet>,
    store: Postgres,
    mut owners: BTreeSet<String>,
) {
    let notes = Notes::of_node();
    let reader = format!("{} with version {VERSION}", node.name());
    loop {
        let answer = balances::<VERSION>(&wallets, &store).await;
        if node.local_addr().is_err() {
            return;
        }

        match answer {
            Ok(rows) => {
                if let Some(owner) = owners.iter().find(|owner| !rows.contains_key(*owner)) {
                    notes.add(FAULTS, &format!("{reader} lacks `{owner}`"));
                }
                owners.extend(rows.into_keys());
            }
            Err(error) => notes.add(FAULTS, &format!("{reader}: {error}")),
        }
        notes.add(QUERIES, &reader);
        sleep(Duration::from_millis(100)).await;
    }
}

/// The last line is the version of the nodes that start.
const VERSIONS: &str = "versions";
/// The rows that a node which starts must have.
const OWNERS: &str = "owners";
/// The reader of each query.
const QUERIES: &str = "queries";
const FAULTS: &str = "faults";
