//! What the system calls of a service do to the models of its files.

use std::fs::{self, Metadata};
use std::io::Seek;
use std::ops::Range;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;
use std::time::{Duration, SystemTime};

use regatta_types::{DiskFault, WriteMoment};
use rustix::io::Errno;

use super::disk::{Disk, Origin, WHOLE};
use super::life::Life;
use super::lookup::{Found, borrow, each_disk, has_disks, unfollowed};
use super::mappings::Mapping;
use super::names::Entry;
use super::writes::Write;

/// A system call that may change a file, or make it durable.
#[derive(Debug)]
pub(crate) enum Call<'a> {
    Write {
        descriptor: RawFd,
        /// `None` for the position of the descriptor.
        offset: Option<u64>,
        parts: &'a [&'a [u8]],
        /// `O_APPEND` and `O_DSYNC`, if they hold for this call alone.
        flags: i32,
    },
    Truncate(RawFd),
    /// Reserves room up to an offset.
    Allocate(RawFd, u64),
    Sync(RawFd),
    /// Syncs the files that are mapped at these addresses.
    SyncMemory(Range<u64>),
    SyncAll,
    /// Maps a file so that it shares its changes.
    Map(RawFd),
    /// With its flags.
    Open(At<'a>, i32),
    /// Makes a folder or a symbolic link.
    Create(At<'a>),
    Link(At<'a>, At<'a>),
    Rename(At<'a>, At<'a>),
    Remove(At<'a>),
    /// Changes a file by its path, in a way that is found by comparing.
    Other(At<'a>),
}

/// A path, and the descriptor of the folder at which it begins if it is relative.
#[derive(Debug, Clone, Copy)]
pub(crate) struct At<'a>(pub(crate) RawFd, pub(crate) &'a Path);

/// The thread that makes a call.
pub(crate) struct Caller<'a> {
    /// These two are known on the threads of a simulated node.
    pub(crate) node: Option<&'a str>,
    pub(crate) life: Option<&'a Life>,
    /// What its wall clock reads, if the call changes the content of a file.
    pub(crate) now: SystemTime,
    /// Lets the kernel make the call. A write of one part can be given a shorter length.
    pub(crate) perform: &'a dyn Fn(Option<usize>) -> Result<isize, Errno>,
    pub(crate) slow_syncs: SlowSyncs,
}

/// Lets a sync take virtual time, on a thread that can wait.
#[derive(Clone, Copy)]
pub(crate) struct SlowSyncs {
    /// Draws how long it takes before and after the moment at which its data is durable. `None` on any other thread.
    pub(crate) times: fn() -> Option<[Duration; 2]>,
    pub(crate) sleep: fn(Duration),
}

/// The result of a call, or `None` if the kernel has yet to make it.
type Answer = Option<Result<isize, Errno>>;

impl Call<'_> {
    /// Makes the call if it concerns the folder of a node.
    pub(crate) fn make(&self, caller: &Caller<'_>) -> Answer {
        unfollowed(|| {
            if caller.life.is_some_and(|life| self.is_too_late(life)) {
                return Some(Err(Errno::IO));
            }
            if !has_disks() {
                return None;
            }

            match *self {
                Self::Write { descriptor, offset, parts, flags } => {
                    caller.write(&*borrow(descriptor)?, offset, parts, flags)
                }
                Self::Truncate(descriptor) => caller.resize(&*borrow(descriptor)?, None),
                Self::Allocate(descriptor, end) => caller.resize(&*borrow(descriptor)?, Some(end)),
                Self::Sync(descriptor) => Some(caller.sync(&Found::open_as(descriptor)?, &WHOLE).map(|()| 0)),
                Self::SyncMemory(ref addresses) => caller.sync_memory(addresses),
                Self::SyncAll => Some(caller.sync_all().map(|()| 0)),
                Self::Map(descriptor) => Found::open_as(descriptor)?.with(Disk::has_mapped).and(None),
                Self::Open(path, flags) => caller.open(path, flags),
                Self::Create(path) => caller.change_names(&[path], Naming::Create),
                Self::Link(from, to) => caller.change_names(&[from, to], Naming::Link),
                Self::Rename(from, to) => caller.change_names(&[from, to], Naming::Replace),
                Self::Remove(path) => caller.change_names(&[path], Naming::Replace),
                Self::Other(_) => None,
            }
        })
    }

    /// Whether the call has to fail, because its node has crashed.
    fn is_too_late(&self, life: &Life) -> bool {
        match *self {
            _ if !life.is_over() => false,
            Self::Write { descriptor, .. } | Self::Truncate(descriptor) | Self::Allocate(descriptor, _) => {
                // `println!` panics on an error, and the standard output may be a file.
                let is_file =
                    || borrow(descriptor).and_then(|it| it.metadata().ok()).is_some_and(|it| it.is_file());
                descriptor > libc::STDERR_FILENO && is_file() && life.fails_change()
            }
            Self::Sync(_) | Self::SyncMemory(_) | Self::SyncAll => life.fails_change(),
            Self::Map(_) => false,
            Self::Open(At(_, path), flags) => {
                life.has_lost(path) || (flags & (libc::O_CREAT | libc::O_TRUNC) != 0 && life.fails_change())
            }
            Self::Create(At(_, path)) | Self::Remove(At(_, path)) | Self::Other(At(_, path)) => {
                life.has_lost(path) || life.fails_change()
            }
            Self::Link(At(_, from), At(_, to)) | Self::Rename(At(_, from), At(_, to)) => {
                life.has_lost(from) || life.has_lost(to) || life.fails_change()
            }
        }
    }
}

/// What a call does to the last of its paths.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Naming {
    Create,
    Link,
    /// It replaces or removes what is there. A fault can be aimed at that.
    Replace,
}

/// What a sync, a rename or a removal is about.
#[derive(Clone, Copy)]
struct Written<'a> {
    /// The path within the node's folder.
    name: &'a Path,
    /// Whether it is a file that is synced, and is longer than at its last sync.
    has_grown: bool,
}

impl Caller<'_> {
    fn write(&self, mut file: &fs::File, offset: Option<u64>, parts: &[&[u8]], flags: i32) -> Answer {
        let metadata = file.metadata().ok().filter(Metadata::is_file)?;
        let flags = flags | rustix::fs::fcntl_getfl(file).ok()?.bits() as i32;
        // A file that was created unseen can wait until it is synced.
        let found =
            if flags & libc::O_DSYNC == 0 { Found::of(&metadata) } else { Found::open_as(file.as_raw_fd()) }?;
        // On Linux, even a write with an offset appends.
        let start = match offset {
            _ if flags & libc::O_APPEND != 0 => metadata.len(),
            Some(offset) => offset,
            None => file.stream_position().ok()?,
        };
        let length: usize = parts.iter().map(|part| part.len()).sum();

        let mut result = None;
        found.with(|disk, id| {
            disk.check(id, &metadata);
            let mut limit = None;
            if found.has(DiskFault::DiskFull) {
                let room = disk.room(id, start..start.saturating_add(length as u64))? as usize;
                limit = Some(room).filter(|room| *room < length);
            }
            // A short write comes first, and the error with the next call.
            let written = *result.insert(match limit {
                Some(room) if room == 0 || parts.len() > 1 => found.refuse(DiskFault::DiskFull),
                _ => (self.perform)(limit),
            });

            let Ok(written @ 1..) = written else { return Ok(()) };
            let bytes = parts.concat();
            disk.change(id, file, self.now, |content| content.write(start, &bytes[..written as usize]));
            Ok(())
        });

        let Ok(written @ 1..) = result? else { return result };
        found.files.lock().count(&found.node, written as u64);
        if flags & libc::O_DSYNC == 0 {
            return result;
        }
        Some(self.sync(&found, &(start..start + written as u64)).map(|()| written))
    }

    /// Sets the length of a file, or reserves room up to an offset.
    fn resize(&self, file: &fs::File, reserved: Option<u64>) -> Answer {
        let metadata = file.metadata().ok().filter(Metadata::is_file)?;
        let found = Found::of(&metadata)?;

        let mut result = None;
        found.with(|disk, id| {
            disk.check(id, &metadata);
            if let Some(end) = reserved
                && found.has(DiskFault::DiskFull)
                && disk.room(id, 0..end)? < end
            {
                result = Some(found.refuse(DiskFault::DiskFull));
            } else if result.insert((self.perform)(None)).is_ok() {
                let len = file.metadata()?.len();
                disk.reserve(id, reserved.unwrap_or_default());
                disk.change(id, file, self.now, |content| content.resize(len));
            }
            Ok(())
        });
        result
    }

    /// The kernel is not asked, because nothing depends on the real disk.
    fn sync(&self, found: &Found, bytes: &Range<u64>) -> Result<(), Errno> {
        // Joining nothing adds the `/` that marks a folder.
        let name =
            |disk: &Disk, id| if disk.is_folder(id) { disk.name_of(id).join("") } else { disk.name_of(id) };
        let name = found.with(|disk, id| Ok(name(disk, id))).unwrap_or_default();
        let has_grown = found.with(|disk, id| Ok(disk.has_grown(id))).unwrap_or_default();

        self.make_durable(found, Written { name: &name, has_grown }, || {
            let has_failed = found.with(|disk, id| {
                let has_failed = found.has(DiskFault::SyncError) && disk.fail_sync(id, bytes)?;
                if !has_failed {
                    disk.sync(id, bytes, found.files.file_system)?;
                }
                Ok(has_failed)
            });
            if has_failed == Some(true) { found.refuse(DiskFault::SyncError).map(drop) } else { Ok(()) }
        })
    }

    /// Does the work of a sync within its time. What other threads write after that work is not covered.
    fn make_durable(
        &self,
        found: &Found,
        written: Written<'_>,
        work: impl FnOnce() -> Result<(), Errno>,
    ) -> Result<(), Errno> {
        let times = (self.slow_syncs.times)();
        let sleep = |part: usize| {
            times.inspect(|times| (self.slow_syncs.sleep)(times[part]));
            // A crashed thread goes on only if a destructor waits for it.
            let has_crashed = times.is_some() && self.life.is_some_and(Life::is_over);
            if has_crashed { Err(Errno::IO) } else { Ok(()) }
        };

        // A fault can strike a sleeping thread as it strikes any other.
        self.announce(found, written, WriteMoment::During, times.is_none())?;
        sleep(0)?;
        work()?;
        sleep(1)?;
        self.announce(found, written, WriteMoment::After, false)
    }

    fn sync_all(&self) -> Result<(), Errno> {
        let Some(node) = self.node else {
            // A thread of a library may sync for any node.
            each_disk(Disk::sync_all);
            return Ok(());
        };
        let Some(root) = Found::by(|name, disk| disk.root().filter(|_| name == node)) else { return Ok(()) };
        self.make_durable(&root, Written { name: Path::new(""), has_grown: false }, || {
            root.with(|disk, _| disk.sync_all());
            Ok(())
        })
    }

    fn sync_memory(&self, addresses: &Range<u64>) -> Answer {
        let mut result = None;
        for mapping in Mapping::all().ok()? {
            let start = addresses.start.max(mapping.addresses.start);
            let end = addresses.end.min(mapping.addresses.end);
            if !mapping.is_shared || start >= end {
                continue;
            }
            let Some(found) = Found::by(|_, disk| disk.find_mapped(mapping.inode)) else { continue };

            let offset = mapping.offset + (start - mapping.addresses.start);
            if let Err(error) = self.sync(&found, &(offset..offset + (end - start))) {
                return Some(Err(error));
            }
            result = Some(Ok(0));
        }
        result
    }

    fn open(&self, path: At<'_>, flags: i32) -> Answer {
        if flags & (libc::O_CREAT | libc::O_TRUNC | libc::O_DSYNC) == 0 {
            return None;
        }
        let created = (flags & libc::O_CREAT != 0).then(|| self.change_names(&[path], Naming::Create));
        let result = created.flatten().unwrap_or_else(|| (self.perform)(None));

        let file = result.ok().and_then(|descriptor| borrow(descriptor as RawFd));
        if let Some(file) = file
            && let Some(found) = file.metadata().ok().and_then(|metadata| Found::of(&metadata))
        {
            found.with(|disk, id| {
                if flags & libc::O_TRUNC != 0 {
                    disk.change(id, &file, self.now, |content| content.resize(0));
                }
                if flags & libc::O_DSYNC != 0 {
                    disk.has_opened_synchronously(id);
                }
                Ok(())
            });
        }
        Some(result)
    }

    /// Does not work out what the call does, but looks at its entries before and after it.
    fn change_names(&self, paths: &[At<'_>], naming: Naming) -> Answer {
        let places: Vec<(Found, Entry)> = paths.iter().filter_map(|path| path.place()).collect();
        let Some((last, last_entry)) = places.last() else {
            // It may concern a node's folder as a whole.
            let result = (self.perform)(None);
            each_disk(Disk::check_root);
            return Some(result);
        };
        let observe = |origin| {
            // A file can move from one node's folder to another's.
            for of_node in places.chunk_by(|(one, _), (other, _)| one.is_on_disk_of(other)) {
                let entries: Vec<Entry> = of_node.iter().map(|(_, entry)| entry.clone()).collect();
                of_node[0].0.with(|disk, _| disk.observe(&entries, origin));
            }
        };

        places.iter().for_each(|(found, entry)| {
            found.with(|disk, _| disk.observe(std::slice::from_ref(entry), Origin::Created));
        });
        let (name, exists) = last.with(|disk, _| Ok((disk.name_at(last_entry), disk.has(last_entry))))?;
        if naming == Naming::Create && !exists && last.has(DiskFault::DiskFull) {
            return Some(last.refuse(DiskFault::DiskFull));
        }

        // The removal of a file that is not there is no write.
        let is_write = naming == Naming::Replace && (exists || paths.len() > 1);
        let written = Written { name: &name, has_grown: false };
        let announce = |moment| {
            if is_write {
                self.announce(last, written, moment, moment == WriteMoment::During)
            } else {
                Ok(())
            }
        };
        Some(announce(WriteMoment::During).and_then(|()| {
            let result = (self.perform)(None)?;
            observe(if naming == Naming::Create { Origin::Created } else { Origin::Outside });
            announce(WriteMoment::After).map(|()| result)
        }))
    }

    /// Tells the faults that wait for a write. Fails if one of them has ended the node.
    fn announce(
        &self,
        found: &Found,
        Written { name, has_grown }: Written<'_>,
        moment: WriteMoment,
        is_within_call: bool,
    ) -> Result<(), Errno> {
        // The write of any other thread would start a fault at a moment that does not repeat.
        let Some(life) = self.life.filter(|life| self.node == Some(&found.node) && !life.is_over()) else {
            return Ok(());
        };
        let file = if name.as_os_str().is_empty() { "./".into() } else { name.to_string_lossy() };
        found.files.writes.note(&Write { node: &found.node, file: &file, moment, is_within_call, has_grown });
        if life.is_over() && life.fails_change() { Err(Errno::IO) } else { Ok(()) }
    }
}

impl At<'_> {
    /// The folder of a node that has this path's entry, and the entry.
    fn place(self) -> Option<(Found, Entry)> {
        let Self(base, path) = self;
        let name = path.file_name()?.to_owned();
        let base = if base == libc::AT_FDCWD { ".".to_owned() } else { format!("/proc/self/fd/{base}") };
        let metadata = fs::metadata(Path::new(&base).join(path.parent()?)).ok().filter(Metadata::is_dir)?;

        let found = Found::of(&metadata)?;
        let folder = found.with(|_, id| Ok(id))?;
        Some((found, Entry { folder, name }))
    }
}
