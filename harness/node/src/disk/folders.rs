//! Which folder each node has. Real folders are made when they are first asked for, and removed after the run.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use litemap::LiteMap;
use parking_lot::Mutex;
use regatta::disk::DataFolder;
use regatta_os::files::{Crash, Files, Writes, temporary_folder};
use regatta_scenario::Scenario;
use regatta_scenario::model::FileSystem;
use regatta_scenario::random::Random;
use tempfile::TempDir;

use super::simulated::SimDisk;
use crate::history::enter;

/// The data folders of the nodes of a run.
#[derive(Debug, Default)]
pub struct DataFolders {
    state: Mutex<State>,
    pub writes: Arc<Writes>,
    /// Set in a simulation whose nodes have machines.
    files: OnceLock<Arc<Files>>,
}

#[derive(Debug, Default)]
struct State {
    root: Root,
    real: LiteMap<String, DataFolder>,
    /// The run's seed, if disks are simulated.
    seed: Option<u64>,
    /// The longest time of most syncs of a simulated disk.
    latency: Duration,
    simulated: LiteMap<String, SimDisk>,
}

/// The folder that holds the real folders of all nodes.
#[derive(Debug, Default)]
enum Root {
    /// No node has asked for its folder.
    #[default]
    Unused,
    /// This OS process has made it.
    Own(TempDir),
    /// The harness has made it, and this OS process is a node.
    Given(PathBuf),
    /// The run is over.
    Removed,
}

impl DataFolders {
    /// Gives each node a simulated disk.
    pub(crate) fn simulate(&self, seed: u64, latency: Duration) {
        let mut state = self.state.lock();
        state.seed = Some(seed);
        state.latency = latency;
    }

    /// Lets crashes reach the real folders too.
    pub(crate) fn simulate_real_files(&self, scenario: &Scenario, seed: u64) {
        self.files.get_or_init(|| {
            Files::new(scenario.file_system, scenario.tests_disks(), seed, self.writes.clone())
        });
    }

    /// The same for a simulation in which no node crashes.
    pub(crate) fn simulate_files_without_faults(&self, seed: u64) {
        self.files.get_or_init(|| Files::new(FileSystem::default(), false, seed, self.writes.clone()));
    }

    pub(crate) fn shared_files(&self) -> Option<Arc<Files>> {
        self.files.get().cloned()
    }

    pub fn files(&self) -> Option<&Files> {
        self.files.get().map(|files| &**files)
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self) -> Vec<String> {
        let has_simulated_files = !self.state.lock().simulated.is_empty();
        self.files().map(|files| files.notes(has_simulated_files)).unwrap_or_default()
    }

    /// Uses the [`root`](Self::root) of another OS process.
    pub(crate) fn set_root(&self, root: PathBuf) {
        self.state.lock().root = Root::Given(root);
    }

    /// The folder that holds the real folders of all nodes.
    pub fn root(&self) -> io::Result<PathBuf> {
        self.state.lock().root.path()
    }

    /// The path of a node's real folder, which exists then.
    pub(crate) fn path(&self, node: &str) -> io::Result<PathBuf> {
        let path = self.create(node)?;
        self.files().inspect(|files| files.add(node, &path));
        Ok(path)
    }

    /// The path of the real folder that all nodes share, which exists then. No fault reaches it.
    pub(crate) fn shared_path(&self) -> io::Result<PathBuf> {
        // No node can have this name.
        self.create("_shared")
    }

    fn create(&self, name: &str) -> io::Result<PathBuf> {
        let root = self.root()?;
        self.files().inspect(|files| files.set_root(&root));
        let path = root.join(name);
        std::fs::create_dir_all(&path)?;
        Ok(path)
    }

    /// A node's folder, simulated or real.
    pub(crate) fn of(&self, node: &str) -> io::Result<DataFolder> {
        let state = &mut *self.state.lock();
        if let Some(seed) = state.seed {
            let new = || {
                SimDisk::new(Random::apart(seed, &format!("disk {node}")))
                    .with_latency(state.latency)
                    .watched(node, &self.writes)
            };
            return Ok(state.simulated.entry(node.to_owned()).or_insert_with(new).mount());
        }

        if let Some(folder) = state.real.get(node) {
            return Ok(folder.clone());
        }
        let folder = DataFolder::open(state.root.path()?.join(node))?;
        state.real.insert(node.to_owned(), folder.clone());
        Ok(folder)
    }

    /// Takes a node's disks as its crash leaves them, and says in its log what was lost. Any crash cuts the power of a simulated
    /// `DataFolder`.
    pub(crate) fn crash(&self, node: &str, crash: Crash, at: Duration) {
        let damaged = self.state.lock().simulated.get(node).map(SimDisk::crash);

        let _entered = enter(Some(node.into()));
        for file in damaged.into_iter().flatten() {
            tracing::warn!(target: "disk", "the crash lost unsynced changes of `{file}`");
        }
        self.files().inspect(|files| files.crash(node, crash, at));
    }

    /// Removes all folders. Nodes that were abandoned may keep the rest of a run's state alive.
    pub fn remove(&self) {
        self.files().inspect(|files| files.clear());
        *self.state.lock() = State { root: Root::Removed, ..State::default() };
    }
}

impl Root {
    fn path(&mut self) -> io::Result<PathBuf> {
        match self {
            Self::Unused => {
                *self = Self::Own(temporary_folder()?);
                self.path()
            }
            Self::Own(folder) => Ok(folder.path().to_owned()),
            Self::Given(path) => Ok(path.clone()),
            Self::Removed => Err(io::Error::other("the run is over")),
        }
    }
}
