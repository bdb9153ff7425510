//! Finds a node, and connects to its cluster.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};

use regatta::attach::LocalNode;
use regatta::cluster::{ClientError, ConnectError, Discovery, Found};
use regatta::{ClusterClient, Identity, Issuer};
use regatta_text::diagnostic::suggestion;

use super::command::Console;
use crate::arguments::path;
use crate::own_cluster::OwnCluster;
use crate::program;

/// The node to attach to.
#[derive(Debug, Clone, clap::Args)]
#[command(about = None, long_about = None)]
pub struct Destination {
    /// HOST:PORT of any node, or the name of one of your nodes on this machine.
    #[arg(value_name = "ADDR|NAME")]
    pub address: Option<String>,
    /// The folder of an operator's identity [default: one from REGATTA_SECRET, or the development identity].
    #[arg(long, value_name = "FOLDER", global = true, value_parser = path())]
    pub identity: Option<PathBuf>,
}

impl Destination {
    /// Connects to the node and the rest of its cluster. Without an address, that is the node of this container, whose
    /// variables give a secret and a port, or else the user's first node on this machine.
    ///
    /// # Errors
    /// A message for the user.
    pub async fn connect(&self) -> Result<(ClusterClient, Console), String> {
        let first = || Some(LocalNode::all().ok()?.first()?.name.to_string());
        let own = OwnCluster::of_variables().filter(|_| self.identity.is_none()).transpose()?;
        let address = self.address.clone().or_else(|| Some(own.as_ref()?.node?.to_string())).or_else(first);
        let named = Self { address, ..self.clone() };

        let (addrs, listed) = named.find()?;
        let folder = self.identity.clone().or(listed);
        let identity = match (&folder, &own) {
            (Some(folder), _) => Identity::watch_with(folder, issuer_of(folder)?),
            (None, Some(own)) => own.operator(),
            (None, None) => Identity::development(),
        };
        let identity = identity.map_err(|error| error.to_string())?;

        let client = ClusterClient::discover(Lookup(named), &identity).await;
        let client = client.map_err(|error| with_remedy(&error, folder.is_some() || own.is_some()))?;
        let (attach, at_address) = (client.attach(), addrs.iter().find_map(|addr| client.member_at(*addr)));
        let node = at_address
            .or_else(|| Some(attach.nodes().first()?.name.to_string()))
            .ok_or("the node has just left")?;
        Ok((client, Console::new(attach, &node)))
    }

    /// The addresses of the node, and the identity that is listed with it.
    fn find(&self) -> Result<(Vec<SocketAddr>, Option<PathBuf>), String> {
        if let Some(address) = self.address.as_ref().filter(|address| address.contains(':')) {
            let addrs: Vec<_> =
                address.to_socket_addrs().map_err(|error| format!("`{address}`: {error}"))?.collect();
            let listed =
                LocalNode::all().unwrap_or_default().into_iter().find(|node| addrs.contains(&node.addr));
            return Ok((addrs, listed.and_then(|node| node.identity)));
        }
        let all = LocalNode::all().map_err(|error| error.to_string())?;
        let first = all.first().ok_or_else(no_nodes)?;
        let name = self.address.as_deref().unwrap_or(first.name.as_str());
        match &all.iter().filter(|node| node.name.as_str() == name).collect::<Vec<_>>()[..] {
            [node] => Ok((vec![node.addr], node.identity.clone())),
            [] => {
                let known = suggestion(name, all.iter().map(|node| node.name.as_str()), "nodes");
                Err(format!("you run no node `{name}` on this machine; {known}"))
            }
            several => {
                let addrs: Vec<String> = several.iter().map(|node| node.addr.to_string()).collect();
                Err(format!(
                    "several nodes are called `{name}`; give one of their addresses: {}",
                    addrs.join(", ")
                ))
            }
        }
    }
}

fn with_remedy(error: &ClientError, has_identity: bool) -> String {
    let is_silent = |(_, cause): &(_, _)| matches!(cause, ConnectError::Timeout(_));
    match error {
        ClientError::NoConnection(causes) if causes.iter().all(is_silent) => {
            format!("{error}, over UDP or TCP; through a forwarded port, the node needs the setting `tcp`")
        }
        _ if has_identity => error.to_string(),
        _ => format!(
            "{error}; unless the node uses the development identity, give --identity or set REGATTA_SECRET"
        ),
    }
}

/// Finds the node again for each search: after a restart, its name may stand for another address.
struct Lookup(Destination);

impl Discovery for Lookup {
    fn addresses(&self) -> Found<'_> {
        let destination = self.0.clone();
        Box::pin(async move {
            let found = tokio::task::spawn_blocking(move || destination.find()).await?;
            found.map(|(addrs, _)| addrs).map_err(io::Error::other)
        })
    }
}

/// The issuer of the identity in a folder, for a tool: the one that `REGATTA_ISSUER` names, or else the one that the
/// file names suggest.
///
/// # Errors
/// A message for the user, if the variable names no issuer.
pub fn issuer_of(folder: &Path) -> Result<Issuer, String> {
    match std::env::var_os(ISSUER_VARIABLE).filter(|name| !name.is_empty()) {
        Some(name) => name.to_string_lossy().parse().map_err(|error| format!("{ISSUER_VARIABLE}: {error}")),
        None => Ok(Issuer::of_folder(folder)),
    }
}

pub(crate) fn no_nodes() -> &'static str {
    // `regatta-ctl` has no verb `node`.
    if program::is_ctl() {
        "you run no nodes on this machine; give HOST:PORT"
    } else {
        "you run no nodes on this machine; start one with `regatta node FILE`, or give HOST:PORT"
    }
}

const ISSUER_VARIABLE: &str = "REGATTA_ISSUER";
