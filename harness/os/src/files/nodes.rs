//! The real folders of a simulation's nodes: their crashes, and what the report says about those.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use litemap::LiteMap;

// Not the lock of parking_lot, which needs thread-local values: a thread may write to a file while it ends.
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use regatta_types::FileSystem;
use regatta_types::random::Random;
use serde::{Deserialize, Serialize};

use super::disk::Disk;
use super::kept::KeptDisks;
use super::life::Life;
use super::lookup::{self, Following, unfollowed};
use super::outside::Outside;
use super::record_locks::RecordLocks;
use super::remover::Remover;
use super::stored_inodes;
use super::temporary::temporary_folder;
use super::times::Dates;
use super::traced::OfPrograms;
use super::tree::Tree;
use super::writes::Writes;

/// How the notes begin that say why power cuts have tested less than they seem to.
const NOT_CUT: &str = "power cuts lose nothing in real files";

/// What the files of one node may hold while they are followed. The model has them in memory.
const FOLDER_BYTES_MAX: u64 = 512 << 20;
/// The size of a folder is counted again after so many bytes were written or read.
const COUNT_EVERY_BYTES: u64 = 16 << 20;
/// So many of the last losses are kept. The report shows those before the failure, which many power cuts may follow.
const LOSSES_MAX: usize = 10_000;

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
    /// The real time at the start of the run.
    pub(super) begun: SystemTime,
    /// The folder that holds the folders of all nodes, without symbolic links.
    root: OnceLock<PathBuf>,
    state: Mutex<State>,
    /// It may be locked while `state` is, but not the other way round.
    outside: Mutex<Outside>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) nodes: LiteMap<String, Node>,
    /// What may make files durable unseen.
    pub(super) hidden: Option<&'static str>,
    notes: BTreeSet<String>,
    /// The notes on nodes whose files power cuts have left alone.
    not_cut: BTreeSet<String>,
    has_cut_power: bool,
    /// The nodes that had files at a crash.
    with_files: BTreeSet<String>,
    kept: KeptDisks,
    losses: VecDeque<Loss>,
    following: Vec<Following>,
    pub(super) dates: Dates,
    pub(super) programs: OfPrograms,
    pub(super) record_locks: RecordLocks,
    /// The note on the first file that had the number of a replaced inode.
    stored_inode: Option<String>,
}

#[derive(Debug)]
pub(super) struct Node {
    /// As the service is told it, and without symbolic links.
    pub(super) paths: [PathBuf; 2],
    /// `None` unless its calls are followed now.
    pub(super) disk: Option<Disk>,
    /// What its crash has left, while its destructors run.
    crashed: Option<Crashed>,
    /// Whether its crashes leave nothing open, so that its files need no new inodes.
    pub(super) keeps_inodes: bool,
    /// Whether threads that will never run again have its files open.
    is_left_open: bool,
    uncounted_bytes: u64,
}

#[derive(Debug)]
struct Crashed {
    disk: Disk,
    /// Whether it is followed afterwards.
    is_followed: bool,
    /// The real folder, if that is to be changed in place.
    real: Option<Tree>,
}

/// What crashes have left of real files.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct CrashedDisks {
    /// The nodes that have had a real file.
    pub nodes_with_files: BTreeSet<String>,
    /// What power cuts have lost, in order.
    pub losses: Vec<Loss>,
    /// The disks that are kept.
    folder: Option<KeptFolder>,
    #[serde(skip)]
    remover: Option<Arc<Remover>>,
}

/// Something that a power cut has lost.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Loss {
    /// When the power was cut, since the run's start. `None` if the harness itself has lost the files of the crashes.
    pub at: Option<Duration>,
    /// Its line in the report.
    pub line: String,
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
        let following = Vec::from_iter(are_followed.then(Following::for_models));
        let files = Arc::new(Self {
            seed,
            file_system,
            are_followed,
            writes,
            begun: SystemTime::now(),
            root: OnceLock::new(),
            state: Mutex::new(State { following, ..State::default() }),
            outside: Mutex::new(Outside::new()),
        });
        lookup::add_run(&files);
        files
    }

    /// A node has asked for a folder below this one.
    pub fn set_root(&self, root: &Path) {
        self.root.get_or_init(|| {
            self.with(|state| {
                state.following.push(Following::for_folders());
                fs::canonicalize(root).unwrap_or_else(|_| root.to_owned())
            })
        });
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
                Node {
                    paths,
                    disk: None,
                    crashed: None,
                    keeps_inodes: false,
                    is_left_open: false,
                    uncounted_bytes: 0,
                },
            );
            if self.are_followed {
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
            if crash == Crash::PowerCut {
                state.programs.reach.cut_power(node, state.hidden);
            }
            let is_followed = it.disk.is_some();
            let keeps_inodes = it.keeps_inodes;
            if keeps_inodes && !is_followed {
                // The real folder is what the crash leaves.
                return;
            }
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
            let crashed = Crashed { disk, is_followed, real: keeps_inodes.then_some(before) };
            state.nodes.entry(node.to_owned()).and_modify(|it| it.crashed = Some(crashed));
        });
    }

    /// If the run has more `failures` than at the last call, its folder gets the disks on which the nodes have last started.
    pub fn note_failures(&self, failures: impl FnOnce() -> usize) {
        if self.with(|state| !state.kept.is_empty()) {
            let failures = failures();
            self.with(|state| state.kept.note_failures(failures));
        }
    }

    /// The run is cut short, so its folder gets the files as they are now.
    pub fn keep_present_disks(&self) {
        self.with(|State { nodes, kept, notes, .. }| {
            for (node, it) in nodes.iter() {
                match Disk::mount(&it.paths[0]).map(|disk| disk.tree()) {
                    Ok(tree) if tree.has_files() => kept.add(node, "end".to_owned(), tree),
                    Ok(_) => {}
                    Err(error) => {
                        _ = notes.insert(format!("the last files of `{node}` could not be kept: {error}"));
                    }
                }
            }
        });
    }

    /// A node has ended before the run, and its destructors have run.
    pub fn end_node(&self, node: &str) {
        self.with(|state| state.record_locks.end_node(node));
    }

    /// Whether a node has crashed, and its folder is still the old one.
    pub fn has_crashed(&self, node: &str) -> bool {
        self.with(|state| state.nodes.get(node).is_some_and(|it| it.crashed.is_some()))
    }

    /// Replaces the folder of a crashed node with what the crash has left. The code of that `life` then cannot reach it.
    pub fn install(&self, node: &str, life: &Life) {
        self.with(|state| {
            let Some(it) = state.nodes.get_mut(node) else { return };
            let Some(crashed) = it.crashed.take() else { return };
            life.lose_folder(it.paths.clone());
            state.install(node, crashed);
        });
    }

    /// A node has stopped without a crash, and its threads will never close their files.
    pub fn leave_open(&self, node: &str) {
        self.with(|state| state.nodes.get_mut(node).map(|it| it.is_left_open = !it.keeps_inodes));
    }

    /// Gives the files that were [left open](Self::leave_open) new inodes, on which the next start finds no lock.
    pub fn renew(&self, node: &str) {
        self.end_node(node);
        self.with(|state| {
            let Some(it) = state.nodes.get_mut(node).filter(|it| it.is_left_open) else { return };
            it.is_left_open = false;
            let is_followed = it.disk.is_some();
            match it.take_disk() {
                Ok(disk) => state.install(node, Crashed { disk, is_followed, real: None }),
                Err(error) => state.note_failed_copy(node, &error),
            }
        });
    }

    /// What limits the worth of the run, each as a sentence.
    pub fn notes(&self) -> Vec<String> {
        self.with(|state| {
            state.notes.iter().chain(&state.record_locks.held_twice).chain(&state.not_cut).cloned().collect()
        })
    }

    /// Why the power cuts of the run could lose nothing, if that is so.
    pub fn why_not_cut(&self) -> Option<String> {
        self.with(|state| {
            if state.nodes_with_files().is_empty() {
                let has_programs = state.nodes.values().any(|it| it.keeps_inodes);
                let folder = if has_programs { "its data folder" } else { "`Setup::data_path`" };
                return Some(format!("no node had a file in {folder}, so a power cut was only a crash"));
            }
            let hidden =
                state.hidden.map(|hidden| format!("{NOT_CUT}, because the harness cannot see {hidden}"));
            state.not_cut.first().cloned().or(hidden)
        })
    }

    /// The limits of the simulation that may be the cause if the run has failed, each as a sentence.
    pub fn likely_causes(&self) -> Vec<String> {
        self.with(|State { record_locks, stored_inode, programs, .. }| {
            record_locks
                .left_behind
                .iter()
                .chain(&*stored_inode)
                .cloned()
                .chain(programs.likely_causes())
                .collect()
        })
    }

    /// Whether a power cut has lost anything, if one has struck a run with real files.
    pub fn situation(&self) -> Option<(String, bool)> {
        self.with(|state| {
            let is_tested = state.has_cut_power && !state.with_files.is_empty();
            is_tested.then(|| ("a power cut loses what was not synced".to_owned(), !state.losses.is_empty()))
        })
    }

    /// What the folder of a failed run needs. The disks go into an empty `folder`, or else into a temporary one.
    pub fn crashed_disks(&self, folder: Option<&Path>) -> CrashedDisks {
        self.with(|state| {
            let mut losses = Vec::from_iter(state.losses.iter().cloned());
            let write = || -> io::Result<KeptFolder> {
                let folder = KeptFolder::from(match folder {
                    Some(folder) => folder.to_owned(),
                    None => temporary_folder()?.keep(),
                });
                state.kept.write(&folder.0.0)?;
                Ok(folder)
            };
            let folder = (!state.kept.is_empty()).then(write).transpose().unwrap_or_else(|error| {
                let line = format!("the files that the crashes have left could not be kept: {error}");
                losses.push(Loss { at: None, line });
                None
            });
            CrashedDisks { nodes_with_files: state.nodes_with_files(), losses, folder, remover: None }
        })
    }

    /// Frees the models at the end of the run.
    pub fn clear(&self) {
        self.with(|state| *state = State::default());
        *self.outside() = Outside::new();
    }

    /// Acts on the state. The calls that this thread makes meanwhile are the harness's own.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut State) -> T) -> T {
        unfollowed(|| act(&mut self.lock()))
    }

    /// The rest of a path without symbolic links, if that is in the folders of this run.
    pub(super) fn within_folders<'a>(&self, path: &'a Path) -> Option<&'a Path> {
        path.strip_prefix(self.root.get()?).ok()
    }

    pub(super) fn outside(&self) -> MutexGuard<'_, Outside> {
        self.outside.lock().unwrap_or_else(PoisonError::into_inner)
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
        self.not_cut.insert(format!("{NOT_CUT} of `{node}` once its folder cannot be followed: {why}"));
        self.programs.reach.lose_model(node, why.to_string());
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

    /// Makes a node's real folder equal to its model.
    fn install(&mut self, node: &str, Crashed { mut disk, is_followed, real }: Crashed) {
        let old = disk.identities();
        let old_inodes = disk.inodes();
        let installed = match &real {
            Some(real) => disk.install_in_place(real),
            None => disk.install(),
        };
        if let Err(error) = installed {
            return self.note_failed_copy(node, &error);
        }

        self.programs.shown.pass_on(&old_inodes, &disk.inodes());
        self.dates.pass_on(&old, &disk.identities());
        if self.stored_inode.is_none() && real.is_none() {
            self.stored_inode = stored_inodes::note(node, &disk.tree(), &old);
        }
        self.nodes.entry(node.to_owned()).and_modify(|it| it.disk = is_followed.then_some(disk));
    }

    fn note_failed_copy(&mut self, node: &str, error: &io::Error) {
        self.programs.reach.lose_model(node, error.to_string());
        self.programs.reach.need_model(node);
        self.not_cut.insert(format!(
            "{NOT_CUT} of `{node}`, and its destructors may have written, because its folder could not be copied: {error}"
        ));
    }

    fn keep(&mut self, node: &str, at: Duration, left: Tree, before: &Tree) {
        let at_s = at.as_secs_f64();
        for loss in left.losses(before) {
            tracing::info!(target: "power_cut", "{loss}");
            self.losses.push_back(Loss { at: Some(at), line: format!("{at_s:.3} s  {node}  {loss}") });
        }
        self.losses.drain(..self.losses.len().saturating_sub(LOSSES_MAX));

        if before.has_files() || left.has_files() {
            self.with_files.insert(node.to_owned());
            self.kept.add(node, format!("{at_s:.3}s"), left);
        }
    }

    fn nodes_with_files(&self) -> BTreeSet<String> {
        let is_used = |node: &Node| fs::read_dir(&node.paths[0]).is_ok_and(|mut all| all.next().is_some());
        let now = self.nodes.iter().filter(|(_, node)| is_used(node)).map(|(name, _)| name);
        now.chain(&self.with_files).chain(self.programs.reach.users_of_tmp()).cloned().collect()
    }
}

impl CrashedDisks {
    /// Holds the remover of the disks' folder for as long as there are disks.
    pub fn hold(&mut self, remover: Remover) {
        self.remover = self.folder.is_some().then(|| Arc::new(remover));
    }

    /// Removes the disks that are kept.
    pub fn forget_files(&mut self) {
        self.folder = None;
    }

    /// Copies the disks that are kept to a path that is free, if there are any.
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
