//! The backend `process`: starts the processes, and knows all of them.

use std::collections::BTreeMap;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use regatta::Identity;
use regatta_os::platform;
use regatta_scenario::model::Build;
use regatta_scenario::name_text;

use super::child::{ChildProcess, Nodes};
use super::launcher::Launcher;
use super::monotonic::monotonic_ns;
use super::protocol::{NodeSpec, STARTED, ToNode};
use crate::fault::emulator::Counts;
use crate::fault::network::{Key, Network};
use crate::world::backend::{Backend, Boxed, Capture, NodeControl, NodeHandle, NodeLaunch, RunUsage};
use crate::world::context::RunContext;
use crate::world::error::StartError;

/// How long a process may take to start its node.
const START_WITHIN: Duration = Duration::from_secs(20);

/// The programs that become a node when the environment asks for it.
#[derive(Debug, Clone)]
pub struct Programs {
    current: PathBuf,
    previous: Option<PathBuf>,
}

impl Programs {
    /// Without `current`, that is this program. Without `previous`, there is one program for both builds.
    pub fn new(current: Option<&Path>, previous: Option<&Path>) -> Self {
        Self {
            current: current.map_or_else(platform::this_program, PathBuf::from),
            previous: previous.map(PathBuf::from),
        }
    }

    /// The program of a build.
    pub fn of(&self, build: Build) -> &Path {
        self.previous.as_ref().filter(|_| build == Build::Previous).unwrap_or(&self.current)
    }

    /// The current one comes first.
    pub fn all(&self) -> Vec<PathBuf> {
        [&self.current].into_iter().chain(&self.previous).cloned().collect()
    }
}

/// Starts an OS process for each node.
#[derive(Clone)]
pub struct ProcessBackend {
    context: Arc<RunContext>,
    programs: Programs,
    launcher: Arc<dyn Launcher>,
    nodes: Arc<Nodes>,
}

impl ProcessBackend {
    /// A backend whose nodes are `programs`, which `launcher` starts.
    pub fn new(context: Arc<RunContext>, launcher: Arc<dyn Launcher>, programs: Programs) -> Self {
        context.shared.prepare(&context.scenario, |node| launcher.first_ip(node));
        Self { context, programs, launcher, nodes: Arc::default() }
    }

    /// Starts a process, and waits until its node runs.
    async fn start(&self, launch: NodeLaunch, identity: Identity) -> Result<NodeHandle, StartError> {
        let context = &self.context;
        let name = context.scenario.nodes[launch.index].name.clone();
        // The next run removes what a killed harness has left in the folder of a run in namespaces.
        let place =
            if context.settings.in_namespaces { context.shared.folders.root()? } else { env::temp_dir() };
        let folder = tempfile::Builder::new().prefix("regatta-").tempdir_in(place)?;
        identity.save(folder.path())?;
        let launched = self.launcher.start(launch, self.programs.of(launch.build), folder.path()).await?;
        let (child, started) = {
            let mut children = self.nodes.children.lock();
            let (nodes, start) = (Arc::downgrade(&self.nodes), children.len() as u64);
            let child = ChildProcess::new(
                name.clone(),
                launched.process,
                launched.enclosure,
                context.clone(),
                nodes,
                start,
            )?;
            let started = child.expect(STARTED);
            child.write(&NodeSpec {
                file: name_text(&context.scenario.file),
                source: context.scenario.source.to_string(),
                vocabulary: context.behaviours.vocabulary(),
                cell: context.scenario.cell_index,
                launch,
                identity: launched.identity,
                data: launched.data,
                have_fault_points_ended: context.shared.instruments.have_fault_points_ended(),
                fresh: launched.fresh,
                ips: context.shared.hosts().iter().map(|host| host.ip).collect(),
                settings: context.settings,
                started_ns: monotonic_ns(context.shared.recorder.started)
                    .saturating_add_signed(launched.clock_ahead_ns),
                network: self.nodes.network.lock().clone(),
            });
            child.write(&ToNode::Registry(context.shared.registry.entries(true)));
            children.push(child.clone());
            (child, started)
        };
        let started = match tokio::time::timeout(START_WITHIN, started).await {
            Ok(Ok(started)) => started?,
            Ok(Err(_exited)) => {
                let (status, log) = (child.exited().await, child.log());
                return Err(format!("its process ended at once ({status}): {}", log.trim()).into());
            }
            Err(_) => {
                child.abandon();
                return Err(format!("it had not started after {} s", START_WITHIN.as_secs()).into());
            }
        };
        let (control_pid, addr) = serde_json::from_value(started)?;
        Ok(NodeHandle { name, control_pid, addr, control: child })
    }
}

impl Backend for ProcessBackend {
    fn launch(&self, launch: NodeLaunch, identity: Identity) -> Boxed<Result<NodeHandle, StartError>> {
        let this = self.clone();
        Box::pin(async move { this.start(launch, identity).await })
    }

    fn set_network(&self, network: &Network) -> bool {
        let has_switch = self.launcher.set_network(network);
        if !has_switch {
            self.nodes.network.lock().clone_from(network);
        }
        has_switch
    }

    fn counts(&self) -> BTreeMap<Key, Counts> {
        self.launcher.counts()
    }

    fn captured(&self) -> Capture {
        self.launcher.captured()
    }

    fn usage(&self) -> Option<RunUsage> {
        self.launcher.usage()
    }

    fn logs(&self) -> BTreeMap<String, String> {
        let mut logs: BTreeMap<String, String> = BTreeMap::new();
        for child in &*self.nodes.children.lock() {
            logs.entry(child.name.clone()).or_default().push_str(&child.log());
        }
        logs
    }
}
