//! Starts the node that a file describes.

use std::collections::BTreeSet;
use std::error::Error;
use std::net::Ipv4Addr;
use std::time::Duration;

use regatta::attach::{Listing, LocalNode};
use regatta::cluster::AuditLog;
use regatta::server::ServerOptions;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{ClusterNode, Identity, Name, Runtime};

use super::built_in::{Behaviour, BuiltIn, ProcessSpec};
use super::file::NodeFile;
use crate::inquiry::word;

/// More restarts per second than a person causes.
const RESTARTS_MAX: u32 = 100;

impl NodeFile {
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
    let globals: BTreeSet<String> =
        processes.iter().flat_map(|spec| &spec.global).map(Name::to_string).collect();

    for (number, spec) in (1..).zip(processes) {
        let (label, node) = (word(spec.behaviour), node.clone());
        let mut id = spec.global.as_ref().map_or_else(|| format!("{label}-{number}"), Name::to_string);
        // Another process may have the global name `echo-2`.
        while spec.global.is_none() && globals.contains(&id) {
            id.push('+');
        }

        supervisor = supervisor
            .child(ChildSpec::server::<BuiltIn>(id, labelled(label), move || (node.clone(), spec.clone())));
    }
    node.runtime().start_with::<Supervisor>(labelled("supervisor".to_owned()), supervisor).await?;
    Ok(())
}

fn labelled(label: String) -> ServerOptions {
    ServerOptions { label: Some(label), ..ServerOptions::default() }
}
