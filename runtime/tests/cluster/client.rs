//! Clients of a cluster, which are no members.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta::cluster::{ClientError, ConfirmName, Discovery, Found};
use regatta::{ClusterCa, ClusterClient, ClusterNode, Identity, Limits, Received, Runtime, SpawnRemote};

use super::world::{Probe, anywhere, bind, connect, park, run, shared};

#[test]
fn a_client_sees_the_whole_cluster_and_uses_it() {
    run(async {
        let identity = shared();
        let (a, b) = (bind("a", &identity), bind("b", &identity));
        connect(&a, &b).await;
        let (mut near, mut far) = (Probe::start(&a), Probe::start(&b));
        assert!(a.register_global("near", near.pid()) && b.register_global("far", far.pid()));
        b.runtime().join_group("g", far.pid()).expect("it is alive");
        b.register_spawnable("idle", |rt, _| rt.spawn(|_| park()).pid());

        // One seed that does not answer, and one node.
        let silent = std::net::UdpSocket::bind(anywhere()).expect("a socket");
        let seeds = [silent.local_addr().expect("bound"), a.local_addr().expect("it runs")];
        let client = ClusterClient::connect(seeds, &identity).await.expect("it connects");
        let names = [("far", "b"), ("near", "a")].map(|(name, at)| (name.to_owned(), at.to_owned()));
        assert_eq!(client.global_names(), names);
        assert_eq!(client.runtime().group_members("g"), [far.pid()]);
        let members = client.members();
        assert_eq!(members.iter().map(|member| member.id.name.as_str()).collect::<Vec<_>>(), ["a", "b"]);

        client.send_global("far", b"by global name").await.expect("accepted");
        assert_eq!(far.message().await, "by global name");
        client.send("a", "near", b"by node and name").await.expect("accepted");
        assert_eq!(near.message().await, "by node and name");
        let child = client.spawn_remote("b", "idle", Vec::new(), SpawnRemote::default()).await;
        let child = child.expect("it is started").pid;
        let listed = client.remote_processes("b").await.expect("it answers");
        assert!(listed.iter().any(|process| process.pid == child));

        // A process of the client is like any other.
        let (target, told) = (far.pid(), near.pid());
        client.runtime().spawn(move |mut ctx| async move {
            ctx.monitor(target);
            ctx.send(told, "it watches").await.expect("accepted");
            if let Received::Down { .. } = ctx.recv().await {
                ctx.send(told, "it saw the end").await.expect("accepted");
            }
        });
        assert_eq!(near.message().await, "it watches");
        far.process.kill();
        assert_eq!(near.message().await, "it saw the end");
    });
}

#[test]
fn a_client_is_no_member_and_no_voter() {
    run(async {
        let identity = shared();
        let limits = Limits { lease: Duration::from_millis(100), ..Limits::default() };
        let a = ClusterNode::builder("a", Runtime::new(), &identity).limits(limits).bind(anywhere());
        let a = a.expect("it starts");
        let mut events = a.node_events();
        let seed = a.local_addr().expect("it runs");
        let mut clients = Vec::new();
        for _ in 0..3 {
            clients.push(ClusterClient::connect([seed], &identity).await.expect("it connects"));
        }
        a.settled(|a| a.connections().len() == 3).await;
        assert_eq!((a.members(), a.peers()), (vec![], vec![]));
        assert_eq!(a.view().members, [a.id().clone()]);
        // Of four voters, one would be no majority.
        let probe = Probe::start(&a);
        let options = ConfirmName { quorum: regatta::cluster::Quorum::Of(1), deadline: None };
        let confirmed = a.register_global_confirmed("svc", probe.pid(), options).await;
        confirmed.expect("its own vote is enough");
        for client in clients {
            client.settled(|client| client.whereis_global("svc").is_some()).await;
            client.close().await;
        }
        a.settled(|a| a.connections().is_empty()).await;
        // The first event is about a member.
        let b = bind("b", &identity);
        connect(&b, &a).await;
        assert_eq!(events.next().await.map(|event| event.node), Ok(b.id().clone()));
    });
}

#[test]
fn a_client_may_use_the_identity_of_a_running_node() {
    run(async {
        let ca = ClusterCa::generate().expect("a CA");
        let [a_id, b_id] = ["a", "b"].map(|name| ca.issue(name).expect("a certificate"));
        let (a, b) = (bind("a", &a_id), bind("b", &b_id));
        connect(&a, &b).await;
        let seed = a.local_addr().expect("it runs");
        let one = ClusterClient::connect([seed], &b_id).await.expect("it connects");
        let other = ClusterClient::connect([seed], &a_id).await.expect("it connects");
        assert_eq!((one.members().len(), other.members().len()), (2, 2));
        assert_eq!((a.peers(), b.peers()), (vec!["b".to_owned()], vec!["a".to_owned()]));
        assert_eq!((a.stats().connections_down, b.stats().connections_down), (0, 0), "no node was replaced");
    });
}

#[test]
fn a_client_that_finds_no_node_gives_the_reason_for_each_address() {
    run(async {
        let (a, stranger) = (bind("a", &shared()), shared());
        let seed = a.local_addr().expect("it runs");
        let failed = ClusterClient::connect([seed], &stranger).await.expect_err("another identity");
        assert!(matches!(&failed, ClientError::NoConnection(errors) if errors[0].0 == seed), "{failed}");
        let failed = ClusterClient::connect([], &stranger).await.expect_err("no address");
        assert!(matches!(failed, ClientError::NoAddress), "{failed}");
    });
}

/// Shuts a node down in order, and waits until the client has noticed. Returns the address that it had.
async fn leave(node: ClusterNode, client: &ClusterClient) -> SocketAddr {
    let addr = node.local_addr().expect("it runs");
    node.shutdown();
    node.ended().await;
    client.settled(|client| client.member_at(addr).is_none()).await;
    addr
}

/// Starts a node that knows no other, and waits until the client can send to it.
async fn is_found_at(
    name: &str,
    addr: SocketAddr,
    identity: &Identity,
    client: &ClusterClient,
) -> ClusterNode {
    let node = ClusterNode::bind(name, Runtime::new(), addr, identity).expect("it starts");
    reaches(client, &node).await;
    node
}

async fn reaches(client: &ClusterClient, node: &ClusterNode) {
    let mut front = Probe::start(node);
    let pid = front.pid();
    assert!(node.register_global("front", pid));
    client.settled(|client| client.whereis_global_pid("front") == Some(pid)).await;
    client.send_global("front", b"again").await.expect("accepted");
    assert_eq!(front.message().await, "again");
}

#[test]
fn a_client_finds_its_only_node_again_after_each_orderly_restart() {
    run(async {
        let identity = shared();
        let mut a = bind("a", &identity);
        let client = ClusterClient::connect(a.local_addr(), &identity).await.expect("it connects");
        for _ in 0..3 {
            let addr = leave(a, &client).await;
            a = is_found_at("a", addr, &identity, &client).await;
        }
    });
}

#[test]
fn a_client_whose_seed_is_gone_for_good_finds_another_member_that_returns() {
    run(async {
        let identity = shared();
        let [a, b] = ["a", "b"].map(|name| bind(name, &identity));
        connect(&a, &b).await;
        let client = ClusterClient::connect(a.local_addr(), &identity).await.expect("it connects");
        let addr = b.local_addr().expect("it runs");
        client.settled(|client| client.member_at(addr).is_some()).await;
        leave(a, &client).await;
        leave(b, &client).await;
        is_found_at("b", addr, &identity, &client).await;
    });
}

/// A name whose address changes.
#[derive(Clone)]
struct Moving(Arc<Mutex<SocketAddr>>);

impl Discovery for Moving {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async { Ok(vec![*self.0.lock()]) })
    }
}

#[test]
fn a_client_asks_its_discovery_again_and_drops_it_when_it_ends() {
    run(async {
        let identity = shared();
        let [a, b] = ["a", "b"].map(|name| bind(name, &identity));
        let name = Moving(Arc::new(Mutex::new(a.local_addr().expect("it runs"))));
        let client = ClusterClient::discover(name.clone(), &identity).await.expect("it connects");
        *name.0.lock() = b.local_addr().expect("it runs");
        leave(a, &client).await;
        reaches(&client, &b).await;

        drop(client);
        while Arc::strong_count(&name.0) > 1 {
            tokio::task::yield_now().await;
        }
    });
}
