//! Durable calls in two clusters on one PostgreSQL server: one with a roster, and one with majorities.

use regatta::prelude::*;
use regatta_entities::store::{Postgres, SharedStore};
use regatta_entities::typed::{Client, Service};

use super::{Node, ROUNDS, ROWS, Stored, add, host, postgres, rate, report, start, touch};

pub(crate) async fn compare() {
    let server = postgres::Server::start();
    let (roster, _nodes) = cluster(&server, "roster", true).await;
    let (majorities, _nodes) = cluster(&server, "majorities", false).await;
    let measure = async |client: &ClusterClient| {
        rate(client.runtime(), add::<Stored>(&Client::new(client.runtime()), ROWS)).await
    };

    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        // In this order, a drift of the machine favours neither.
        let first = measure(&roster).await;
        let between = measure(&majorities).await + measure(&majorities).await;
        rounds.push([f64::midpoint(first, measure(&roster).await), between / 2.0]);
    }
    report("durable writes with a roster, and with majorities", rounds);
}

/// Three nodes on a new database, and a client of theirs.
async fn cluster(server: &postgres::Server, database: &str, has_roster: bool) -> (ClusterClient, [Node; 3]) {
    server.sql(&format!("CREATE DATABASE {database}"));
    let url = format!("{} dbname={database}", server.url());
    let store = || Postgres::new(&url).expect("settings");

    let identity = Identity::generate().expect("an identity");
    let nodes = ["a", "b", "c"].map(|name| {
        start(name, &identity, |node| {
            if has_roster { node.roster(SharedStore::new(store())) } else { node.expect_nodes(3) }
        })
    });
    let first = nodes[0].0.local_addr().expect("it runs");
    for (node, _) in nodes.iter().skip(1).filter(|_| !has_roster) {
        node.connect(first).await.expect("they connect");
    }
    host(&nodes, || (Service::new().entity::<Stored>(), Some(store()))).await;

    let client = ClusterClient::connect([first], &identity).await.expect("it connects");
    touch::<Stored>(&Client::new(client.runtime()), ROWS).await;
    (client, nodes)
}
