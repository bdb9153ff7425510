//! Finds the file that a program's path names.
//!
//! The tracer cannot hand such a path to the kernel: an absolute link on the way would lead to the host's files, and `/proc/self`
//! to the wrong process. So it follows the links itself.

use std::ffi::{OsStr, OsString, c_long};
use std::fs;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, Stat, readlinkat, statat};
use rustix::io::Errno;

use super::Disks;
use super::root::Root;
use crate::files::At;
use crate::traced::{Call, PROJECT};

/// Linux follows so many links in one path (path_resolution(7)).
const LINKS_MAX: usize = 40;

/// What a call does with a symbolic link at the end of its path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LastLink {
    Followed,
    Kept,
}

impl Disks {
    /// Reads a path that is an argument of a call, notes it, and makes it absolute. `None` if it is empty.
    pub(super) fn read_path(
        &self,
        call: &mut Call<'_>,
        folder: c_long,
        address: c_long,
    ) -> Result<Option<PathBuf>, Errno> {
        let path = call.memory.read_path(address as u64)?;
        if path.as_os_str().is_empty() {
            return Ok(None);
        }
        call.record(path.as_os_str().as_bytes());

        let path = if path.is_absolute() { path } else { path_of(call, folder)?.join(path) };
        if is_hidden(&path) {
            return Err(Errno::NOENT);
        }
        if !path.starts_with(&self.root(call).data) || path.iter().any(|name| name == "..") {
            self.files.note_named(&path);
        }
        Ok(Some(path))
    }
}

impl Root {
    /// An absolute path without its links. It need not exist. Only a link in `/proc` to a file without a name stays.
    pub(super) fn resolve(&self, call: &Call<'_>, path: &Path, last: LastLink) -> Result<PathBuf, Errno> {
        let mut left: Vec<OsString> = path.iter().rev().map(OsStr::to_owned).collect();
        let mut found = PathBuf::new();
        let mut links = 0;
        while let Some(name) = left.pop() {
            if name == ".." {
                found.pop();
            } else if name != "." {
                found.push(name);
            }

            if (last == LastLink::Followed || !left.is_empty())
                && let Some(target) = self.link_at(call, &found)
            {
                links += 1;
                if links > LINKS_MAX {
                    return Err(Errno::LOOP);
                }
                found.pop();
                left.extend(target.iter().rev().map(OsStr::to_owned));
            }
        }
        Ok(found)
    }

    /// How the model reaches a [resolved](Self::resolve) path.
    pub(super) fn at<'a>(&self, path: &'a Path) -> At<'a> {
        At(self.folder.as_raw_fd(), if path.parent().is_none() { Path::new(".") } else { below_root(path) })
    }

    /// The host's status of a resolved path.
    pub(super) fn status(&self, path: &Path, last: LastLink) -> Result<Stat, Errno> {
        let flags = if last == LastLink::Kept { AtFlags::SYMLINK_NOFOLLOW } else { AtFlags::empty() };
        statat(&self.folder, self.at(path).1, flags)
    }

    /// Whether this folder of the project exists only for the results of runs. A failed run makes it, and its replay must not see that.
    pub(super) fn has_only_results(&self, path: &Path) -> bool {
        let Ok(within) = path.strip_prefix(PROJECT) else { return false };
        let has_only_runs = || {
            let entries = fs::read_dir(self.at(path).path());
            entries.is_ok_and(|all| all.flatten().all(|entry| entry.file_name() == "regatta"))
        };
        ["results/runs", "target/regatta"].iter().any(|runs| within == Path::new(runs))
            || within == Path::new("target") && has_only_runs()
    }

    fn link_at(&self, call: &Call<'_>, path: &Path) -> Option<PathBuf> {
        // The way to the data folder is the most common one, and has no link.
        if self.data.starts_with(path) {
            return None;
        }
        if path.as_os_str() == "/proc/self" || path.as_os_str() == "/proc/thread-self" {
            return Some(call.pid(call.process).to_string().into());
        }

        let target = readlinkat(&self.folder, below_root(path), Vec::new()).ok()?;
        let target = target.as_bytes();
        // As in `pipe:[7]`.
        let has_no_name =
            (!target.starts_with(b"/") && target.contains(&b':')) || target.ends_with(b" (deleted)");
        if has_no_name && path.starts_with("/proc") { None } else { Some(OsStr::from_bytes(target).into()) }
    }
}

/// The path of a program's descriptor or of its current folder, as its machine sees it.
pub(super) fn path_of(call: &Call<'_>, descriptor: c_long) -> Result<PathBuf, Errno> {
    let thread = call.host_tid();
    let link = match descriptor as i32 {
        libc::AT_FDCWD => format!("/proc/{thread}/cwd"),
        number => format!("/proc/{thread}/fd/{number}"),
    };
    let path = fs::read_link(link).map_err(|_| Errno::BADF)?;
    if path.is_absolute() { Ok(path) } else { Err(Errno::NOTDIR) }
}

/// Whether this is Python's cache for the project's own scripts. Any run outside of `sim` leaves it, and would change a replay.
pub(super) fn is_hidden(path: &Path) -> bool {
    is_checked_out(path) && path.iter().any(|name| name == "__pycache__")
}

/// Whether this is of the project, and no installed package of Python. The cache of those holds the times of their files.
pub(super) fn is_checked_out(path: &Path) -> bool {
    path.starts_with(PROJECT) && path.iter().all(|name| name != "site-packages")
}

pub(super) fn below_root(path: &Path) -> &Path {
    path.strip_prefix("/").unwrap_or(path)
}
