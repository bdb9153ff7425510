//! What entities cost: `cargo bench -p regatta-entities`. It needs PostgreSQL's programs, and about 3 GB of memory.
//! With `-- outbox` it measures messages and the feed instead, and with `-- backlog` how fast a backlog drains.
//! `-- roster` compares a roster with majorities.
//!
//! Three nodes in this process, each on a thread of its own. What is compared takes turns, and the ratios are per round.

#![expect(clippy::print_stdout, reason = "it prints its results")]

mod outbox;
#[path = "../../tests/entities/postgres.rs"]
#[expect(dead_code, reason = "the server does not crash here")]
mod postgres;
mod roster;

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use regatta::cluster::ClusterNodeBuilder;
use regatta::prelude::*;
use regatta_entities::store::Postgres;
use regatta_entities::typed::{self, Callable, Client, Durable, Handle, Never, Service, Stop, handlers};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

const LIVE: u64 = 1_000_000;
const IN_FLIGHT: u64 = 64;
const ROUNDS: usize = 5;
const SLICE: Duration = Duration::from_secs(2);
/// The rows of `pgbench`, and the durable entities.
const ROWS: u64 = 64_000;

#[derive(Serialize, Deserialize)]
struct Add(u64);

macro_rules! counter {
    ($counter:ident, $kind:literal) => {
        #[derive(Default, Serialize, Deserialize)]
        struct $counter(u64);

        impl Durable for $counter {
            const KIND: &str = $kind;
            type Event = Never;
        }

        handlers! { $counter { calls { Add = "add" } } }

        impl Handle<Add> for $counter {
            type Reply = u64;
            type Error = Never;

            async fn handle(
                &mut self,
                Add(more): Add,
                _: &mut typed::Context<'_, Self>,
            ) -> Result<u64, Stop<Never>> {
                self.0 += more;
                Ok(self.0)
            }
        }
    };
}

counter!(Stored, "durable");
counter!(Volatile, "volatile");

struct Plain(u64);

impl Server for Plain {
    type Args = ();
    type Call = u64;
    type Reply = u64;
    type Cast = ();

    async fn init((): (), _: &mut Context) -> Result<Self, ExitReason> {
        Ok(Self(0))
    }

    async fn call(&mut self, more: u64, caller: ReplyTo<Self>, _: &mut Context) -> Next {
        self.0 += more;
        caller.reply(self.0);
        Next::Continue
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    // It has its own clusters.
    if std::env::args().nth(1).as_deref() == Some("roster") {
        return roster::compare().await;
    }

    let identity = Identity::generate().expect("an identity");
    let nodes = ["a", "b", "c"].map(|name| start(name, &identity, |node| node.expect_nodes(3)));
    for (node, _) in &nodes[1..] {
        node.connect(nodes[0].0.local_addr().expect("it runs")).await.expect("they connect");
    }

    let connect =
        async || ClusterClient::connect(nodes[0].0.local_addr(), &identity).await.expect("it connects");
    match std::env::args().nth(1).as_deref() {
        Some("outbox") => return outbox::messages(&nodes, connect().await.runtime()).await,
        Some("backlog") => return outbox::backlogs(&nodes, connect().await.runtime()).await,
        _ => {}
    }

    let without = idle_share().await;
    host(&nodes, || (Service::new().entity::<Volatile>(), None)).await;
    println!(
        "256 idle shards: {:.2} % of a core for each node; the nodes alone {:.2} %",
        idle_share().await,
        without
    );

    let client = connect().await;
    volatile(&nodes, client.runtime()).await;
    durable(&nodes, client.runtime()).await;
}

type Node = (ClusterNode, tokio::runtime::Handle);

fn start(
    name: &'static str,
    identity: &Identity,
    configure: impl FnOnce(ClusterNodeBuilder) -> ClusterNodeBuilder,
) -> Node {
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let node = {
        let _inside = tokio.enter();
        // Four threads share two cores, so none spins.
        let builder = configure(ClusterNode::builder(name, Runtime::new(), identity)).spin(Duration::ZERO);
        builder.bind(([127, 0, 0, 1], 0).into()).expect("it starts")
    };
    let handle = tokio.handle().clone();
    std::thread::spawn(move || tokio.block_on(std::future::pending::<()>()));
    (node, handle)
}

/// `service` gives each node its service, and its store if there is one.
async fn host(nodes: &[Node], service: impl Fn() -> (Service, Option<Postgres>)) {
    let hosting = nodes.iter().map(|(node, tokio)| {
        let node = node.clone();
        let (service, store) = service();
        let service = service.settings(|all| all.idle_timeout(Duration::from_secs(3_600)));
        tokio.spawn(async move {
            let hosted = match store {
                Some(store) => service.host(&node, store).await,
                None => service.host_in_memory(&node).await,
            };
            hosted.map(drop).expect("it hosts");
        })
    });
    join_all(hosting).await.into_iter().for_each(|hosted| hosted.expect("it hosts"));
    tokio::time::sleep(Duration::from_secs(3)).await;
}

/// The percentage of a core that a node uses over 10 s.
async fn idle_share() -> f64 {
    let used = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).expect("it is positive");
    let before = used();
    tokio::time::sleep(Duration::from_secs(10)).await;
    100.0 * (used() - before).as_secs_f64() / 10.0 / 3.0
}

async fn volatile(nodes: &[Node], runtime: &Runtime) {
    let client = Client::new(runtime);
    let before = resident_bytes();
    touch::<Volatile>(&client, LIVE).await;
    println!("{LIVE} live entities: {} bytes each", (resident_bytes() - before) / LIVE);

    let mut servers = Vec::new();
    for (node, _) in nodes {
        servers.push(node.runtime().start::<Plain>(()).await.expect("it starts"));
    }
    for keys in [1_000, LIVE] {
        let mut rounds = Vec::new();
        for _ in 0..ROUNDS {
            let servers = servers.clone();
            let rt = runtime.clone();
            let plain = move |number| {
                let server: ServerRef<Plain> = servers[number as usize % 3].clone();
                let rt = rt.clone();
                async move { rt.call(&server, 1).await.expect("a reply") }
            };
            rounds.push([rate(runtime, add::<Volatile>(&client, keys)).await, rate(runtime, plain).await]);
        }
        report(&format!("calls to {keys} of them, and plain typed calls"), rounds);
    }
}

async fn durable(nodes: &[Node], runtime: &Runtime) {
    let server = postgres::Server::start();
    let url = server.url();
    host(nodes, || (Service::new().entity::<Stored>(), Some(Postgres::new(&url).expect("settings")))).await;
    let client = Client::new(runtime);
    touch::<Stored>(&client, ROWS).await;

    let folder = tempfile::tempdir().expect("a folder");
    let script = folder.path().join("update.sql");
    let per_client = ROWS / IN_FLIGHT;
    let update = format!(
        "\\set id :client_id * {per_client} + random(1, {per_client})\nUPDATE counters SET count = count + 1 WHERE id = :id;"
    );
    std::fs::write(&script, update).expect("it is written");
    std::fs::set_permissions(&folder, std::os::unix::fs::PermissionsExt::from_mode(0o755))
        .expect("it is ours");
    let table = format!(
        "CREATE TABLE counters (id int PRIMARY KEY, count bigint) WITH (fillfactor = 80);
         INSERT INTO counters SELECT generate_series(1, {ROWS}), 0; ANALYZE counters"
    );
    server.run("psql", [&url, "--command", &table]);

    let options =
        format!("-n -M prepared -c {IN_FLIGHT} -j 2 -T {} -f {}", SLICE.as_secs(), script.display());
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let entities = rate(runtime, add::<Stored>(&client, ROWS)).await;
        let arguments = options.split(' ').chain([url.as_str()]);
        let output = std::thread::scope(|scope| scope.spawn(|| server.run("pgbench", arguments)).join())
            .expect("it runs");
        let rate =
            output.lines().find_map(|line| line.strip_prefix("tps = ")?.split(' ').next()?.parse().ok());
        rounds.push([entities, rate.expect("it prints a rate")]);
    }
    report("durable writes, and pgbench", rounds);
}

/// Starts the first `count` entities.
async fn touch<E: Callable<Add, Error = Never>>(client: &Client, count: u64) {
    let caller = async |first| {
        for key in (first..count).step_by(IN_FLIGHT as usize) {
            client.call(E::at(&format!("key-{key}")), Add(1)).await.expect("a reply");
        }
    };
    join_all((0..IN_FLIGHT).map(caller)).await;
}

fn add<E: Callable<Add, Reply = u64, Error = Never>>(
    client: &Client,
    keys: u64,
) -> impl Fn(u64) -> futures_util::future::BoxFuture<'static, u64> + Clone + Send + 'static {
    let client = client.clone();
    move |number| {
        let client = client.clone();
        let key = format!("key-{}", scatter(number) % keys);
        Box::pin(async move { client.call(E::at(&key), Add(1)).await.expect("a reply") })
    }
}

const fn scatter(number: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32
}

/// Calls per second, from processes that each wait for their reply.
async fn rate<F>(runtime: &Runtime, call: impl Fn(u64) -> F + Clone + Send + 'static) -> f64
where
    F: Future<Output = u64> + Send,
{
    let begun = Instant::now();
    let start = runtime.new_reference().raw() << 20;
    let callers = (0..IN_FLIGHT).map(|caller| {
        let call = call.clone();
        let (done, count) = tokio::sync::oneshot::channel();
        runtime.spawn(move |_| async move {
            let mut calls = 0;
            while begun.elapsed() < SLICE {
                call(start + caller + calls * IN_FLIGHT).await;
                calls += 1;
            }
            done.send(calls).expect("the count is awaited");
        });
        count
    });
    let calls: u64 = join_all(callers).await.into_iter().map(|calls| calls.expect("no call fails")).sum();
    calls as f64 / begun.elapsed().as_secs_f64()
}

fn report(what: &str, mut rounds: Vec<[f64; 2]>) {
    let ratio = |[one, other]: [f64; 2]| one / other;
    rounds.sort_by(|one, other| ratio(*one).total_cmp(&ratio(*other)));
    let [one, other] = rounds[ROUNDS / 2];
    let [least, median, most] = [0, ROUNDS / 2, ROUNDS - 1].map(|round| ratio(rounds[round]));
    println!("{what}: {one:.0} and {other:.0} a second; ratio {median:.2} ({least:.2} to {most:.2})");
}

fn resident_bytes() -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").expect("this is Linux");
    let kib = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:")?.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    1_024 * kib.expect("it has the resident size")
}
