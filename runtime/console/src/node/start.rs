//! Starts the node that a file describes.

use std::collections::BTreeSet;
use std::error::Error;
use std::time::Duration;

use regatta::server::ServerOptions;
use regatta::supervisor::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use regatta::{ClusterNode, Name, ProcessHandle, Runtime};

use super::built_in::{Behaviour, BuiltIn, ProcessSpec};
use super::file::NodeFile;
use crate::inquiry::word;

/// More restarts per second than a person causes.
const RESTARTS_MAX: u32 = 100;

impl NodeFile {
    /// Returns the node and the supervisor of its processes.
    pub(crate) async fn start(&self) -> Result<(ClusterNode, ProcessHandle), Box<dyn Error>> {
        let runtime = Runtime::builder().on_abnormal_exit(|exit| {
            tracing::warn!("process #{} has ended: {}", exit.pid.serial(), exit.reason);
        });
        let node = self.settings.start(runtime.build()).await?;

        register_factories(&node);
        let supervisor = supervise(&node, self.processes.clone()).await?;
        Ok((node, supervisor))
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

async fn supervise(node: &ClusterNode, processes: Vec<ProcessSpec>) -> Result<ProcessHandle, Box<dyn Error>> {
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

    let started =
        node.runtime().start_with::<Supervisor>(labelled("supervisor".to_owned()), supervisor).await?;
    let process = started.pid().and_then(|pid| node.runtime().process_handle(pid));
    Ok(process.ok_or("the supervisor of the processes has ended")?)
}

fn labelled(label: String) -> ServerOptions {
    ServerOptions { label: Some(label), ..ServerOptions::default() }
}
