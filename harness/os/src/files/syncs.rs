//! What a sync does to the model, and how the faults that wait for a write learn of it.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use regatta_types::{DiskFault, WriteMoment};
use rustix::io::Errno;

use super::calls::{Answer, Caller};
use super::disk::{Disk, Inode};
use super::life::Life;
use super::lookup::{Found, each_disk, unfollowed};
use super::mappings::Mapping;
use super::outside;
use super::traced::Deferred;
use super::writes::{Waiting, Write};

/// How the caller spends the time of a sync.
#[derive(Clone, Copy)]
pub(crate) enum Pace<'a> {
    /// A linked thread sleeps within the call.
    Sleeps(SlowSyncs),
    /// The tracer cannot sleep, so it completes the sync later.
    Defers(&'a Deferred),
}

/// Lets a sync take virtual time, on a thread that can wait.
#[derive(Clone, Copy)]
pub(crate) struct SlowSyncs {
    /// Draws how long it takes before and after the moment at which its data is durable. `None` on any other thread.
    pub(crate) times: fn() -> Option<[Duration; 2]>,
    pub(crate) sleep: fn(Duration),
}

/// A sync that has begun.
pub(crate) struct Syncing {
    written: Written,
    /// `None` for all files and names of the disk.
    bytes: Option<Range<u64>>,
}

/// What a sync, a rename or a removal is about.
pub(super) struct Written {
    pub(super) found: Found,
    /// The path within the node's folder.
    pub(super) name: PathBuf,
    /// Whether it is a file that is synced, and is longer than at its last sync.
    pub(super) has_grown: bool,
}

impl Syncing {
    /// What other threads write after this is not covered. The kernel is not asked, because nothing depends on the real disk.
    pub(crate) fn make_durable(&self) -> Result<(), Errno> {
        let found = &self.written.found;
        let sync = |disk: &mut Disk, id| match &self.bytes {
            Some(bytes) if found.has(DiskFault::SyncError) && disk.fail_sync(id, bytes)? => Ok(false),
            Some(bytes) => disk.sync(id, bytes, found.files.file_system).map(|()| true),
            None => disk.sync_all().map(|()| true),
        };
        let has_succeeded = unfollowed(|| found.with(sync)).unwrap_or(true);
        if has_succeeded { Ok(()) } else { found.refuse(DiskFault::SyncError).map(drop) }
    }

    /// Tells the faults that wait for a write.
    pub(crate) fn announce(&self, moment: WriteMoment) -> Waiting {
        self.written.announce(moment, false)
    }
}

impl Written {
    pub(super) fn announce(&self, moment: WriteMoment, is_within_call: bool) -> Waiting {
        let Self { found, name, has_grown } = self;
        let file = if name == Path::new("") { "./".into() } else { name.to_string_lossy() };
        found.files.writes.note(&Write {
            node: &found.node,
            file: &file,
            moment,
            is_within_call,
            has_grown: *has_grown,
        })
    }
}

impl Caller<'_> {
    pub(super) fn sync(&self, found: Found, bytes: Range<u64>) -> Result<(), Errno> {
        // Joining nothing adds the `/` that marks a folder.
        let name =
            |disk: &Disk, id| if disk.is_folder(id) { disk.name_of(id).join("") } else { disk.name_of(id) };
        let (name, has_grown) =
            found.with(|disk, id| Ok((name(disk, id), disk.has_grown(id)))).unwrap_or_default();
        self.complete(Syncing { written: Written { found, name, has_grown }, bytes: Some(bytes) })
    }

    pub(super) fn sync_all(&self) -> Result<(), Errno> {
        outside::syncs_all(self.node);
        if self.node.is_none() {
            // A thread of a library may sync for any node.
            each_disk(Disk::sync_all);
            return Ok(());
        }
        let Some(found) = self.find(|name, disk| disk.root().filter(|_| Some(name) == self.node)) else {
            return Ok(());
        };
        self.complete(Syncing {
            written: Written { found, name: PathBuf::new(), has_grown: false },
            bytes: None,
        })
    }

    pub(super) fn sync_memory(&self, addresses: &Range<u64>) -> Answer {
        let mappings = match self.pace {
            Pace::Sleeps(_) => Mapping::all(),
            Pace::Defers(deferred) => Mapping::of(deferred.thread),
        };

        let mut result = None;
        for mapping in mappings.ok()? {
            let Some(bytes) = mapping.shared_bytes(addresses) else { continue };
            let Some(found) = self.find(|_, disk| disk.find_mapped(mapping.inode)) else {
                outside::syncs_mapping(mapping.inode);
                continue;
            };
            if let Err(error) = self.sync(found, bytes) {
                return Some(Err(error));
            }
            result = Some(Ok(0));
        }
        result
    }

    /// Tells the faults that wait for a write. Fails if the call must not go on.
    pub(super) fn announce(
        &self,
        written: &Written,
        moment: WriteMoment,
        is_within_call: bool,
    ) -> Result<(), Errno> {
        if let Pace::Defers(deferred) = self.pace {
            return deferred.announce(written, moment);
        }
        // The write of any other thread would start a fault at a moment that does not repeat.
        let Some(life) = self.life.filter(|life| self.node == Some(&written.found.node) && !life.is_over())
        else {
            return Ok(());
        };
        written.announce(moment, is_within_call);
        if life.is_over() && life.fails_change() { Err(Errno::IO) } else { Ok(()) }
    }

    /// Does the work of a sync within its time.
    fn complete(&self, syncing: Syncing) -> Result<(), Errno> {
        let slow = match self.pace {
            Pace::Sleeps(slow) => slow,
            Pace::Defers(deferred) => {
                deferred.syncs.borrow_mut().push(syncing);
                return Ok(());
            }
        };
        let times = (slow.times)();
        let sleep = |part: usize| {
            times.inspect(|times| (slow.sleep)(times[part]));
            // A crashed thread goes on only if a destructor waits for it.
            let has_crashed = times.is_some() && self.life.is_some_and(Life::is_over);
            if has_crashed { Err(Errno::IO) } else { Ok(()) }
        };

        // A fault can strike a sleeping thread as it strikes any other.
        self.announce(&syncing.written, WriteMoment::During, times.is_none())?;
        sleep(0)?;
        syncing.make_durable()?;
        sleep(1)?;
        self.announce(&syncing.written, WriteMoment::After, false)
    }

    /// The first file that `choose` finds, in the caller's run if that is known.
    fn find(&self, choose: impl Fn(&str, &Disk) -> Option<Inode>) -> Option<Found> {
        match self.pace {
            Pace::Sleeps(_) => Found::by(choose),
            Pace::Defers(deferred) => Found::within(deferred.files.clone(), choose),
        }
    }
}
