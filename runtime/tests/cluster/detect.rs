//! Failure detection over UDP.

use std::net::UdpSocket;

use regatta::cluster::{DisconnectReason, DownCause, NodeChange, NodeEvents};
use regatta::{ClusterCa, ClusterNode, NodeId, Received, Runtime};

use super::world::{Apart, Probe, bind, connect, run};

/// The next change of a node, except suspicions: a busy machine may raise and clear them at any time.
async fn change_of(events: &mut NodeEvents, node: &str) -> NodeChange {
    loop {
        let event = events.next().await.expect("the node runs");
        let is_suspicion = matches!(event.change, NodeChange::Suspect | NodeChange::Trusted);
        if event.node.name.as_str() == node && !is_suspicion {
            return event.change;
        }
    }
}

/// Waits until each of these nodes sees exactly these members, and no cut between them.
async fn agree<const N: usize>(nodes: [&ClusterNode; N]) {
    let all: Vec<NodeId> = nodes.iter().map(|node| node.id().clone()).collect();
    for node in nodes {
        node.settled(|node| node.view().members == all && node.view().cuts.is_empty()).await;
    }
}

#[test]
fn a_killed_node_is_detected_as_down_and_detected_again_after_its_restart() {
    run(async {
        let ca = ClusterCa::generate().expect("a CA");
        let [a_id, b_id, c_id] = ["a", "b", "c"].map(|name| ca.issue(name).expect("a certificate"));
        let (a, b) = (bind("a", &a_id), bind("b", &b_id));
        let c = Apart::bind("c", &c_id);
        connect(&b, &a).await;
        connect(&c.node, &a).await;
        b.settled(|b| b.peers() == ["a", "c"]).await;
        let (addr, process) = (c.node.local_addr().expect("it runs"), Probe::start(&c.node));
        assert!(c.node.register_global("svc", process.pid()));
        a.settled(|a| a.whereis_global("svc").is_some()).await;
        let mut watcher = Probe::start(&a);
        let watched = process.pid();
        watcher.act(move |ctx| ctx.monitor(watched)).await;
        let mut events = a.node_events();
        // Its loop stops without closing any connection.
        let _dead = c.kill().await;
        // Otherwise another test could get the port in the seconds until the restart.
        let reserved = UdpSocket::bind(addr).expect("the port is free");
        let NodeChange::Down { evidence } = change_of(&mut events, "c").await else { panic!("not down") };
        assert_eq!(evidence.cause, DownCause::Disconnected(DisconnectReason::Silence));
        assert_eq!(a.down_evidence("c"), Some(*evidence));
        assert!(matches!(watcher.next().await, Received::Down { .. }));
        assert_eq!(a.whereis_global("svc"), None);
        agree([&a, &b]).await;
        drop(reserved);
        let again = ClusterNode::bind("c", Runtime::new(), addr, &c_id).expect("it starts");
        assert_eq!(change_of(&mut events, "c").await, NodeChange::Up);
        agree([&a, &b, &again]).await;
    });
}
