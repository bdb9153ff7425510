//! A projection whose table has a fixed name, in a PostgreSQL database that is restored.

use std::collections::BTreeMap;

use regatta::ClusterNode;
use regatta_entities::Projection;
use regatta_entities::store::{OutboxStore, Postgres, Sql, Store};

use super::wallets::{Changed, Order, Wallet, same, wallets_on};
use crate::entities::postgres::Server;
use crate::entities::world::{LONG, alone, host, run, until_ok};
use crate::kind::Kind;

#[test]
#[ignore = "needs PostgreSQL"]
fn a_table_that_the_backup_lacks_is_rebuilt() {
    assert_eq!(resets_after_restore(&["--table=regatta_*"]), "2");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_backup_of_the_whole_database_needs_no_rebuild() {
    assert_eq!(resets_after_restore(&[]), "1");
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_role_that_cannot_create_tables_still_runs_the_projection() {
    let server = start_server();
    run(async {
        let owner = Postgres::new(&server.url()).expect("settings");
        owner.open("wallet", 4).await.expect("the tables are created");
        owner.enable("wallet").await.expect("the tables of the outbox are created");
        server.sql(
            "REVOKE CREATE ON SCHEMA public FROM PUBLIC; CREATE ROLE shop LOGIN;
             GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO shop",
        );

        let shop = Shop::start(&server.url().replace("user=test", "user=shop")).await;
        assert_eq!(shop.credit(100).await, 100);
        assert_eq!(shop.credit(1).await, 101);
    });
}

/// Restores a dump with these options after a further credit. Returns how often the table has been reset in all.
fn resets_after_restore(options: &[&str]) -> String {
    let server = start_server();
    let url = server.url();
    run(async {
        let shop = Shop::start(&url).await;
        shop.credit(100).await;
        server.run("pg_dump", [&["--format=custom", "--file=backup"], options, &[&url]].concat());
        shop.credit(5_000).await;
        shop.node.leave(LONG).await;

        server.run("pg_restore", ["--clean", "--single-transaction", "--dbname", &url, "backup"]);
        assert_eq!(Shop::start(&url).await.credit(1).await, 101);
    });
    server.sql("SELECT count(*) FROM resets")
}

fn start_server() -> Server {
    let server = Server::start();
    server.sql("CREATE TABLE totals (owner text PRIMARY KEY, cents bigint); CREATE TABLE resets ()");
    server
}

struct Shop {
    node: ClusterNode,
    store: Postgres,
    wallets: Kind<Wallet>,
}

impl Shop {
    async fn start(url: &str) -> Self {
        let node = alone();
        let store = Postgres::new(url).expect("settings");
        let builder = wallets_on(store.clone()).shards(4).projection::<Totals>();
        Self { wallets: host(builder, &node).await, node, store }
    }

    /// Returns the cents of the wallet, once the table has them too.
    async fn credit(&self, cents: i64) -> i64 {
        let total = self.wallets.call("ann", Order::Credit(cents)).await.expect("a reply");
        until_ok(async || {
            let rows = Sql::new("SELECT cents FROM totals").fetch::<BTreeMap<String, i64>>(&self.store).await;
            same("the table", rows.map(|rows| rows.first().map(|row| row["cents"])), Ok(Some(total)))
        })
        .await;
        total
    }
}

/// It adds, so a change that the entities have lost stays in the table.
struct Totals;

impl Projection for Totals {
    const NAME: &'static str = "totals";
    type Entity = Wallet;

    fn reset() -> Vec<Sql> {
        vec![Sql::new("DELETE FROM totals"), Sql::new("INSERT INTO resets DEFAULT VALUES")]
    }

    fn state(owner: &str, wallet: Wallet) -> Vec<Sql> {
        vec![Sql::new(ADD).bind(owner).bind(wallet.cents)]
    }

    fn event(owner: &str, changed: Changed) -> Vec<Sql> {
        vec![Sql::new(ADD).bind(owner).bind(changed.cents)]
    }
}

const ADD: &str =
    "INSERT INTO totals VALUES ($1, $2) ON CONFLICT (owner) DO UPDATE SET cents = totals.cents + $2";
