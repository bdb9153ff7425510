//! The data folders of a run's nodes. [`regatta_os::files`] models what crashes and failing disks do to them in `sim`.
//!
//! | File | Its job |
//! |---|---|
//! | `folders` | which folders a node has, and their removal after the run |
//! | `syncs` | how long a sync takes on a node with threads, or in a program |

mod folders;
mod syncs;

pub(crate) use folders::DataFolders;
pub(crate) use syncs::{FirstSyncs, sync_times};
