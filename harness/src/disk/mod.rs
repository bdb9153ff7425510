//! The data folders of a run's nodes, and what crashes and failing disks do to them in `sim`.
//!
//! | File | Its job |
//! |---|---|
//! | `folders` | which folders a node has, and their removal after the run |
//! | `simulated` | the disk behind a simulated `DataFolder`: names, the time that a sync takes, and its capacity |
//! | `content` | one file of that disk, and what a crash leaves of it |
//! | `files` | the same for the real files below `Setup::data_path` |
//! | `writes` | the faults that wait for a write to either, or let it fail |
//!
//! The two disks have models of their own. A `DataFolder` only appends and replaces, tears a write at any byte, and makes each
//! name durable at once. Real files are overwritten in place, and their engines rely on whole sectors.

mod content;
#[cfg_attr(
    not(all(shared_glibc, not(regatta_portable))),
    expect(dead_code, unused_imports, reason = "only the functions of glibc call all of it")
)]
pub(crate) mod files;
mod folders;
mod simulated;
#[cfg(test)]
mod tests;
mod writes;

pub(crate) use folders::{DataFolders, temporary_folder, without_temporary_names};
pub(crate) use simulated::sync_times;
pub(crate) use writes::{Waiting, Write, WriteCounts, Writes};
