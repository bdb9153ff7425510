//! Two complete nodes and an attacker, on one thread in virtual time.
//!
//! The victim `a` holds the confirmed name `leader`, and `b` is its honest peer. The attacker `x` is a bare engine.
//! Memory is measured for all three together, which is an upper bound for the victim.

use std::net::SocketAddr;
use std::time::Duration;

use regatta::cluster::ConfirmName;
use regatta::{ClusterNode, Limits, Pid, Runtime};
use regatta_proto::engine::RawConnection;
use regatta_proto::testing::Mesh;

use super::allocator;
use crate::protocol::socket::Network;
use crate::protocol::world::{SOON, ca, ends, engine, issue, mesh};

/// The attacker's incarnation.
pub(super) const ATTACKER: u64 = 7;
/// How often the attacker's datagrams are exchanged.
pub(super) const STEP: Duration = Duration::from_millis(10);

pub(super) struct Cluster {
    pub(super) a: ClusterNode,
    pub(super) b: ClusterNode,
    /// A process of `a` that never reads its mailbox.
    pub(super) leader: Pid,
    pub(super) network: Network,
    /// The attacker is its only node.
    pub(super) mesh: Mesh,
}

impl Cluster {
    pub(super) async fn new() -> Self {
        Self::with(Limits::default()).await
    }

    pub(super) async fn with(limits: Limits) -> Self {
        let (ca, network, mut mesh) = (ca(), Network::default(), mesh(1));
        let [a, b] = [("a", 1), ("b", 2)].map(|(name, host)| {
            let builder = ClusterNode::builder(name, Runtime::new(), &issue(&ca, name))
                .limits(limits.clone())
                .expect_nodes(1);
            builder
                .spin(Duration::ZERO)
                .fallback_driver(false)
                .start(network.socket(addr(host)))
                .expect("it starts")
        });
        b.connect(addr(1)).await.expect("they connect");
        let leader = idle_process(&a);
        a.register_global_confirmed("leader", leader, ConfirmName::default()).await.expect("both vote");

        mesh.outbound = Some(Vec::new());
        mesh.add(engine("x", ATTACKER, &issue(&ca, "x"), Limits::default()));
        mesh.act(0, |now, engine, host| engine.connect(now, addr(1), 1, host));
        let mut cluster = Self { a, b, leader, network, mesh };
        cluster.run_for(Duration::from_secs(1)).await;
        assert_eq!(cluster.mesh.nodes[0].connections().len(), 2);
        allocator::reset();
        cluster
    }

    pub(super) async fn run_for(&mut self, time: Duration) {
        for _ in 0..time.as_millis() / STEP.as_millis() {
            for (from, to, data) in self.mesh.outbound.iter_mut().flat_map(std::mem::take) {
                self.network.send(from, to, data);
            }
            tokio::time::sleep(STEP).await;
            self.mesh.run_for(STEP);
            for datagram in self.network.take(self.mesh.nodes[0].addr) {
                self.mesh.act(0, |now, engine, host| {
                    engine.handle_datagram(now, datagram.from, None, None, datagram.data, host);
                });
            }
        }
    }

    /// Acts on the attacker's connection to a node.
    pub(super) fn attack<T>(&mut self, node: &str, act: impl FnOnce(&mut RawConnection<'_>) -> T) -> T {
        self.mesh.act(0, |_, engine, _| act(&mut engine.raw(node).expect("the attacker is connected")))
    }

    /// Attacks `a` in rounds, until a connection is closed. Each round waits for QUIC to take the last one's frames.
    pub(super) async fn flood(&mut self, rounds: u32, mut round: impl FnMut(u32, &mut RawConnection<'_>)) {
        for number in 0..rounds {
            self.attack("a", |raw| round(number, raw));
            self.run_for(STEP).await;
            while self.mesh.nodes[0].engine.connections().any(|connection| connection.queued_bytes > 0) {
                self.run_for(STEP).await;
            }
            if self.mesh.nodes[0].downs() > 0 {
                return;
            }
        }
    }

    /// After more than a lease: the attacker was disconnected with a reason that contains `closed`, or not at all.
    /// Memory stayed within its bound, the honest nodes connected, and the name with its holder.
    pub(super) async fn assert_unharmed(&mut self, closed: Option<&str>) {
        self.run_for(SOON).await;
        assert!(allocator::peak_mib() <= 64, "memory grew by {} MiB", allocator::peak_mib());
        let reason = ends(&self.mesh.nodes[0]).first().map(ToString::to_string);
        match (reason, closed) {
            (Some(reason), Some(closed)) => assert!(reason.contains(closed), "{reason}"),
            (reason, closed) => assert_eq!(reason.as_deref(), closed),
        }
        for (node, peer) in [(&self.a, "b"), (&self.b, "a")] {
            assert_eq!(node.down_evidence(peer), None);
            assert_eq!(node.whereis_global_pid("leader"), Some(self.leader), "as {} sees it", node.name());
        }
    }
}

pub(super) fn addr(host: u8) -> SocketAddr {
    SocketAddr::from(([10, 1, 0, host], 4_000))
}

pub(super) fn idle_process(node: &ClusterNode) -> Pid {
    node.runtime()
        .spawn(|ctx| async move {
            std::future::pending::<()>().await;
            drop(ctx);
        })
        .pid()
}
