//! Each node gossips its keys with chitchat, while a writer changes them. In the end, all nodes know the same.

#[cfg(feature = "chitchat-0-10")]
extern crate chitchat_0_10 as chitchat;

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use chitchat::transport::UdpTransport;
use chitchat::{Chitchat, ChitchatConfig, ChitchatId, FailureDetectorConfig};
use regatta_harness::behaviour::{Behaviours, Client, Failure, Random, Setup};

const PORT: u16 = 7280;

/// chitchat has no port for clients, so the writer and the audit reach each node's state directly.
type Nodes = Mutex<BTreeMap<String, Arc<tokio::sync::Mutex<Chitchat>>>>;
/// The keys of each start of a node that counts as live.
type View = BTreeMap<String, BTreeMap<String, String>>;

fn main() -> ExitCode {
    let mut behaviours = Behaviours::default();
    behaviours.add_service("gossip", gossip);
    behaviours.add_workload("writer", write);
    behaviours.add_audit("views-agree", views_agree);

    let scenarios = concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios");
    regatta_harness::suite(scenarios, behaviours)
}

async fn gossip(setup: Setup) -> anyhow::Result<()> {
    let address = setup.host().port(PORT);
    let time = |key, default| Duration::from_millis(setup.number(key, default));
    let seeds = setup.hosts("n").into_iter();
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(setup.node.clone(), setup.starts_before(), address),
        cluster_id: "test".to_owned(),
        gossip_interval: Duration::from_millis(250),
        listen_addr: address,
        seed_nodes: seeds.map(|host| host.port(PORT).to_string()).collect(),
        failure_detector_config: FailureDetectorConfig {
            // With the default of 5 s, a node that has crashed early counts as live for half a minute.
            initial_interval: Duration::from_millis(500),
            dead_node_grace_period: time("dead_nodes_ms", 60_000),
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: time("tombstones_ms", 10_000),
        catchup_callback: None,
        extra_liveness_predicate: None,
        #[cfg(not(feature = "chitchat-0-10"))]
        protocol_version: chitchat::ProtocolVersion::V0,
    };

    let handle = chitchat::spawn_chitchat(config, Vec::new(), &UdpTransport).await?;
    let nodes = setup.shared::<Nodes>();
    let state = handle.chitchat();
    nodes.lock().unwrap().insert(setup.node.clone(), state);
    std::future::pending().await
}

async fn write(client: Client, mut random: Random) -> Result<(), Failure> {
    let nodes = client.setup.shared::<Nodes>();
    let node = nodes.lock().unwrap().get(&client.setup.node).cloned();
    let node = node.ok_or(Failure::NoEffect("the node starts".to_owned()))?;

    let key = format!("key-{}", random.below(5));
    let mut node = node.lock().await;
    if random.happens(0.5) {
        node.self_node_state().set(key, random.below(1_000));
    } else {
        node.self_node_state().delete(&key);
    }
    Ok(())
}

async fn views_agree(setup: Setup) -> Result<(), String> {
    let nodes = setup.shared::<Nodes>().lock().unwrap().clone();
    let mut views = Vec::new();
    for node in nodes.values() {
        views.push(view(&*node.lock().await));
    }

    let is_whole = |view: &View| *view == views[0] && view.len() == nodes.len();
    if views.iter().all(is_whole) {
        Ok(())
    } else {
        Err(views.iter().map(|view| format!("{view:?}\n")).collect())
    }
}

fn view(node: &Chitchat) -> View {
    let mut view = View::new();
    for id in node.live_nodes() {
        let pairs = node.node_state(id).into_iter().flat_map(|it| it.key_values());
        let keys = pairs.map(|(key, value)| (key.to_owned(), value.to_owned()));
        view.insert(format!("{}/{}", id.node_id, id.generation_id), keys.collect());
    }
    view
}
