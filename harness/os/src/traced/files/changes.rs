//! Gives the model the calls that change names, lengths, times and attributes, that sync, or that map a file.

use std::cell::{Cell, OnceCell, RefCell};
use std::ffi::c_long;
use std::fs::File;
use std::os::fd::{AsRawFd, RawFd};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;

use super::paths::{LastLink, path_of};
use super::{Disks, errno, general, is_temporary, layout, owners, waits};
use crate::files::decode::Arguments;
use crate::files::{self, At, Inode, Storing, Subject};
use crate::traced::{Call, DATA, Next, Outcome, Parts};

/// Finds what the arguments of a program's call stand for, and holds that while the model uses it.
struct Reached<'a, 'call> {
    call: RefCell<&'a mut Call<'call>>,
    disks: &'a Disks,
    file: OnceCell<File>,
    paths: [OnceCell<PathBuf>; 2],
    /// Why an argument stands for nothing.
    error: Cell<Errno>,
}

/// A call that the kernel makes while the model looks on.
pub(super) fn change(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let disks = &parts.files;
    if let Some(outcome) = waits::resume(call, disks) {
        return outcome;
    }

    let caller = disks.caller(call);
    let reached = Reached::new(call, disks);
    let change = reached.decode()?;
    let made = caller.make(&change, &|_| {
        let call = &mut **reached.call.borrow_mut();
        match change {
            files::Call::Allocate(_, end) => allocate(call, end),
            _ => call.perform().map(|result| result as isize),
        }
    });
    if let (Err(Errno::ROFS), Some(path)) = (made.result, reached.paths.iter().rev().find_map(OnceCell::get))
    {
        caller.note_read_only(path);
    }
    if let (Ok(_), files::Call::Touch { file, follows_link }) = (made.result, &change) {
        let accessed = new_time_of_access(&reached.call.borrow(), caller.now);
        caller.changes_attribute(&Subject::at(*file, *follows_link), accessed);
    }
    waits::finish(call, disks, made)
}

/// `chmod`, `setxattr` and their relatives. Only the time of the change is not left to the kernel.
pub(super) fn attribute(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    call.perform()?;

    let caller = parts.files.caller(call);
    let reached = Reached::new(call, &parts.files);
    if let Ok(file) = reached.with_attribute() {
        caller.changes_attribute(&file, None);
    }
    Ok(Next::Done(0))
}

/// `chown` and its relatives.
pub(super) fn owner(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    if layout(call).container.is_none() {
        return attribute(call, parts);
    }
    let first = if call.number == libc::SYS_fchownat { 2 } else { 1 };
    let ids = [first, first + 1].map(|index| call.arguments[index] as u32);

    let reached = Reached::new(call, &parts.files);
    let file = reached.with_attribute()?;
    owners::change(&reached.call.borrow(), &parts.files, &file, ids).map(|()| Next::Done(0))
}

/// What a call of the family of `utime` has set, which the kernel has accepted. Each begins its times with that of access.
fn new_time_of_access(call: &Call<'_>, now: SystemTime) -> Option<SystemTime> {
    let is_at = [libc::SYS_futimesat, libc::SYS_utimensat].contains(&call.number);
    let given = call.memory.read_optional::<[i64; 2]>(call.arguments[if is_at { 2 } else { 1 }]).ok()?;
    let Some([seconds, fraction]) = given else { return Some(now) };

    let nanoseconds = match (call.number, fraction) {
        (libc::SYS_utime, _) => 0,
        (libc::SYS_utimensat, libc::UTIME_OMIT) => return None,
        (libc::SYS_utimensat, libc::UTIME_NOW) => return Some(now),
        (libc::SYS_utimensat, _) => fraction,
        _ => fraction * 1_000,
    };
    SystemTime::UNIX_EPOCH.checked_add(Duration::new(seconds.try_into().ok()?, nanoseconds as u32))
}

/// A call that makes files durable. The kernel only checks its arguments.
pub(super) fn sync(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let disks = &parts.files;
    if let Some(outcome) = waits::resume(call, disks) {
        return outcome;
    }
    let [address, length, flags, ..] = call.arguments;
    match call.number {
        libc::SYS_msync if call.int(2) & libc::MS_ASYNC != 0 => return Err(Errno::INVAL),
        libc::SYS_msync => {
            _ = call.perform_as(call.number, &[address, length, flags & !(libc::MS_SYNC as u64)])?;
        }
        libc::SYS_syncfs => {
            // Another file system than that of the data folder has nothing that a power cut could lose.
            let status = rustix::fs::fstat(call.duplicate(call.int(0))?)?;
            if status.st_dev != disks.root(call).devices.data {
                return Ok(Next::Done(0));
            }
        }
        _ => {}
    }

    let caller = disks.caller(call);
    let container = layout(call).container.as_ref();
    if (disks.files.are_followed || container.is_some())
        && [libc::SYS_fsync, libc::SYS_fdatasync].contains(&call.number)
        && let Ok(path) = path_of(call, call.int(0).into())
    {
        if is_temporary(call, &path) {
            caller.note_storing(Storing::SyncsTemporary(&path));
        } else if container.is_some_and(|it| !it.is_in_volume(&path))
            // No program expects `/run` to last.
            && ![DATA, "/run", "/var/run"].iter().any(|folder| path.starts_with(folder))
        {
            caller.note_storing(Storing::SyncsContainer(&path));
        }
    }

    let reached = Reached::new(call, disks);
    let sync = reached.decode()?;
    let file = reached.file.get().map(syncable).transpose()?;
    let made = caller.make(&sync, &|_| Ok(0));

    // After a crash, PostgreSQL syncs a thousand files that have nothing to write.
    if file.is_some_and(|file| !disks.files.show(|shown| shown.is_unsynced(file))) {
        waits::finish(call, disks, made)
    } else {
        waits::finish_slowly(call, disks, made, file)
    }
}

/// `sync_file_range` promises nothing. Without its flags, the kernel checks the arguments and leaves the real disk alone.
pub(super) fn start_writeback(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let known =
        libc::SYNC_FILE_RANGE_WAIT_BEFORE | libc::SYNC_FILE_RANGE_WRITE | libc::SYNC_FILE_RANGE_WAIT_AFTER;
    let [descriptor, offset, length, flags, ..] = call.arguments;
    call.perform_as(call.number, &[descriptor, offset, length, flags & !u64::from(known)]).map(Next::Done)
}

/// `mmap` with `MAP_SHARED`.
pub(super) fn map(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let flags = call.int(3);
    if flags & libc::MAP_ANONYMOUS != 0 {
        return Ok(Next::Pass);
    }
    // With persistent memory, a program makes its writes durable without any call.
    if flags & libc::MAP_SYNC != 0 {
        return Err(Errno::OPNOTSUPP);
    }

    let file = File::from(call.duplicate(call.int(4))?).metadata().map_err(errno)?;
    let address = call.perform()?;
    let can_write = call.int(2) & libc::PROT_WRITE != 0;
    if parts.files.caller(call).maps(&file, can_write) && !can_write {
        parts.files.roots.entry(call.machine).and_modify(|root| root.has_protected_mapping = true);
    }
    Ok(Next::Done(address))
}

/// `mprotect` with `PROT_WRITE`.
pub(super) fn unprotect(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    if parts.files.root(call).has_protected_mapping {
        let [address, length, ..] = call.arguments;
        parts.files.caller(call).unprotects(&(address..address.saturating_add(length)));
    }
    Ok(Next::Pass)
}

impl<'a, 'call> Reached<'a, 'call> {
    fn new(call: &'a mut Call<'call>, disks: &'a Disks) -> Self {
        Self {
            call: call.into(),
            disks,
            file: OnceCell::new(),
            paths: Default::default(),
            error: Errno::INVAL.into(),
        }
    }

    fn decode(&self) -> Result<files::Call<'_>, Errno> {
        let (number, arguments @ [a, b, _, d, ..]) = general(&self.call.borrow());
        let decoded = match number {
            libc::SYS_utime | libc::SYS_utimes => self.touch(libc::AT_FDCWD.into(), a, 0),
            libc::SYS_futimesat => self.touch(a, b, 0),
            libc::SYS_utimensat => self.touch(a, b, d as i32),
            libc::SYS_fallocate => files::Call::decode(number, arguments, self)
                .or_else(|| self.descriptor(a).map(files::Call::Other)),
            _ => files::Call::decode(number, arguments, self),
        };
        decoded.ok_or_else(|| self.error.get())
    }

    /// The file of which the call changes an attribute.
    fn with_attribute(&self) -> Result<Subject, Errno> {
        let (number, [a, b, _, d, e, _]) = general(&self.call.borrow());
        let here = libc::AT_FDCWD.into();
        let named = match number {
            libc::SYS_fchmod | libc::SYS_fchown | libc::SYS_fsetxattr | libc::SYS_fremovexattr => {
                self.touch(a, 0, 0)
            }
            libc::SYS_lchown | libc::SYS_lsetxattr | libc::SYS_lremovexattr => {
                self.touch(here, a, libc::AT_SYMLINK_NOFOLLOW)
            }
            libc::SYS_fchmodat => self.touch(a, b, 0),
            libc::SYS_fchmodat2 => self.touch(a, b, d as i32),
            libc::SYS_fchownat => self.touch(a, b, e as i32),
            _ => self.touch(here, a, 0),
        };
        match named {
            Some(files::Call::Touch { file, follows_link }) => Ok(Subject::at(file, follows_link)),
            _ => Err(self.error.get()),
        }
    }

    fn touch(&self, folder: c_long, path: c_long, flags: i32) -> Option<files::Call<'_>> {
        let follows_link = flags & libc::AT_SYMLINK_NOFOLLOW == 0;
        let file = match path {
            0 if folder as i32 != libc::AT_FDCWD => At(self.descriptor(folder)?, Path::new("")),
            _ if follows_link => self.target(folder, path)?,
            _ => self.entry(folder, path)?,
        };
        Some(files::Call::Touch { file, follows_link })
    }

    fn path(&self, folder: c_long, address: c_long, last: LastLink) -> Option<At<'_>> {
        let call = &mut **self.call.borrow_mut();
        let root = self.disks.root(call);
        let resolved = self.disks.read_path(call, folder, address).and_then(|named| {
            // With `AT_EMPTY_PATH`, it stands for the descriptor. Otherwise the kernel refuses it.
            root.resolve(call, &named.map_or_else(|| path_of(call, folder), Ok)?, last)
        });
        let resolved = resolved.map_err(|error| self.error.set(error)).ok()?;
        let free = self.paths.iter().find(|it| it.get().is_none()).expect("no call has three paths");
        Some(root.at(free.get_or_init(|| resolved)))
    }
}

impl Arguments for Reached<'_, '_> {
    fn descriptor(&self, number: c_long) -> Option<RawFd> {
        let duplicate =
            self.call.borrow().duplicate(number as i32).map_err(|error| self.error.set(error)).ok()?;
        Some(self.file.get_or_init(|| duplicate.into()).as_raw_fd())
    }

    fn entry(&self, folder: c_long, path: c_long) -> Option<At<'_>> {
        self.path(folder, path, LastLink::Kept)
    }

    fn target(&self, folder: c_long, path: c_long) -> Option<At<'_>> {
        self.path(folder, path, LastLink::Followed)
    }
}

/// The model keeps what is reserved, so a hole does. On tmpfs, the kernel would clear the 128 MB that etcd reserves at each start.
fn allocate(call: &mut Call<'_>, end: u64) -> Result<isize, Errno> {
    let [descriptor, mode, offset, length, ..] = call.arguments;
    let is_valid = offset.cast_signed() >= 0 && length.cast_signed() > 0;
    // Its last byte gives the same errors and the same length.
    let arguments =
        if is_valid { [descriptor, mode, end - 1, 1] } else { [descriptor, mode, offset, length] };
    call.perform_as(libc::SYS_fallocate, &arguments).map(|result| result as isize)
}

/// Fails as `fsync` does.
fn syncable(file: &File) -> Result<Inode, Errno> {
    if fcntl_getfl(file)?.contains(OFlags::PATH) {
        return Err(Errno::BADF);
    }
    let metadata = file.metadata().map_err(errno)?;
    if metadata.is_file() || metadata.is_dir() { Ok(Inode::of(&metadata)) } else { Err(Errno::INVAL) }
}
