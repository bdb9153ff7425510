//! Gives the files in a run's folders the virtual times of its nodes, in every scenario.
//!
//! The kernel dates each change by the real clock. A time of modification that lies within the real time of the run is therefore
//! the kernel's, and is replaced: after each change that is seen, and otherwise when a node syncs the file or asks for its times.
//! No call can set the times of birth and of change, so those are replaced in the answers to `stat`.
//!
//! A file at another path keeps its real times. Its virtual ones are remembered, because it may be moved in.
//!
//! The times of access and of change follow the time of modification, except in a `stat` that bypasses glibc, as rustix's does.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::os::fd::RawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, UTIME_OMIT, utimensat};

use super::calls::At;
use super::disk::Identity;
use super::lookup::{Found, all_runs, borrow, path_of, unfollowed};
use super::nodes::Files;

/// The clock of files lags behind that of programs, and some file systems keep only seconds.
const CLOCK_SLACK: Duration = Duration::from_secs(1);
/// The clock of files moves with the ticks of the kernel, of which a second has at least 100.
const TICK_MAX: Duration = Duration::from_millis(10);
/// So many births are remembered. Beyond that, a file seems born at its last modification.
const BIRTHS_MAX: usize = 1 << 18;

/// With more files that nodes have created at other paths, all are forgotten.
const DRAFTS_MAX: usize = 65_536;

/// What the wall clock of the calling node reads, if a node calls.
pub(crate) type WallClock<'a> = &'a dyn Fn(Reading) -> Option<SystemTime>;

/// Many readings within one turn move a clock ahead.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Reading {
    Counted,
    /// For files at other paths: a run must not depend on what the machine has there.
    Free,
}

/// The file that a call names.
#[derive(Debug)]
pub(crate) enum Subject {
    Open(RawFd),
    /// A symbolic link at the end of the path is followed.
    Target(PathBuf),
    /// It is not followed.
    Entry(PathBuf),
}

/// The virtual times of a file.
pub(crate) struct Times {
    pub(crate) born: SystemTime,
    pub(crate) modified: SystemTime,
    pub(crate) accessed: SystemTime,
}

/// What a call does to the time of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    Creates,
    Changes,
    Keeps,
}

/// The virtual times that the kernel does not keep.
#[derive(Debug, Default)]
pub(super) struct Dates {
    births: BTreeMap<Identity, SystemTime>,
    drafts: BTreeMap<Identity, Draft>,
}

/// A file that a node has created outside of the run's folders.
#[derive(Debug, Clone, Copy)]
struct Draft {
    born: SystemTime,
    modified: SystemTime,
    /// Another length shows an unseen write. The real time would show it only in some runs, because its clock is coarse.
    len: u64,
}

impl Subject {
    /// The file of a call such as `fstatat`, for which an empty path stands for the descriptor.
    pub(crate) fn at(at: At<'_>, follows_link: bool) -> Self {
        match at {
            At(descriptor, path) if path.as_os_str().is_empty() => Self::Open(descriptor),
            _ if follows_link => Self::Target(at.path()),
            _ => Self::Entry(at.path()),
        }
    }

    /// Its times, if it is in the folders of a run.
    pub(crate) fn times(&self, now: WallClock<'_>) -> Option<Times> {
        unfollowed(|| self.date(now, Effect::Keeps))
    }

    /// Replaces the time that the kernel has given it.
    pub(super) fn date(&self, now: WallClock<'_>, effect: Effect) -> Option<Times> {
        let metadata = self.metadata().ok()?;
        let Some(files) = self.run(&metadata) else {
            note_draft(&metadata, now, effect);
            return None;
        };
        let file = Identity::of(&metadata);
        let draft = files.lock().dates.drafts.remove(&file).filter(|_| effect != Effect::Creates);

        let mut modified = metadata.modified().ok()?;
        if files.is_real(modified) {
            let unchanged = draft.filter(|draft| effect == Effect::Keeps && draft.len == metadata.len());
            modified = unchanged.map(|draft| draft.modified).or_else(|| now(Reading::Counted))?;
            self.set_time(&metadata, modified).ok()?;
        }

        let born = files.lock().dates.birth(file, draft.map_or(modified, |draft| draft.born), effect);
        let accessed = metadata.accessed().ok().filter(|time| !files.is_real(*time)).unwrap_or(modified);
        Some(Times { born, modified, accessed })
    }

    pub(super) fn set_time(&self, metadata: &Metadata, modified: SystemTime) -> io::Result<()> {
        // The model tells an unseen write by the time that is about to be replaced.
        if let Some(found) = Found::of(metadata) {
            found.with(|disk, id| {
                disk.check(id, metadata);
                disk.has_dated(id, modified);
                Ok(())
            });
        }
        match self {
            // The way through `/proc` is slower, but also works for a descriptor with `O_PATH`.
            Self::Open(descriptor)
                if borrow(*descriptor).is_some_and(|it| it.set_modified(modified).is_ok()) =>
            {
                Ok(())
            }
            _ => set_modified(&self.path(), modified, self.flags()),
        }
    }

    pub(super) fn metadata(&self) -> io::Result<Metadata> {
        match self {
            Self::Open(descriptor) => borrow(*descriptor).ok_or(io::ErrorKind::InvalidInput)?.metadata(),
            Self::Target(path) => fs::metadata(path),
            Self::Entry(path) => fs::symlink_metadata(path),
        }
    }

    /// The run in whose folders it is. Other files belong to the user, and keep their times.
    fn run(&self, metadata: &Metadata) -> Option<Arc<Files>> {
        // Most other files are older than the run, and need no look at their path.
        let changed = SystemTime::UNIX_EPOCH + Duration::from_secs(metadata.ctime().try_into().ok()?);
        let mut runs = all_runs();
        runs.retain(|files| changed + 2 * CLOCK_SLACK >= files.begun);
        runs.first()?;

        let path = match self {
            Self::Open(descriptor) => fs::read_link(path_of(*descriptor)),
            Self::Entry(path) if metadata.is_symlink() => fs::canonicalize(path.parent()?),
            Self::Target(path) | Self::Entry(path) => fs::canonicalize(path),
        };
        let path = path.ok()?;
        runs.into_iter().find(|files| files.within_folders(&path).is_some())
    }

    fn path(&self) -> PathBuf {
        match self {
            Self::Open(descriptor) => path_of(*descriptor),
            Self::Target(path) | Self::Entry(path) => path.clone(),
        }
    }

    const fn flags(&self) -> AtFlags {
        if matches!(self, Self::Entry(_)) { AtFlags::SYMLINK_NOFOLLOW } else { AtFlags::empty() }
    }
}

impl Files {
    /// Whether the kernel may have given a file this time during the run.
    pub(super) fn is_real(&self, time: SystemTime) -> bool {
        (self.begun - CLOCK_SLACK..SystemTime::now() + CLOCK_SLACK).contains(&time)
    }

    /// The same for a file that may be the user's, and may have been saved just before the run.
    pub(crate) fn is_of_run(&self, time: SystemTime) -> bool {
        time >= self.begun - TICK_MAX && self.is_real(time)
    }
}

impl Dates {
    /// A file whose creation was not seen is born at the first modification that is known.
    fn birth(&mut self, file: Identity, modified: SystemTime, effect: Effect) -> SystemTime {
        // Within one tick of the kernel's clock, a new file can get the identity of a removed one.
        if effect == Effect::Creates {
            self.births.remove(&file);
        }
        if self.births.len() < BIRTHS_MAX {
            self.births.entry(file).or_insert(modified);
        }
        self.births.get(&file).copied().unwrap_or(modified)
    }

    /// Each of the `old` files has been replaced by its copy among the `new` ones.
    pub(super) fn pass_on(&mut self, old: &[Identity], new: &[Identity]) {
        pass_on(&mut self.births, old, new);
        pass_on(&mut self.drafts, old, new);
    }

    fn set_draft(&mut self, metadata: &Metadata, now: SystemTime, effect: Effect) {
        let file = Identity::of(metadata);
        if effect == Effect::Creates {
            self.births.remove(&file);
        }
        let born = self.drafts.remove(&file).filter(|_| effect != Effect::Creates).map_or(now, |it| it.born);
        if self.drafts.len() >= DRAFTS_MAX {
            self.drafts.clear();
        }
        self.drafts.insert(file, Draft { born, modified: now, len: metadata.len() });
    }
}

/// Such a file belongs to no run yet, so all runs of this program are told.
fn note_draft(metadata: &Metadata, now: WallClock<'_>, effect: Effect) {
    for files in all_runs() {
        let is_known = || files.lock().dates.drafts.contains_key(&Identity::of(metadata));
        if (effect == Effect::Creates || (effect == Effect::Changes && is_known()))
            && let Some(now) = now(Reading::Free)
        {
            files.lock().dates.set_draft(metadata, now, effect);
        }
    }
}

fn pass_on<T>(all: &mut BTreeMap<Identity, T>, old: &[Identity], new: &[Identity]) {
    let passed: Vec<_> =
        old.iter().zip(new).filter_map(|(old, new)| Some((*new, all.remove(old)?))).collect();
    all.extend(passed);
}

/// Opens nothing, because closing any descriptor of a file drops the program's POSIX locks on it.
pub(super) fn set_modified(path: &Path, time: SystemTime, flags: AtFlags) -> io::Result<()> {
    let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let times = Timestamps {
        last_access: Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT },
        last_modification: since.try_into().map_err(io::Error::other)?,
    };
    Ok(utimensat(CWD, path, &times, flags)?)
}
