//! The real files below `Setup::data_path` in a simulation, and what a crash or a power cut leaves of them.
//!
//! The kernel holds the files, so the service reads, maps and locks them as usual. The harness follows the calls that change
//! or sync them, and keeps a model of what is durable. At the crash of a linked service it builds the folder anew from that model, with new inodes.
//! The destructors of the node run before that, and reach only the old folder. `docs/SIMULATOR.md` has the promises.
//!
//! The model may keep more than a real disk would, but must never lose what a sync has covered. So a change that the harness
//! has not seen is found by comparing, and a sync that it cannot see turns power cuts off, with a note.
//!
//! | File | Its one job |
//! |---|---|
//! | `pages` | the bytes of a file |
//! | `content` | which of them are durable |
//! | `names` | which entries of the folders are durable |
//! | `survival` | draws how many unsynced changes a power cut keeps |
//! | `tree` | a copy of a folder, which can be written back |
//! | `disk` | keeps the model of one node's folder in step with the kernel |
//! | `nodes` | the disks of a run, their crashes, and what the report says about them |
//! | `kept` | which disks the folder of a failed run gets |
//! | `outside` | what is durable of a file that is moved into a node's folder |
//! | `times` | gives files the virtual times of their nodes |
//! | `record_locks`, `stored_inodes` | notice where a service meets a limit of the simulation |
//! | `decode` | turns a system call into a `Call`, for both front ends |
//! | `calls`, `syncs` | what each call does to a disk |
//! | `traced` | the way in for traced programs |
//! | `reach` | notices a fault that misses the files of a program |
//! | `shown` | the numbers and times of files that those programs see |
//! | `lookup`, `mappings` | which disk and which file a call concerns |
//! | `life` | what the code of a node may still do after its crash |
//! | `writes` | the faults that wait for a write, or let it fail |
//! | `temporary` | the temporary folders of a run |
//! | `remover` | removes such a folder, also after `kill -9` |
//!
//! # How calls are seen
//!
//! The harness sees the calls that change or sync files in two ways, because neither is enough:
//!
//! - **Redefined functions** are cheap, and need nothing of the kernel. They miss the calls that rustix, and so tempfile,
//!   makes without glibc. A missed sync would blame a correct service.
//! - **A seccomp filter** sees every call, but a trapped call takes about eight times as long as a plain call. It also
//!   needs the signal `SIGSYS`, and child programs inherit it. So it traps only the calls from the suite's own code, which
//!   leaves out glibc.

mod calls;
mod content;
#[cfg(shared_glibc)]
pub(crate) mod decode;
mod disk;
mod kept;
mod life;
mod lookup;
mod mappings;
mod names;
mod nodes;
mod outside;
mod pages;
mod reach;
mod record_locks;
mod remover;
mod shown;
mod stored_inodes;
mod survival;
mod syncs;
mod temporary;
#[cfg(test)]
mod tests;
mod times;
mod traced;
mod tree;
mod writes;

pub(crate) use calls::{At, Call, Caller};
pub(crate) use disk::Inode;
pub(crate) use life::Life;
pub use life::has_failed_call;
pub(crate) use lookup::{are_followed, cannot_see, have_folders, unfollowed};
pub(crate) use mappings::Mapping;
pub use nodes::{Crash, CrashedDisks, Files, Loss};
pub(crate) use reach::Storing;
pub(crate) use record_locks::{Access, RecordLock};
pub use remover::Remover;
pub(crate) use shown::{SHOWN_MAX, WRITTEN_BYTES_MAX};
pub(crate) use syncs::{Pace, SlowSyncs, Syncing};
pub use temporary::{temporary_folder, without_temporary_names};
pub(crate) use times::{Reading, Subject, Times};
pub(crate) use traced::{Made, TracedCaller};
pub use writes::{Waiting, Write, WriteCounts, Writes};
