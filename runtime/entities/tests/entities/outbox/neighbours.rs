//! What one kind's trouble, or a user's slow query, does to other work on a real database. The drill `kinds` has the exact times.

use std::time::{Duration, Instant};

use futures_util::future::{join_all, select_all};
use regatta::ClusterNode;
use regatta_entities::Projection;
use regatta_entities::store::{OutboxStore, Postgres, SharedStore, Span, Sql, Sqlite, Store, Table, Upsert};
use regatta_entities::typed::{Callable, Context, Durable, Handle, Never, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::entities::postgres::Server;
use crate::entities::stores::session;
use crate::entities::world::{Metrics, SHORT, alone, host, run, until_concern};
use crate::kind::{Hosting, Kind};

#[test]
#[ignore = "needs PostgreSQL"]
fn large_states_do_not_stall_another_kind() {
    compare_beside("", Work::Hold(500_000), 64);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_table_that_is_locked_for_writes_does_not_stall_a_kind_without_rows_there() {
    compare_beside("BEGIN; LOCK regatta_events IN SHARE MODE", Work::Move(vec![(0, 0)]), 1);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_table_that_is_locked_for_reads_too_does_not_stall_a_kind_without_rows_there() {
    compare_beside("BEGIN; LOCK regatta_events", Work::Move(vec![(0, 0)]), 1);
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_failing_row_does_not_stall_another_kind() {
    compare_beside(
        "ALTER TABLE regatta_entities ADD CHECK (kind <> 'troubled' OR key = '') NOT VALID",
        Work::Count,
        1,
    );
}

/// Calls a healthy kind in turns with a control, which has its own store value and so its own committer and connections.
fn compare_beside(trouble: &str, work: Work, keys: u32) {
    let server = Server::start();
    run(async {
        let node = alone();
        let store = connect(&server);
        let troubled = offices::<Troubled>(&node, store.clone()).await;
        let healthy = offices::<Healthy>(&node, store).await;
        let control = offices::<Control>(&node, connect(&server)).await;
        let admin = session(&server).await;
        admin.batch_execute(trouble).await.expect("SQL");

        for key in 0..keys {
            let troubled = troubled.clone();
            let work = work.clone();
            tokio::spawn(async move {
                loop {
                    let _in_trouble = troubled.call(&key.to_string(), work.clone()).await;
                }
            });
        }

        // The margin and the further rounds are for a machine that runs other tests.
        let mut rounds = Vec::new();
        for round in 0..3 {
            let mut times = [Vec::new(), Vec::new()];
            for key in 100 * round..100 * (round + 1) {
                times[0].push(time_of_call(&healthy, key).await);
                times[1].push(time_of_call(&control, key).await);
            }
            let [healthy, control] = times.map(|mut times| {
                times.sort();
                [times[50], times[90]]
            });
            if healthy[1] < 3 * control[1] + Duration::from_millis(10) {
                return;
            }
            rounds.push(format!("{healthy:.1?} against {control:.1?}"));
        }
        panic!("the median and p90 of the healthy kind are far above those of the control: {rounds:?}");
    });
}

/// The key is new, so the call needs a load and a commit.
async fn time_of_call<E: Callable<Work, Error = Never>>(offices: &Kind<E>, key: u32) -> Duration {
    sleep(Duration::from_millis(10)).await;
    let begun = Instant::now();
    offices.call(&key.to_string(), Work::Count).await.expect("a reply");
    begun.elapsed()
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_failing_row_of_postgres_fails_only_its_key_and_keeps_the_connection() {
    let server = Server::start();
    run(async {
        let store = connect(&server);
        store.kinds().await.expect("the tables are created");
        server.sql("ALTER TABLE regatta_entities ADD CONSTRAINT no_seven CHECK (key <> '7')");
        fails_only_seven(store).await;

        // Each line of the log has the pid of its session in brackets.
        let log = std::fs::read_to_string(server.folder().join("log")).expect("a log");
        let errors = log.lines().filter(|line| line.contains("violates check constraint"));
        let mut pids: Vec<_> = errors.filter_map(|line| line.split(['[', ']']).nth(1)).collect();
        let errors = pids.len();
        pids.sort_unstable();
        pids.dedup();
        assert!(pids.len() < errors, "{errors} errors in the sessions {pids:?}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_row_that_a_policy_refuses_fails_only_its_key() {
    let server = Server::start();
    server.sql("CREATE ROLE shop LOGIN; GRANT CREATE ON SCHEMA public TO shop");
    run(async {
        let store = Postgres::new(&format!("{} user=shop", server.url())).expect("settings");
        store.kinds().await.expect("the tables are created");
        server.sql(
            "ALTER TABLE regatta_entities ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
             CREATE POLICY any_row ON regatta_entities USING (true);
             CREATE POLICY no_seven ON regatta_entities AS RESTRICTIVE USING (key <> '7')",
        );
        fails_only_seven(store).await;
    });
}

#[test]
fn a_failing_row_of_sqlite_fails_only_its_key() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("store.db");
    let store = Sqlite::open(&file).expect("it opens");
    let trigger = "CREATE TRIGGER picky BEFORE INSERT ON regatta_entities WHEN NEW.key = CAST('7' AS BLOB)
                   BEGIN SELECT RAISE(ABORT, 'no_seven'); END";
    rusqlite::Connection::open(&file).and_then(|admin| admin.execute_batch(trigger)).expect("SQL");
    run(fails_only_seven(store));
}

async fn fails_only_seven(store: impl Store) {
    let node = alone();
    let offices = offices::<Troubled>(&node, store).await;
    let hasty = offices.with_timeout(SHORT);
    let others = join_all((10..40).map(async |key| offices.call(&key.to_string(), Work::Count).await));

    let (seven, others) = tokio::join!(hasty.call("7", Work::Count), others);
    seven.expect_err("its row is refused");
    assert_eq!(others, vec![Ok(1); 30]);
    assert_eq!(Metrics::of(&node).total("claims"), 1, "the shard has kept its term");
    until_concern(&node, "the troubled `7` cannot be committed").await;
    until_concern(&node, "no_seven").await;
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_projection_starts_and_keeps_up_while_slow_queries_take_all_turns_of_postgres() {
    let server = Server::start();
    run(async {
        let store = SharedStore::new(connect(&server));
        // More than can have a turn before they give up.
        let readers = (0..16).map(|_| async {
            loop {
                let _slow = Sql::new("SELECT 1 FROM pg_sleep(3.5)").fetch::<()>(&store).await;
            }
        });
        tokio::select! {
            biased;
            _ = select_all(readers.map(Box::pin)) => unreachable!("the readers never end"),
            _node = follows_moves(store.clone(), 3) => {}
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn queries_whose_callers_give_up_do_not_pile_up_in_postgres() {
    let server = Server::start();
    run(async {
        let store = connect(&server);
        store.kinds().await.expect("the tables are created");
        for _ in 0..10 {
            let slow = Sql::new("SELECT 1 FROM pg_sleep(3.9)").fetch::<()>(&store);
            timeout(Duration::from_millis(200), slow).await.expect_err("it takes longer");
        }
        let running = server.sql("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'");
        assert!(running.parse::<u32>().expect("a number") <= 2, "{running}");
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn a_load_overtakes_the_reads_of_a_locked_table_that_were_sent_before_it() {
    let server = Server::start();
    run(async {
        let store = connect(&server);
        store.enable("cart").await.expect("it is enabled");
        let read = || store.read("cart", vec![Span::new(Table::Messages, 0, vec![]..vec![9], 1)], 9);
        read().await.expect("rows");
        let admin = session(&server).await;
        admin.batch_execute("BEGIN; LOCK regatta_messages").await.expect("SQL");

        tokio::select! {
            biased;
            _ = join_all((0..5).map(|_| read())) => panic!("the load has waited for all reads"),
            loaded = store.load("cart", 0, "k") => assert_eq!(loaded, Ok(None)),
        }
    });
}

#[test]
fn the_reads_of_a_host_do_not_wait_for_a_slow_query_of_sqlite() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = Sqlite::open(folder.path().join("store.db")).expect("it opens");
    run(async {
        let outbox = store.outbox().expect("it has one");
        outbox.enable("cart").await.expect("it is enabled");
        let sql = store.sql().expect("it runs SQL");

        let slow = "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 2e6) SELECT max(i) FROM n";
        let own_reads = async { (outbox.backlog(1).await, sql.projection_rows(String::new()).await) };
        tokio::select! {
            biased;
            _ = sql.query(Sql::new(slow), 9) => panic!("the reads have waited for the query"),
            read = own_reads => assert_eq!(read, (Ok(0), Ok(Vec::new()))),
        }
    });
}

#[test]
#[ignore = "needs PostgreSQL"]
fn upserts_that_are_valid_only_in_their_turn_do_not_stop_a_projection() {
    let server = Server::start();
    run(async {
        let node = follows_moves(SharedStore::new(connect(&server)), 200).await;
        assert_eq!(Metrics::of(&node).total("store_errors"), 0);
    });
}

/// Two people move in turns to the one free desk of three, and the projection follows.
async fn follows_moves(store: SharedStore, moves: i64) -> ClusterNode {
    let node = alone();
    let offices = host(Hosting::<Healthy>::on(store.clone()).shards(1).projection::<Desks>(), &node).await;
    let desks = offices.tables::<Desks>(store);
    desks.wait_for_key("k").await.expect("the tables are built");

    offices
        .call("k", Work::Move((0..moves).map(|turn| (turn % 2, turn % 3)).collect()))
        .await
        .expect("a reply");
    desks.wait_for_key("k").await.expect("the projection keeps up");
    node
}

fn connect(server: &Server) -> Postgres {
    Postgres::new(&server.url()).expect("settings")
}

/// Returns when the one shard is open.
async fn offices<E: Callable<Work, Error = Never>>(node: &ClusterNode, store: impl Store) -> Kind<E> {
    let offices = host(Hosting::<E>::on(store).shards(1), node).await;
    offices.call("first", Work::Count).await.expect("a reply");
    offices
}

type Troubled = Office<0>;
type Healthy = Office<1>;
type Control = Office<2>;

#[derive(Default, Serialize, Deserialize)]
struct Office<const KIND: usize> {
    calls: u64,
    ballast: String,
}

#[derive(Clone, Serialize, Deserialize)]
enum Work {
    Count,
    /// Keeps so many bytes.
    Hold(usize),
    /// Emits each person with a desk.
    Move(Vec<(i64, i64)>),
}

macro_rules! office {
    ($office:ident, $kind:literal) => {
        impl Durable for $office {
            const KIND: &str = $kind;
            type Event = (i64, i64);
        }

        handlers! { $office { calls { Work = "work" } } }

        impl Handle<Work> for $office {
            type Reply = u64;
            type Error = Never;

            async fn handle(&mut self, work: Work, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
                match work {
                    Work::Count => {}
                    Work::Hold(bytes) => self.ballast = "x".repeat(bytes),
                    Work::Move(moves) => moves.into_iter().for_each(|event| ctx.emit(event)),
                }
                self.calls += 1;
                Ok(self.calls)
            }
        }
    };
}

office!(Troubled, "troubled");
office!(Healthy, "healthy");
office!(Control, "control");

/// It names its table, so it also keeps a copy of its checkpoint.
struct Desks;

impl Projection for Desks {
    const NAME: &'static str = "desks";
    type Entity = Healthy;

    fn reset() -> Vec<Sql> {
        let create = "CREATE TABLE desks (who bigint PRIMARY KEY, desk bigint UNIQUE)";
        vec![Sql::new("DROP TABLE IF EXISTS desks"), Sql::new(create)]
    }

    fn state(_: &str, _: Self::Entity) -> Vec<Sql> {
        Vec::new()
    }

    fn event(_: &str, (who, desk): (i64, i64)) -> Vec<Sql> {
        vec![Upsert::new("desks").key("who", who).set("desk", desk).into()]
    }
}
