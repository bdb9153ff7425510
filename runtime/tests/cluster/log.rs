//! What a node logs when something keeps it from working.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use regatta::attach::{Dropped, GetHealth, GetStatus};
use regatta::cluster::{IssueOptions, Quorum, SpawnRefusal, StaticSeeds};
use regatta::net::{Socket, UdpSocket};
use regatta::{ClusterCa, ClusterNode, ExitReason, Identity, Limits, Runtime};
use tokio::sync::watch;
use tracing_subscriber::fmt::MakeWriter;

use super::world::{anywhere, bind, connect, shared};

/// Everything that this thread logs.
#[derive(Clone)]
pub(crate) struct Log(Arc<watch::Sender<String>>);

impl Log {
    /// Waits for a line with all these texts.
    pub(crate) async fn has(&self, texts: &[&str]) {
        let has = |log: &String| log.lines().any(|line| texts.iter().all(|text| line.contains(text)));
        self.0.subscribe().wait_for(has).await.expect("the log is there");
    }

    pub(crate) fn text(&self) -> String {
        self.0.borrow().clone()
    }
}

impl io::Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.send_modify(|log| log.push_str(&String::from_utf8_lossy(bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl MakeWriter<'_> for Log {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        self.clone()
    }
}

/// Runs a test on one thread. The deadline only keeps a failed test from hanging.
pub(crate) fn logged<T: Future<Output = ()>>(test: impl FnOnce(Log) -> T) {
    let log = Log(Arc::new(watch::Sender::new(String::new())));
    let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(log.clone()).finish();
    let _logs = tracing::subscriber::set_default(lines);
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a tokio runtime");
    let test = test(log.clone());
    let ended = tokio.block_on(async { tokio::time::timeout(Duration::from_secs(150), test).await });
    assert!(ended.is_ok(), "a line is missing in:\n{}", *log.0.borrow());
}

fn search(name: &str, identity: &Identity, seed: std::net::SocketAddr) -> ClusterNode {
    let builder = ClusterNode::builder(name, Runtime::new(), identity).discovery(StaticSeeds(vec![seed]));
    builder.bind(anywhere()).expect("the node starts")
}

#[test]
fn a_node_that_finds_no_other_logs_why() {
    logged(|log| async move {
        let silent = std::net::UdpSocket::bind(anywhere()).expect("a socket");
        let seed = silent.local_addr().expect("bound");
        let _a = search("a", &shared(), seed);
        log.has(&["WARN", "found none", "node=a", &seed.to_string(), "remedy="]).await;
    });
}

#[test]
fn both_nodes_log_a_certificate_that_one_rejects() {
    logged(|log| async move {
        let issue = |name| ClusterCa::generate().and_then(|ca| ca.issue(name)).expect("an identity");
        let a = bind("a", &issue("a"));
        let _b = search("b", &issue("b"), a.local_addr().expect("it runs"));
        for node in ["node=a", "node=b"] {
            log.has(&["WARN", node, "no mutual trust", "certificates of the same CA"]).await;
        }
    });
}

#[test]
fn a_node_logs_that_its_certificate_expires_soon() {
    logged(|log| async move {
        let ca = ClusterCa::generate().expect("a CA");
        let issued = |name: &str, hours_ago: u64| {
            let at = SystemTime::now() - Duration::from_secs(3_600 * hours_ago);
            ca.issue_with(name, &IssueOptions { at, ..IssueOptions::default() }).expect("an identity")
        };
        let _nodes = [("fresh", 0), ("old", 20)].map(|(name, age)| bind(name, &issued(name, age)));
        log.has(&["WARN", "node=old", "expires soon", "issue a new certificate"]).await;
        log.has(&["node=fresh", "node started"]).await;
        assert!(!log.0.borrow().lines().any(|line| line.contains("node=fresh") && line.contains("expire")));
    });
}

#[test]
fn a_node_logs_files_that_it_cannot_reload_and_takes_them_once_they_are_complete() {
    logged(|log| async move {
        let (ca, folder) = (ClusterCa::generate().expect("a CA"), tempfile::tempdir().expect("a folder"));
        let [(first, dir), (second, source)] = ["first", "second"].map(|name| {
            let (identity, dir) = (ca.issue("a").expect("an identity"), folder.path().join(name));
            identity.save(&dir).expect("saved");
            (identity, dir)
        });
        let watched = Identity::watch(&dir).expect("loaded");
        let a = bind("a", &watched);
        let copy = |name: &str| std::fs::copy(source.join(name), dir.join(name)).expect("copied");
        copy("node.pem");
        log.has(&["WARN", "node=a", "not reloaded", "node-key.pem does not belong", "remedy="]).await;
        assert_eq!(a.identity().summary(), first.summary());
        copy("node-key.pem");
        a.settled(|a| a.identity().summary() == second.summary()).await;
        assert_eq!(bind("a", &watched).identity().summary(), second.summary(), "a start reads the files");
    });
}

#[test]
fn a_node_logs_a_renewal_that_it_does_not_accept() {
    logged(|log| async move {
        let [ca, next] = [(); 2].map(|()| ClusterCa::generate().expect("a CA"));
        let [a, b] = ["a", "b"].map(|name| bind(name, &ca.issue(name).expect("an identity")));
        connect(&b, &a).await;

        let roots = [ca.certificate_pem(), next.certificate_pem()].concat();
        let renewed = next.issue("b").and_then(|b| b.with_roots(&roots, None)).expect("an identity");
        b.set_identity(&renewed).expect("it is valid");
        log.has(&["WARN", "peer=node/b", "renewed certificate is not accepted", &next.name()]).await;
        assert_eq!(a.peers(), ["b"]);
    });
}

#[test]
fn a_node_that_was_replaced_by_another_start_logs_that() {
    logged(|log| async move {
        let ca = ClusterCa::generate().expect("a CA");
        let [a, b] = ["a", "b"].map(|name| ca.issue(name).expect("an identity"));
        let a = bind("a", &a);
        let seed = a.local_addr().expect("it runs");
        let first = bind("b", &b);
        first.connect(seed).await.expect("the dial succeeds");
        let second = bind("b", &b);
        second.connect(seed).await.expect("the dial succeeds");
        log.has(&["WARN", "node=b", "could not connect", "if this node was started twice"]).await;
    });
}

#[test]
fn the_failure_of_a_unique_process_is_logged_with_its_reason() {
    logged(|log| async move {
        let limits = Limits { lease: Duration::from_millis(100), ..Limits::default() };
        let a = ClusterNode::builder("a", Runtime::new(), &shared())
            .limits(limits)
            .expect_nodes(1)
            .bind(anywhere());
        let a = a.expect("it starts");
        let body = |_, _| async { ExitReason::custom("the disk is full") };
        a.run_unique("svc/one", Quorum::default(), body).expect("it is a name");
        log.has(&["WARN", "node=a", "name=svc/one", "the disk is full"]).await;
    });
}

#[test]
fn a_bad_acl_file_is_logged_and_neither_replaces_an_acl_nor_starts_a_node() {
    logged(|log| async move {
        let (identity, file) = (shared(), tempfile::NamedTempFile::new().expect("a file"));
        let start = |name| {
            ClusterNode::builder(name, Runtime::new(), &identity).acl_file(file.path()).bind(anywhere())
        };
        std::fs::write(&file, "grant = [{ peer = '*', verb = 'attach:observe', target = '*' }]")
            .expect("written");
        let (a, b) = (start("a").expect("it starts"), bind("b", &identity));
        connect(&b, &a).await;
        for (text, error) in [("", "is empty"), ("grant = [", "line 1")] {
            std::fs::write(&file, text).expect("written");
            log.has(&["the ACL was not reloaded", error]).await;
            assert_eq!(b.remote_pids("a").await, Ok(vec![]));
            assert_eq!(b.spawn_remote("a", "x", Vec::new()).await, Err(SpawnRefusal::Denied.into()));
            assert!(start("c").is_err_and(|refused| refused.to_string().contains(error)));
        }
    });
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), regatta_portable),
    ignore = "only Linux counts the drops of a socket"
)]
fn a_capped_socket_buffer_is_mentioned_once_and_is_a_concern_only_while_it_overflows() {
    logged(|log| async move {
        // No system grants this much.
        let socket = UdpSocket::bind_with_buffers(anywhere(), usize::MAX).expect("it is bound");
        let granted = socket.receive_buffer().expect("it has one").granted_bytes();
        let builder = ClusterNode::builder("a", Runtime::new(), &shared()).fallback_driver(false);
        let node = builder.start(socket).expect("it starts");
        log.has(&["INFO", &format!("a receive buffer of {granted} bytes"), "net.core.rmem_max"]).await;
        let concerns =
            async || node.attach().ask("a", &GetHealth {}).await.expect("it answers").reply.concerns;
        tokio::time::pause();
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!((concerns().await, node.stats().socket_drops), (vec![], 0));

        // The loop does not run while this thread sends.
        let sender = std::net::UdpSocket::bind(anywhere()).expect("a socket");
        let datagram = vec![0; 60_000];
        while node.stats().socket_drops == 0 {
            sender.send_to(&datagram, node.local_addr().expect("it runs")).expect("loopback takes it");
        }
        log.has(&["WARN", "1 packet so far", "net.core.rmem_max"]).await;
        assert_eq!(concerns().await[0].kind, "socket");
        let status = node.attach().ask("a", &GetStatus {}).await.expect("it answers").reply;
        let counter = status.drops.iter().find(|counter| counter.dropped() == Some(Dropped::Packets));
        assert_eq!(counter.map(|counter| counter.value), Some(1));

        log.has(&["no longer so", "receive buffer"]).await;
        assert_eq!(concerns().await, []);
        assert_eq!(log.0.borrow().matches("receive buffer").count(), 3);
    });
}
