//! Which folder each node has. Folders are made when they are first asked for, and removed after the run.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use regatta_os::files::{Crash, Files, Writes, temporary_folder};
use regatta_scenario::Scenario;
use regatta_scenario::model::FileSystem;
use tempfile::TempDir;

use crate::history::enter;

/// The data folders of the nodes of a run.
#[derive(Debug, Default)]
pub struct DataFolders {
    root: Mutex<Root>,
    pub writes: Arc<Writes>,
    /// Set in a simulation whose nodes have machines.
    files: OnceLock<Arc<Files>>,
}

/// The folder that holds the folders of all nodes.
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
    /// Lets crashes reach the folders.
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
        self.files().map(Files::notes).unwrap_or_default()
    }

    /// Uses the [`root`](Self::root) of another OS process.
    pub(crate) fn set_root(&self, root: PathBuf) {
        *self.root.lock() = Root::Given(root);
    }

    /// The folder that holds the folders of all nodes.
    pub fn root(&self) -> io::Result<PathBuf> {
        self.root.lock().path()
    }

    /// The path of a node's folder, which exists then.
    pub(crate) fn path(&self, node: &str) -> io::Result<PathBuf> {
        let path = self.create(node)?;
        self.files().inspect(|files| files.add(node, &path));
        Ok(path)
    }

    /// The path of the folder that all nodes share, which exists then. No fault reaches it.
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

    /// Takes a node's disk as its crash leaves it, and says in its log what was lost.
    pub(crate) fn crash(&self, node: &str, crash: Crash, at: Duration) {
        let _entered = enter(Some(node.into()));
        self.files().inspect(|files| files.crash(node, crash, at));
    }

    /// Removes all folders. Nodes that were abandoned may keep the rest of a run's state alive.
    pub fn remove(&self) {
        self.files().inspect(|files| files.clear());
        *self.root.lock() = Root::Removed;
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
