//! The data folders of a run's nodes, and what crashes and failing disks do to them in `sim`.
//!
//! | File | Its job |
//! |---|---|
//! | `folders` | which folders a node has, and their removal after the run |
//! | `simulated` | the disk behind a simulated `DataFolder`: names, the time that a sync takes, and its capacity |
//! | `first_start` | which syncs of real files take no time on a node with threads |
//! | `content` | one file of that disk, and what a crash leaves of it |
//!
//! The real files below `Setup::data_path` have [another model](regatta_os::files).
//! A `DataFolder` only appends and replaces, tears a write at any byte, and makes each
//! name durable at once. Real files are overwritten in place, and their engines rely on whole sectors.

mod content;
mod first_start;
mod folders;
mod simulated;
#[cfg(test)]
mod tests;

pub(crate) use first_start::FirstSyncs;
pub(crate) use folders::DataFolders;
pub(crate) use simulated::sync_times;
