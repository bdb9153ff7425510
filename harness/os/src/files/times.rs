//! Gives the files in a run's folders the virtual times of its nodes, in every scenario.
//!
//! The kernel dates each change by the real clock. A time of modification that lies within the real time of the run is therefore
//! the kernel's, and is replaced: after each change that is seen, and otherwise when a node syncs the file or asks for its times.
//! No call can set the times of birth and of change, so those are replaced in the answers to `stat`.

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
/// So many births are remembered. Beyond that, a file seems born at its last modification.
const BIRTHS_MAX: usize = 1 << 18;

/// What the wall clock of the calling node reads, if a node calls.
pub(crate) type WallClock<'a> = &'a dyn Fn() -> Option<SystemTime>;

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

/// The virtual time at which each file was created.
#[derive(Debug, Default)]
pub(super) struct Births(BTreeMap<Identity, SystemTime>);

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
        unfollowed(|| self.date(now, false))
    }

    /// Replaces the time that the kernel has given it. `is_new` says that the call has created it.
    pub(super) fn date(&self, now: WallClock<'_>, is_new: bool) -> Option<Times> {
        let metadata = self.metadata().ok()?;
        let files = self.run(&metadata)?;
        let is_real =
            |time: &SystemTime| (files.begun - CLOCK_SLACK..SystemTime::now() + CLOCK_SLACK).contains(time);

        let mut modified = metadata.modified().ok()?;
        if is_real(&modified) {
            modified = now()?;
            // The model tells an unseen write by the time that is about to be replaced.
            if let Some(found) = Found::of(&metadata) {
                found.with(|disk, id| {
                    disk.check(id, &metadata);
                    disk.has_dated(id, modified);
                    Ok(())
                });
            }
            set_modified(&self.path(), modified, self.flags()).ok()?;
        }

        let born = files.lock().births.of(Identity::of(&metadata), modified, is_new);
        let accessed = metadata.accessed().ok().filter(|time| !is_real(time)).unwrap_or(modified);
        Some(Times { born, modified, accessed })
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

impl Births {
    /// A file whose creation was not seen is born at the first modification that is known.
    fn of(&mut self, file: Identity, modified: SystemTime, is_new: bool) -> SystemTime {
        // Within one tick of the kernel's clock, a new file can get the identity of a removed one.
        if is_new {
            self.0.remove(&file);
        }
        if self.0.len() < BIRTHS_MAX {
            self.0.entry(file).or_insert(modified);
        }
        self.0.get(&file).copied().unwrap_or(modified)
    }

    /// Each of the `old` files has been replaced by its copy among the `new` ones.
    pub(super) fn pass_on(&mut self, old: &[Identity], new: &[Identity]) {
        let born = old.iter().zip(new).filter_map(|(old, new)| Some((*new, self.0.remove(old)?)));
        let born: Vec<_> = born.collect();
        self.0.extend(born);
    }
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
