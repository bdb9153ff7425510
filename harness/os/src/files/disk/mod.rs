//! The model of one node's folder, kept in step with the kernel.
//!
//! | File | Its one job |
//! |---|---|
//! | `entries` | follows the names in the folders |
//! | `data` | follows the bytes of the files, and syncs both |
//! | `moves` | follows the files that arrive in the folder, or leave it |
//! | `crash` | applies a crash to the model, and then to the real folder |

mod crash;
mod data;
mod entries;
mod moves;

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::content::Content;
use super::names::{Entry, FileId, Names};
use super::pages::PAGE;
use super::tree::{Attributes, Body};

/// All bytes of a file.
pub(super) const WHOLE: Range<u64> = 0..u64::MAX;

const ROOT: FileId = FileId(0);

/// Identifies a file in the kernel, for as long as it has a name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Inode {
    pub(crate) device: u64,
    pub(crate) number: u64,
}

/// Also tells a file from an earlier one with its inode, where the file system knows their real times of birth.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    pub(super) inode: Inode,
    pub(super) born: Option<SystemTime>,
}

/// Where a file comes from that the model does not know yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    /// It was created in the folder, and has not been synced.
    Created,
    /// It was there before, or was moved or linked into the folder. It counts as durable, unless `moves` knows better.
    Outside,
}

#[derive(Debug)]
pub(super) struct Disk {
    path: PathBuf,
    names: Names,
    files: BTreeMap<FileId, File>,
    by_inode: BTreeMap<Inode, FileId>,
    /// The files without a name, which a power cut may bring back.
    removed: Vec<FileId>,
    last_id: FileId,
    /// What comparisons have read since that was last asked.
    read_bytes: u64,
}

#[derive(Debug)]
struct File {
    body: Body<Regular>,
    inode: Inode,
    born: Option<SystemTime>,
    /// One of its names. The root and a removed file have none.
    entry: Option<Entry>,
    links: usize,
    mode: u32,
    modified: SystemTime,
    attributes: Attributes,
}

#[derive(Debug, Default)]
struct Regular {
    content: Content,
    /// Whether it may change unseen, so that `content` is right only after a comparison.
    is_compared: bool,
    /// Whether it may be mapped. A write to a mapping need not change the file's time.
    may_be_mapped: bool,
    /// Whether a program has mapped it, even if it cannot write there. `msync` then syncs it too.
    is_mapped_for_reading: bool,
    /// The last time of modification that the harness has given it.
    dated: Option<SystemTime>,
    /// Whether it was opened with `O_SYNC` or `O_DSYNC`, so that unseen writes may be durable.
    is_synchronous: bool,
    /// Up to here, `fallocate` has given it room.
    reserved: u64,
    /// Reads a mapped file. It stays open, because closing any descriptor of a file drops the program's POSIX locks on it.
    mapped: Option<fs::File>,
}

impl Inode {
    pub(crate) fn of(metadata: &Metadata) -> Self {
        Self { device: metadata.dev(), number: metadata.ino() }
    }
}

impl Identity {
    pub(super) fn of(metadata: &Metadata) -> Self {
        Self { inode: Inode::of(metadata), born: metadata.created().ok() }
    }
}

impl Disk {
    /// Reads a folder, all of which counts as durable. The disk is empty if the path is not that of a folder.
    pub(super) fn mount(path: &Path) -> io::Result<Self> {
        let mut disk = Self {
            path: path.to_owned(),
            names: Names::default(),
            files: BTreeMap::new(),
            by_inode: BTreeMap::new(),
            removed: Vec::new(),
            last_id: ROOT,
            read_bytes: 0,
        };
        if let Some(metadata) = existing(path)?.filter(Metadata::is_dir) {
            disk.add(ROOT, path, &metadata, Origin::Outside)?;
            disk.observe_folder(ROOT, Origin::Outside)?;
            disk.names.sync_all();
        }
        Ok(disk)
    }

    /// Starts anew if the service has removed or replaced its folder.
    pub(super) fn check_root(&mut self) -> io::Result<()> {
        let real = existing(&self.path)?.filter(Metadata::is_dir).as_ref().map(Inode::of);
        if real != self.root() {
            *self = Self::mount(&self.path)?;
        }
        Ok(())
    }

    pub(super) fn find(&self, inode: Inode) -> Option<FileId> {
        self.by_inode.get(&inode).copied()
    }

    pub(super) fn root(&self) -> Option<Inode> {
        self.files.get(&ROOT).map(|root| root.inode)
    }

    /// The file that may be mapped and has this number. On overlayfs and Btrfs, a mapping has another device than its file.
    pub(super) fn find_mapped(&self, number: u64) -> Option<Inode> {
        let may_be_mapped =
            |file| self.files[file].regular().is_some_and(|it| it.is_compared || it.is_mapped_for_reading);
        self.by_inode
            .iter()
            .find(|(inode, file)| inode.number == number && may_be_mapped(file))
            .map(|(inode, _)| *inode)
    }

    pub(super) fn is_folder(&self, file: FileId) -> bool {
        matches!(self.files[&file].body, Body::Folder)
    }

    pub(super) fn has(&self, entry: &Entry) -> bool {
        self.names.get(entry).is_some()
    }

    /// The path of a file within the folder.
    pub(super) fn name_of(&self, file: FileId) -> PathBuf {
        self.files
            .get(&file)
            .and_then(|file| file.entry.as_ref())
            .map(|it| self.name_at(it))
            .unwrap_or_default()
    }

    pub(super) fn name_at(&self, entry: &Entry) -> PathBuf {
        self.name_of(entry.folder).join(&entry.name)
    }

    /// What its files hold, without holes.
    pub(super) fn bytes(&self) -> u64 {
        let pages = |file: &File| file.regular().map_or(0, |it| it.content.visible().pages.len() as u64);
        self.by_inode.values().map(|file| pages(&self.files[file]) * PAGE).sum()
    }

    /// Its files and folders, in an order that [`install`](Self::install) keeps.
    pub(super) fn identities(&self) -> Vec<Identity> {
        self.paths().iter().map(|(_, id)| self.files[id].identity()).collect()
    }

    /// The inodes of the files and folders that have a name.
    pub(super) fn inodes(&self) -> BTreeMap<FileId, Inode> {
        self.by_inode.iter().map(|(inode, id)| (*id, *inode)).collect()
    }

    pub(super) fn take_read_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.read_bytes)
    }

    /// Brings the whole model up to date.
    pub(super) fn refresh(&mut self) -> io::Result<()> {
        self.observe_all()?;
        for (path, file) in self.paths() {
            let path = self.path.join(path);
            let Some(metadata) = existing(&path)? else { continue };
            self.file(file).attributes = Attributes::of(&path);
            self.check(file, &metadata);
            self.compare(file)?;
            self.file(file).mode = metadata.mode();
            self.file(file).modified = metadata.modified()?;
        }
        Ok(())
    }

    /// The paths within the folder, each after that of its own folder.
    fn paths(&self) -> Vec<(PathBuf, FileId)> {
        let mut paths = Vec::from_iter(self.files.contains_key(&ROOT).then(|| (PathBuf::new(), ROOT)));
        let mut next = 0;
        while let Some((path, folder)) = paths.get(next).cloned() {
            paths.extend(self.names.of_folder(folder).map(|(entry, file)| (path.join(&entry.name), file)));
            next += 1;
        }
        paths
    }

    fn contents(&mut self) -> impl Iterator<Item = &mut Content> {
        self.files.values_mut().filter_map(|file| Some(&mut file.regular_mut()?.content))
    }

    fn file(&mut self, id: FileId) -> &mut File {
        self.files.get_mut(&id).expect("a file is kept while anything names it")
    }

    fn regular(&mut self, id: FileId) -> Option<&mut Regular> {
        self.file(id).regular_mut()
    }
}

impl File {
    const fn identity(&self) -> Identity {
        Identity { inode: self.inode, born: self.born }
    }

    const fn regular(&self) -> Option<&Regular> {
        if let Body::Regular(regular) = &self.body { Some(regular) } else { None }
    }

    const fn regular_mut(&mut self) -> Option<&mut Regular> {
        if let Body::Regular(regular) = &mut self.body { Some(regular) } else { None }
    }
}

/// What is at a path, if anything. A symbolic link is not followed.
fn existing(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::symlink_metadata(path) {
        Ok(metadata) => Ok(Some(metadata)),
        // A name that is too long names nothing.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidFilename) => Ok(None),
        Err(error) => Err(error),
    }
}
