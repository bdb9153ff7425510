//! What is durable of the files that no node's folder has, for the moment at which one is moved or linked into such a folder.
//!
//! No power cut touches these files, so they need no model. A copy of each file as of its last sync is enough. A file without
//! such a copy has nothing durable if it was created during the run, and is durable as a whole if it is older.

use std::collections::BTreeMap;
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
    /// With the real time of birth, because a new file may get the inode of a removed one.
    files: BTreeMap<Inode, (Option<SystemTime>, Durable)>,
    copied_bytes: u64,
    /// An unlisted file is durable if it was born before this real time.
    synced_at: SystemTime,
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
        self.remove(file);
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
        self.files.insert(file.inode, (file.born, durable));
    }

    /// The durable bytes of a file that arrives in a node's folder with these `visible` ones.
    pub(super) fn take(&mut self, file: Identity, visible: &Pages) -> Pages {
        let is_new = file.born.is_some_and(|born| born > self.synced_at);
        let len = match self.remove(file) {
            Some(Durable::Copy(pages)) => return pages,
            Some(Durable::Length(len)) => len.min(visible.len),
            None if is_new => 0,
            Some(Durable::Always) | None => visible.len,
        };
        let mut durable = visible.clone();
        durable.truncate(len);
        durable
    }

    fn remove(&mut self, file: Identity) -> Option<Durable> {
        let (born, durable) = self.files.remove(&file.inode)?;
        self.copied_bytes -= durable.bytes();
        (born == file.born).then_some(durable)
    }

    fn is_always_durable(&self, file: Identity) -> bool {
        matches!(self.files.get(&file.inode), Some((born, Durable::Always)) if *born == file.born)
    }
}

impl Durable {
    fn bytes(&self) -> u64 {
        if let Self::Copy(copy) = self { copy.pages.len() as u64 * PAGE } else { 0 }
    }
}

/// A file that no disk has is opened or written with these flags.
pub(super) fn has_opened(metadata: &Metadata, flags: i32) {
    if flags & libc::O_DSYNC != 0 {
        each(|outside| outside.set(Identity::of(metadata), Durable::Always));
    } else if metadata.is_file() && metadata.len() == 0 {
        each(|outside| outside.set(Identity::of(metadata), Durable::Length(0)));
    }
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
        if !outside.is_always_durable(file) {
            outside.set(file, durable.clone());
        }
    });
}

/// Such a file is being mapped. It gets an entry, which [`syncs_mapping`] can find.
pub(super) fn maps(descriptor: RawFd) {
    let Some(metadata) = borrow(descriptor).and_then(|it| it.metadata().ok()) else { return };
    let file = Identity::of(&metadata);
    each(|outside| {
        let is_new = file.born.is_some_and(|born| born > outside.synced_at);
        if let Some(durable) = outside.remove(file).or(is_new.then_some(Durable::Length(0))) {
            outside.set(file, durable);
        }
    });
}

/// The mapping of such a file is being synced. A mapping tells only the number of its inode, so the file cannot be copied.
pub(super) fn syncs_mapping(number: u64) {
    each(|outside| {
        let mapped = outside.files.iter().filter(|(inode, _)| inode.number == number);
        let mapped: Vec<Identity> =
            mapped.map(|(inode, (born, _))| Identity { inode: *inode, born: *born }).collect();
        mapped.into_iter().for_each(|file| outside.set(file, Durable::Always));
    });
}

/// All file systems are being synced.
pub(super) fn syncs_all() {
    each(|outside| *outside = Outside::new());
}

/// A file or folder of a node has got a name elsewhere, from which it may come back.
pub(super) fn has_left(found: &Found, stays_linked: bool) {
    let files = found.with(|disk, id| Ok(disk.durable_below(id))).unwrap_or_default();
    let mut outside = found.files.outside();
    for (file, durable) in files {
        outside.set(file, if stays_linked { Durable::Always } else { durable });
    }
}

/// Such a file belongs to no run yet, so all runs of this program are told.
fn each(act: impl Fn(&mut Outside)) {
    runs().iter().for_each(|files| act(&mut files.outside()));
}
