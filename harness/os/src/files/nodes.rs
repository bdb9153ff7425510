//! The real folders of a simulation's nodes: their crashes, and what the report says about those.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use litemap::LiteMap;

// Not the lock of parking_lot, which needs thread-local values: a thread may write to a file while it ends.
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use regatta_types::FileSystem;
use regatta_types::random::Random;
use serde::{Deserialize, Serialize};

use super::disk::Disk;
use super::life::Life;
use super::lookup::{self, Following, unfollowed};
use super::temporary::temporary_folder;
use super::tree::Tree;
use super::writes::Writes;

/// How the notes begin that say why power cuts have tested less than they seem to.
pub const NOT_CUT: &str = "power cuts lose nothing in real files";

/// What the files of one node may hold while they are followed. The model has them in memory.
const FOLDER_BYTES_MAX: u64 = 512 << 20;
/// The size of a folder is counted again after so many bytes were written or read.
const COUNT_EVERY_BYTES: u64 = 16 << 20;
/// The folders of so many of the last crashes are kept for the report, as far as they fit into these bytes.
const KEPT_MAX: usize = 8;
const KEPT_BYTES_MAX: u64 = 256 << 20;
/// So many of the last losses are kept for the report.
const LOSSES_MAX: usize = 100;

/// How a node ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// As by `kill -9`.
    Kill,
    /// The machine ends, and may lose what was not synced.
    PowerCut,
}

/// The real folders of the nodes of one simulation.
#[derive(Debug)]
pub struct Files {
    seed: u64,
    pub(super) file_system: FileSystem,
    /// Whether the scenario needs a model of what is durable.
    pub are_followed: bool,
    pub(super) writes: Arc<Writes>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) nodes: LiteMap<String, Node>,
    /// What may make files durable unseen.
    pub(super) hidden: Option<&'static str>,
    notes: BTreeSet<String>,
    has_cut_power: bool,
    /// The nodes that had files at a crash.
    with_files: BTreeSet<String>,
    kept: VecDeque<(String, Tree)>,
    losses: VecDeque<String>,
    following: Option<Following>,
}

#[derive(Debug)]
pub(super) struct Node {
    /// As the service is told it, and without symbolic links.
    pub(super) paths: [PathBuf; 2],
    /// `None` unless its calls are followed now.
    pub(super) disk: Option<Disk>,
    /// What its crash has left, while its destructors run. With whether it is followed afterwards.
    crashed: Option<(Disk, bool)>,
    /// Whether threads that will never run again have its files open.
    is_left_open: bool,
    uncounted_bytes: u64,
}

/// What crashes have left of real files.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CrashedDisks {
    /// The nodes that have had a real file.
    pub nodes_with_files: BTreeSet<String>,
    /// What power cuts have lost, as lines of the report.
    pub losses: Vec<String>,
    /// The files that the last crashes have left.
    folder: Option<KeptFolder>,
}

/// A temporary folder that is removed with the last of these values. A process hands it on by writing one and forgetting it.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "PathBuf", into = "PathBuf")]
struct KeptFolder(Arc<RemovedAtEnd>);

#[derive(Debug)]
struct RemovedAtEnd(PathBuf);

impl Files {
    /// The disks of a run. A power cut loses nothing unless their calls `are_followed`.
    pub fn new(file_system: FileSystem, are_followed: bool, seed: u64, writes: Arc<Writes>) -> Arc<Self> {
        let files = Arc::new(Self { seed, file_system, are_followed, writes, state: Mutex::default() });
        if are_followed {
            lookup::add_run(&files);
        }
        files
    }

    /// A node has asked for its folder.
    pub fn add(&self, node: &str, path: &Path) {
        self.with(|state| {
            if state.nodes.contains_key(node) {
                return;
            }
            let paths = [path.to_owned(), fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())];
            state.nodes.insert(
                node.to_owned(),
                Node { paths, disk: None, crashed: None, is_left_open: false, uncounted_bytes: 0 },
            );
            if self.are_followed {
                state.following.get_or_insert_with(Following::new);
                let disk = Disk::mount(path).map_err(|error| state.give_up(node, &error)).ok();
                state.nodes.entry(node.to_owned()).and_modify(|it| it.disk = disk);
            }
        });
    }

    /// Takes a node's files as its crash leaves them, unless that has been done. The real folder stays as it is for now.
    pub fn crash(&self, node: &str, crash: Crash, at: Duration) {
        self.with(|state| {
            state.has_cut_power |= crash == Crash::PowerCut;
            let Some(it) = state.nodes.get_mut(node).filter(|it| it.crashed.is_none()) else { return };
            let is_followed = it.disk.is_some();
            let mut disk = match it.take_disk() {
                Ok(disk) => disk,
                Err(error) => return state.note_failed_copy(node, &error),
            };

            let before = disk.tree();
            if crash == Crash::PowerCut && is_followed && state.hidden.is_none() {
                // By its time, so that it loses the same when `shrink` removes other faults.
                let mut random = Random::apart(self.seed, &format!("power cut {node} {}", at.as_millis()));
                disk.cut_power(self.file_system, &mut random);
            } else {
                disk.end_program();
            }
            state.keep(node, at, disk.tree(), &before);
            state.nodes.entry(node.to_owned()).and_modify(|it| it.crashed = Some((disk, is_followed)));
        });
    }

    /// Whether a node has crashed, and its folder is still the old one.
    pub fn has_crashed(&self, node: &str) -> bool {
        self.with(|state| state.nodes.get(node).is_some_and(|it| it.crashed.is_some()))
    }

    /// Replaces the folder of a crashed node with what the crash has left. The code of that `life` then cannot reach it.
    pub fn install(&self, node: &str, life: &Life) {
        self.with(|state| {
            let Some(it) = state.nodes.get_mut(node) else { return };
            let Some((mut disk, is_followed)) = it.crashed.take() else { return };
            life.lose_folder(it.paths.clone());
            match disk.install() {
                Ok(()) => it.disk = is_followed.then_some(disk),
                Err(error) => state.note_failed_copy(node, &error),
            }
        });
    }

    /// A node has stopped without a crash, and its threads will never close their files.
    pub fn leave_open(&self, node: &str) {
        self.with(|state| state.nodes.get_mut(node).map(|it| it.is_left_open = true));
    }

    /// Gives the files that were [left open](Self::leave_open) new inodes, on which the next start finds no lock.
    pub fn renew(&self, node: &str) {
        self.with(|state| {
            let Some(it) = state.nodes.get_mut(node).filter(|it| it.is_left_open) else { return };
            it.is_left_open = false;
            let is_followed = it.disk.is_some();
            match it.take_disk().and_then(|mut disk| disk.install().map(|()| disk)) {
                Ok(disk) => it.disk = is_followed.then_some(disk),
                Err(error) => state.note_failed_copy(node, &error),
            }
        });
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self, has_simulated_files: bool) -> Vec<String> {
        self.with(|state| {
            let mut notes = Vec::from_iter(state.notes.iter().cloned());
            if state.nodes_with_files().is_empty() {
                let note = "no node had a file in `Setup::data_path` or `data_folder`, so a power cut was only a crash";
                notes.extend((state.has_cut_power && !has_simulated_files).then(|| note.to_owned()));
            } else if let Some(hidden) = state.hidden {
                notes.push(format!("{NOT_CUT}, because the harness cannot see {hidden}"));
            } else if state.has_cut_power && !self.are_followed {
                notes.push(format!("{NOT_CUT}, unless the file has one, or lists them in `disk_faults`"));
            }
            notes
        })
    }

    /// Whether a power cut has lost anything, if one has struck a run with real files.
    pub fn situation(&self) -> Option<(String, bool)> {
        self.with(|state| {
            let is_tested = state.has_cut_power && !state.with_files.is_empty();
            is_tested.then(|| ("a power cut loses what was not synced".to_owned(), !state.losses.is_empty()))
        })
    }

    /// What the folder of a failed run needs.
    pub fn crashed_disks(&self) -> CrashedDisks {
        self.with(|state| {
            let mut losses = Vec::from_iter(state.losses.iter().cloned());
            let write = || -> io::Result<KeptFolder> {
                let folder = temporary_folder()?;
                state.kept.iter().try_for_each(|(name, tree)| tree.write(&folder.path().join(name)))?;
                Ok(folder.keep().into())
            };
            let folder = (!state.kept.is_empty()).then(write).transpose().unwrap_or_else(|error| {
                losses.push(format!("the files that the crashes have left could not be kept: {error}"));
                None
            });
            CrashedDisks { nodes_with_files: state.nodes_with_files(), losses, folder }
        })
    }

    /// Frees the models at the end of the run.
    pub fn clear(&self) {
        self.with(|state| *state = State::default());
    }

    /// Acts on the state. The calls that this thread makes meanwhile are the harness's own.
    fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        unfollowed(|| act(&mut self.lock()))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Node {
    /// A model of its folder as that is now. Its calls are then no longer followed.
    fn take_disk(&mut self) -> io::Result<Disk> {
        match self.disk.take() {
            Some(mut disk) => disk.refresh().map(|()| disk),
            None => Disk::mount(&self.paths[0]),
        }
    }
}

impl State {
    /// Stops following a node's files.
    pub(super) fn give_up(&mut self, node: &str, why: &dyn std::fmt::Display) {
        self.nodes.entry(node.to_owned()).and_modify(|it| it.disk = None);
        self.notes.insert(format!("{NOT_CUT} of `{node}` once its folder cannot be followed: {why}"));
    }

    /// A node's files may have grown by so many bytes.
    pub(super) fn count(&mut self, node: &str, bytes: u64) {
        let Some(it) = self.nodes.get_mut(node) else { return };
        it.uncounted_bytes += bytes;
        if it.uncounted_bytes >= COUNT_EVERY_BYTES {
            it.uncounted_bytes = 0;
            if it.disk.as_ref().is_some_and(|disk| disk.bytes() > FOLDER_BYTES_MAX) {
                self.give_up(node, &format_args!("it holds more than {} MiB", FOLDER_BYTES_MAX >> 20));
            }
        }
    }

    fn note_failed_copy(&mut self, node: &str, error: &io::Error) {
        self.notes.insert(format!(
            "{NOT_CUT} of `{node}`, and its destructors may have written, because its folder could not be copied: {error}"
        ));
    }

    fn keep(&mut self, node: &str, at: Duration, left: Tree, before: &Tree) {
        let at_s = at.as_secs_f64();
        for loss in left.losses(before) {
            tracing::info!(target: "power_cut", "{loss}");
            self.losses.push_back(format!("{at_s:.3} s  {node}  {loss}"));
        }
        self.losses.drain(..self.losses.len().saturating_sub(LOSSES_MAX));

        if before.has_files() || left.has_files() {
            self.with_files.insert(node.to_owned());
            // A node can crash twice within a millisecond.
            let name = format!("{node}@{at_s:.3}s");
            self.kept.retain(|(other, _)| *other != name);
            self.kept.push_back((name, left));
        }
        let bytes = |kept: &VecDeque<(String, Tree)>| kept.iter().map(|(_, tree)| tree.bytes()).sum::<u64>();
        while self.kept.len() > KEPT_MAX || bytes(&self.kept) > KEPT_BYTES_MAX {
            self.kept.pop_front();
        }
    }

    fn nodes_with_files(&self) -> BTreeSet<String> {
        let is_used = |node: &Node| fs::read_dir(&node.paths[0]).is_ok_and(|mut all| all.next().is_some());
        let now = self.nodes.iter().filter(|(_, node)| is_used(node)).map(|(name, _)| name);
        now.chain(&self.with_files).cloned().collect()
    }
}

impl CrashedDisks {
    /// Copies the files that the last crashes have left to a path that is free, if there are any.
    pub fn copy_to(&self, path: &Path) -> io::Result<()> {
        self.folder.iter().try_for_each(|folder| Disk::mount(&folder.0.0)?.tree().write(path))
    }
}

impl From<PathBuf> for KeptFolder {
    fn from(path: PathBuf) -> Self {
        Self(Arc::new(RemovedAtEnd(path)))
    }
}

impl From<KeptFolder> for PathBuf {
    fn from(folder: KeptFolder) -> Self {
        folder.0.0.clone()
    }
}

impl Drop for RemovedAtEnd {
    fn drop(&mut self) {
        // Like the data folders, it is left behind if it cannot be removed.
        let _left = fs::remove_dir_all(&self.0);
    }
}
