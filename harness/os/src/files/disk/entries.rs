//! Follows the names in a node's folders, by looking at the real entries.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{DirEntryExt, MetadataExt};
use std::path::Path;

use super::{Disk, File, Inode, Origin, ROOT, Regular, existing};
use crate::files::content::Content;
use crate::files::names::{self, Change, Entry, FileId, Kind, Update};
use crate::files::pages::Pages;
use crate::files::tree::{Attributes, Body};

/// `S_IFMT`, whose type differs between systems.
const TYPE_BITS: u32 = 0o170_000;

impl Disk {
    /// Looks at these entries, and notes their differences from the model as one change.
    pub(in crate::files) fn observe(&mut self, entries: &[Entry], origin: Origin) -> io::Result<()> {
        let last_known = self.last_id;
        let mut updates = Vec::new();
        for entry in entries {
            let path = self.path.join(self.name_at(entry));
            let after =
                existing(&path)?.map(|metadata| self.identify(&path, &metadata, origin)).transpose()?;
            let before = self.names.get(entry);
            if before != after {
                updates.push(Update { entry: entry.clone(), before, after });
            }
        }
        if updates.is_empty() {
            return Ok(());
        }

        let is_folder = |file: &FileId| self.is_folder(*file);
        let mut concerned = updates.iter().flat_map(|update| [update.before, update.after]).flatten();
        let has_folder = concerned.any(|file| is_folder(&file));
        let new = updates.iter().filter_map(|update| update.after).filter(|file| *file > last_known);
        let new_folders: Vec<FileId> = new.filter(is_folder).collect();
        let kind = match &updates[..] {
            [Update { before: None, after: Some(file), .. }] if *file > last_known => {
                if has_folder {
                    Kind::NewFolder
                } else {
                    Kind::NewFile
                }
            }
            _ if has_folder => Kind::OfFolder,
            [Update { after: None, .. }] => Kind::Removal,
            _ => Kind::Move,
        };
        self.change_names(Change { kind, updates });

        for folder in new_folders {
            self.observe_folder(folder, origin)?;
            if origin == Origin::Outside {
                self.names.sync_folder(folder);
            }
        }
        Ok(())
    }

    /// Looks for entries that have changed unseen, as by `fopen` or `mkstemp`.
    pub(super) fn observe_folder(&mut self, folder: FileId, origin: Origin) -> io::Result<()> {
        let mut real = BTreeMap::new();
        for entry in fs::read_dir(self.path.join(self.name_of(folder)))? {
            let entry = entry?;
            real.insert(entry.file_name(), entry.ino());
        }

        // Removals come first, because a new file may have the inode of a removed one.
        let mut differing = Vec::new();
        for (entry, file) in self.names.of_folder(folder) {
            if real.remove(&entry.name) != Some(self.files[&file].inode.number) {
                differing.push(entry.clone());
            }
        }
        differing.extend(real.into_keys().map(|name| Entry { folder, name }));
        differing.into_iter().try_for_each(|entry| self.observe(&[entry], origin))
    }

    /// Looks for unseen changes of names in all folders.
    pub(in crate::files) fn observe_all(&mut self) -> io::Result<()> {
        self.check_root()?;
        let mut folders = Vec::from_iter(self.files.contains_key(&ROOT).then_some(ROOT));
        while let Some(folder) = folders.pop() {
            self.observe_folder(folder, Origin::Created)?;
            let inside = self.names.of_folder(folder).map(|(_, file)| file);
            folders.extend(inside.filter(|file| self.is_folder(*file)));
        }
        Ok(())
    }

    fn identify(&mut self, path: &Path, metadata: &Metadata, origin: Origin) -> io::Result<FileId> {
        let has_type = |file: &FileId| (self.files[file].mode ^ metadata.mode()) & TYPE_BITS == 0;
        if let Some(known) = self.find(Inode::of(metadata)).filter(has_type) {
            return Ok(known);
        }
        self.last_id.0 += 1;
        self.add(self.last_id, path, metadata, origin)?;
        Ok(self.last_id)
    }

    pub(super) fn add(
        &mut self,
        id: FileId,
        path: &Path,
        metadata: &Metadata,
        origin: Origin,
    ) -> io::Result<()> {
        let body = if metadata.is_dir() {
            Body::Folder
        } else if metadata.is_symlink() {
            Body::Link(fs::read_link(path)?)
        } else if !metadata.is_file() {
            Body::Special
        } else if origin == Origin::Outside {
            let content = Content::durable(Pages::read(&fs::File::open(path)?)?);
            Body::Regular(Regular { content, is_compared: true, may_be_mapped: true, ..Regular::default() })
        } else {
            Body::Regular(Regular { is_compared: metadata.len() > 0, ..Regular::default() })
        };

        let inode = Inode::of(metadata);
        let attributes = if origin == Origin::Outside { Attributes::of(path) } else { Attributes::default() };
        let file = File {
            body,
            inode,
            born: metadata.created().ok(),
            entry: None,
            links: 0,
            mode: metadata.mode(),
            modified: metadata.modified()?,
            attributes,
        };
        debug_assert!(!self.files.contains_key(&id), "an id is never used again");
        self.files.insert(id, file);
        self.by_inode.insert(inode, id);
        Ok(())
    }

    fn change_names(&mut self, change: Change) {
        let mut unlinked = Vec::new();
        for Update { entry, before, after } in &change.updates {
            unlinked.extend(*before);
            if let Some(file) = after {
                self.file(*file).links += 1;
                self.file(*file).entry = Some(entry.clone());
            }
        }
        self.names.change(change);
        unlinked.into_iter().for_each(|file| self.unlink(file));

        if self.removed.len() > 2 * names::UNSYNCED_MAX {
            self.forget_removed();
        }
    }

    /// A file has lost one of its names.
    fn unlink(&mut self, id: FileId) {
        self.file(id).links -= 1;
        let File { links, entry, inode, .. } = &self.files[&id];
        if *links > 0 {
            let is_reachable = |entry: &&Entry| entry.folder == ROOT || self.files[&entry.folder].links > 0;
            if entry.as_ref().filter(is_reachable).is_none_or(|entry| self.names.get(entry) != Some(id)) {
                let other = self.names.of_file(id).find(is_reachable).cloned();
                self.file(id).entry = other;
            }
            return;
        }

        if self.by_inode.get(inode) == Some(&id) {
            self.by_inode.remove(inode);
        }
        self.file(id).entry = None;
        self.removed.push(id);
        self.regular(id).into_iter().for_each(|regular| regular.mapped = None);

        // A folder that is moved elsewhere takes its files along.
        let inside: Vec<FileId> = self.names.of_folder(id).map(|(_, file)| file).collect();
        inside.into_iter().for_each(|file| self.unlink(file));
    }

    /// Drops the removed files that no power cut can bring back.
    pub(super) fn forget_removed(&mut self) {
        let mut needed: Vec<FileId> =
            self.removed.iter().copied().filter(|it| self.names.is_unsettled(*it)).collect();
        let mut next = 0;
        while let Some(folder) = needed.get(next).copied() {
            needed.extend(self.names.of_folder(folder).map(|(_, file)| file));
            next += 1;
        }

        let needed = BTreeSet::from_iter(needed);
        let mut has_dropped_folder = false;
        for file in self.removed.extract_if(.., |file| !needed.contains(file)) {
            debug_assert!(self.files.get(&file).is_none_or(|it| it.links == 0), "a file with a name is kept");
            has_dropped_folder |= matches!(self.files.remove(&file), Some(File { body: Body::Folder, .. }));
        }
        if has_dropped_folder {
            self.names.keep_folders(|folder| self.files.contains_key(&folder));
        }
    }
}
