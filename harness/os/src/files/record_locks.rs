//! Notices where the record locks of `fcntl` differ from those of real nodes, so that a note can say so.
//!
//! Such a lock belongs to an OS process (fcntl(2)), and all simulated nodes share one. So it keeps no other node out, and it does
//! not end with its node. A model of the locks would not help SQLite, which also keeps them in a `static`.

use std::fs;
use std::ops::Range;
use std::os::fd::RawFd;
use std::path::PathBuf;

use regatta_text::name_text;

use super::lookup::{all_runs, path_of, unfollowed};

/// So many of the latest locks are watched.
const HELD_MAX: usize = 64;

/// A call of `F_SETLK` or `F_SETLKW`.
#[derive(Debug)]
pub(crate) struct RecordLock {
    pub(crate) node: String,
    pub(crate) descriptor: RawFd,
    pub(crate) bytes: Range<i64>,
    pub(crate) access: Access,
}

/// What the caller wants to hold afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    Nothing,
    Shared,
    Exclusive,
}

#[derive(Debug, Default)]
pub(super) struct RecordLocks {
    /// The exclusive locks on files that nodes share, each with its path.
    held: Vec<(RecordLock, PathBuf)>,
    /// The note on the first lock that two nodes have held at once.
    pub(super) held_twice: Option<String>,
    /// The note on the first lock that has outlived its node.
    pub(super) left_behind: Option<String>,
}

impl RecordLock {
    /// Tells the run, unless the file is in the node's own folder, or in none of the run's folders.
    pub(crate) fn note(self) {
        unfollowed(|| {
            let Ok(path) = fs::read_link(path_of(self.descriptor)) else { return };
            let run = all_runs()
                .into_iter()
                .find(|files| files.within_folders(&path).is_some_and(|it| !it.starts_with(&self.node)));
            if let Some(files) = run {
                files.lock().record_locks.change(self, path);
            }
        });
    }
}

impl RecordLocks {
    fn change(&mut self, new: RecordLock, path: PathBuf) {
        self.forget_closed();
        let overlaps = |(old, of): &mut (RecordLock, PathBuf)| {
            *of == path && old.bytes.start < new.bytes.end && new.bytes.start < old.bytes.end
        };
        for (old, _) in self.held.extract_if(.., overlaps) {
            // With the same descriptor, the first node has closed the file.
            if new.access != Access::Nothing && old.node != new.node && old.descriptor != new.descriptor {
                self.held_twice.get_or_insert(format!(
                    "`{}` has got a lock on `{}` that `{}` holds, because locks of `fcntl` belong to the OS process, which \
                     simulated nodes share; lock with `flock`, as `File::lock` does, or use the world `process`",
                    new.node,
                    name_text(path.file_name().unwrap_or_default()),
                    old.node
                ));
            }
        }
        if new.access == Access::Exclusive {
            self.held.push((new, path));
            self.held.drain(..self.held.len().saturating_sub(HELD_MAX));
        }
    }

    /// A node has ended, and its destructors have run.
    pub(super) fn end_node(&mut self, node: &str) {
        self.forget_closed();
        for (_, path) in self.held.extract_if(.., |(lock, _)| lock.node == node) {
            self.left_behind.get_or_insert(format!(
                "`{node}` has ended while it held a lock of `fcntl` on the shared file `{}`, and a simulation cannot release \
                 that lock, so SQLite reports \"database is locked\"; keep the file in `Setup::data_path`, or use the world \
                 `process`",
                name_text(path.file_name().unwrap_or_default())
            ));
        }
    }

    fn forget_closed(&mut self) {
        self.held
            .retain(|(lock, path)| fs::read_link(path_of(lock.descriptor)).is_ok_and(|open| open == *path));
    }
}
