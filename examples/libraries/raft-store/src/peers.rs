//! Raft's requests to the other nodes, as JSON over HTTP.

use std::error::Error;

use openraft::error::{InstallSnapshotError, RPCError, RaftError, RemoteError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use openraft::{BasicNode, RaftNetwork, RaftNetworkFactory};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{NodeId, Types};

type Reply<T, E = openraft::error::Infallible> = Result<T, RPCError<NodeId, BasicNode, RaftError<NodeId, E>>>;

pub(crate) struct Peers(reqwest::Client);

pub(crate) struct Peer {
    client: reqwest::Client,
    id: NodeId,
    address: String,
}

impl Peers {
    pub(crate) fn new() -> reqwest::Result<Self> {
        reqwest::Client::builder().no_proxy().build().map(Self)
    }
}

impl RaftNetworkFactory<Types> for Peers {
    type Network = Peer;

    async fn new_client(&mut self, id: NodeId, node: &BasicNode) -> Peer {
        Peer { client: self.0.clone(), id, address: node.addr.clone() }
    }
}

impl Peer {
    /// openraft gives each request a timeout, and pauses after an unreachable node.
    async fn post<T, E>(&self, route: &str, request: &impl Serialize) -> Reply<T, E>
    where
        T: DeserializeOwned,
        E: Error + DeserializeOwned,
    {
        let url = format!("http://{}/raft/{route}", self.address);
        let sent = self.client.post(url).json(request).send();
        let reply = async { sent.await?.json::<Result<T, RaftError<NodeId, E>>>().await };
        let reply = reply.await.map_err(|error| Unreachable::new(&error))?;
        Ok(reply.map_err(|error| RemoteError::new(self.id, error))?)
    }
}

impl RaftNetwork<Types> for Peer {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Reply<AppendEntriesResponse<NodeId>> {
        self.post("append", &request).await
    }

    async fn vote(&mut self, request: VoteRequest<NodeId>, _: RPCOption) -> Reply<VoteResponse<NodeId>> {
        self.post("vote", &request).await
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<Types>,
        _: RPCOption,
    ) -> Reply<InstallSnapshotResponse<NodeId>, InstallSnapshotError> {
        self.post("snapshot", &request).await
    }
}
