//! The files of traced programs.
//!
//! The kernel holds the files, and makes the reads. Each call that changes or syncs a file goes through [`crate::files`], the
//! model that also serves linked services. Each answer that would tell something about the host is replaced.
//!
//! | File | Its one job |
//! |---|---|
//! | `rules` | lists the calls |
//! | `root` | mounts the files of a machine |
//! | `system_files` | the texts in `/etc`, `/proc` and `/sys` |
//! | `socket_tables` | those in `/proc/net` |
//! | `inode_texts` | the numbers of inodes in the links and lists of `/proc` |
//! | `paths` | finds the file that a program's path names |
//! | `open` | opens files, and keeps what the tracer needs of them |
//! | `transfer` | writes and copies bytes |
//! | `changes` | follows changes of names, lengths and times, syncs and mappings |
//! | `waits` | lets a sync take its time, and a fault strike at a write |
//! | `status`, `listing` | answer `stat`, `statfs` and `getdents64` |
//! | `owners` | keeps the owners of a container's files |
//! | `locks` | waits for the locks of files |

mod changes;
mod inode_texts;
mod listing;
mod locks;
mod open;
mod owners;
mod paths;
mod root;
mod rules;
mod socket_tables;
mod status;
mod system_files;
mod transfer;
mod waits;

use std::collections::BTreeMap;
use std::ffi::c_long;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rustix::io::Errno;

pub(crate) use self::open::OpenFile;
use self::root::Root;
pub(crate) use self::rules::{PASSED, RULES, handle};
pub(crate) use self::transfer::write_bytes;
use crate::files::decode::in_general_form;
use crate::files::{Files, TracedCaller, unfollowed};
use crate::mounts::TMP;
use crate::traced::{Call, Kernel, Layout, MachineId, Puppet};

/// The files of all machines of a run.
pub(crate) struct Disks {
    files: Arc<Files>,
    roots: BTreeMap<MachineId, Root>,
}

impl Disks {
    pub(crate) const fn new(files: Arc<Files>) -> Self {
        Self { files, roots: BTreeMap::new() }
    }

    /// Gives a new machine its files, and leaves its first process in the data folder.
    pub(crate) fn boot(&mut self, kernel: &Kernel, machine: MachineId, init: &mut Puppet) -> io::Result<()> {
        let spec = kernel.spec(machine);
        let root = unfollowed(|| Root::mount(spec, kernel.address_of(machine), &self.files, init))?;
        self.roots.insert(machine, root);
        Ok(())
    }

    pub(crate) fn halt(&mut self, machine: MachineId) {
        self.roots.remove(&machine);
    }

    fn root(&self, call: &Call<'_>) -> &Root {
        &self.roots[&call.machine]
    }

    fn caller(&self, call: &Call<'_>) -> TracedCaller {
        TracedCaller {
            files: self.files.clone(),
            node: call.spec(call.machine).name.to_string(),
            thread: call.host_tid(),
            owner: call.credentials().owner(),
            now: wall_time(call),
            is_announced: call.has_waited(),
        }
    }
}

/// Whether a resolved path is in the machine's own `/tmp`.
fn is_temporary(call: &Call<'_>, path: &Path) -> bool {
    let Layout { writable, container, .. } = layout(call);
    path.starts_with(TMP) && container.is_none() && !writable.iter().any(|it| path.starts_with(it))
}

fn layout<'a>(call: &'a Call<'_>) -> &'a Layout {
    &call.spec(call.machine).layout
}

fn wall_time(call: &Call<'_>) -> SystemTime {
    SystemTime::UNIX_EPOCH + call.wall(call.machine)
}

/// The number and the arguments of a call, with `openat` for `open` and so on.
fn general(call: &Call<'_>) -> (c_long, [c_long; 6]) {
    in_general_form(call.number, call.arguments.map(u64::cast_signed))
}

fn errno(error: io::Error) -> Errno {
    Errno::from_io_error(&error).unwrap_or(Errno::IO)
}
