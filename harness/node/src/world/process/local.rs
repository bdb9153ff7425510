//! Starts the program of a node as a child of this OS process.

use std::net::IpAddr;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::ready;
use parking_lot::Mutex;
use regatta_os::NodeIndex;
use regatta_os::platform;
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};

use super::launcher::{Enclosure, Launched, Launcher};
use super::protocol::NODE_VARIABLE;
use crate::world::backend::{Boxed, NodeLaunch, RunUsage};
use crate::world::context::RunContext;
use crate::world::error::StartError;
use crate::world::udp::LoopbackNetwork;
use crate::world::usage;

/// The launcher of the world `process`.
pub struct LocalLauncher {
    context: Arc<RunContext>,
    network: LoopbackNetwork,
    starts: Mutex<Vec<Arc<Mutex<Start>>>>,
}

/// One start of a node.
struct Start {
    node: NodeIndex,
    /// `None` once it is gone, because another process may get the number.
    pid: Option<u32>,
    /// Its processor time when it was last seen.
    time: Duration,
}

impl Start {
    /// Notes its time before a signal ends it. Reading the memory too would delay the signal.
    fn keep_time(&mut self) {
        self.time = self.pid.and_then(usage::exact_time).unwrap_or(self.time);
    }
}

impl LocalLauncher {
    /// A launcher for the nodes of this run.
    pub fn new(context: Arc<RunContext>) -> Self {
        Self { context, network: LoopbackNetwork::new(), starts: Mutex::default() }
    }

    /// The process dies with the thread that calls this, which is that of the run.
    fn spawn(&self, launch: NodeLaunch, program: &Path, identity: &Path) -> Result<Launched, StartError> {
        let data = self.context.shared.folders.root()?;
        let mut command = Command::new(program);
        command.env(NODE_VARIABLE, std::process::id().to_string()).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let process = platform::spawning(|| command.spawn())?;
        let start = Start { node: launch.index, pid: Some(process.id()), time: Duration::ZERO };
        let start = Arc::new(Mutex::new(start));
        self.starts.lock().push(start.clone());

        Ok(Launched {
            enclosure: Arc::new(ProcessGroup { id: Mutex::new(Some(Pid::from_child(&process))), start }),
            process,
            identity: identity.to_owned(),
            data,
            fresh: self.network.address(launch.index),
            clock_ahead_ns: 0,
        })
    }
}

impl Launcher for LocalLauncher {
    fn first_ip(&self, node: NodeIndex) -> IpAddr {
        self.network.address(node).ip()
    }

    fn start(
        &self,
        launch: NodeLaunch,
        program: &Path,
        identity: &Path,
    ) -> Boxed<Result<Launched, StartError>> {
        Box::pin(ready(self.spawn(launch, program, identity)))
    }

    fn usage(&self) -> Option<RunUsage> {
        let mut all = RunUsage::default();
        for start in &*self.starts.lock() {
            let mut start = start.lock();
            let now = start.pid.and_then(usage::of_child);
            start.pid = start.pid.filter(|_| now.is_some());
            let now = now.unwrap_or_default();
            start.time = start.time.max(now.time);

            let node = all.nodes.entry(start.node).or_default();
            node.time += start.time;
            node.memory_kib += now.memory_kib;
        }
        cfg!(target_os = "linux").then_some(all)
    }
}

/// The process group that a node's program leads.
struct ProcessGroup {
    /// `None` once it is empty, because another group may get the same id.
    id: Mutex<Option<Pid>>,
    start: Arc<Mutex<Start>>,
}

impl Enclosure for ProcessGroup {
    fn signal(&self, signal: Signal) -> Boxed<()> {
        self.start.lock().keep_time();
        let _exited = self.id.lock().map(|id| kill_process_group(id, signal));
        Box::pin(ready(()))
    }

    fn abandon(&self) -> bool {
        self.id.lock().is_some_and(|id| kill_process_group(id, Signal::KILL).is_ok())
    }

    fn note_exit(&self) {
        self.id.lock().take_if(|id| test_kill_process_group(*id).is_err());
    }
}
