//! How the store gets its connections to a PostgreSQL that is far, slow, refusing or short of them.

use std::collections::BTreeMap;
use std::fs;
use std::net::{TcpListener, ToSocketAddrs};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use regatta::{ClusterNode, Runtime};
use regatta_entities::store::{
    Epoch, OutboxStore, Postgres, RosterStore, SharedStore, Span, Sql, SqlStore, Store, StoreError, Table,
    use_roster,
};
use tokio::time::{sleep, timeout};

use super::databases::Pooler;
use super::postgres::Server;
use super::relay::{Relay, store};
use super::stores::{commit, put, session};
use super::tls::free_port;
use super::world::{Do, Tally, gauge, host, identity, run, until};
use crate::kind::Hosting;

/// Creates the store, with the kind `cart` and its outbox.
async fn with_carts(server: &Server) -> Postgres {
    let store = Postgres::new(&server.url()).expect("settings");
    store.open("cart", 8).await.expect("it opens");
    store.enable("cart").await.expect("it has an outbox");
    store
}

async fn write(store: &Postgres, shard: u32, epoch: Epoch) -> Result<Vec<u32>, StoreError> {
    store.commit("cart", vec![commit(shard, epoch, [put("k", b"r", None)])]).await
}

/// The number of events.
async fn read_feed(store: &Postgres) -> Result<usize, StoreError> {
    let span = Span::new(Table::Events, 0, vec![]..vec![0xff], 1);
    Ok(store.read("cart", vec![span], 1_024).await?.concat().len())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_dial_outlives_callers_that_give_up_before_it_ends() {
    let server = Server::start();
    run(async {
        with_carts(&server).await;
        let relay = Relay::with_round_trip(&server, Duration::from_millis(200));
        let store = store(&[relay.folder.path()], "");

        for _ in 0..10 {
            timeout(Duration::from_millis(100), store.kinds()).await.expect_err("a round trip takes longer");
        }
        assert_eq!(store.kinds().await, Ok(vec![("cart".to_owned(), 8)]));
        assert_eq!(relay.dials(), 1);
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_crowd_of_callers_with_spread_deadlines_is_served_after_a_silence() {
    let server = Server::start();
    run(async {
        with_carts(&server).await;
        let relay = Relay::with_round_trip(&server, Duration::from_millis(100));
        relay.is_silent.send_replace(true);
        let store = store(&[relay.folder.path()], "");

        let caller = async |number| {
            sleep(number * Duration::from_millis(20)).await;
            until(async || store.kinds().await.is_ok()).await;
        };
        let end_of_silence = async {
            // By then the first callers have waited for as long as they do.
            sleep(Duration::from_secs(6)).await;
            relay.is_silent.send_replace(false);
        };
        tokio::join!(join_all((0..256).map(caller)), end_of_silence);
        assert!(relay.dials() <= 3, "{} dials, of which two can have met the silence", relay.dials());
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_distant_server_is_not_taken_for_a_silent_one_and_gives_a_second_connection_for_commits() {
    let server = Server::start();
    run(async {
        let near = with_carts(&server).await;
        let epochs =
            [near.claim("cart", 0).await, near.claim("cart", 1).await].map(|it| it.expect("a claim"));
        server.sql("SET password_encryption = 'scram-sha-256'; ALTER ROLE test PASSWORD 'secret'");
        fs::write(server.folder().join("data/pg_hba.conf"), "local all all scram-sha-256")
            .expect("it is written");
        server.run("pg_ctl", ["reload", "--pgdata=data"]);

        // The three round trips of the login alone take longer than the 2 s after which a silent host is passed over.
        let [first, second] = [(); 2].map(|()| Relay::with_round_trip(&server, Duration::from_millis(700)));
        let store = store(&[first.folder.path(), second.folder.path()], "password=secret");
        let commit_both = async || tokio::join!(write(&store, 0, epochs[0]), write(&store, 1, epochs[1]));
        until(async || commit_both().await == (Ok(vec![0]), Ok(vec![1]))).await;

        let committers = Sql::new(
            "SELECT pid FROM pg_stat_activity WHERE query LIKE 'WITH history%' AND application_name = 'regatta-entities'",
        );
        let local = super::relay::store(&[server.folder()], "password=secret");
        until(async || {
            assert_eq!(commit_both().await, (Ok(vec![0]), Ok(vec![1])));
            local.query(committers.clone(), 9).await.expect("SQL").len() == 2
        })
        .await;
        assert_eq!((first.dials(), second.dials()), (2, 0));
    });
}

/// It runs itself again where it has its own `/etc/hosts`.
#[test]
#[ignore = "needs PostgreSQL, and the right to make a mount namespace"]
fn a_silent_address_of_a_name_is_passed_over_once() {
    if let Ok(port) = std::env::var("PORT_OF_TWO_ADDRESSES") {
        let name = format!("two.test:{port}");
        let addresses: Vec<_> = name.to_socket_addrs().expect("it resolves").collect();
        assert_eq!(addresses[0].ip().to_string(), "127.0.0.2", "the server has the other: {addresses:?}");
        let silent = TcpListener::bind(addresses[0]).expect("it listens");

        let store = Postgres::new(&format!("postgres://test@{name}/postgres")).expect("settings");
        run(async {
            until(async || store.open("cart", 8).await.is_ok()).await;
            assert_eq!(store.load("cart", 0, "k").await, Ok(None));
        });
        silent.set_nonblocking(true).expect("a socket");
        assert_eq!(
            silent.incoming().map_while(Result::ok).count(),
            1,
            "the second dial goes where the first ended"
        );
        return;
    }

    let server = Server::start();
    server.crash();
    let port = free_port();
    server.resume_with(&format!("-c listen_addresses=127.0.0.3 -p {port}"));
    let hosts = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&hosts, "127.0.0.2 two.test\n127.0.0.3 two.test\n").expect("it is written");

    let script = r#"mount --bind "$1" /etc/hosts && exec "$0" --ignored a_silent_address_of_a_name"#;
    let output = Command::new("unshare")
        .args(["--map-root-user", "--mount", "sh", "-c", script])
        .args([std::env::current_exe().expect("this program"), hosts.path().into()])
        .envs([("PORT_OF_TWO_ADDRESSES", port.to_string().as_str()), ("RESOLV_MULTI", "on")])
        .output()
        .expect("util-linux is installed");
    assert!(String::from_utf8_lossy(&output.stdout).contains("ok. 1 passed"), "{output:?}");
}

#[test]
fn a_server_that_refuses_gets_about_one_dial_a_second_for_each_necessary_connection() {
    run(async {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("postgres://user@{}/db", listener.local_addr().expect("it is bound"));
        let dials = Arc::new(AtomicU64::new(0));
        let counted = dials.clone();
        tokio::spawn(async move {
            while listener.accept().await.is_ok() {
                counted.fetch_add(1, SeqCst);
            }
        });

        let store = Postgres::new(&url).expect("settings");
        let begun = Instant::now();
        while begun.elapsed() < Duration::from_secs(3) {
            let (kinds, backlog, rows) =
                tokio::join!(store.kinds(), store.backlog(1), store.query(Sql::new("SELECT 1"), 1));
            assert!(kinds.is_err() && backlog.is_err() && rows.is_err());
            sleep(Duration::from_millis(5)).await;
        }

        // The first five dials of each of the two connections take 2 s.
        let most = 2 * (5 + begun.elapsed().as_secs() - 2);
        let dials = dials.load(SeqCst);
        assert!((2..=most).contains(&dials), "{dials} dials in {:?}", begun.elapsed());
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn optional_connections_make_room_and_a_necessary_one_that_is_refused_names_the_remedy() {
    let server = Server::start();
    run(async {
        use_roster(&with_carts(&server).await).await.expect("it is marked");
        server.sql(
            "CREATE ROLE shop LOGIN CONNECTION LIMIT 4; GRANT ALL ON ALL TABLES IN SCHEMA public TO shop",
        );
        let admin = session(&server).await;
        let sessions = async || {
            admin.query("SELECT FROM pg_stat_activity WHERE usename = 'shop'", &[]).await.expect("SQL").len()
        };

        // Two necessary connections, and the optional ones for claims and for a crowd of readers.
        let store = store(&[server.folder()], "user=shop");
        store.mode().await.expect("it answers");
        assert_eq!(
            tokio::join!(read_feed(&store), read_feed(&store), store.backlog(9)),
            (Ok(0), Ok(0), Ok(0))
        );
        until(async || sessions().await == 4).await;

        // The roster needs the last of three places.
        server.sql("ALTER ROLE shop CONNECTION LIMIT 3");
        assert_eq!(store.read_roster(0).await, Ok(vec![]));
        let epochs =
            [store.claim("cart", 0).await, store.claim("cart", 1).await].map(|it| it.expect("a claim"));
        let written = tokio::join!(write(&store, 0, epochs[0]), write(&store, 1, epochs[1]));
        assert_eq!(written, (Ok(vec![0]), Ok(vec![1])));
        assert_eq!(
            tokio::join!(read_feed(&store), read_feed(&store), store.backlog(9)),
            (Ok(0), Ok(0), Ok(0))
        );

        let query = async || store.query(Sql::new("SELECT 1 AS one FROM pg_sleep(0.1)"), 2).await;
        let error = query().await.expect_err("it needs a fourth").to_string();
        assert!(
            error.contains("too many connections for role") && error.contains("CONNECTION LIMIT"),
            "{error}"
        );

        server.sql("ALTER ROLE shop CONNECTION LIMIT 4");
        until(async || query().await.is_ok()).await;
        assert!(join_all([query(), query(), query()]).await.iter().all(Result::is_ok));
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_node_at_rest_keeps_only_its_four_necessary_connections() {
    let server = Server::start();
    run(async {
        let store = SharedStore::new(Postgres::new(&server.url()).expect("settings"));
        let builder = ClusterNode::builder("n0", Runtime::new(), &identity()).roster(store.clone());
        let node = builder.bind(([127, 0, 0, 1], 0).into()).expect("the node starts");
        host(Hosting::<Tally>::on(store.clone()).shards(8), &node).await;

        let query = || Sql::new("SELECT 1 AS one FROM pg_sleep(1)").fetch::<BTreeMap<String, i64>>(&store);
        assert!(join_all([query(), query()]).await.iter().all(Result::is_ok));
        let sessions = || {
            server.sql("SELECT count(*) FROM pg_stat_activity WHERE application_name = 'regatta-entities'")
        };
        assert_ne!(sessions(), "4");
        until(async || sessions() == "4").await;
    });
}

#[test]
#[ignore = "needs PostgreSQL and PgBouncer"]
fn a_full_pool_in_session_mode_fails_only_what_needs_another_connection_and_names_the_remedy() {
    let server = Server::start();
    let (_pooler, url) = Pooler::start(&server, "pool_mode = session\ndefault_pool_size = 2");
    run(async {
        let epoch = with_carts(&server).await.claim("cart", 0).await.expect("a claim");
        let neighbour = Postgres::new(&url).expect("settings");
        until(async || neighbour.kinds().await.is_ok()).await;

        let store = Postgres::new(&url).expect("settings");
        assert_eq!((read_feed(&store).await, store.backlog(9).await), (Ok(0), Ok(0)));
        let error = write(&store, 0, epoch).await.expect_err("the pool is full").to_string();
        assert!(error.contains("pool is full") && error.contains("`default_pool_size`"), "{error}");

        drop(neighbour);
        until(async || write(&store, 0, epoch).await == Ok(vec![0])).await;
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn more_claims_than_a_slow_server_ends_in_time_all_succeed_and_none_is_sent_twice() {
    const CLAIMS: u32 = 1_200;
    let server = Server::start();
    // The trigger alone sets the time of a claim, and not the disk.
    server.crash();
    server.resume_with("-c fsync=off");
    run(async {
        with_carts(&server).await;
        server.sql(
            "CREATE FUNCTION dawdle() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.005); RETURN NEW; END';
             CREATE TRIGGER dawdle BEFORE INSERT ON regatta_shards FOR EACH ROW EXECUTE FUNCTION dawdle()",
        );
        let relay = Relay::start(&server, false);
        let store = store(&[relay.folder.path()], "");

        let claim = async |shard| {
            let store = store.clone();
            tokio::spawn(async move { while store.claim("cart", shard).await.is_err() {} })
                .await
                .expect("it ends");
        };
        join_all((0..CLAIMS).map(claim)).await;
        assert_eq!(server.sql("SELECT sum(epoch) FROM regatta_shards"), CLAIMS.to_string());
        assert_eq!(relay.dials(), 2, "the connection for commits, and the optional one for claims");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn the_largest_number_of_shards_opens_on_postgres() {
    let server = Server::start();
    run(async {
        let store = SharedStore::new(Postgres::new(&server.url()).expect("settings"));
        let builder = ClusterNode::builder("n0", Runtime::new(), &identity()).roster(store.clone());
        let node = builder.bind(([127, 0, 0, 1], 0).into()).expect("the node starts");
        let tallies = host(Hosting::<Tally>::on(store).shards(4_096), &node).await;

        until(async || gauge(&node, "shards").await == 4_096).await;
        assert_eq!(tallies.call("k", Do::Add).await, Ok(1));
    });
}
