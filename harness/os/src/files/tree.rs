//! A copy of a node's folder at one moment. It shares its pages with the model that it was taken from.

use std::collections::BTreeMap;
use std::ffi::CString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use regatta_text::{name_text, plural};
use rustix::fs::{AtFlags, XattrFlags, lgetxattr, llistxattr, lsetxattr};

use super::names::FileId;
use super::pages::{PAGE, Pages, SECTOR, sectors};
use super::times::set_modified;

/// By the path within the folder. A folder comes before its entries, and the first path is empty.
#[derive(Debug, Clone, Default)]
pub(super) struct Tree(pub(super) BTreeMap<PathBuf, Item>);

#[derive(Debug, Clone)]
pub(super) struct Item {
    /// Hard links share it.
    pub(super) id: FileId,
    /// With the bits of the type.
    pub(super) mode: u32,
    pub(super) modified: SystemTime,
    pub(super) attributes: Attributes,
    pub(super) body: Body<Pages>,
}

/// The extended attributes that a service can set, by name. Power cuts lose none.
#[derive(Debug, Clone, Default)]
pub(super) struct Attributes(Vec<(Vec<u8>, Vec<u8>)>);

/// What a name stands for. `T` is what is known of a regular file.
#[derive(Debug, Clone)]
pub(super) enum Body<T> {
    Folder,
    Regular(T),
    /// A symbolic link, which is never followed.
    Link(PathBuf),
    /// A named pipe or a Unix socket.
    Special,
}

impl Tree {
    /// Creates the folder at a path that is free.
    pub(super) fn write(&self, folder: &Path) -> io::Result<()> {
        self.write_over(&Self::default(), folder)
    }

    /// Turns a folder that is as in `old` into this one.
    pub(super) fn write_over(&self, old: &Self, folder: &Path) -> io::Result<()> {
        let mut written: BTreeMap<FileId, PathBuf> = BTreeMap::new();
        // Backwards, so that a folder is empty when it is removed.
        for (path, was) in old.0.iter().rev() {
            let real = folder.join(path);
            match self.0.get(path).filter(|item| item.can_reuse(was)) {
                Some(item) => {
                    item.update(was, &real)?;
                    written.insert(item.id, real);
                }
                None if matches!(was.body, Body::Folder) => fs::remove_dir(real)?,
                None => fs::remove_file(real)?,
            }
        }

        for (path, item) in &self.0 {
            if old.0.get(path).is_some_and(|was| item.can_reuse(was)) {
                continue;
            }
            let path = folder.join(path);
            match written.get(&item.id) {
                Some(first) => fs::hard_link(first, path)?,
                None => {
                    item.create(&path)?;
                    written.insert(item.id, path);
                }
            }
        }

        // Each new entry has changed the time of its folder.
        let mut undated = self.0.iter().filter(|(_, item)| !matches!(item.body, Body::Regular(_)));
        undated.try_for_each(|(path, item)| {
            set_modified(&folder.join(path), item.modified, AtFlags::SYMLINK_NOFOLLOW)
        })
    }

    /// Whether the folder has anything but folders.
    pub(super) fn has_files(&self) -> bool {
        self.0.values().any(|item| !matches!(item.body, Body::Folder))
    }

    /// Its size without holes.
    pub(super) fn bytes(&self) -> u64 {
        let pages = |item: &Item| if let Body::Regular(file) = &item.body { file.pages.len() } else { 0 };
        self.0.values().map(|item| pages(item) as u64 * PAGE).sum()
    }

    /// A sentence for each path at which a power cut has left something else than there was `before`.
    pub(super) fn losses(&self, before: &Self) -> Vec<String> {
        let mut losses = BTreeMap::new();
        for (path, was) in &before.0 {
            let loss = match (self.0.get(path), &was.body) {
                (None, _) => Some("is gone, because its name was not synced".to_owned()),
                (Some(is), _) if is.id != was.id => {
                    Some("is an earlier file again, because its folder was not synced".to_owned())
                }
                (Some(Item { body: Body::Regular(is), .. }), Body::Regular(was)) => lost_data(is, was),
                _ => None,
            };
            losses.extend(loss.map(|loss| (path, loss)));
        }
        for path in self.0.keys().filter(|path| !before.0.contains_key(*path)) {
            losses.insert(path, "is back, because its folder was not synced".to_owned());
        }
        losses.into_iter().map(|(path, loss)| format!("`{}` {loss}", name_text(path))).collect()
    }
}

impl Attributes {
    /// A file system without attributes gives none.
    pub(super) fn of(path: &Path) -> Self {
        let names = read_attribute(|buffer| llistxattr(path, buffer));
        let own = names.split(|byte| *byte == 0).filter(|name| name.starts_with(b"user."));
        Self(
            own.map(|name| (name.to_vec(), read_attribute(|buffer| lgetxattr(path, name, buffer)))).collect(),
        )
    }

    fn write(&self, path: &Path) -> io::Result<()> {
        self.0
            .iter()
            .try_for_each(|(name, value)| Ok(lsetxattr(path, &name[..], value, XattrFlags::empty())?))
    }
}

/// Empty after an error.
fn read_attribute(read: impl Fn(&mut [u8]) -> rustix::io::Result<usize>) -> Vec<u8> {
    /// Most files have no attributes, and a database has thousands of files.
    const BYTES_USUAL: usize = 256;
    /// `XATTR_SIZE_MAX` and `XATTR_LIST_MAX` of Linux.
    const BYTES_MAX: usize = 64 << 10;

    let read_up_to = |bytes| {
        let mut buffer = vec![0; bytes];
        read(&mut buffer).map(|length| buffer[..length].to_vec())
    };
    read_up_to(BYTES_USUAL).or_else(|_| read_up_to(BYTES_MAX)).unwrap_or_default()
}

impl Item {
    /// Any folder will do, because it may hold a file that stays.
    fn can_reuse(&self, old: &Self) -> bool {
        self.id == old.id || matches!((&self.body, &old.body), (Body::Folder, Body::Folder))
    }

    fn update(&self, old: &Self, path: &Path) -> io::Result<()> {
        if self.id != old.id {
            self.attributes.write(path)?;
            return fs::set_permissions(path, Permissions::from_mode(self.mode));
        }
        let (Body::Regular(pages), Body::Regular(old)) = (&self.body, &old.body) else { return Ok(()) };
        let differing = pages.differing(old);
        if differing.is_empty() && pages.len == old.len {
            return Ok(());
        }

        let file = File::options().write(true).open(path)?;
        for index in differing.into_iter().filter(|index| index * PAGE < pages.len) {
            file.write_all_at(pages.page(index), index * PAGE)?;
        }
        file.set_len(pages.len)?;
        file.set_modified(self.modified)
    }

    fn create(&self, path: &Path) -> io::Result<()> {
        match &self.body {
            Body::Folder => {
                fs::create_dir(path)?;
                self.attributes.write(path)?;
                // Its owner must be able to fill it, and to remove it after the run.
                fs::set_permissions(path, Permissions::from_mode(self.mode | 0o700))
            }
            Body::Regular(pages) => {
                let file = File::create_new(path)?;
                pages.write_to(&file)?;
                self.attributes.write(path)?;
                file.set_modified(self.modified)?;
                file.set_permissions(Permissions::from_mode(self.mode))
            }
            Body::Link(target) => symlink(target, path),
            Body::Special => {
                let path = CString::new(path.as_os_str().as_bytes())?;
                // SAFETY: the path ends with a zero.
                let result = unsafe { libc::mknod(path.as_ptr(), self.mode as libc::mode_t, 0) };
                if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
            }
        }
    }
}

/// What a file has lost, as the rest of a sentence.
fn lost_data(is: &Pages, was: &Pages) -> Option<String> {
    let mut losses = Vec::new();
    if is.len != was.len {
        losses.push(format!("has {} instead of {}", plural(is.len, "byte"), was.len));
    }

    let common = is.len.min(was.len);
    let mut stale = Vec::new();
    for index in is.differing(was) {
        for (offset, place) in sectors(index).filter(|(offset, _)| *offset < common) {
            let place = place.start..place.start + (common - offset).min(SECTOR) as usize;
            if is.page(index)[place.clone()] != was.page(index)[place] {
                stale.push(offset);
            }
        }
    }
    if let Some(first) = stale.first() {
        losses.push(format!("has lost writes to {}, from byte {first} on", plural(stale.len(), "sector")));
    }
    (!losses.is_empty()).then(|| losses.join(", and "))
}
