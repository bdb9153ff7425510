//! What the system calls of a service do to the models of its files.

use std::borrow::Cow;
use std::fs::{self, Metadata};
use std::io::Seek;
use std::ops::Range;
use std::os::fd::{AsRawFd, RawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use regatta_types::{DiskFault, WriteMoment};
use rustix::io::Errno;

use super::disk::{Disk, Origin, WHOLE};
use super::life::Life;
use super::lookup::{Found, borrow, each_disk, have_models, path_of, unfollowed};
use super::names::Entry;
use super::outside::{self, Departure};
use super::syncs::{Pace, Written};
use super::times::{Effect, Reading, Subject, WallClock};

/// The bit of `O_TMPFILE` that `O_DIRECTORY` lacks, on x86-64 and Arm. The crate `libc` has the flag only for Linux.
const UNNAMED: i32 = 0o20_000_000;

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
    /// Sets the length of a file by its path.
    TruncateAt(At<'a>),
    /// A function of the C library is about to empty a file unseen. The call is made only if a model has that file.
    TruncateEarly(At<'a>),
    /// Sets the time of modification. An empty path stands for the descriptor.
    Touch {
        file: At<'a>,
        follows_link: bool,
    },
    /// Changes a file in a way that is found by comparing.
    Other(RawFd),
}

/// A path, and the descriptor of the folder at which it begins if it is relative.
#[derive(Debug, Clone, Copy)]
pub(crate) struct At<'a>(pub(crate) RawFd, pub(crate) &'a Path);

/// The thread that makes a call.
pub(crate) struct Caller<'a> {
    /// These two are known on the threads of a simulated node.
    pub(crate) node: Option<&'a str>,
    pub(crate) life: Option<&'a Life>,
    pub(crate) now: WallClock<'a>,
    /// Lets the kernel make the call. A write of one part can be given a shorter length.
    pub(crate) perform: &'a dyn Fn(Option<usize>) -> Result<isize, Errno>,
    pub(crate) pace: Pace<'a>,
}

/// The result of a call, or `None` if the kernel has yet to make it.
pub(super) type Answer = Option<Result<isize, Errno>>;

impl Call<'_> {
    /// Makes the call if it concerns the folder of a node.
    pub(crate) fn make(&self, caller: &Caller<'_>) -> Answer {
        unfollowed(|| {
            if caller.life.is_some_and(|life| self.is_too_late(life)) {
                return Some(Err(Errno::IO));
            }

            let follow = || have_models().then(|| self.follow(caller)).flatten();
            if let Self::Sync(descriptor) = *self {
                // The file may have been written unseen.
                Subject::Open(descriptor).date(caller.now, Effect::Keeps);
            }
            let changed = self.changed_files();
            if changed.is_empty() {
                return follow();
            }

            let result = follow().unwrap_or_else(|| (caller.perform)(None));
            for (file, effect) in changed.into_iter().filter(|_| result.is_ok()) {
                file.date(caller.now, effect);
            }
            Some(result)
        })
    }

    /// Makes the call if it concerns a model.
    pub(super) fn follow(&self, caller: &Caller<'_>) -> Answer {
        let find = |descriptor, if_outside: fn(RawFd)| {
            let found = Found::open_as(descriptor);
            if found.is_none() {
                if_outside(descriptor);
            }
            found
        };
        match *self {
            Self::Write { descriptor, offset, parts, flags } => {
                caller.write(&*borrow(descriptor)?, offset, parts, flags)
            }
            Self::Truncate(descriptor) => caller.resize(&*borrow(descriptor)?, None),
            Self::TruncateAt(path) | Self::TruncateEarly(path) => {
                Found::of(&fs::metadata(path.path()).ok().filter(Metadata::is_file)?)?;
                caller.resize(&fs::File::open(path.path()).ok()?, None)
            }
            Self::Allocate(descriptor, end) => caller.resize(&*borrow(descriptor)?, Some(end)),
            Self::Sync(descriptor) => Some(caller.sync(find(descriptor, outside::syncs)?, WHOLE).map(|()| 0)),
            Self::SyncMemory(ref addresses) => caller.sync_memory(addresses),
            Self::SyncAll => Some(caller.sync_all().map(|()| 0)),
            Self::Map(descriptor) => find(descriptor, outside::maps)?.with(Disk::has_mapped).and(None),
            Self::Open(path, flags) => caller.open(path, flags),
            Self::Create(path) => caller.change_names(&[path], Naming::Create),
            Self::Link(from, to) => caller.change_names(&[from, to], Naming::Link),
            Self::Rename(from, to) => caller.change_names(&[from, to], Naming::Replace),
            Self::Remove(path) => caller.change_names(&[path], Naming::Replace),
            Self::Touch { .. } | Self::Other(_) => None,
        }
    }

    /// The files and folders to which the call may give a real time, or which it moves.
    pub(super) fn changed_files(&self) -> Vec<(Subject, Effect)> {
        let folder = |at: At<'_>| (Subject::Target(at.path().with_file_name("")), Effect::Changes);
        match *self {
            Self::Write { descriptor, .. }
            | Self::Truncate(descriptor)
            | Self::Allocate(descriptor, _)
            | Self::Other(descriptor) => {
                let file = Subject::Open(descriptor);
                Vec::from_iter(
                    file.metadata().is_ok_and(|it| it.is_file()).then_some((file, Effect::Changes)),
                )
            }
            Self::Open(at, flags) if flags & (libc::O_CREAT | libc::O_TRUNC) != 0 => {
                let file = Subject::Target(at.path());
                match file.metadata() {
                    Ok(_) if flags & libc::O_TRUNC == 0 => vec![(file, Effect::Keeps)],
                    Ok(_) => vec![(file, Effect::Changes)],
                    Err(_) => vec![(file, Effect::Creates), folder(at)],
                }
            }
            Self::TruncateAt(at) => vec![(Subject::Target(at.path()), Effect::Changes)],
            Self::Touch { file, follows_link } => vec![(Subject::at(file, follows_link), Effect::Changes)],
            Self::Create(at) => vec![(Subject::Entry(at.path()), Effect::Creates), folder(at)],
            Self::Link(_, to) => vec![(Subject::Entry(to.path()), Effect::Keeps), folder(to)],
            Self::Rename(from, to) => {
                vec![(Subject::Entry(to.path()), Effect::Keeps), folder(from), folder(to)]
            }
            Self::Remove(at) => vec![folder(at)],
            Self::Open(..)
            | Self::TruncateEarly(_)
            | Self::Map(_)
            | Self::Sync(_)
            | Self::SyncMemory(_)
            | Self::SyncAll => Vec::new(),
        }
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
            Self::Map(_) | Self::Touch { .. } | Self::Other(_) | Self::TruncateEarly(_) => false,
            Self::Open(At(_, path), flags) => {
                life.has_lost(path) || (flags & (libc::O_CREAT | libc::O_TRUNC) != 0 && life.fails_change())
            }
            Self::Create(At(_, path)) | Self::Remove(At(_, path)) | Self::TruncateAt(At(_, path)) => {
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

impl Caller<'_> {
    /// A thread beside the simulation has the real time.
    fn now(&self) -> SystemTime {
        (self.now)(Reading::Counted).unwrap_or_else(SystemTime::now)
    }

    fn write(&self, mut file: &fs::File, offset: Option<u64>, parts: &[&[u8]], flags: i32) -> Answer {
        let metadata = file.metadata().ok().filter(Metadata::is_file)?;
        let flags = flags | rustix::fs::fcntl_getfl(file).ok()?.bits() as i32;
        // A file that was created unseen can wait until it is synced.
        let found =
            if flags & libc::O_DSYNC == 0 { Found::of(&metadata) } else { Found::open_as(file.as_raw_fd()) };
        let Some(found) = found else {
            outside::has_opened(&metadata, flags, self.node);
            return None;
        };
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
            let bytes = if let [only] = parts { Cow::Borrowed(*only) } else { parts.concat().into() };
            disk.change(id, file, self.now(), |content| content.write(start, &bytes[..written as usize]));
            Ok(())
        });

        let Ok(written @ 1..) = result? else { return result };
        found.files.lock().count(&found.node, written as u64);
        if flags & libc::O_DSYNC == 0 {
            return result;
        }
        Some(self.sync(found, start..start + written as u64).map(|()| written))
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
                disk.resize(id, file, self.now(), len);
            }
            Ok(())
        });
        result
    }

    fn open(&self, path: At<'_>, flags: i32) -> Answer {
        if flags & (libc::O_CREAT | libc::O_TRUNC | libc::O_DSYNC | UNNAMED) == 0 {
            return None;
        }
        let created = (flags & libc::O_CREAT != 0).then(|| self.change_names(&[path], Naming::Create));
        let result = created.flatten().unwrap_or_else(|| (self.perform)(None));

        let file = result.ok().and_then(|descriptor| borrow(descriptor as RawFd));
        if let Some(file) = file
            && let Ok(metadata) = file.metadata()
        {
            let Some(found) = Found::of(&metadata) else {
                outside::has_opened(&metadata, flags, self.node);
                return Some(result);
            };
            found.with(|disk, id| {
                if flags & libc::O_TRUNC != 0 {
                    disk.resize(id, &file, self.now(), 0);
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
        let perform = || {
            let result = (self.perform)(None)?;
            if let [from, to] = paths {
                to.note_departure(naming);
                // `RENAME_EXCHANGE` moves a file the other way too.
                if naming == Naming::Replace {
                    from.note_departure(naming);
                }
            }
            Ok(result)
        };
        let Some((last, last_entry)) = places.last() else {
            // It may concern a node's folder as a whole.
            let result = perform();
            each_disk(Disk::check_root);
            return Some(result);
        };
        let observe = || {
            // A file can move from one node's folder to another's.
            for of_node in places.chunk_by(|(one, _), (other, _)| one.is_on_disk_of(other)) {
                let entries: Vec<Entry> = of_node.iter().map(|(_, entry)| entry.clone()).collect();
                let (folder, _) = &of_node[0];
                folder.with(|disk, _| match naming {
                    Naming::Create => disk.observe(&entries, Origin::Created),
                    Naming::Link | Naming::Replace => {
                        disk.observe_move(&entries, &mut folder.files.outside())
                    }
                });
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
        let written = Written { found: last.clone(), name, has_grown: false };
        let announce = |moment| {
            if is_write { self.announce(&written, moment, moment == WriteMoment::During) } else { Ok(()) }
        };
        Some(announce(WriteMoment::During).and_then(|()| {
            let linked = paths.last().filter(|_| naming == Naming::Replace).and_then(|it| it.linked_file());
            let result = perform()?;
            observe();
            // It has lost its last name in the folder, and lives on under a name outside.
            if let Some((_, departure)) = linked.filter(|(metadata, _)| Found::of(metadata).is_none()) {
                departure.note(false);
            }
            announce(WriteMoment::After).map(|()| result)
        }))
    }
}

impl At<'_> {
    /// A path that needs no descriptor.
    pub(crate) fn path(self) -> PathBuf {
        let Self(base, path) = self;
        if base == libc::AT_FDCWD { Path::new(".").join(path) } else { path_of(base).join(path) }
    }

    /// Looks whether a call has brought a node's file here, out of that node's folder.
    fn note_departure(self, naming: Naming) {
        if let Some(file) = fs::symlink_metadata(self.path()).ok().and_then(|metadata| Found::of(&metadata))
            && self.place().is_none_or(|(folder, _)| !folder.is_on_disk_of(&file))
        {
            Departure::of(file).note(naming == Naming::Link);
        }
    }

    /// The node's file at this path, if it has another name too.
    fn linked_file(self) -> Option<(Metadata, Departure)> {
        let metadata = fs::symlink_metadata(self.path()).ok().filter(|it| it.is_file() && it.nlink() > 1)?;
        let departure = Departure::of(Found::of(&metadata)?);
        Some((metadata, departure))
    }

    /// The folder of a node that has this path's entry, and the entry.
    fn place(self) -> Option<(Found, Entry)> {
        let name = self.1.file_name()?.to_owned();
        let metadata = fs::metadata(self.path().parent()?).ok().filter(Metadata::is_dir)?;

        let found = Found::of(&metadata)?;
        let folder = found.with(|_, id| Ok(id))?;
        Some((found, Entry { folder, name }))
    }
}
