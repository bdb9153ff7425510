//! PostgreSQL behind a URL with several hosts, of which some are silent as a dead machine is.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use regatta_entities::store::{Commit, Store};

use super::postgres::Server;
use super::processes::Load;
use super::relay::{Relay, store};
use super::world::{
    Do, LONG, SHARDS, Tally, alone, cluster, health, host, identity, run, until, until_concern, until_spread,
};
use crate::kind::Hosting;

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_reaches_the_host_behind_more_silent_ones_than_one_query_has_time_for() {
    let server = Server::start();
    run(async {
        let silent = Relay::start(&server, true);
        let dead = silent.folder.path();
        let store = store(&[dead, dead, dead, server.folder()], "");

        until(async || store.open("cart", 8).await.is_ok()).await;
        assert_eq!(store.load("cart", 0, "k").await, Ok(None), "another connection goes there at once");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_replaces_all_connections_when_one_is_silent() {
    let server = Server::start();
    run(async {
        let first = Relay::start(&server, false);
        let store = store(&[first.folder.path(), server.folder()], "");
        store.open("cart", 8).await.expect("it opens");
        let epoch = store.claim("cart", 0).await.expect("a claim");
        let commit = async || store.commit("cart", vec![Commit { shard: 0, epoch, changes: vec![] }]).await;
        assert_eq!(commit().await, Ok(vec![0]));
        assert_eq!(store.load("cart", 0, "k").await, Ok(None));

        first.is_silent.send_replace(true);
        let error = commit().await.expect_err("it is silent");
        assert_eq!(error.to_string(), "the server has not answered within 5 s");

        assert_eq!(store.load("cart", 0, "k").await, Ok(None));
        assert_eq!(commit().await, Ok(vec![0]));
        store.claim("cart", 1).await.expect("a claim");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn postgres_gives_the_reason_of_each_host_if_none_takes_writes() {
    let server = Server::start();
    run(async {
        let silent = Relay::start(&server, true);
        let dead = silent.folder.path();
        let standby = server.folder();
        let store = store(&[dead, standby], "options='-c default_transaction_read_only=on'");

        let error = store.open("cart", 8).await.expect_err("there is no primary").to_string();
        let (first, second) = error.split_once("; ").expect("two reasons");
        assert_eq!(first, format!("{}: the server has not answered within 2 s", dead.display()));
        assert!(second.starts_with(&standby.display().to_string()), "{error}");
        assert!(second.ends_with("does not allow writes"), "{error}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_node_does_not_wait_at_its_start_if_every_host_refuses_its_role() {
    let server = Server::start();
    run(async {
        let store = store(&[server.folder(), server.folder()], "user=nobody");
        let builder = Hosting::<Tally>::on(store).set(|it| it.start_timeout(10 * LONG));
        let refused = builder.host(&alone()).await.expect_err("there is no such role");
        assert_eq!(refused.to_string().matches("does not exist").count(), 2, "{refused}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_host_to_which_postgres_falls_silent_gives_up_its_shards_before_calls_time_out() {
    let server = Server::start();
    run(async {
        let relay = Relay::start(&server, false);
        let nodes = cluster(3, &identity()).await;
        let folders = [server.folder(), server.folder(), relay.folder.path()];
        let builder = |folder| Hosting::<Tally>::on(store(&[folder], "")).shards(SHARDS);
        let hosts = nodes.iter().zip(folders).map(|(node, folder)| host(builder(folder), node));
        let tallies = join_all(hosts).await.remove(0);
        until_spread(&nodes).await;

        relay.is_silent.send_replace(true);
        let begun = Instant::now();
        until_concern(&nodes[2], "has given up its shards").await;
        let took = begun.elapsed();
        println!("the host gives up its shards {took:.1?} after the store fell silent");
        // Calls time out after 10 s by default. The commit's timeout of 5 s decides this time, and not the machine's speed.
        assert!(took < Duration::from_secs(10), "{took:?}");

        let keys: Vec<String> = (0..100).map(|key| key.to_string()).collect();
        assert_eq!(join_all(keys.iter().map(|key| tallies.call(key, Do::Add))).await, vec![Ok(1); 100]);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_synchronous_standby_takes_over_from_a_silent_primary_under_load_and_no_write_is_lost_or_doubled() {
    let primary = Server::start();
    let standby = primary.replicate();
    primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'");
    primary.sql("SELECT pg_reload_conf()");
    run(async {
        until(async || primary.sql("SELECT sync_state FROM pg_stat_replication") == "sync").await;
        let relay = Relay::start(&primary, false);
        let nodes = cluster(3, &identity()).await;
        let builder =
            || Hosting::<Tally>::on(store(&[relay.folder.path(), standby.folder()], "")).shards(SHARDS);
        let tallies = join_all(nodes.iter().map(|node| host(builder(), node))).await.remove(0);
        until_spread(&nodes).await;
        let load = Load::start(nodes[0].runtime());
        until(async || tallies.call("0/0", Do::Read).await.is_ok_and(|count| count >= 2)).await;

        relay.is_silent.send_replace(true);
        let begun = Instant::now();
        standby.run("pg_ctl", ["promote", "--pgdata=data", "--wait"]);
        let keys: Vec<String> = (0..100).map(|key| key.to_string()).collect();
        assert_eq!(join_all(keys.iter().map(|key| tallies.call(key, Do::Add))).await, vec![Ok(1); 100]);
        println!("100 keys answer {:.1?} after the primary fell silent", begun.elapsed());

        load.finish().await;
        for node in &nodes {
            assert!(!health(node).await.concerns.iter().any(|concern| concern.text.contains("lost commits")));
        }
    });
}
