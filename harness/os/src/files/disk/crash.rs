//! Applies a crash to the model, and then to the real folder.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::{fs, io};

use regatta_types::FileSystem;
use regatta_types::random::Random;

use super::{Disk, File, Identity, ROOT, existing};
use crate::files::content::Content;
use crate::files::names::{Entry, FileId};
use crate::files::survival::Survival;
use crate::files::tree::{Body, Item, Tree};

/// The share of the power cuts that keep nothing but what was synced. That is the quickest way to a missing sync.
const LOSE_ALL: f64 = 0.2;

impl Disk {
    /// Changes the model, but not the real folder, as the end of the program does. What was not synced stays at risk.
    pub(in crate::files) fn end_program(&mut self) {
        self.contents().for_each(Content::forget_failed_writes);
    }

    /// The same for a power cut.
    pub(in crate::files) fn cut_power(&mut self, file_system: FileSystem, random: &mut Random) {
        let loses_all = random.happens(LOSE_ALL);
        let draw = |changes, random: &mut Random| {
            if loses_all || changes == 0 { Survival::NOTHING } else { Survival::draw(changes, random) }
        };
        self.names.cut_power(draw(self.names.unsynced_changes(), random), random);
        for content in self.contents() {
            content.cut_power(draw(content.unsynced_changes(), random), file_system, random);
        }

        let kept: BTreeSet<FileId> = self.paths().into_iter().map(|(_, file)| file).collect();
        self.files.retain(|file, _| kept.contains(file));
        self.names.keep_folders(|folder| kept.contains(&folder));
        self.removed.clear();
    }

    /// A copy of the folder as the model has it.
    pub(in crate::files) fn tree(&self) -> Tree {
        let item = |id| {
            let File { body, mode, modified, attributes, .. } = &self.files[&id];
            let body = match body {
                Body::Folder => Body::Folder,
                Body::Regular(regular) => Body::Regular(regular.content.visible().clone()),
                Body::Link(target) => Body::Link(target.clone()),
                Body::Special => Body::Special,
            };
            Item { id, mode: *mode, modified: *modified, attributes: attributes.clone(), body }
        };
        Tree(self.paths().into_iter().map(|(path, id)| (path, item(id))).collect())
    }

    /// Replaces the real folder with one that is made from the model. Its files have new inodes, which nothing has open, mapped
    /// or locked.
    pub(in crate::files) fn install(&mut self) -> io::Result<()> {
        if !self.files.contains_key(&ROOT) {
            return Ok(());
        }
        // No node can have these names.
        let [new, old] = ["_new", "_old"].map(|name| self.path.with_file_name(name));
        let _absent = fs::remove_dir_all(&new);
        self.tree().write(&new)?;
        // A destructor may have removed it.
        if existing(&self.path)?.is_some() {
            fs::rename(&self.path, &old)?;
        }
        fs::rename(&new, &self.path)?;

        // An old inode that is still open stays in use, so SQLite cannot take a new file for one that it remembers.
        if existing(&old)?.is_some() {
            fs::remove_dir_all(&old).or_else(|_| unprotect(&old).and_then(|()| fs::remove_dir_all(&old)))?;
        }
        self.learn_inodes()
    }

    /// Changes only what differs between the model and the `real` folder. Nothing may have its files open.
    pub(in crate::files) fn install_in_place(&mut self, real: &Tree) -> io::Result<()> {
        match self.tree().write_over(real, &self.path) {
            Ok(()) => self.learn_inodes(),
            // A program may have protected a file or a folder from writes.
            Err(_) => self.install(),
        }
    }

    fn learn_inodes(&mut self) -> io::Result<()> {
        self.by_inode.clear();
        let paths = self.paths();
        paths.iter().for_each(|(_, id)| self.file(*id).links = 0);

        let ids: BTreeMap<&Path, FileId> = paths.iter().map(|(path, id)| (&**path, *id)).collect();
        for (path, id) in &paths {
            let Identity { inode, born } = Identity::of(&fs::symlink_metadata(self.path.join(path))?);
            self.by_inode.insert(inode, *id);
            let file = self.file(*id);
            file.inode = inode;
            file.born = born;
            file.links += 1;
            let place = path.parent().zip(path.file_name());
            file.entry = place.map(|(folder, name)| Entry { folder: ids[folder], name: name.to_owned() });

            if let Body::Regular(regular) = &mut file.body {
                // A compared file stays so until its next sync, because its time of modification may be the real one.
                regular.mapped = None;
                regular.may_be_mapped = false;
                regular.is_mapped_for_reading = false;
                regular.is_synchronous = false;
            }
        }
        Ok(())
    }
}

/// Lets the owner empty a folder, and all folders below it.
fn unprotect(folder: &Path) -> io::Result<()> {
    fs::set_permissions(folder, fs::Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            unprotect(&entry.path())?;
        }
    }
    Ok(())
}
