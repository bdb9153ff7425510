//! Nodes that find each other by a list, a DNS name or a file.

use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use regatta::cluster::{Discovery, DnsSeeds, Found, SeedFile, StaticSeeds};
use regatta::{ClusterNode, Identity, Runtime};
use tokio::net::UdpSocket;
use tokio::sync::Semaphore;

use super::log::logged;
use super::world::{anywhere, bind, run, shared};

fn search(name: &str, identity: &Identity, discovery: impl Discovery) -> ClusterNode {
    let builder = ClusterNode::builder(name, Runtime::new(), identity).discovery(discovery);
    builder.bind(anywhere()).expect("the node starts")
}

fn addr(node: &ClusterNode) -> SocketAddr {
    node.local_addr().expect("it runs")
}

async fn sees(node: &ClusterNode, peers: &[&str]) {
    node.settled(|node| node.peers() == peers).await;
}

#[test]
fn a_node_with_one_seed_connects_to_all_nodes() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        // No node answers at the first address.
        let nobody = std::net::UdpSocket::bind("127.0.0.1:0").expect("a socket");
        let seeds = StaticSeeds(vec![nobody.local_addr().expect("an address"), addr(&a)]);
        let b = search("b", &identity, seeds.clone());
        let c = search("c", &identity, seeds);
        sees(&a, &["b", "c"]).await;
        sees(&b, &["a", "c"]).await;
        sees(&c, &["a", "b"]).await;
    });
}

/// Panics at its first call.
struct Unready(AtomicBool, StaticSeeds);

impl Discovery for Unready {
    fn addresses(&self) -> Found<'_> {
        assert!(self.0.swap(true, Ordering::Relaxed), "not ready yet");
        self.1.addresses()
    }
}

#[test]
fn the_search_goes_on_after_a_panic_of_the_discovery() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let b = search("b", &identity, Unready(AtomicBool::new(false), StaticSeeds(vec![addr(&a)])));
        sees(&b, &["a"]).await;
    });
}

#[test]
fn all_addresses_of_a_dns_name_are_dialled() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        // On most machines the name also has an IPv6 address, at which no node answers.
        let b = search("b", &identity, DnsSeeds::new("localhost", addr(&a).port()));
        sees(&a, &["b"]).await;
        sees(&b, &["a"]).await;
    });
}

/// A path that no other test uses.
fn path(name: &str) -> std::path::PathBuf {
    std::env::temp_dir().join(format!("regatta-{name}-{}", std::process::id()))
}

#[test]
fn a_seed_file_may_be_created_and_corrected_later() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let path = path("seeds");
        // At first the file is missing, then invalid, then it contains the address.
        let b = search("b", &identity, SeedFile::new(&path));
        std::fs::write(&path, "nonsense\n").expect("written");
        std::fs::write(&path, format!("# the first node\n{}\n", addr(&a))).expect("written");
        sees(&b, &["a"]).await;
        std::fs::remove_file(&path).expect("removed");
    });
}

/// Returns one result after another, then repeats the last. Counts its calls.
#[derive(Clone)]
struct Script {
    answers: Arc<Mutex<Vec<io::Result<Vec<SocketAddr>>>>>,
    asked: Arc<Semaphore>,
}

impl Script {
    fn new() -> Self {
        Self { answers: Arc::default(), asked: Arc::new(Semaphore::new(0)) }
    }
}

impl Discovery for Script {
    fn addresses(&self) -> Found<'_> {
        let mut answers = self.answers.lock();
        let answer = if answers.is_empty() { Ok(Vec::new()) } else { answers.remove(0) };
        self.asked.add_permits(1);
        Box::pin(async { answer })
    }
}

#[test]
fn a_discovery_that_fails_or_is_empty_is_retried_until_the_node_ends() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let script = Script::new();
        let fails = Err(io::Error::other("the resolver is away"));
        script.answers.lock().extend([fails, Ok(Vec::new()), Ok(vec![addr(&a)])]);
        let b = search("b", &identity, script.clone());
        sees(&b, &["a"]).await;
        assert!(script.asked.available_permits() >= 3);
        b.shutdown();
        b.ended().await;
        drop(b);
        // The search task drops the discovery when it ends.
        while Arc::strong_count(&script.asked) > 1 {
            tokio::task::yield_now().await;
        }
    });
}

#[test]
fn a_node_that_discovers_itself_keeps_running() {
    run(async {
        let identity = shared();
        let script = Script::new();
        let a = search("a", &identity, script.clone());
        let own = addr(&a);
        script.answers.lock().extend([Ok(vec![own]), Ok(vec![own])]);
        script.asked.acquire_many(3).await.expect("it is asked").forget();
        assert_eq!(a.peers(), [""; 0]);
        assert_eq!(a.stats().handshakes_refused, 0);
    });
}

/// Never answers.
struct Silent;

impl Discovery for Silent {
    fn addresses(&self) -> Found<'_> {
        Box::pin(std::future::pending())
    }
}

#[test]
fn a_slow_and_a_failing_source_are_logged_and_hold_up_no_other() {
    logged(|log| async move {
        let identity = shared();
        let a = bind("a", &identity);
        // Opening a pipe blocks until it has a writer.
        let folder = tempfile::tempdir().expect("a folder");
        let pipe = folder.path().join("pipe");
        assert!(Command::new("mkfifo").arg(&pipe).status().expect("mkfifo").success());

        let b = ClusterNode::builder("b", Runtime::new(), &identity)
            .discovery(Silent)
            .add_discovery(SeedFile::new(pipe))
            .add_discovery(SeedFile::new(folder.path().join("missing")))
            .add_discovery(StaticSeeds(vec![addr(&a)]))
            .bind(anywhere())
            .expect("it starts");
        sees(&b, &["a"]).await;
        log.has(&["WARN", "is slow", "Silent"]).await;
        log.has(&["WARN", "is slow", "/pipe"]).await;
        log.has(&["WARN", "has failed", "/missing", "No such file"]).await;
        // The test ends although the pipe still blocks: a lookup does not keep the tokio runtime from shutting down.
    });
}

#[test]
fn a_source_that_never_answers_is_asked_again() {
    struct Counted(Arc<Semaphore>);

    impl Discovery for Counted {
        fn addresses(&self) -> Found<'_> {
            self.0.add_permits(1);
            Silent.addresses()
        }
    }

    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().start_paused(true).build();
    tokio.expect("a tokio runtime").block_on(async {
        let asked = Arc::new(Semaphore::new(0));
        let _a = search("a", &shared(), Counted(asked.clone()));
        let twice = tokio::time::timeout(Duration::from_secs(600), asked.acquire_many(2)).await;
        assert!(twice.is_ok());
    });
}

/// A balancer in front of all nodes leads a node to itself at times.
#[test]
fn an_address_that_led_to_the_node_itself_is_dialled_again() {
    run(async {
        let identity = shared();
        let a = bind("a", &identity);
        let front = UdpSocket::bind(anywhere()).await.expect("a socket");
        let back = UdpSocket::bind(anywhere()).await.expect("a socket");
        let seed = front.local_addr().expect("bound");
        let script = Script::new();
        script.answers.lock().extend((0..100).map(|_| Ok(vec![seed])));
        let b = search("b", &identity, script.clone());

        let balance = async {
            let mut request = [0; 65_536];
            let mut reply = [0; 65_536];
            loop {
                let sent = tokio::select! {
                    Ok(bytes) = front.recv(&mut request) => {
                        let is_first_search = script.asked.available_permits() == 1;
                        back.send_to(&request[..bytes], addr(if is_first_search { &b } else { &a })).await
                    }
                    Ok(bytes) = back.recv(&mut reply) => front.send_to(&reply[..bytes], addr(&b)).await,
                };
                sent.expect("it is sent");
            }
        };
        tokio::select! {
            () = sees(&b, &["a"]) => {}
            () = Box::pin(balance) => {}
        }
    });
}

#[test]
fn a_node_searches_again_soon_after_a_member_has_left() {
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build();
    tokio.expect("a tokio runtime").block_on(async {
        let identity = shared();
        let a = bind("a", &identity);
        let script = Script::new();
        script.answers.lock().push(Ok(vec![addr(&a)]));
        let b = search("b", &identity, script.clone());
        sees(&b, &["a"]).await;
        a.shutdown();
        sees(&b, &[]).await;

        // In virtual time. The pause of a node with members is at least 22 s.
        script.asked.forget_permits(usize::MAX);
        tokio::time::pause();
        assert!(tokio::time::timeout(Duration::from_secs(2), script.asked.acquire()).await.is_ok());
    });
}
