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

use super::root::Root;
use super::{Disks, layout};
use crate::files::{At, unfollowed};
use crate::traced::{Call, Layout, PROJECT};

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
        if is_hidden(call, &path) {
            return Err(Errno::NOENT);
        }
        if !path.starts_with(&self.root(call).data) || path.iter().any(|name| name == "..") {
            layout(call).without_image(&path).inspect(|path| self.files.note_named(path));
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

    /// Whether a checkout of the project has made the file at a path, and has given it its time.
    pub(super) fn is_checked_out(&self, call: &Call<'_>, path: &Path, last: LastLink) -> bool {
        // Most paths are the host's, and need not be resolved.
        is_in_checkout(call, path) && self.resolve(call, path, last).is_ok_and(|it| is_in_checkout(call, &it))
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

/// Whether a run has left this in the project, so that a replay would see more than the run that it repeats.
///
/// That is Python's cache for the project's own scripts, and the folders of stored runs.
pub(super) fn is_hidden(call: &Call<'_>, path: &Path) -> bool {
    let Some(path) = layout(call).without_image(path) else { return false };
    let Ok(within) = path.strip_prefix(PROJECT) else { return false };
    let Layout { project, writable, .. } = layout(call);
    let has = |name: &str| within.iter().any(|it| it == name);
    let has_only_runs = |folder: PathBuf| {
        let entries = unfollowed(|| fs::read_dir(&folder).map(|all| Vec::from_iter(all.flatten())));
        entries.is_ok_and(|all| all.iter().all(|entry| entry.file_name() == "regatta"))
            && !writable.contains(&folder)
    };

    has("__pycache__") && !has("site-packages")
        || ["results/runs", "target/regatta"].iter().any(|runs| within.starts_with(runs))
        || within == Path::new("target") && has_only_runs(project.join(within))
}

/// Whether a path is in the project, by either name of that, and no part of an installation of Python. The caches of those hold
/// the times of their files.
fn is_in_checkout(call: &Call<'_>, path: &Path) -> bool {
    let Some(path) = layout(call).without_image(path) else { return false };
    let project = &layout(call).project;
    let within =
        path.strip_prefix(PROJECT).ok().or_else(|| project.parent().and(path.strip_prefix(project).ok()));
    let is_of_python = |name: &OsStr| name == "site-packages" || name.as_bytes().starts_with(b"python3.");
    within.is_some_and(|within| !within.iter().any(is_of_python))
}

pub(super) fn below_root(path: &Path) -> &Path {
    path.strip_prefix("/").unwrap_or(path)
}
