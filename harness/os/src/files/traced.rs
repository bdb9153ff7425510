//! The way into the model for traced programs.
//!
//! It differs from that of linked services in three ways. The tracer sees every write, so no file is compared on suspicion. It
//! cannot wait within a call, so it gets the syncs back to complete them. And a killed program leaves nothing open.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use regatta_text::name_text;
use regatta_types::{DiskFault, WriteMoment};
use rustix::io::Errno;

use super::calls::{Call, Caller};
use super::disk::{Disk, Inode};
use super::lookup::{Found, unfollowed};
use super::mappings::Mapping;
use super::nodes::Files;
use super::reach::{Reach, Storing};
use super::shown::Shown;
use super::syncs::{Pace, Syncing, Written};
use super::times::{Effect, Subject};
use super::writes::Waiting;
use crate::container::Owner;

/// So many paths that programs have named are remembered. Node.js tries some thousands for a large application.
const NAMED_MAX: usize = 65_536;
/// So many paths fit into a note.
const HIDDEN_MAX: usize = 8;

/// The thread of a program that makes a call.
pub(crate) struct TracedCaller {
    pub(crate) files: Arc<Files>,
    pub(crate) node: String,
    /// Its id on the host.
    pub(crate) thread: i32,
    /// The owner of what it creates.
    pub(crate) owner: Owner,
    /// The wall clock of its node.
    pub(crate) now: SystemTime,
    /// Whether the faults know of this call already, because it has waited for one of them.
    pub(crate) is_announced: bool,
}

/// What has come of a call so far.
pub(crate) struct Made {
    pub(crate) result: Result<isize, Errno>,
    /// What has to become durable before the call returns.
    pub(crate) syncs: Vec<Syncing>,
    /// Whether a fault wants to strike first. The call has not been made then.
    pub(crate) is_held: bool,
}

/// Collects the parts of [`Made`] during a call.
pub(crate) struct Deferred {
    pub(super) files: Arc<Files>,
    pub(super) thread: i32,
    pub(super) syncs: RefCell<Vec<Syncing>>,
    is_announced: bool,
    is_held: Cell<bool>,
}

/// What a run knows about the files of its programs.
#[derive(Debug, Default)]
pub(super) struct OfPrograms {
    pub(super) shown: Shown,
    /// As bytes, which compare much faster than paths.
    named: BTreeSet<OsString>,
    /// The note on the last write to a read-only path. A program has got over the earlier ones, as it does with a cache.
    refused: Option<String>,
    /// The first files of `/proc` that programs could not open, although Linux has them.
    hidden: BTreeSet<String>,
    pub(super) reach: Reach,
}

impl OfPrograms {
    pub(super) fn likely_causes(&self) -> Vec<String> {
        let mut causes = Vec::from_iter(self.refused.iter().chain(&self.reach.notes).cloned());
        if !self.hidden.is_empty() {
            let paths = Vec::from_iter(self.hidden.iter().map(String::as_str)).join(", ");
            causes.push(format!(
                "`sim` lacks {paths}; if a program cannot do without, use `--world namespace`"
            ));
        }
        causes
    }
}

impl TracedCaller {
    /// Makes a call, for which `perform` asks the kernel. A write can be given a shorter length.
    pub(crate) fn make(
        &self,
        call: &Call<'_>,
        perform: &dyn Fn(Option<usize>) -> Result<isize, Errno>,
    ) -> Made {
        let deferred = Deferred {
            files: self.files.clone(),
            thread: self.thread,
            syncs: RefCell::default(),
            is_announced: self.is_announced,
            is_held: Cell::new(false),
        };
        let now = &|_| Some(self.now);
        let caller =
            Caller { node: Some(&self.node), life: None, now, perform, pace: Pace::Defers(&deferred) };

        let result = unfollowed(|| {
            let changed = call.changed_files();
            let replaced = replaced_by(call);
            let followed = self.files.are_followed.then(|| call.follow(&caller)).flatten();
            let result = followed.unwrap_or_else(|| perform(None))?;

            if let Some(file) = replaced.filter(|file| !has_stayed(call, file)) {
                let names = if file.is_dir() { 1 } else { file.nlink() };
                self.files.show(|shown| shown.unlink(Inode::of(&file), names, self.now));
            }
            if let Call::Link(_, to) | Call::Rename(_, to) = call
                && let Ok(file) = fs::symlink_metadata(to.path())
            {
                self.files.show(|shown| shown.link(Inode::of(&file), self.now));
            }
            // `RENAME_EXCHANGE` moves a file the other way too.
            if let Call::Rename(from, _) = call
                && let Ok(file) = fs::symlink_metadata(from.path())
            {
                self.files.show(|shown| shown.link(Inode::of(&file), self.now));
            }
            let written = if matches!(call, Call::Write { .. }) { result.unsigned_abs() as u64 } else { 0 };
            for (file, effect) in changed.into_iter().filter(|(_, effect)| *effect != Effect::Keeps) {
                self.date(&file, effect, written, matches!(call, Call::Other(_)));
            }
            Ok(result)
        });
        if self.has_full_disk() || self.files.writes.has(&self.node, DiskFault::SyncError) {
            self.files.lock().programs.reach.need_model(&self.node);
        }
        Made { result, syncs: deferred.syncs.take(), is_held: deferred.is_held.get() }
    }

    /// The program has changed an attribute of a file, such as its mode. That may be its time of access.
    pub(crate) fn changes_attribute(&self, file: &Subject, accessed: Option<SystemTime>) {
        let Ok(metadata) = unfollowed(|| file.metadata()) else { return };
        self.files.show(|shown| {
            let file = shown.file(Inode::of(&metadata), metadata.nlink(), self.now);
            file.changed = Some(self.now);
            file.accessed = accessed.or(file.accessed);
        });
    }

    /// The program gives a file to a user, to a group, or to both.
    pub(crate) fn changes_owner(
        &self,
        file: &Subject,
        user: Option<u32>,
        group: Option<u32>,
    ) -> io::Result<()> {
        let metadata = unfollowed(|| file.metadata())?;
        self.files.show(|shown| {
            let file = shown.file(Inode::of(&metadata), metadata.nlink(), self.now);
            file.changed = Some(self.now);
            file.user = user.or(file.user);
            file.group = group.or(file.group);
        });
        Ok(())
    }

    /// The program maps a file so that it shares its changes. Returns whether a model has that file.
    pub(crate) fn maps(&self, file: &Metadata, can_write: bool) -> bool {
        self.files.show(|shown| {
            shown.file(Inode::of(file), file.nlink(), self.now);
            if can_write {
                shown.map(Inode::of(file));
            }
        });
        let note = |disk: &mut Disk, id| {
            disk.has_mapped_for_reading(id);
            if can_write { disk.has_mapped(id) } else { Ok(()) }
        };
        unfollowed(|| Found::of(file)?.with(note)).is_some()
    }

    /// The program allows itself to write to what it has mapped at these addresses.
    pub(crate) fn unprotects(&self, addresses: &Range<u64>) {
        unfollowed(|| {
            // The list is missing only if the process has ended.
            for mapping in Mapping::of(self.thread).unwrap_or_default() {
                if mapping.shared_bytes(addresses).is_some()
                    && let Some(found) =
                        Found::within(self.files.clone(), |_, disk| disk.find_mapped(mapping.inode))
                {
                    found.with(Disk::has_mapped);
                    self.files.show(|shown| shown.map(found.inode));
                }
            }
        });
    }

    pub(crate) fn has_full_disk(&self) -> bool {
        self.files.writes.has(&self.node, DiskFault::DiskFull)
    }

    /// The program has got `EROFS` for this path.
    pub(crate) fn note_read_only(&self, path: &Path) {
        self.files.lock().programs.refused = Some(format!(
            "`{}` could not change `{}`, because the project and the files of this machine are read-only; \
                 write to `{{{{data}}}}` or `/tmp`, or list the path in `shared_paths`",
            self.node,
            name_text(path)
        ));
    }

    pub(crate) fn note_hidden(&self, path: &Path) {
        let hidden = &mut self.files.lock().programs.hidden;
        if hidden.len() < HIDDEN_MAX {
            hidden.insert(format!("`{}`", name_text(path)));
        }
    }

    pub(crate) fn note_storing(&self, storing: Storing<'_>) {
        self.files.lock().programs.reach.note(&self.node, storing);
    }

    fn date(&self, file: &Subject, effect: Effect, written_bytes: u64, must_compare: bool) {
        let Ok(metadata) = file.metadata() else { return };
        if must_compare && let Some(found) = Found::of(&metadata) {
            found.with(Disk::has_changed);
        }

        let kept = metadata.modified().ok().filter(|time| !self.files.is_real(*time));
        // To inotify, that is a write. So a file gets its time only if the program has written it too.
        if kept.is_none() && metadata.is_file() && effect != Effect::Creates {
            // If this fails, `stat` still shows the right time.
            let _not_owned = file.set_time(&metadata, self.now);
        }
        self.files.show(|shown| {
            let inode = Inode::of(&metadata);
            if effect == Effect::Creates {
                shown.forget(inode);
                let file = shown.file(inode, metadata.nlink(), self.now);
                file.accessed = Some(self.now);
                file.user = Some(self.owner.user);
                file.group = Some(self.owner.group);
            }
            shown.change(inode, metadata.nlink(), kept.unwrap_or(self.now), self.now);
            shown.write(inode, written_bytes, metadata.len());
        });
    }
}

impl Deferred {
    pub(super) fn announce(&self, written: &Written, moment: WriteMoment) -> Result<(), Errno> {
        if moment == WriteMoment::After {
            written.announce(moment, false);
        } else if !self.is_announced && written.announce(moment, false) == Waiting::Ends {
            self.is_held.set(true);
            return Err(Errno::AGAIN);
        }
        Ok(())
    }
}

impl Files {
    /// Only traced programs use this node's folder. So a crash changes the folder in place, and copies nothing.
    pub fn keep_inodes(&self, node: &str) {
        self.with(|state| {
            if let Some(it) = state.nodes.get_mut(node).filter(|it| !it.keeps_inodes) {
                it.keeps_inodes = true;
                it.disk.iter_mut().for_each(Disk::trust_model);
            }
        });
    }

    /// Lets the harness change a node's folder, and then takes all of that folder as synced.
    pub fn change_durably<T>(&self, node: &str, work: impl FnOnce() -> T) -> T {
        let result = unfollowed(work);
        self.with(|state| {
            let Some(it) = state.nodes.get_mut(node) else { return };
            let Some(disk) = &mut it.disk else { return };
            match disk.sync_all() {
                Ok(()) if it.keeps_inodes => disk.trust_model(),
                Ok(()) => {}
                Err(error) => state.give_up(node, &error),
            }
        });
        result
    }

    /// The paths outside of their own data folders that programs have opened or asked about, as their machines see them.
    /// `None` if there were too many.
    pub fn named_paths(&self) -> Option<BTreeSet<PathBuf>> {
        let state = self.lock();
        (state.programs.named.len() < NAMED_MAX)
            .then(|| state.programs.named.iter().map(PathBuf::from).collect())
    }

    /// Why a fault of the disk has missed its files, and the remedy. A run with programs then has no verdict.
    pub fn missed_fault(&self) -> Option<String> {
        self.lock().programs.reach.miss.clone()
    }

    /// Whether the power of a node was cut since the last call.
    pub(crate) fn take_power_cut(&self, node: &str) -> bool {
        self.lock().programs.reach.take_power_cut(node)
    }

    /// A node with an image starts again.
    pub(crate) fn note_new_container(&self, node: &str) {
        self.lock().programs.reach.replace_container(node);
    }

    /// Spares a test the writing of a folder that is too large.
    #[cfg(test)]
    pub(crate) fn give_up(&self, node: &str, why: &str) {
        self.lock().give_up(node, &why);
    }

    pub(crate) fn note_named(&self, path: &Path) {
        let named = &mut self.lock().programs.named;
        if named.len() < NAMED_MAX {
            named.insert(path.into());
        }
    }

    /// Acts on what `stat` shows to programs.
    pub(crate) fn show<T>(&self, act: impl FnOnce(&mut Shown) -> T) -> T {
        act(&mut self.lock().programs.shown)
    }
}

/// The file that may lose a name by a call.
fn replaced_by(call: &Call<'_>) -> Option<Metadata> {
    let (Call::Remove(at) | Call::Rename(_, at)) = call else { return None };
    fs::symlink_metadata(at.path()).ok()
}

/// A rename can exchange two files, or name the same file twice.
fn has_stayed(call: &Call<'_>, file: &Metadata) -> bool {
    let Call::Rename(from, _) = call else { return false };
    fs::symlink_metadata(from.path()).is_ok_and(|it| Inode::of(&it) == Inode::of(file))
}
