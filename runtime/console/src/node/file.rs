//! Reads the file of a node, and starts the node.

use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use regatta::attach::{Listing, LocalNode};
use regatta::cluster::AuditLog;
use regatta::server::ServerOptions;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{ClusterNode, Identity, Name, NodeName, Runtime};
use regatta_scenario::name_text;
use serde::Deserialize;

use super::built_in::{Behaviour, BuiltIn, ProcessSpec};
use super::seeds::Seeds;
use crate::inquiry::word;

/// More restarts per second than a person causes.
const RESTARTS_MAX: u32 = 100;

/// `docs/ATTACH.md` describes the keys.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NodeFile {
    name: NodeName,
    address: Option<SocketAddr>,
    advertise: Option<SocketAddr>,
    seeds: Option<Seeds>,
    identity: Option<PathBuf>,
    acl: Option<PathBuf>,
    audit: Option<PathBuf>,
    #[serde(default)]
    process: Vec<ProcessSpec>,
}

impl NodeFile {
    /// Comments may have any encoding. Paths are relative to the file.
    pub(crate) fn read(path: &Path) -> Result<Self, String> {
        let bytes =
            std::fs::read(path).map_err(|error| format!("cannot read `{}`: {error}", name_text(path)))?;
        let mut file: Self = toml::from_str(&String::from_utf8_lossy(&bytes))
            .map_err(|error| format!("{}: {error}", name_text(path)))?;
        if let Some(process) =
            file.process.iter().find(|process| process.behaviour.needs_target() && process.to.is_none())
        {
            return Err(format!(
                "{}: a {} needs `to`, a global name",
                name_text(path),
                word(process.behaviour)
            ));
        }
        for relative in [&mut file.identity, &mut file.acl, &mut file.audit].into_iter().flatten() {
            *relative = path.parent().unwrap_or(path).join(&relative);
        }
        Ok(file)
    }

    pub(crate) async fn start(self) -> Result<(ClusterNode, Option<Listing>), Box<dyn Error>> {
        let identity = self.identity.as_ref().map_or_else(Identity::development, Identity::watch)?;
        let runtime = Runtime::builder().on_abnormal_exit(|exit| {
            tracing::warn!("process #{} has ended: {}", exit.pid.serial(), exit.reason);
        });
        let mut builder = ClusterNode::builder(self.name.as_str(), runtime.build(), &identity);
        if let Some(addr) = self.advertise {
            builder = builder.advertise(addr);
        }
        if let Some(seeds) = self.seeds {
            builder = builder.discovery(seeds);
        }
        if let Some(path) = self.acl {
            builder = builder.acl_file(path);
        }
        if let Some(path) = self.audit {
            builder = builder.audit(AuditLog::open(path)?);
        }
        let node = builder.bind(self.address.unwrap_or((Ipv4Addr::LOCALHOST, 0).into()))?;
        register_factories(&node);
        supervise(&node, self.process).await?;
        let listed = LocalNode { name: self.name, addr: node.local_addr()?, identity: self.identity }.list();
        Ok((
            node,
            listed
                .inspect_err(|error| tracing::warn!(%error, "`regatta attach` will need this node's address"))
                .ok(),
        ))
    }
}

fn register_factories(node: &ClusterNode) {
    for behaviour in Behaviour::ALL {
        let handle = node.clone();
        node.register_spawnable(word(behaviour), move |runtime, to| {
            let spec = ProcessSpec {
                behaviour,
                global: None,
                group: None,
                to: Name::new(String::from_utf8_lossy(&to)).ok(),
            };
            runtime.spawn_server::<BuiltIn>(labelled(word(behaviour)), (handle.clone(), spec)).pid()
        });
    }
}

async fn supervise(node: &ClusterNode, processes: Vec<ProcessSpec>) -> Result<(), Box<dyn Error>> {
    let mut supervisor =
        SupervisorSpec::new(Strategy::OneForOne).intensity(RESTARTS_MAX, Duration::from_secs(1));
    for (number, spec) in (1..).zip(processes) {
        let (label, node) = (word(spec.behaviour), node.clone());
        let id = spec.global.as_ref().map_or_else(|| format!("{label}-{number}"), Name::to_string);
        supervisor = supervisor
            .child(ChildSpec::server::<BuiltIn>(id, labelled(label), move || (node.clone(), spec.clone())));
    }
    node.runtime().start_with::<Supervisor>(labelled("supervisor".to_owned()), supervisor).await?;
    Ok(())
}

fn labelled(label: String) -> ServerOptions {
    ServerOptions { label: Some(label), ..ServerOptions::default() }
}
