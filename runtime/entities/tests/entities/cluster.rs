//! Nodes in OS processes on PostgreSQL.
//!
//! Each node is this test program, started again with the settings of a node. The test is a client of the cluster.

use std::fs::{self, File};
use std::io::Write;
use std::net::{SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use regatta::{ClusterCa, ClusterClient, ClusterNode, NodeSettings, Runtime};
use regatta_entities::HostError;
use regatta_entities::store::Postgres;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use super::postgres::Server;
use super::world::until;

const DATABASE: &str = "ENTITIES_TEST_DATABASE";
const NOTES: &str = "ENTITIES_TEST_NOTES";

#[derive(Clone, Copy)]
pub(crate) struct Program {
    /// The name of a test that begins with [`serve`].
    pub(crate) test: &'static str,
    /// A kind that it hosts.
    pub(crate) kind: &'static str,
    pub(crate) shards: usize,
}

/// Runs a node if this process was started as one, and returns whether it was.
#[tokio::main]
pub(crate) async fn serve(host: impl AsyncFnOnce(&ClusterNode, Postgres) -> Result<(), HostError>) -> bool {
    let Ok(url) = std::env::var(DATABASE) else { return false };
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    let settings = NodeSettings::load().expect("settings");
    let node = settings.start(Runtime::new()).await.expect("the node starts");

    let left = node.leave_on_signal(settings.leave_within());
    host(&node, Postgres::new(&url).expect("settings")).await.expect("the node hosts");
    assert!(left.await.expect("no application fails").is_complete());
    true
}

/// Files of lines, through which a test and its nodes tell each other things. A line outlasts `kill -9`.
#[derive(Clone)]
pub(crate) struct Notes(PathBuf);

impl Notes {
    /// Those of the test that has started this process.
    pub(crate) fn of_node() -> Self {
        Self(std::env::var_os(NOTES).expect("this is a node").into())
    }

    pub(crate) fn add(&self, file: &str, line: &str) {
        let mut file = File::options().create(true).append(true).open(self.0.join(file)).expect("it opens");
        // In one write, so that the lines of several processes do not mix.
        file.write_all(format!("{line}\n").as_bytes()).expect("it is written");
    }

    pub(crate) fn lines(&self, file: &str) -> Vec<String> {
        let text = fs::read_to_string(self.0.join(file)).unwrap_or_default();
        text.lines().map(str::to_owned).collect()
    }
}

pub(crate) struct Cluster {
    /// First, so that they end before their database.
    nodes: [Option<Node>; 4],
    pub(crate) database: Server,
    identities: TempDir,
    addresses: [SocketAddr; 4],
    pub(crate) client: ClusterClient,
    program: Program,
}

impl Cluster {
    pub(crate) async fn start(program: Program) -> Self {
        let identities = tempfile::tempdir().expect("a folder");
        let ca = ClusterCa::generate().expect("a CA");
        for name in ["n0", "n1", "n2", "n3"] {
            ca.issue(name).expect("a certificate").save(identities.path().join(name)).expect("it is saved");
        }

        // Another test could take the port of a node that is down. On Linux, each test has loopback addresses to itself.
        let [_, _, high, low] = std::process::id().to_be_bytes();
        let ip = if cfg!(target_os = "linux") { [127, high.max(1), low, 1] } else { [127, 0, 0, 1] };
        let sockets = [(); 4].map(|()| UdpSocket::bind(SocketAddr::from((ip, 0))).expect("a port"));
        let addresses = sockets.map(|socket| socket.local_addr().expect("it is bound"));

        let database = Server::start();
        let nodes = [0, 1, 2, 3]
            .map(|node| (node < 3).then(|| Node::spawn(program, node, &identities, &addresses, &database)));
        let identity = ca.issue("client").expect("a certificate");
        let client = loop {
            if let Ok(client) = ClusterClient::connect(addresses[..3].to_vec(), &identity).await {
                break client;
            }
        };

        let cluster = Self { nodes, database, identities, addresses, client, program };
        cluster.until_even(3).await;
        cluster
    }

    pub(crate) fn notes(&self) -> Notes {
        Notes(self.identities.path().to_owned())
    }

    pub(crate) fn spawn(&mut self, node: usize) {
        self.nodes[node] =
            Some(Node::spawn(self.program, node, &self.identities, &self.addresses, &self.database));
    }

    /// Starts a node, and waits until it has a shard. The next one is stopped while shards still move.
    pub(crate) async fn join(&mut self, node: usize) {
        let name = Some(format!("n{node}"));
        until(async || !self.owners().contains(&name)).await;
        self.spawn(node);
        until(async || self.owners().contains(&name)).await;
    }

    pub(crate) fn signal(&self, node: usize, signal: Signal) {
        kill_process(Pid::from_child(&self.nodes[node].as_ref().expect("it runs").0), signal)
            .expect("it is there");
    }

    pub(crate) async fn end(&mut self, node: usize, signal: Signal) {
        self.signal(node, signal);
        let mut node = self.nodes[node].take().expect("it runs");
        let status =
            tokio::task::spawn_blocking(move || node.0.wait()).await.expect("a thread").expect("it ends");
        assert!(status.success() || signal == Signal::KILL, "{status}");
    }

    fn owners(&self) -> Vec<Option<String>> {
        let Program { kind, shards, .. } = self.program;
        (0..shards).map(|shard| self.client.whereis_global(&format!("entities/{kind}/{shard}"))).collect()
    }

    /// Waits until each of the first nodes is within a fifth of its share, and nothing has moved for a second.
    pub(crate) async fn until_even(&self, nodes: usize) -> Vec<Option<String>> {
        loop {
            let owners = self.owners();
            tokio::time::sleep(Duration::from_secs(1)).await;
            let load = |node| owners.iter().flatten().filter(|owner| **owner == format!("n{node}")).count();
            let is_even =
                (0..nodes).all(|node| 5 * (load(node) * nodes).abs_diff(owners.len()) <= owners.len());
            if is_even && !owners.contains(&None) && owners == self.owners() {
                return owners;
            }
        }
    }
}

/// A node's process. A failed test leaves none behind.
struct Node(Child);

impl Node {
    fn spawn(
        program: Program,
        node: usize,
        identities: &TempDir,
        addresses: &[SocketAddr; 4],
        database: &Server,
    ) -> Self {
        let child = Command::new(std::env::current_exe().expect("this program"))
            .args(["--exact", program.test, "--ignored", "--nocapture"])
            .env(DATABASE, database.url())
            .env(NOTES, identities.path())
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
