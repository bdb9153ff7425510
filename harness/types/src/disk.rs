//! What can happen to a disk, when, and what the disk must keep.

use crate::words;

words! {
    /// A fault that `explore` adds only to a file that allows it.
    pub enum DiskFault {
        /// The node crashes, and may lose the writes that it has not synced.
        PowerCut = "power-cut",
        /// Writes fail with `ENOSPC`.
        DiskFull = "disk-full",
        /// Syncs fail with `EIO`.
        SyncError = "sync-error",
    }
}

/// A moment of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WriteMoment {
    /// The write has begun, and is not durable yet.
    During,
    /// The write has returned, and the code that waited for it has run until it waits again.
    After,
}

words! {
    /// What a power cut must leave of real files in `sim`.
    pub enum FileSystem {
        /// What ext4, XFS and Btrfs all leave. The sync of a file also keeps its name, and appends end at sectors.
        Linux = "linux",
        /// Only what POSIX promises. A name needs a sync of its folder, and an append can end at any byte.
        Posix = "posix",
    }
}
