//! Nodes in OS processes on PostgreSQL, under load, while they and the database are killed, suspended and restarted.
//!
//! Each node is this test program, started again with the settings of a node. The test is a client of the cluster.

#![expect(clippy::print_stdout, reason = "the test shows its figures")]

use std::net::{SocketAddr, UdpSocket};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use regatta::{ClusterCa, ClusterClient, NodeSettings, Runtime};
use regatta_entities::Entities;
use regatta_entities::store::Postgres;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::postgres::Server;
use super::world::{Do, LONG, Tally, run_within, until};

const TEST: &str = "entities::processes::twenty_restarts_and_faults_lose_and_repeat_no_write";
const DATABASE: &str = "ENTITIES_TEST_DATABASE";
const SHARDS: usize = 256;
const WRITERS: usize = 16;

#[test]
#[ignore = "needs PostgreSQL, and takes three minutes"]
fn twenty_restarts_and_faults_lose_and_repeat_no_write() {
    if let Ok(url) = std::env::var(DATABASE) {
        return serve(&url).expect("the node runs");
    }

    run_within(Duration::from_secs(560), async {
        let mut cluster = Cluster::start().await;
        let load = Load::start(cluster.client.runtime());

        for turn in 0..20 {
            cluster.end(turn % 3, Signal::TERM).await;
            cluster.join(turn % 3).await;
        }
        assert_eq!(load.failures.load(Ordering::SeqCst), 0, "rolling restarts fail no call");

        let killed = Instant::now();
        cluster.end(0, Signal::KILL).await;
        cluster.until_all_keys_answer().await;
        println!("all keys answer {:.1?} after kill -9", killed.elapsed());
        cluster.join(0).await;

        cluster.signal(1, Signal::STOP);
        tokio::time::sleep(Duration::from_secs(10)).await;
        cluster.signal(1, Signal::CONT);
        cluster.until_even(3).await;

        cluster.database.crash();
        cluster.database.resume();
        cluster.until_all_keys_answer().await;

        let before = cluster.until_even(3).await;
        cluster.spawn(3);
        let after = cluster.until_even(4).await;
        let moved = before.iter().zip(&after).filter(|(before, after)| before != after).count();
        println!("{moved} shards moved for a fourth node, whose share is {}", SHARDS / 4);
        assert!(2 * moved <= 3 * SHARDS / 4);

        load.finish().await;
    });
}

#[tokio::main]
async fn serve(url: &str) -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    let settings = NodeSettings::load()?;
    let node = settings.start(Runtime::new()).await?;
    let left = node.leave_on_signal(settings.leave_within());
    Entities::<Tally>::builder().store(Postgres::new(url)?).host(&node).await?;
    assert!(left.await.is_complete());
    Ok(())
}

/// Each writer adds to keys of its own in turn, so it knows the one right reply to each call.
pub(crate) struct Load {
    writers: Vec<tokio::task::JoinHandle<u64>>,
    is_over: Arc<AtomicBool>,
    failures: Arc<AtomicU64>,
}

impl Load {
    pub(crate) fn start(runtime: &Runtime) -> Self {
        let mut load = Self { writers: Vec::new(), is_over: Arc::default(), failures: Arc::default() };
        for writer in 0..WRITERS {
            let tallies = Entities::new(runtime);
            load.writers.push(tokio::spawn(write(
                writer,
                tallies,
                load.is_over.clone(),
                load.failures.clone(),
            )));
        }
        load
    }

    pub(crate) async fn finish(self) {
        self.is_over.store(true, Ordering::SeqCst);
        let writes: u64 =
            join_all(self.writers).await.into_iter().map(|writes| writes.expect("each reply is right")).sum();
        println!(
            "{writes} writes; {} calls failed and were sent again",
            self.failures.load(Ordering::SeqCst)
        );
    }
}

async fn write(
    writer: usize,
    tallies: Entities<Tally>,
    is_over: Arc<AtomicBool>,
    failures: Arc<AtomicU64>,
) -> u64 {
    let keys: Vec<String> = (0..64).map(|key| format!("{writer}/{key}")).collect();
    let mut count = 0;
    let mut is_last_round = false;
    while !is_last_round {
        is_last_round = is_over.load(Ordering::SeqCst);
        count += 1;
        for key in &keys {
            let mut request = tallies.request(key, &Do::Add).expect("a request");
            let reply = loop {
                match request.send().await {
                    Ok(reply) => break reply,
                    Err(error) => println!("{key}: {error}"),
                }
                failures.fetch_add(1, Ordering::SeqCst);
            };
            assert_eq!(reply, count, "{key}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
    count * keys.len() as u64
}

struct Cluster {
    /// First, so that they end before their database.
    nodes: [Option<Node>; 4],
    database: Server,
    identities: TempDir,
    addresses: [SocketAddr; 4],
    client: ClusterClient,
}

impl Cluster {
    async fn start() -> Self {
        let identities = tempfile::tempdir().expect("a folder");
        let ca = ClusterCa::generate().expect("a CA");
        for name in ["n0", "n1", "n2", "n3"] {
            ca.issue(name).expect("a certificate").save(identities.path().join(name)).expect("it is saved");
        }

        // Another test could take the port of a node that is down. On Linux, each test has loopback addresses to itself.
        let [_, _, high, low] = std::process::id().to_be_bytes();
        let sockets = [(); 4]
            .map(|()| UdpSocket::bind(SocketAddr::from(([127, high.max(1), low, 1], 0))).expect("a port"));
        let addresses = sockets.map(|socket| socket.local_addr().expect("it is bound"));

        let database = Server::start();
        let nodes = [0, 1, 2, 3]
            .map(|node| (node < 3).then(|| Node::spawn(node, &identities, &addresses, &database)));
        let identity = ca.issue("client").expect("a certificate");
        let client = loop {
            if let Ok(client) = ClusterClient::connect(addresses[..3].to_vec(), &identity).await {
                break client;
            }
        };

        let cluster = Self { nodes, database, identities, addresses, client };
        cluster.until_even(3).await;
        cluster
    }

    fn spawn(&mut self, node: usize) {
        self.nodes[node] = Some(Node::spawn(node, &self.identities, &self.addresses, &self.database));
    }

    /// Starts a node, and waits until it has a shard. The next one is stopped while shards still move.
    async fn join(&mut self, node: usize) {
        let name = Some(format!("n{node}"));
        until(async || !self.owners().contains(&name)).await;
        self.spawn(node);
        until(async || self.owners().contains(&name)).await;
    }

    fn signal(&self, node: usize, signal: Signal) {
        kill_process(Pid::from_child(&self.nodes[node].as_ref().expect("it runs").0), signal)
            .expect("it is there");
    }

    async fn end(&mut self, node: usize, signal: Signal) {
        self.signal(node, signal);
        let mut node = self.nodes[node].take().expect("it runs");
        let status =
            tokio::task::spawn_blocking(move || node.0.wait()).await.expect("a thread").expect("it ends");
        assert!(status.success() || signal == Signal::KILL, "{status}");
    }

    fn owners(&self) -> Vec<Option<String>> {
        (0..SHARDS).map(|shard| self.client.whereis_global(&format!("entities/tally/{shard}"))).collect()
    }

    /// Waits until each of the first nodes is within a fifth of its share, and nothing has moved for a second.
    async fn until_even(&self, nodes: usize) -> Vec<Option<String>> {
        loop {
            let owners = self.owners();
            tokio::time::sleep(Duration::from_secs(1)).await;
            let load = |node| owners.iter().flatten().filter(|owner| **owner == format!("n{node}")).count();
            let is_even = (0..nodes).all(|node| 5 * (load(node) * nodes).abs_diff(SHARDS) <= SHARDS);
            if is_even && !owners.contains(&None) && owners == self.owners() {
                return owners;
            }
        }
    }

    async fn until_all_keys_answer(&self) {
        let tallies = Entities::<Tally>::new(self.client.runtime()).with_timeout(LONG);
        let keys: Vec<String> =
            (0..WRITERS).flat_map(|writer| (0..64).map(move |key| format!("{writer}/{key}"))).collect();
        for reply in join_all(keys.iter().map(|key| tallies.call(key, Do::Read))).await {
            reply.expect("the key answers");
        }
    }
}

/// A node's process. A failed test leaves none behind.
struct Node(Child);

impl Node {
    fn spawn(node: usize, identities: &TempDir, addresses: &[SocketAddr; 4], database: &Server) -> Self {
        let child = Command::new(std::env::current_exe().expect("this program"))
            .args(["--exact", TEST, "--ignored", "--nocapture"])
            .env(DATABASE, database.url())
            .env("REGATTA_IDENTITY", identities.path().join(format!("n{node}")))
            .env("REGATTA_ADDRESS", addresses[node].to_string())
            .env("REGATTA_SEEDS", format!("{},{},{}", addresses[0], addresses[1], addresses[2]))
            .env("REGATTA_EXPECT_NODES", "3")
            .stdout(Stdio::null())
            .spawn();
        Self(child.expect("it starts"))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}
