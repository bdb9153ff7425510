//! The entries of a node's folders: those that the service sees, those that are durable, and the changes in between.
//!
//! Each change is atomic, so a rename never leaves both names or neither. A power cut keeps or loses each change by itself,
//! except that a change is kept only together with the earlier changes that it [needs](Change::needs).

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;

use regatta_types::random::Random;

use super::survival::Survival;

/// The unsynced changes of one disk. Older ones become durable, as when the file system commits its journal.
pub(super) const UNSYNCED_MAX: usize = 1024;

/// Stands for a file or a folder, whatever its names are. Unlike the number of an inode, it is never used again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId(pub(super) u64);

/// A name in a folder.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry {
    pub(super) folder: FileId,
    pub(super) name: OsString,
}

/// How one entry has changed.
#[derive(Debug)]
pub(super) struct Update {
    pub(super) entry: Entry,
    pub(super) before: Option<FileId>,
    pub(super) after: Option<FileId>,
}

/// What one system call has done.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) kind: Kind,
    pub(super) updates: Vec<Update>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    NewFile,
    NewFolder,
    /// A file has lost a name.
    Removal,
    /// A file has got another name, by a rename or a hard link.
    Move,
    /// A folder was renamed or removed.
    OfFolder,
}

#[derive(Debug, Default)]
pub(super) struct Names {
    visible: BTreeMap<Entry, FileId>,
    durable: BTreeMap<Entry, FileId>,
    unsynced: VecDeque<Change>,
}

impl Names {
    pub(super) fn get(&self, entry: &Entry) -> Option<FileId> {
        self.visible.get(entry).copied()
    }

    /// The entries of a folder, ordered by name.
    pub(super) fn of_folder(&self, folder: FileId) -> impl Iterator<Item = (&Entry, FileId)> {
        let from_first = self.visible.range(Entry { folder, name: OsString::new() }..);
        from_first.take_while(move |(entry, _)| entry.folder == folder).map(|(entry, file)| (entry, *file))
    }

    pub(super) fn of_file(&self, file: FileId) -> impl Iterator<Item = &Entry> {
        self.visible.iter().filter(move |(_, other)| **other == file).map(|(entry, _)| entry)
    }

    /// Whether a power cut could give this file a name that it does not have now, or take one away.
    pub(super) fn is_unsettled(&self, file: FileId) -> bool {
        self.unsynced.iter().any(|change| change.files().any(|other| other == file))
    }

    pub(super) fn unsynced_changes(&self) -> usize {
        self.unsynced.len()
    }

    pub(super) fn change(&mut self, change: Change) {
        debug_assert!(
            change.updates.iter().all(|update| self.get(&update.entry) == update.before),
            "a change starts from the visible entries"
        );
        change.apply(&mut self.visible);
        self.unsynced.push_back(change);
        if self.unsynced.len() > UNSYNCED_MAX {
            self.unsynced.pop_front().inspect(|oldest| oldest.apply(&mut self.durable));
        }
    }

    pub(super) fn sync_all(&mut self) {
        self.sync(|_| true);
        debug_assert_eq!(self.durable, self.visible, "syncs in any order lead to the visible entries");
    }

    pub(super) fn sync_folder(&mut self, folder: FileId) {
        self.sync(|change| change.updates.iter().any(|update| update.entry.folder == folder));
    }

    /// Makes the names durable that a file has got, and those of the new folders above them.
    pub(super) fn sync_names_of(&mut self, file: FileId) {
        let gives_name =
            |update: &Update, files: &[FileId]| update.after.is_some_and(|it| files.contains(&it));
        let mut files = vec![file];
        // A folder is older than the entries in it.
        for update in self.unsynced.iter().rev().flat_map(|change| &change.updates) {
            if gives_name(update, &files) {
                files.push(update.entry.folder);
            }
        }
        if files.len() > 1 {
            self.sync(|change| change.updates.iter().any(|update| gives_name(update, &files)));
        }
    }

    /// Makes some changes durable, with all that they need.
    fn sync(&mut self, is_meant: impl Fn(&Change) -> bool) {
        let mut synced: Vec<Change> = Vec::new();
        for change in std::mem::take(&mut self.unsynced).into_iter().rev() {
            if is_meant(&change) || synced.iter().any(|later| later.needs(&change)) {
                synced.push(change);
            } else {
                self.unsynced.push_front(change);
            }
        }
        synced.iter().rev().for_each(|change| change.apply(&mut self.durable));
    }

    pub(super) fn cut_power(&mut self, survival: Survival, random: &mut Random) {
        let mut lost: Vec<Change> = Vec::new();
        for (number, change) in self.unsynced.drain(..).enumerate() {
            let has_arrived = match survival {
                Survival::First(count) => number < count,
                Survival::Scattered(share) => random.happens(share),
            };
            if has_arrived && !lost.iter().any(|earlier| change.needs(earlier)) {
                change.apply(&mut self.durable);
            } else {
                lost.push(change);
            }
        }
        self.visible.clone_from(&self.durable);
    }

    /// Forgets the entries of the folders that are gone for good.
    pub(super) fn keep_folders(&mut self, exists: impl Fn(FileId) -> bool) {
        self.visible.retain(|entry, _| exists(entry.folder));
        self.durable.retain(|entry, _| exists(entry.folder));
    }
}

impl Change {
    fn apply(&self, names: &mut BTreeMap<Entry, FileId>) {
        for Update { entry, after, .. } in &self.updates {
            match after {
                Some(file) => names.insert(entry.clone(), *file),
                None => names.remove(entry),
            };
        }
    }

    /// Whether no file system would keep this change and lose that one. Each of these rules keeps a synced file reachable.
    fn needs(&self, earlier: &Self) -> bool {
        let shares_entry = |update: &Update| earlier.updates.iter().any(|other| other.entry == update.entry);
        self.kind == Kind::OfFolder
            || (self.kind == Kind::Move && matches!(earlier.kind, Kind::NewFolder | Kind::OfFolder))
            || self.updates.iter().any(shares_entry)
            || self.files().any(|file| earlier.files().any(|other| other == file))
    }

    fn files(&self) -> impl Iterator<Item = FileId> {
        self.updates.iter().flat_map(|update| [update.before, update.after]).flatten()
    }
}
