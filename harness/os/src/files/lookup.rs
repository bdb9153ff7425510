//! Finds the node's disk that a system call concerns.
//!
//! A call is matched to a file by its inode, so no table of descriptors is needed, and the calls of all threads are followed.
//! The list of runs is a `static` for that reason: a thread that a library has started does not know its simulation.

use std::cell::Cell;
use std::fs::{self, Metadata};
use std::io;
use std::mem::ManuallyDrop;
use std::os::fd::{FromRawFd, RawFd};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use regatta_types::DiskFault;
use rustix::io::Errno;

use super::disk::{Disk, Inode};
use super::life::Life;
use super::names::FileId;
use super::nodes::{Files, Node};

/// The simulations of this program.
static RUNS: Mutex<Vec<Weak<Files>>> = Mutex::new(Vec::new());
/// How many of them have a folder.
static WITH_FOLDERS: AtomicUsize = AtomicUsize::new(0);
/// How many need a model of their files.
static WITH_MODELS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    /// Whether the harness itself is using files on this thread.
    static IS_UNFOLLOWED: Cell<bool> = const { Cell::new(false) };
}

/// A file or folder of a node.
#[derive(Clone)]
pub(super) struct Found {
    pub(super) files: Arc<Files>,
    pub(super) node: String,
    pub(super) inode: Inode,
}

/// Keeps calls followed while it lives.
#[derive(Debug)]
pub(super) struct Following(&'static AtomicUsize);

/// Whether a call of this thread may need the model. All other calls skip it, and keep their speed.
///
/// A file may be synced before any node asks for its folder, and be moved there later. Only its plain writes do not matter then.
#[inline]
pub(crate) fn are_followed(life: Option<&Life>, is_plain_write: bool) -> bool {
    let is_needed = (have_models() && !is_plain_write) || life.is_some_and(Life::is_over);
    have_folders() || (is_needed && !IS_UNFOLLOWED.get())
}

/// Whether a call of this thread may concern the folders of a run.
#[inline]
pub(crate) fn have_folders() -> bool {
    WITH_FOLDERS.load(Relaxed) > 0 && !IS_UNFOLLOWED.get()
}

#[inline]
pub(super) fn have_models() -> bool {
    WITH_MODELS.load(Relaxed) > 0
}

/// Turns power cuts off, because this can make files durable unseen.
pub(crate) fn cannot_see(what: &'static str) {
    if !IS_UNFOLLOWED.get() {
        unfollowed(|| runs().iter().for_each(|files| _ = files.lock().hidden.get_or_insert(what)));
    }
}

pub(super) fn add_run(files: &Arc<Files>) {
    let mut runs = RUNS.lock().unwrap_or_else(PoisonError::into_inner);
    runs.retain(|run| run.strong_count() > 0);
    runs.push(Arc::downgrade(files));
}

/// Leaves the calls of this thread to the kernel for a while.
pub(crate) fn unfollowed<T>(work: impl FnOnce() -> T) -> T {
    struct Restore(bool);

    impl Drop for Restore {
        fn drop(&mut self) {
            IS_UNFOLLOWED.set(self.0);
        }
    }

    let _restore = Restore(IS_UNFOLLOWED.replace(true));
    work()
}

impl Found {
    pub(super) fn of(metadata: &Metadata) -> Option<Self> {
        let inode = Inode::of(metadata);
        Self::by(|_, disk| disk.find(inode).and(Some(inode)))
    }

    /// The first file that `choose` finds, which gets the name and the disk of each node.
    pub(super) fn by(choose: impl Fn(&str, &Disk) -> Option<Inode>) -> Option<Self> {
        runs().into_iter().find_map(|files| Self::within(files, &choose))
    }

    /// The same among the nodes of one run.
    pub(super) fn within(files: Arc<Files>, choose: impl Fn(&str, &Disk) -> Option<Inode>) -> Option<Self> {
        let of_node = |(node, it): (&String, &Node)| Some((choose(node, it.disk.as_ref()?)?, node.clone()));
        let (inode, node) = files.lock().nodes.iter().find_map(of_node)?;
        Some(Self { files, node, inode })
    }

    /// The file of a descriptor, even if it was created unseen.
    pub(super) fn open_as(descriptor: RawFd) -> Option<Self> {
        let metadata = borrow(descriptor)?.metadata().ok().filter(|it| it.is_file() || it.is_dir())?;
        let found = Self::of(&metadata).or_else(|| {
            let path = fs::read_link(path_of(descriptor)).ok()?;
            let is_inside =
                |files: &Arc<Files>| files.lock().nodes.values().any(|it| path.starts_with(&it.paths[1]));
            runs().iter().any(is_inside).then(|| each_disk(Disk::observe_all))?;
            Self::of(&metadata)
        })?;

        found.with(|disk, id| {
            disk.check(id, &metadata);
            Ok(())
        });
        Some(found)
    }

    /// Acts on its disk. After an error the model may be wrong, so the disk is no longer followed.
    pub(super) fn with<T>(&self, act: impl FnOnce(&mut Disk, FileId) -> io::Result<T>) -> Option<T> {
        let mut state = self.files.lock();
        let disk = state.nodes.get_mut(&self.node)?.disk.as_mut()?;
        let id = disk.find(self.inode)?;
        let result = act(disk, id);
        let read_bytes = disk.take_read_bytes();
        state.count(&self.node, read_bytes);
        result.map_err(|error| state.give_up(&self.node, &error)).ok()
    }

    pub(super) fn is_on_disk_of(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.files, &other.files) && self.node == other.node
    }

    pub(super) fn has(&self, fault: DiskFault) -> bool {
        self.files.writes.has(&self.node, fault)
    }

    pub(super) fn refuse(&self, fault: DiskFault) -> Result<isize, Errno> {
        Err(self.files.writes.refuse(&self.node, fault))
    }
}

impl Following {
    pub(super) fn for_folders() -> Self {
        Self::counted_in(&WITH_FOLDERS)
    }

    pub(super) fn for_models() -> Self {
        Self::counted_in(&WITH_MODELS)
    }

    fn counted_in(count: &'static AtomicUsize) -> Self {
        count.fetch_add(1, Relaxed);
        Self(count)
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

pub(super) fn each_disk(act: impl Fn(&mut Disk) -> io::Result<()>) {
    for files in runs() {
        let mut state = files.lock();
        let disks = state.nodes.iter_mut().filter_map(|(node, it)| Some((node, it.disk.as_mut()?)));
        let failed: Vec<_> =
            disks.filter_map(|(node, disk)| Some((node.clone(), act(disk).err()?))).collect();
        failed.iter().for_each(|(node, error)| state.give_up(node, error));
    }
}

/// The runs whose scenarios need a model of their files.
pub(super) fn runs() -> Vec<Arc<Files>> {
    all_runs().into_iter().filter(|files| files.are_followed).collect()
}

pub(super) fn all_runs() -> Vec<Arc<Files>> {
    RUNS.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade).collect()
}

/// A link to the file of a descriptor, which works even if the file has no name.
pub(super) fn path_of(descriptor: RawFd) -> PathBuf {
    format!("/proc/self/fd/{descriptor}").into()
}

/// The file of a descriptor that belongs to the caller.
pub(super) fn borrow(descriptor: RawFd) -> Option<ManuallyDrop<fs::File>> {
    // SAFETY: it is never closed here. If it is not open, each use of it fails.
    (descriptor >= 0).then(|| ManuallyDrop::new(unsafe { fs::File::from_raw_fd(descriptor) }))
}
