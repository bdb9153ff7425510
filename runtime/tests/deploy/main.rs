//! The guide `docs/DEPLOY.md`: its `main` runs in three OS processes, which are restarted in turn under load.
//!
//! Each node is this test program, started again with the settings of a node.

#![expect(clippy::print_stdout, reason = "nodes report on their output, and the test shows its figures")]

mod ledger;
mod service;

use std::io::{BufRead, BufReader};
use std::net::{SocketAddr, UdpSocket};
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use regatta::ClusterCa;
use service::{NODES, now};
use tempfile::TempDir;

#[test]
fn the_guide_shows_the_main_that_runs_here_and_it_is_short() {
    let source = include_str!("service.rs");
    let from_main = &source[source.find("#[tokio::main]").expect("it has a main")..];
    let main = from_main.split_inclusive("\n}\n").next().expect("it ends");

    assert!(include_str!("../../../docs/DEPLOY.md").contains(main));
    assert!(main.lines().count() <= 20);
}

#[test]
fn each_node_is_restarted_under_load_and_the_others_notice_nothing() {
    if std::env::var_os(IS_NODE).is_some() {
        return match std::env::var_os(ledger::FILE) {
            Some(file) => ledger::run(file.into()).expect("the node runs"),
            None => service::run(),
        };
    }
    restart_in_turn(3);
}

#[test]
#[ignore = "takes a minute and a half; `.ci/run` runs it"]
fn twenty_restarts_under_load() {
    restart_in_turn(20);
}

#[test]
#[ignore = "takes four minutes; `.ci/run` runs it"]
fn fifty_rolls_of_a_store_and_a_leader_lose_no_acknowledged_write() {
    const ROLLS: usize = 50;

    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("count");
    std::fs::write(&file, "0").expect("it is written");
    let mut cluster = Cluster { ledger: Some(file.clone()), ..Cluster::new() };
    (0..3).for_each(|node| cluster.start(node));
    cluster.wait_for("ready", 3);

    // Each roll restarts the node that leads.
    for roll in 1..=ROLLS {
        cluster.wait_for("leading", roll);
        let leads = cluster.events.iter().rfind(|event| event.words[0] == "leading").expect("one leads").node;
        let node = NODES.iter().position(|name| *name == leads).expect("it is a node");
        cluster.stop(node);
        cluster.start(node);
        cluster.wait_for("ready", 3 + roll);
    }
    let events = cluster.finish();

    let of = |kind: &'static str| events.iter().filter(move |event| event.words[0] == kind);
    let acknowledged: u64 = of("answered").map(Event::number).sum();
    println!("{acknowledged} writes were acknowledged by {} leaders", of("leading").count());
    assert_eq!(of("uncertain").next().map(|event| &event.words), None);
    assert!(acknowledged > 0);
    assert_eq!(std::fs::read_to_string(file).expect("it was saved"), acknowledged.to_string());
}

fn restart_in_turn(restarts: usize) {
    let mut cluster = Cluster::new();
    (0..3).for_each(|node| cluster.start(node));
    cluster.wait_for("ready", 3);
    cluster.wait_for("billing-started", 1);

    let mut away: Vec<(&str, Range<u128>)> = Vec::new();
    for turn in 0..restarts {
        let stopped = now();
        cluster.stop(turn % 3);
        cluster.start(turn % 3);
        cluster.wait_for("ready", 4 + turn);
        away.push((NODES[turn % 3], stopped..now()));
    }
    let end = now();
    let events = cluster.finish();

    let is_away = |node: &str, during: Range<u128>| {
        away.iter().any(|(name, time)| *name == node && time.start <= during.end && during.start <= time.end)
    };
    let of = |kind: &'static str| events.iter().filter(move |event| event.words[0] == kind);
    let mut uncertain = 0;
    for event in of("failed").filter(|event| event.at < end) {
        let begun = event.words[2].parse().expect("a time");
        let may_have_happened = event.words[3] == "true";
        match event.words[1].as_str() {
            "billing" => assert!(!may_have_happened, "a call during a hand-over can be retried: {event:?}"),
            node => assert!(is_away(node, begun..event.at), "a call to a running node failed: {event:?}"),
        }
        uncertain += usize::from(may_have_happened);
    }
    assert_eq!(of("wrong-reply").count(), 0);

    for event in of("billing-ended").filter(|event| event.at < end) {
        assert!(is_away(event.node, event.at..event.at), "it ended on an untouched node: {event:?}");
    }
    let billing: Vec<&Event> = events.iter().filter(|event| event.words[0].starts_with("billing-")).collect();
    for life in billing.chunks(3) {
        let kinds: Vec<&str> = life.iter().map(|event| event.words[0].as_str()).collect();
        assert_eq!(kinds, ["billing-started", "billing-saved", "billing-ended"], "{billing:#?}");
    }
    assert!(of("billing-started").map(Event::number).is_sorted_by(|a, b| a < b), "tokens grow");
    assert!(of("billing-started").count() > 1, "it was handed over");
    assert_eq!(of("shard-saved").count(), 3 + restarts);

    let answered: u64 = of("answered").map(Event::number).sum();
    assert!(answered > 0);
    println!(
        "{restarts} restarts, {} lives of the unique server, {answered} calls answered; {uncertain} calls to a node that was leaving \
         ended without a certain outcome",
        billing.len() / 3
    );
}

/// A line that a node has printed.
#[derive(Debug)]
struct Event {
    node: &'static str,
    at: u128,
    words: Vec<String>,
}

impl Event {
    fn parse(node: &'static str, line: &str) -> Option<Self> {
        let mut words = line.strip_prefix("event ")?.split(' ');
        let at = words.next()?.parse().ok()?;
        Some(Self { node, at, words: words.map(str::to_owned).collect() })
    }

    fn number(&self) -> u64 {
        self.words[1].parse().expect("a number")
    }
}

struct Cluster {
    identities: TempDir,
    /// Set if the nodes run the ledger, and not the service of the guide.
    ledger: Option<PathBuf>,
    addresses: [SocketAddr; 3],
    nodes: [Option<Node>; 3],
    sender: Sender<Event>,
    receiver: Receiver<Event>,
    events: Vec<Event>,
}

impl Cluster {
    fn new() -> Self {
        let identities = tempfile::tempdir().expect("a folder");
        let ca = ClusterCa::generate().expect("a CA");
        for name in NODES {
            ca.issue(name).expect("a certificate").save(identities.path().join(name)).expect("it is saved");
        }

        // Another test could take the port of a node that is down. On Linux, each test has loopback addresses to itself.
        let [_, _, high, low] = std::process::id().to_be_bytes();
        let free = |()| {
            UdpSocket::bind(SocketAddr::from(([127, high.max(1), low, 1], 0)))
                .or_else(|_| UdpSocket::bind("127.0.0.1:0"))
        };
        let sockets = [(); 3].map(free).map(|socket| socket.expect("a free port"));
        let addresses = sockets.map(|socket| socket.local_addr().expect("it is bound"));

        let (sender, receiver) = mpsc::channel();
        Self {
            identities,
            ledger: None,
            addresses,
            nodes: [None, None, None],
            sender,
            receiver,
            events: Vec::new(),
        }
    }

    fn start(&mut self, node: usize) {
        let mut child = Command::new(std::env::current_exe().expect("this program"))
            .args([
                "--exact",
                "each_node_is_restarted_under_load_and_the_others_notice_nothing",
                "--nocapture",
            ])
            .env(IS_NODE, "1")
            .envs(self.ledger.iter().map(|file| (ledger::FILE, file)))
            .env("REGATTA_IDENTITY", self.identities.path().join(NODES[node]))
            .env("REGATTA_ADDRESS", self.addresses[node].to_string())
            .env("REGATTA_SEEDS", self.addresses.map(|address| address.to_string()).join(","))
            .env("REGATTA_EXPECT_NODES", "3")
            .stdout(Stdio::piped())
            .spawn()
            .expect("it starts");

        let lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        let sender = self.sender.clone();
        std::thread::spawn(move || {
            for line in lines.map_while(Result::ok) {
                match Event::parse(NODES[node], &line) {
                    Some(event) => drop(sender.send(event)),
                    None if line.contains("WARN") || line.contains("ERROR") => println!("{line}"),
                    None => {}
                }
            }
        });
        self.nodes[node] = Some(Node(child));
    }

    fn stop(&mut self, node: usize) {
        let mut node = self.nodes[node].take().expect("it runs");
        node.terminate();
        assert!(node.0.wait().expect("it ends").success());
    }

    fn wait_for(&mut self, kind: &str, count: usize) {
        while self.events.iter().filter(|event| event.words[0] == kind).count() < count {
            let event = self.receiver.recv_timeout(Duration::from_secs(90));
            self.events.push(event.unwrap_or_else(|_| panic!("no node says `{kind}`")));
        }
    }

    /// Stops all nodes at once. Returns all events, in order.
    fn finish(mut self) -> Vec<Event> {
        self.nodes.iter().flatten().for_each(Node::terminate);
        for node in self.nodes.iter_mut().flatten() {
            assert!(node.0.wait().expect("it ends").success());
        }

        drop(self.sender);
        self.events.extend(self.receiver);
        self.events.sort_by_key(|event| event.at);
        self.events
    }
}

/// A node's process. A failed test leaves none behind.
struct Node(Child);

impl Node {
    fn terminate(&self) {
        let killed = Command::new("sh").args(["-c", "kill -TERM $0", &self.0.id().to_string()]).status();
        assert!(killed.expect("there is a shell").success());
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let _ended = self.0.kill().and_then(|()| self.0.wait());
    }
}

const IS_NODE: &str = "DEPLOY_TEST_IS_NODE";
