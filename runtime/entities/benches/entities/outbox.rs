//! What messages and the feed cost, on PostgreSQL.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use regatta::Runtime;
use regatta::topic::Topic;
use regatta_entities::Start;
use regatta_entities::store::{OutboxStore, Postgres, Store};
use regatta_entities::typed::{self, Context, Durable, Handle, Never, Service, Stop, handlers};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use tokio_postgres::{Client, NoTls};

use crate::postgres::Server;
use crate::{IN_FLIGHT, Node, ROUNDS, SLICE, host, rate, report, resident_bytes, scatter};

const KEYS: u64 = 10_000;

/// The messages whose handlers have run, on all nodes.
static HANDLED: AtomicU64 = AtomicU64::new(0);
/// While this is locked for writing, no message is handled.
static GATE: tokio::sync::RwLock<()> = tokio::sync::RwLock::const_new(());

#[derive(Default, Serialize, Deserialize)]
struct Purse(u64);

/// Each changes the state.
#[derive(Clone, Serialize, Deserialize)]
enum Do {
    Add,
    Emit,
    /// Publishes, which tells the client of the commit.
    Tell,
    Send(Vec<u64>, Box<Do>),
}

impl Durable for Purse {
    const KIND: &str = "purse";
    type Event = u64;
}

handlers! { Purse { calls { Do = "do" } } }

impl Handle<Do> for Purse {
    type Reply = u64;
    type Error = Never;

    async fn handle(&mut self, order: Do, ctx: &mut Context<'_, Self>) -> Result<u64, Stop<Never>> {
        if ctx.sender::<Self>().is_some() {
            let _open = GATE.read().await;
            HANDLED.fetch_add(1, Relaxed);
        }

        self.0 += 1;
        match order {
            Do::Add => {}
            Do::Emit => ctx.emit(self.0),
            Do::Tell => ctx.publish(&commits(), &()),
            Do::Send(keys, order) => {
                keys.iter().for_each(|key| ctx.send(Self::at(&key.to_string()), (*order).clone()));
            }
        }
        Ok(self.0)
    }
}

fn commits() -> Topic<()> {
    Topic::new("commits").expect("a name")
}

struct Bench {
    server: Server,
    store: Postgres,
    runtime: Runtime,
    purses: typed::Client,
}

pub(crate) async fn messages(nodes: &[Node], runtime: &Runtime) {
    let bench = Bench::start(nodes, runtime).await;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push(bench.idle_rates().await);
    }
    report("one at a time: durable calls, and calls with a message until that is committed too", rounds);

    let by_hand = ByHand::start(&bench.server).await;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push([bench.message_rate().await, bench.call_rate(|_| Do::Add).await.0, by_hand.rate().await]);
    }
    report("calls with a message, and durable calls", rounds.iter().map(|it| [it[0], it[1]]).collect());
    report("calls with a message, and an outbox by hand", rounds.iter().map(|it| [it[0], it[2]]).collect());

    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push((bench.feed_rates().await, bench.call_rate(|_| Do::Add).await.0));
    }
    report("events read, and written", rounds.iter().map(|(feed, _)| *feed).collect());
    report(
        "calls with an event and a reader, and durable calls",
        rounds.iter().map(|(feed, calls)| [feed[1], *calls]).collect(),
    );
}

pub(crate) async fn backlogs(nodes: &[Node], runtime: &Runtime) {
    let bench = Bench::start(nodes, runtime).await;
    for keys in [KEYS, 1] {
        let mut seconds = Vec::new();
        for count in [100_000, 1_000_000, 100_000] {
            seconds.push(bench.drain(count, keys).await.as_secs_f64());
        }
        println!("a million take {:.1} times as long", 2.0 * seconds[1] / (seconds[0] + seconds[2]));
    }
}

impl Bench {
    async fn start(nodes: &[Node], runtime: &Runtime) -> Self {
        let server = Server::start();
        let connect = || Postgres::new(&server.url()).expect("settings");
        let service = || Service::new().settings_of::<Purse>(|it| it.backlog_max(2_000_000));
        host(nodes, || (service(), Some(connect()))).await;

        let bench =
            Self { store: connect(), server, runtime: runtime.clone(), purses: typed::Client::new(runtime) };
        bench.store.kinds().await.expect("it connects");
        for first in (0..KEYS).step_by(100) {
            join_all((first..first + 100).map(|key| bench.call(key, Do::Add))).await;
        }
        bench
    }

    async fn call(&self, key: u64, order: Do) {
        self.purses.call(Purse::at(&key.to_string()), order).await.expect("a reply");
    }

    /// The inverse of the median times of a call, and of a call with its message. They take turns.
    async fn idle_rates(&self) -> [f64; 2] {
        let mut told = commits().subscribe(&self.runtime);
        sleep(Duration::from_millis(200)).await;

        let mut times = [Vec::new(), Vec::new()];
        for key in 0..300 {
            let begun = Instant::now();
            self.call(key, Do::Add).await;
            times[0].push(begun.elapsed());

            let begun = Instant::now();
            self.call(key, Do::Send(vec![key + 1], Box::new(Do::Tell))).await;
            told.recv().await.expect("the receiver commits");
            times[1].push(begun.elapsed());
        }
        times.map(|mut times| 1.0 / times.select_nth_unstable(150).1.as_secs_f64())
    }

    /// Calls per second, and their number. `order` gets another key than that of its call.
    async fn call_rate(&self, order: fn(u64) -> Do) -> (f64, u64) {
        let purses = self.purses.clone();
        let count = Arc::<AtomicU64>::default();
        let counted = count.clone();
        let call = move |number| {
            let purses = purses.clone();
            let key = (scatter(number) % KEYS).to_string();
            counted.fetch_add(1, Relaxed);
            async move {
                purses.call(Purse::at(&key), order(scatter(number) / KEYS % KEYS)).await.expect("a reply")
            }
        };
        (rate(&self.runtime, call).await, count.load(Relaxed))
    }

    /// The time runs until the last message is committed.
    async fn message_rate(&self) -> f64 {
        let begun = Instant::now();
        HANDLED.store(0, Relaxed);
        let (_, count) = self.call_rate(|key| Do::Send(vec![key], Box::new(Do::Add))).await;
        self.until_handled(count).await;
        count as f64 / begun.elapsed().as_secs_f64()
    }

    /// Events per second until the last is read, and until it is written.
    async fn feed_rates(&self) -> [f64; 2] {
        let mut feed = self.purses.kind::<Purse>().feed(Start::Now).await.expect("a feed");
        let begun = Instant::now();
        let mut writing = std::pin::pin!(self.call_rate(|_| Do::Emit));
        let mut read = 0;
        let (written, count) = loop {
            tokio::select! {
                result = &mut writing => break result,
                event = feed.next() => read += event.map(|_| 1).expect("an event"),
            }
        };

        for _ in read..count {
            feed.next().await.expect("an event");
        }
        [count as f64 / begun.elapsed().as_secs_f64(), written]
    }

    /// Stores messages from one sender to so many receivers, and then lets those handle them.
    async fn drain(&self, count: u64, keys: u64) -> Duration {
        self.server.sql("VACUUM FULL regatta_messages");
        let closed = GATE.write().await;
        HANDLED.store(0, Relaxed);
        for first in (0..count).step_by(1_000) {
            self.call(
                KEYS,
                Do::Send((first..first + 1_000).map(|it| it % keys).collect(), Box::new(Do::Add)),
            )
            .await;
        }

        drop(closed);
        let begun = Instant::now();
        let peak_mib = self.until_handled(count).await >> 20;
        let time = begun.elapsed();
        println!(
            "{count} messages to {keys} receivers: {time:.1?}, and at most {peak_mib} MiB for all nodes"
        );
        time
    }

    /// Returns the peak of the resident bytes.
    async fn until_handled(&self, count: u64) -> u64 {
        let mut peak = 0;
        while HANDLED.load(Relaxed) < count || self.store.backlog(1).await != Ok(0) {
            peak = resident_bytes().max(peak);
            sleep(Duration::from_millis(5)).await;
        }
        assert_eq!(HANDLED.load(Relaxed), count);
        peak
    }
}

/// An outbox as a team would write it: one prepared statement for each call, and a relay that applies messages in batches.
struct ByHand {
    senders: Vec<Client>,
    relay: Client,
}

impl ByHand {
    async fn start(server: &Server) -> Self {
        server.sql(&format!(
            "CREATE TABLE purses (id bigint PRIMARY KEY, count bigint) WITH (fillfactor = 80);
             INSERT INTO purses SELECT generate_series(0, {KEYS} - 1), 0; ANALYZE purses;
             CREATE TABLE outbox (id bigserial PRIMARY KEY, receiver bigint)"
        ));
        let connect = async || {
            let (client, connection) =
                tokio_postgres::connect(&server.url(), NoTls).await.expect("it connects");
            tokio::spawn(connection);
            client
        };
        Self { senders: join_all((0..IN_FLIGHT).map(|_| connect())).await, relay: connect().await }
    }

    async fn rate(&self) -> f64 {
        let begun = Instant::now();
        let sent = AtomicU64::new(0);
        let send = async |client: &Client| {
            let statement = client.prepare(SEND).await.expect("a statement");
            while begun.elapsed() < SLICE {
                let number = scatter(sent.fetch_add(1, Relaxed));
                let [from, to] = [number, number / KEYS].map(|key| (key % KEYS).cast_signed());
                client.execute(&statement, &[&from, &to]).await.expect("it commits");
            }
        };
        let relay = async {
            let statement = self.relay.prepare(RELAY).await.expect("a statement");
            let mut relayed = 0;
            while begun.elapsed() < SLICE || relayed < sent.load(Relaxed) {
                relayed += self
                    .relay
                    .query_one(&statement, &[])
                    .await
                    .expect("it commits")
                    .get::<_, i64>(0)
                    .cast_unsigned();
            }
        };

        tokio::join!(join_all(self.senders.iter().map(send)), relay);
        sent.load(Relaxed) as f64 / begun.elapsed().as_secs_f64()
    }
}

const SEND: &str = "
    WITH paid AS (UPDATE purses SET count = count + 1 WHERE id = $1) INSERT INTO outbox (receiver) VALUES ($2)";
const RELAY: &str = "
    WITH taken AS (
        DELETE FROM outbox WHERE id = ANY (ARRAY(SELECT id FROM outbox ORDER BY id LIMIT 1000)) RETURNING receiver
    ), applied AS (
        UPDATE purses SET count = purses.count + sums.count
        FROM (SELECT receiver, count(*) FROM taken GROUP BY receiver) AS sums WHERE id = receiver
    )
    SELECT count(*) FROM taken";
