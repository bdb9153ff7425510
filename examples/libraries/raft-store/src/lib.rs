//! A replicated key-value store on openraft. Its nodes speak HTTP with each other and with their clients.
//!
//! Of Regatta it uses only the data folder, so that a simulated crash can lose what was not synced.

mod api;
mod log;
mod machine;
mod peers;

use std::collections::BTreeMap;
use std::io::Cursor;
use std::net::SocketAddr;

use openraft::error::{InitializeError, RaftError};
use openraft::{BasicNode, Config, ServerState, SnapshotPolicy};
use regatta::disk::DataFolder;
use serde::{Deserialize, Serialize};
use tokio::net::TcpListener;

use crate::log::Log;
use crate::machine::Machine;
use crate::peers::Peers;

openraft::declare_raft_types!(Types: D = Put, R = ());

type Raft = openraft::Raft<Types>;
type NodeId = u64;

/// The one command in the log.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Put {
    key: String,
    value: u64,
}

/// What a node is started with.
pub struct Settings {
    pub id: NodeId,
    /// All nodes, this one too.
    pub nodes: BTreeMap<NodeId, SocketAddr>,
    pub folder: DataFolder,
    /// After so many entries, a node writes a snapshot.
    pub snapshot_every: u64,
    /// So many entries stay in the log although a snapshot has them.
    pub entries_kept: u64,
    /// So many entries travel in one request at most.
    pub batch: u64,
}

/// Runs a node until it fails. `on_leader` is told whether the node leads, whenever that may have changed.
pub async fn run(settings: Settings, on_leader: impl Fn(bool)) -> anyhow::Result<()> {
    let config = Config {
        snapshot_policy: SnapshotPolicy::LogsSinceLast(settings.snapshot_every),
        max_in_snapshot_log_to_keep: settings.entries_kept,
        max_payload_entries: settings.batch,
        // openraft also takes this as the timeout of a request, which must cover a slow sync.
        heartbeat_interval: 250,
        election_timeout_min: 600,
        election_timeout_max: 1200,
        install_snapshot_timeout: 2000,
        ..Config::default()
    };
    let log = Log::open(&settings.folder).await?;
    let machine = Machine::open(settings.folder).await?;
    let config = config.validate()?.into();
    let raft = Raft::new(settings.id, config, Peers::new()?, log, machine.clone()).await?;

    let listener = TcpListener::bind(settings.nodes[&settings.id]).await?;
    let members = settings.nodes.iter();
    let members = members.map(|(id, address)| (*id, BasicNode::new(address)));
    match raft.initialize(BTreeMap::from_iter(members)).await {
        // Only the first start of a node has an empty log.
        Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
        Err(error) => return Err(error.into()),
    }

    tokio::select! {
        served = axum::serve(listener, api::routes(raft.clone(), machine)) => Ok(served?),
        failed = watch(&raft, on_leader) => failed,
    }
}

/// Returns when Raft has stopped, as it does after an error of the disk.
async fn watch(raft: &Raft, on_leader: impl Fn(bool)) -> anyhow::Result<()> {
    let mut metrics = raft.metrics();
    loop {
        metrics.borrow_and_update().running_state.clone()?;
        on_leader(metrics.borrow().state == ServerState::Leader);
        metrics.changed().await?;
    }
}
