//! What is durable of the files that no node's folder has, for the moment at which one is moved or linked into such a folder.
//!
//! No power cut touches these files, so they need no model. A copy of each file as of its last sync is enough. A file without
//! such a copy has nothing durable if it was created during the run, and is durable as a whole if it is older.
//!
//! In these cases, the model keeps more than a disk may:
//! - The names within a folder that is moved in count as synced. So does all of a folder that replaces the data folder itself.
//! - A file counts as wholly synced if it has had an `msync` or a write with `O_DSYNC` outside, or if it arrives while another
//!   node's folder has a link to it.
//! - If no write to a file was seen, as with C's stdio, the `sync` or `syncfs` of any node covers it.
//! - Bytes that are overwritten between the last sync and the move count as synced if the file has no copy. That is so above
//!   1 MiB, once all copies hold 64 MiB, and after a `sync` or `syncfs`.
//! - Each time that 65,536 files have been written outside, all of them count as synced.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::os::fd::RawFd;
use std::time::SystemTime;

use super::disk::{Identity, Inode};
use super::lookup::{Found, borrow, path_of, runs};
use super::pages::{PAGE, Pages};

/// A longer file is not copied, because each sync of a database in `Setup::shared_path` would read all of it.
const COPY_BYTES_MAX: u64 = 1 << 20;
/// What all copies may hold.
const COPIES_BYTES_MAX: u64 = 64 << 20;
/// With more files, all become durable, as when the kernel writes them back.
const FILES_MAX: usize = 65_536;

#[derive(Debug)]
pub(super) struct Outside {
    files: BTreeMap<Inode, Listed>,
    copied_bytes: u64,
    /// An unlisted file is durable if it was born before this real time.
    synced_at: SystemTime,
}

#[derive(Debug)]
struct Listed {
    /// The real time, because a new file may get the inode of a removed one.
    born: Option<SystemTime>,
    durable: Durable,
    /// The nodes that were seen to write it. `None` stands for a thread of no node.
    writers: BTreeSet<Option<String>>,
}

/// What was durable of some files while a node's disk had them.
pub(super) struct Departure {
    found: Found,
    files: Vec<(Identity, Durable)>,
}

/// How much of a file survives every power cut.
#[derive(Debug, Clone)]
pub(super) enum Durable {
    /// These bytes.
    Copy(Pages),
    /// So many of its first bytes, as they are when it arrives.
    Length(u64),
    /// All that it will ever have, because its syncs are not followed here.
    Always,
}

impl Outside {
    /// All files are durable, as at the start of a run.
    pub(super) fn new() -> Self {
        Self { files: BTreeMap::new(), copied_bytes: 0, synced_at: SystemTime::now() }
    }

    pub(super) fn set(&mut self, file: Identity, durable: Durable) {
        let writers = self.remove(file).map(|it| it.writers).unwrap_or_default();
        if self.files.len() >= FILES_MAX {
            *self = Self::new();
        }
        let durable = match durable {
            Durable::Copy(ref pages) if self.copied_bytes + durable.bytes() > COPIES_BYTES_MAX => {
                Durable::Length(pages.len)
            }
            durable => durable,
        };
        self.copied_bytes += durable.bytes();
        self.files.insert(file.inode, Listed { born: file.born, durable, writers });
    }

    /// The durable bytes of a file that arrives in a node's folder with these `visible` ones.
    pub(super) fn take(&mut self, file: Identity, visible: &Pages) -> Pages {
        let len = match self.remove(file).map(|it| it.durable) {
            Some(Durable::Copy(pages)) => return pages,
            Some(Durable::Length(len)) => len.min(visible.len),
            None if self.is_new(file) => 0,
            Some(Durable::Always) | None => visible.len,
        };
        let mut durable = visible.clone();
        durable.truncate(len);
        durable
    }

    fn remove(&mut self, file: Identity) -> Option<Listed> {
        let listed = self.files.remove(&file.inode)?;
        self.copied_bytes -= listed.durable.bytes();
        (listed.born == file.born).then_some(listed)
    }

    fn get(&self, file: Identity) -> Option<&Durable> {
        self.files.get(&file.inode).filter(|it| it.born == file.born).map(|it| &it.durable)
    }

    fn is_new(&self, file: Identity) -> bool {
        file.born.is_some_and(|born| born > self.synced_at)
    }

    fn add_writer(&mut self, file: Identity, node: Option<&str>) {
        self.files.entry(file.inode).and_modify(|it| _ = it.writers.insert(node.map(str::to_owned)));
    }
}

impl Listed {
    /// Whether only other nodes have written it. In doubt, they have not.
    fn is_foreign_to(&self, node: &str) -> bool {
        !self.writers.is_empty() && self.writers.iter().all(|it| it.as_ref().is_some_and(|it| it != node))
    }
}

impl Departure {
    /// Of a file, or of each file below a folder.
    pub(super) fn of(found: Found) -> Self {
        let files = found.with(|disk, id| Ok(disk.durable_below(id))).unwrap_or_default();
        Self { found, files }
    }

    /// The files have names elsewhere, from which they may come back. While a file stays linked, only its disk sees its syncs.
    pub(super) fn note(self, stays_linked: bool) {
        let mut outside = self.found.files.outside();
        for (file, durable) in self.files {
            outside.set(file, if stays_linked { Durable::Always } else { durable });
            outside.add_writer(file, Some(&self.found.node));
        }
    }
}

impl Durable {
    fn bytes(&self) -> u64 {
        if let Self::Copy(copy) = self { copy.pages.len() as u64 * PAGE } else { 0 }
    }
}

/// A file that no disk has is opened or written with these flags.
pub(super) fn has_opened(metadata: &Metadata, flags: i32, node: Option<&str>) {
    if !metadata.is_file() {
        return;
    }
    let file = Identity::of(metadata);
    each(|outside| {
        if flags & libc::O_DSYNC != 0 {
            outside.set(file, Durable::Always);
        } else if metadata.len() == 0 {
            // Its earlier writers no longer matter.
            outside.remove(file);
            outside.set(file, Durable::Length(0));
        } else if outside.get(file).is_none() {
            outside.set(file, Durable::Length(if outside.is_new(file) { 0 } else { metadata.len() }));
        }
        outside.add_writer(file, node);
    });
}

/// Such a file is being synced.
pub(super) fn syncs(descriptor: RawFd) {
    let Some(metadata) = borrow(descriptor).and_then(|it| it.metadata().ok()).filter(Metadata::is_file)
    else {
        return;
    };
    // The caller's descriptor may not allow reading.
    let read = || Pages::read(&File::open(path_of(descriptor)).ok()?).ok();
    let copy = (metadata.len() <= COPY_BYTES_MAX).then(read).flatten();
    let durable = copy.map_or(Durable::Length(metadata.len()), Durable::Copy);

    let file = Identity::of(&metadata);
    each(|outside| {
        if !matches!(outside.get(file), Some(Durable::Always)) {
            outside.set(file, durable.clone());
        }
    });
}

/// Such a file is being mapped. It gets an entry, which [`syncs_mapping`] can find.
pub(super) fn maps(descriptor: RawFd) {
    let Some(metadata) = borrow(descriptor).and_then(|it| it.metadata().ok()) else { return };
    let file = Identity::of(&metadata);
    each(|outside| {
        if outside.get(file).is_none() && outside.is_new(file) {
            outside.set(file, Durable::Length(0));
        }
    });
}

/// The mapping of such a file is being synced. A mapping tells only the number of its inode, so the file cannot be copied.
pub(super) fn syncs_mapping(number: u64) {
    each(|outside| {
        let mapped = outside.files.iter().filter(|(inode, _)| inode.number == number);
        let mapped: Vec<Identity> =
            mapped.map(|(inode, it)| Identity { inode: *inode, born: it.born }).collect();
        mapped.into_iter().for_each(|file| outside.set(file, Durable::Always));
    });
}

/// A node syncs all its file systems. What other nodes have written is in the caches of other machines.
pub(super) fn syncs_all(node: Option<&str>) {
    each(|outside| {
        outside.files.retain(|_, file| node.is_some_and(|node| file.is_foreign_to(node)));
        outside.copied_bytes = outside.files.values().map(|file| file.durable.bytes()).sum();
        outside.synced_at = SystemTime::now();
    });
}

/// Such a file belongs to no run yet, so all runs of this program are told.
fn each(act: impl Fn(&mut Outside)) {
    runs().iter().for_each(|files| act(&mut files.outside()));
}
