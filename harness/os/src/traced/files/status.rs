//! Answers `stat` and its relatives without what depends on the host: numbers, real times, and the blocks of its disk.

use std::ffi::c_long;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use rustix::fs::{FileType, SeekFrom, fstat, seek};
use rustix::io::Errno;

use super::paths::{LastLink, path_of};
use super::{Disks, general, layout, owners, wall_time};
use crate::container::Owner;
use crate::files::{Inode, SHOWN_MAX};
use crate::traced::{Call, Next, Outcome, Parts, Plain};

const BLOCK_BYTES: u64 = 4096;
/// The unit of `st_blocks`.
const SECTOR_BYTES: u64 = 512;
/// Each file system seems to have 256 GiB, of which a quarter is used. Some servers refuse to write to a disk that is nearly full.
const BLOCKS: u64 = (256 << 30) / BLOCK_BYTES;
const FREE_BLOCKS: u64 = BLOCKS / 4 * 3;
/// The flag of `statfs` that says that there are flags.
const ST_VALID: u64 = 0x20;
/// The time of the project's files, which each checkout would change: 2025-01-01, a year before a simulation begins.
const CHECKED_OUT: Time = Time { seconds: 1_735_689_600, nanoseconds: 0 };

/// The fields that are replaced.
#[derive(Clone, Copy)]
struct Status {
    inode: Inode,
    mode: u32,
    links: u64,
    size: u64,
    modified: Time,
    owner: Owner,
}

/// The times that no answer of the host has a part in.
struct OtherTimes {
    born: Time,
    changed: Time,
    accessed: Time,
}

/// Since 1970.
#[derive(Clone, Copy)]
struct Time {
    seconds: i64,
    nanoseconds: u32,
}

/// `struct statfs`, of which the crate `libc` hides some fields.
#[derive(Clone, Copy, Default)]
#[repr(C)]
struct FileSystem {
    kind: i64,
    block_bytes: u64,
    blocks: u64,
    free_blocks: [u64; 2],
    inodes: u64,
    free_inodes: u64,
    id: u64,
    name_bytes_max: u64,
    fragment_bytes: u64,
    flags: u64,
    spare: [u64; 4],
}

// SAFETY: it has only integers, and its gaps are fields.
unsafe impl Plain for libc::stat {}
// SAFETY: the same.
unsafe impl Plain for libc::statx {}
// SAFETY: it has only integers of one size.
unsafe impl Plain for FileSystem {}

/// `stat`, `lstat`, `fstat` and `newfstatat`.
pub(super) fn basic(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let (path, address) = match general(call) {
        (libc::SYS_fstat, [_, address, ..]) => (None, address as u64),
        (_, [folder, path, address, ..]) => (name(call, &parts.files, folder, path)?, address as u64),
    };
    call.perform()?;

    let mut it: libc::stat = call.memory.read(address)?;
    let modified = Time { seconds: it.st_mtime, nanoseconds: it.st_mtime_nsec as u32 };
    let inode = Inode { device: it.st_dev, number: it.st_ino };
    let owner = Owner { user: it.st_uid, group: it.st_gid };
    let real =
        Status { inode, mode: it.st_mode, links: it.st_nlink, size: it.st_size as u64, modified, owner };
    let (shown, times) = real.shown(call, &parts.files, path);

    it.st_dev = shown.inode.device;
    it.st_ino = shown.inode.number;
    it.st_uid = shown.owner.user;
    it.st_gid = shown.owner.group;
    it.st_nlink = shown.links;
    it.st_size = shown.size as i64;
    it.st_blksize = BLOCK_BYTES as i64;
    it.st_blocks = shown.sectors() as i64;
    let all = [times.accessed, shown.modified, times.changed];
    [it.st_atime, it.st_mtime, it.st_ctime] = all.map(|time| time.seconds);
    [it.st_atime_nsec, it.st_mtime_nsec, it.st_ctime_nsec] = all.map(|time| time.nanoseconds.into());
    call.memory.write(address, &it)?;
    Ok(within_bound(&parts.files, 0))
}

/// `statx`. It gives the basic fields and the time of birth, whatever else the host's kernel knows.
pub(super) fn extended(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [folder, path, flags, mask, address, _] = call.arguments;
    let named = name(call, &parts.files, folder as c_long, path as c_long)?;
    call.perform_as(call.number, &[folder, path, flags, mask | u64::from(libc::STATX_BASIC_STATS), address])?;

    let host: libc::statx = call.memory.read(address)?;
    let modified = Time { seconds: host.stx_mtime.tv_sec, nanoseconds: host.stx_mtime.tv_nsec };
    let inode = Inode { device: libc::makedev(host.stx_dev_major, host.stx_dev_minor), number: host.stx_ino };
    let real = Status {
        inode,
        mode: host.stx_mode.into(),
        links: host.stx_nlink.into(),
        size: host.stx_size,
        modified,
        owner: Owner { user: host.stx_uid, group: host.stx_gid },
    };
    let (shown, times) = real.shown(call, &parts.files, named);

    // SAFETY: it has only integers.
    let mut it: libc::statx = unsafe { std::mem::zeroed() };
    it.stx_mask = libc::STATX_BASIC_STATS | libc::STATX_BTIME;
    it.stx_mode = host.stx_mode;
    it.stx_uid = shown.owner.user;
    it.stx_gid = shown.owner.group;
    it.stx_rdev_major = host.stx_rdev_major;
    it.stx_rdev_minor = host.stx_rdev_minor;
    it.stx_dev_minor = libc::minor(shown.inode.device);
    it.stx_ino = shown.inode.number;
    it.stx_nlink = shown.links as u32;
    it.stx_size = shown.size;
    it.stx_blksize = BLOCK_BYTES as u32;
    it.stx_blocks = shown.sectors();
    for (field, time) in [
        (&mut it.stx_atime, times.accessed),
        (&mut it.stx_mtime, shown.modified),
        (&mut it.stx_ctime, times.changed),
        (&mut it.stx_btime, times.born),
    ] {
        field.tv_sec = time.seconds;
        field.tv_nsec = time.nanoseconds;
    }
    call.memory.write(address, &it)?;
    Ok(within_bound(&parts.files, 0))
}

/// `statfs` and `fstatfs`. A data folder seems to be on ext4, because a program may skip its syncs on tmpfs.
pub(super) fn file_system(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let disks = &parts.files;
    let root = disks.root(call);
    let [subject, address, ..] = call.arguments;
    let file = if call.number == libc::SYS_fstatfs {
        fstat(call.duplicate(call.int(0))?)?
    } else {
        let named = disks.read_path(call, libc::AT_FDCWD.into(), subject as c_long)?.ok_or(Errno::NOENT)?;
        root.status(&root.resolve(call, &named, LastLink::Followed)?, LastLink::Followed)?
    };
    call.perform()?;

    let host: FileSystem = call.memory.read(address)?;
    let is_on_disk = host.blocks > 0 && file.st_dev != root.devices.shared_memory;
    let is_full = file.st_dev == root.devices.data && disks.caller(call).has_full_disk();
    let shown = FileSystem {
        kind: if is_on_disk { libc::EXT4_SUPER_MAGIC } else { host.kind },
        block_bytes: BLOCK_BYTES,
        blocks: BLOCKS,
        free_blocks: [if is_full { 0 } else { FREE_BLOCKS }; 2],
        inodes: BLOCKS,
        free_inodes: FREE_BLOCKS,
        name_bytes_max: host.name_bytes_max,
        fragment_bytes: BLOCK_BYTES,
        flags: host.flags & (ST_VALID | libc::ST_RDONLY) | libc::ST_NOATIME,
        ..FileSystem::default()
    };
    call.memory.write(address, &shown)?;
    Ok(Next::Done(0))
}

pub(super) fn access(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let (_, [folder, path, ..]) = general(call);
    name(call, &parts.files, folder, path).map(|_| Next::Pass)
}

/// `lseek` to data or to a hole. A file seems to have no holes, which lseek(2) allows.
pub(super) fn seek_hole(call: &mut Call<'_>, _: &mut Parts) -> Outcome {
    let file = call.duplicate(call.int(0))?;
    let status = fstat(&file)?;
    if FileType::from_raw_mode(status.st_mode) != FileType::RegularFile {
        return Ok(Next::Pass);
    }
    let offset = call.arguments[1];
    let end = status.st_size as u64;
    if offset >= end {
        return Err(Errno::NXIO);
    }
    seek(&file, SeekFrom::Start(if call.int(2) == libc::SEEK_DATA { offset } else { end })).map(Next::Done)
}

/// Ends a call that may have given numbers to more files.
pub(super) fn within_bound(disks: &Disks, result: u64) -> Next {
    if disks.files.show(|shown| shown.len()) > SHOWN_MAX {
        return Next::Limit(format!("more than {SHOWN_MAX} files"));
    }
    Next::Done(result)
}

impl Status {
    /// Without a `path`, the first argument of the call is the file's descriptor.
    fn shown(self, call: &Call<'_>, disks: &Disks, path: Option<PathBuf>) -> (Self, OtherTimes) {
        let kind = FileType::from_raw_mode(self.mode);
        let last = if kind == FileType::Symlink { LastLink::Kept } else { LastLink::Followed };
        let owner = owners::shown(call, disks, (self.inode, self.links), path.as_ref(), last);
        let file = disks.files.show(|shown| {
            let file = shown.file(self.inode, self.links, wall_time(call));
            file.is_checked_out.get_or_insert_with(|| {
                path.or_else(|| path_of(call, call.int(0).into()).ok())
                    .is_some_and(|it| disks.root(call).is_checked_out(call, &it, last))
            });
            *file
        });
        let is_as_checked_out = file.is_checked_out == Some(true) && file.changed.is_none();
        let is_folder = kind == FileType::Directory;
        let is_stored = is_folder || matches!(kind, FileType::RegularFile | FileType::Symlink);
        let has_real_time =
            !is_stored || self.modified.after_1970().is_some_and(|it| disks.files.is_of_run(it));
        // In `/proc`, the size of a folder can count descriptors, and the links of the first one count the processes of the host.
        let proc = disks.root(call).devices.proc;
        let is_proc = self.inode == Inode { device: proc, number: 1 };

        let modified = if is_as_checked_out {
            CHECKED_OUT
        } else if has_real_time {
            file.modified.into()
        } else {
            self.modified
        };
        let times = OtherTimes {
            born: file.born.into(),
            changed: file.changed.map_or(modified, Time::from),
            accessed: file.accessed.map_or(modified, Time::from),
        };
        // The links of a folder count the folders in it, also those that a listing leaves out. The cache of images may lie on a
        // file system that does not count them.
        let is_of_container = layout(call).container.is_some() && self.inode.device != proc;
        let is_uncounted = is_proc || is_folder && (is_as_checked_out || is_of_container);
        let status = Self {
            inode: Inode { device: libc::makedev(0, file.device), number: file.number },
            mode: self.mode,
            links: if is_uncounted { 1 } else { self.links },
            size: if is_folder && self.inode.device != proc { BLOCK_BYTES } else { self.size },
            modified,
            owner: owner.unwrap_or(self.owner),
        };
        (status, times)
    }

    const fn sectors(self) -> u64 {
        self.size.div_ceil(BLOCK_BYTES) * (BLOCK_BYTES / SECTOR_BYTES)
    }
}

impl Time {
    fn after_1970(self) -> Option<SystemTime> {
        SystemTime::UNIX_EPOCH.checked_add(Duration::new(self.seconds.try_into().ok()?, self.nanoseconds))
    }
}

impl From<SystemTime> for Time {
    fn from(time: SystemTime) -> Self {
        let since = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        Self { seconds: since.as_secs() as i64, nanoseconds: since.subsec_nanos() }
    }
}

/// Notes the path of a call. Whether it may be null is for the kernel to say.
fn name(call: &mut Call<'_>, disks: &Disks, folder: c_long, path: c_long) -> Result<Option<PathBuf>, Errno> {
    if path == 0 { Ok(None) } else { disks.read_path(call, folder, path) }
}
