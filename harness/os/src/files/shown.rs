//! The numbers of devices and inodes, and the times, that traced programs see in place of the host's.
//!
//! Numbers are given in the order in which a run meets the files. Two files have the same numbers only if they are the same
//! file. Which folders share a device differs between hosts, so all seem to lie on one disk. Only `/proc` and `/dev/shm` have their
//! own devices: MariaDB does not sync a log that seems to lie on that of `/dev/shm`.
//!
//! Whether the host gives a new file the inode of a removed one differs between runs, and must not show.
//!
//! A file keeps its number through crashes. A read changes no time, as with `noatime`, and neither does a write through a mapping.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::SystemTime;

use super::disk::Inode;
use super::names::FileId;

/// Linux gives such small numbers to file systems without a block device, so no program looks for one in `/sys`.
const FIRST_DEVICE: u32 = 32;
/// Lower numbers have a meaning on some file systems.
const FIRST_INODE: u64 = 1_000;
/// About 100 MiB. The tracer ends a run that meets more files.
pub(crate) const SHOWN_MAX: usize = 1 << 20;
/// The tracer ends a run whose programs keep more in files. Writing takes hardly any virtual time, so no `timeout` would.
pub(crate) const WRITTEN_BYTES_MAX: u64 = 3 << 29;

#[derive(Debug, Default)]
pub(crate) struct Shown {
    disk: Device,
    /// The devices that are not the disk, by the host's number.
    devices: BTreeMap<u64, Device>,
    devices_met: u32,
    files: BTreeMap<Inode, ShownFile>,
    /// At least the sum of [`ShownFile::written_bytes`]. Files that are gone are taken off only when this is too high.
    written_bytes: u64,
}

#[derive(Debug, Default)]
struct Device {
    index: u32,
    files_met: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct ShownFile {
    /// The minor number of its device.
    pub(crate) device: u32,
    pub(crate) number: u64,
    /// When the run first met it.
    pub(crate) born: SystemTime,
    /// The time of its last modification that was seen.
    pub(crate) modified: SystemTime,
    /// When a program last changed its content, its names or its attributes.
    pub(crate) changed: Option<SystemTime>,
    /// As with the mount option `noatime`, only its creation and `utime` set this.
    pub(crate) accessed: Option<SystemTime>,
    /// Whether its time comes from a checkout. The first `stat` finds that out.
    pub(crate) is_checked_out: Option<bool>,
    /// Its owner within a container, as far as a call has set or shown that.
    pub(crate) user: Option<u32>,
    pub(crate) group: Option<u32>,
    /// What writes have added to it. A hole takes no room.
    written_bytes: u64,
    is_removed: bool,
    is_unsynced: bool,
    is_mapped: bool,
}

impl Shown {
    /// The file that has this inode and so many names now.
    pub(crate) fn file(&mut self, inode: Inode, links: u64, now: SystemTime) -> &mut ShownFile {
        // A removed file that is still open has no name. So this is a new file with its inode.
        if links > 0 && self.files.get(&inode).is_some_and(|file| file.is_removed) {
            self.forget(inode);
        }

        self.files.entry(inode).or_insert_with(|| {
            let device = self.devices.get_mut(&inode.device).unwrap_or(&mut self.disk);
            device.files_met += 1;
            ShownFile {
                device: FIRST_DEVICE + device.index,
                number: FIRST_INODE + device.files_met,
                born: now,
                modified: now,
                changed: None,
                accessed: None,
                is_checked_out: None,
                user: None,
                group: None,
                written_bytes: 0,
                is_removed: links == 0,
                is_unsynced: false,
                is_mapped: false,
            }
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.files.len()
    }

    /// A new file has this inode.
    pub(crate) fn forget(&mut self, inode: Inode) {
        self.files.remove(&inode);
    }

    /// The harness is about to remove a folder.
    pub(crate) fn forget_tree(&mut self, folder: PathBuf) {
        let mut left = vec![folder];
        while let Some(path) = left.pop() {
            let Ok(metadata) = fs::symlink_metadata(&path) else { continue };
            self.forget(Inode::of(&metadata));
            if metadata.is_dir() {
                left.extend(fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path()));
            }
        }
    }

    /// A new file system has this number.
    pub(crate) fn forget_device(&mut self, device: u64) {
        self.devices.remove(&device);
        self.files.retain(|inode, _| inode.device != device);
    }

    /// The same for one that is no part of the disk.
    pub(crate) fn add_device(&mut self, device: u64) {
        self.forget_device(device);
        self.devices_met += 1;
        self.devices.insert(device, Device { index: self.devices_met, files_met: 0 });
    }

    /// Whether a sync of this file may have something to write. That decides only its time, which is thus the same in a run
    /// without a model.
    pub(crate) fn is_unsynced(&self, inode: Inode) -> bool {
        self.files.get(&inode).is_some_and(|file| !file.is_removed && (file.is_unsynced || file.is_mapped))
    }

    pub(crate) fn sync(&mut self, inode: Inode) {
        self.files.entry(inode).and_modify(|file| file.is_unsynced = false);
    }

    pub(super) fn change(&mut self, inode: Inode, links: u64, modified: SystemTime, now: SystemTime) {
        let file = self.file(inode, links, now);
        file.modified = modified;
        file.changed = Some(now);
        file.is_unsynced = true;
    }

    /// A file has this length after a change that wrote so many bytes.
    pub(super) fn write(&mut self, inode: Inode, bytes: u64, len: u64) {
        let Some(file) = self.files.get_mut(&inode) else { return };
        let before = file.written_bytes;
        file.written_bytes = (before + bytes).min(len);
        self.written_bytes += file.written_bytes.saturating_sub(before);

        if self.has_too_much() {
            // A removed file counts while it is being written.
            let kept = self.files.iter().filter(|(of, file)| !file.is_removed || **of == inode);
            self.written_bytes = kept.map(|(_, file)| file.written_bytes).sum();
        }
    }

    pub(crate) const fn has_too_much(&self) -> bool {
        self.written_bytes > WRITTEN_BYTES_MAX
    }

    pub(super) fn map(&mut self, inode: Inode) {
        self.files.entry(inode).and_modify(|file| file.is_mapped = true);
    }

    /// A file has got a name, which may be its first.
    pub(super) fn link(&mut self, inode: Inode, now: SystemTime) {
        self.files.entry(inode).and_modify(|file| file.is_removed = false);
        self.file(inode, 1, now).changed = Some(now);
    }

    /// A file has lost one of so many names.
    pub(super) fn unlink(&mut self, inode: Inode, names: u64, now: SystemTime) {
        let file = self.file(inode, 1, now);
        file.is_removed = names == 1;
        file.changed = Some(now);
    }

    /// A crash has replaced the `old` files of a node with the `new` ones. A file that is among both keeps its number.
    pub(super) fn pass_on(&mut self, old: &BTreeMap<FileId, Inode>, new: &BTreeMap<FileId, Inode>) {
        let known: BTreeMap<FileId, ShownFile> =
            old.iter().filter_map(|(id, inode)| Some((*id, self.files.remove(inode)?))).collect();
        for (id, inode) in new {
            self.forget(*inode);
            self.files.extend(known.get(id).map(|file| (*inode, *file)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_stays_written_counts_towards_the_bound() {
        const GIB: u64 = 1 << 30;
        let now = SystemTime::UNIX_EPOCH;
        let [sparse, removed, rewritten, last] = [1, 2, 3, 4].map(|number| Inode { device: 1, number });
        let mut shown = Shown::default();
        let write = |shown: &mut Shown, inode, bytes, len| {
            shown.change(inode, 1, now, now);
            shown.write(inode, bytes, len);
            shown.has_too_much()
        };

        assert!(!write(&mut shown, sparse, 1, 100 * GIB) && !write(&mut shown, removed, GIB, GIB));
        shown.unlink(removed, 1, now);
        assert!((0..3).all(|_| !write(&mut shown, rewritten, GIB, GIB)));
        assert!(write(&mut shown, last, GIB, GIB));
    }
}
