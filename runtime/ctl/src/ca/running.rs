//! Asks the running nodes which identity they use.

use std::collections::BTreeMap;
use std::net::{SocketAddr, ToSocketAddrs};

use regatta::attach::AttachError;
use regatta::cluster::IdentitySummary;
use regatta::{ClusterClient, Identity, NodeName};

use super::error::Error;

/// The identities of all members that answer.
pub(super) type Running = BTreeMap<NodeName, IdentitySummary>;

/// Connects as `operator` through any of `addrs`.
pub(super) fn ask(addrs: &[String], operator: &Identity) -> Result<Running, Error> {
    let seeds = look_up(addrs)?;
    let tokio = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Tokio)?;
    tokio.block_on(async {
        let client = ClusterClient::connect(seeds, operator).await?;
        let mut queries = tokio::task::JoinSet::new();
        for member in client.members() {
            let (client, name) = (client.clone(), member.id.name);
            queries.spawn(async move { (client.remote_identity(name.as_str()).await, name) });
        }
        let replies = queries.join_all().await;
        client.close().await;
        // One denial is no error: an intruder must not be able to stop a rotation.
        if let Some((_, node)) = replies.iter().find(|(reply, _)| *reply == Err(AttachError::Denied))
            && replies.iter().all(|(reply, _)| reply.is_err())
        {
            return Err(Error::Denied { node: node.clone(), peer: operator.certificate().principal() });
        }
        Ok(replies.into_iter().filter_map(|(reply, name)| Some((name, reply.ok()?))).collect())
    })
}

/// The socket addresses of each `HOST:PORT`.
pub(super) fn look_up(addrs: &[String]) -> Result<Vec<SocketAddr>, Error> {
    let mut seeds = Vec::new();
    for addr in addrs {
        seeds.extend(addr.to_socket_addrs().map_err(|source| Error::Address { addr: addr.clone(), source })?);
    }
    Ok(seeds)
}

/// Why a node is not known to use the files that the CA has for it.
pub(super) fn difference(running: Option<&IdentitySummary>, files: &IdentitySummary) -> Option<&'static str> {
    match running {
        None => Some("does not answer"),
        Some(running) if running.certificate.not_before > files.certificate.not_before => {
            Some("has a newer certificate than its folder")
        }
        Some(running) if running.certificate != files.certificate => {
            Some("has not loaded its latest certificate")
        }
        Some(running) if running != files => Some("has not loaded the latest roots.pem and crl.pem"),
        Some(_) => None,
    }
}
