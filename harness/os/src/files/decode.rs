//! Turns the number and the arguments of a system call of Linux into a [`Call`], for both front ends.

use std::ffi::{c_int, c_long};
use std::os::fd::RawFd;

use super::calls::{At, Call};

/// The crate `libc` lacks it for Arm.
pub(crate) const SYS_RENAMEAT: c_long = if cfg!(target_arch = "x86_64") { 264 } else { 38 };
/// The kernel refuses more parts in one write.
pub(crate) const PARTS_MAX: c_long = 1024;

/// `msync` refuses an address that is not the start of a page, and no page is smaller.
const PAGE_BYTES_MIN: c_long = 4096;
const HERE: c_long = libc::AT_FDCWD as c_long;

/// How the harness reaches what the arguments of a call stand for. `None` stands for an argument that the kernel refuses.
pub(crate) trait Arguments {
    fn descriptor(&self, number: c_long) -> Option<RawFd>;

    /// The entry that a path names, even if that is a symbolic link.
    fn entry(&self, folder: c_long, path: c_long) -> Option<At<'_>>;

    /// The same for a call that follows such a link.
    fn target(&self, folder: c_long, path: c_long) -> Option<At<'_>> {
        self.entry(folder, path)
    }
}

/// Where a call of the family of `write` puts its bytes. Its first three arguments are a descriptor, an address and a count.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Writing {
    /// Whether the address is that of a list of buffers.
    pub(crate) has_parts: bool,
    /// `None` for the position of the descriptor.
    pub(crate) offset: Option<u64>,
    /// The flags of `pwritev2` as those of `open`.
    pub(crate) flags: c_int,
}

impl Writing {
    pub(crate) fn decode(number: c_long, [_, _, _, offset, _, flags]: [c_long; 6]) -> Option<Self> {
        let has_offset = match number {
            libc::SYS_write | libc::SYS_writev => false,
            libc::SYS_pwrite64 | libc::SYS_pwritev => true,
            libc::SYS_pwritev2 => offset != -1,
            _ => return None,
        };
        let has = |any: c_int| number == libc::SYS_pwritev2 && flags as c_int & any != 0;
        let append = if has(libc::RWF_APPEND) { libc::O_APPEND } else { 0 };

        Some(Self {
            has_parts: ![libc::SYS_write, libc::SYS_pwrite64].contains(&number),
            offset: has_offset.then_some(offset as u64),
            flags: if has(libc::RWF_DSYNC | libc::RWF_SYNC) { append | libc::O_DSYNC } else { append },
        })
    }
}

impl<'a> Call<'a> {
    /// Any call but a [write](Writing) and a change of times, for which a front end has to read more than paths.
    pub(crate) fn decode(number: c_long, arguments: [c_long; 6], caller: &'a impl Arguments) -> Option<Self> {
        let (number, [a, b, c, d, e, _]) = in_general_form(number, arguments);
        Some(match number {
            libc::SYS_ftruncate => Self::Truncate(caller.descriptor(a)?),
            libc::SYS_truncate => Self::TruncateAt(caller.target(HERE, a)?),
            libc::SYS_copy_file_range => Self::Other(caller.descriptor(c)?),
            // Other modes punch holes or move data. Those changes are found by comparing.
            libc::SYS_fallocate if b as c_int & !libc::FALLOC_FL_KEEP_SIZE == 0 => {
                Self::Allocate(caller.descriptor(a)?, u64::try_from(c.checked_add(d)?).ok()?)
            }

            libc::SYS_fsync | libc::SYS_fdatasync => Self::Sync(caller.descriptor(a)?),
            libc::SYS_msync if c as c_int & libc::MS_SYNC != 0 && a % PAGE_BYTES_MIN == 0 => {
                Self::SyncMemory(a as u64..(a as u64).checked_add(b as u64)?)
            }
            libc::SYS_sync | libc::SYS_syncfs => Self::SyncAll,
            libc::SYS_mmap if d as c_int & (libc::MAP_SHARED | libc::MAP_ANONYMOUS) == libc::MAP_SHARED => {
                Self::Map(caller.descriptor(e)?)
            }

            libc::SYS_openat => Self::Open(caller.target(a, b)?, c as c_int),
            libc::SYS_mkdirat | libc::SYS_mknodat => Self::Create(caller.entry(a, b)?),
            libc::SYS_symlinkat => Self::Create(caller.entry(b, c)?),
            libc::SYS_linkat => Self::Link(caller.entry(a, b)?, caller.entry(c, d)?),
            SYS_RENAMEAT | libc::SYS_renameat2 => Self::Rename(caller.entry(a, b)?, caller.entry(c, d)?),
            libc::SYS_unlinkat => Self::Remove(caller.entry(a, b)?),
            _ => return None,
        })
    }
}

/// An older call on a path, as the equal call that also takes a folder.
#[cfg(target_arch = "x86_64")]
pub(crate) fn in_general_form(number: c_long, arguments: [c_long; 6]) -> (c_long, [c_long; 6]) {
    let [a, b, c, ..] = arguments;
    let (number, [a, b, c, d]) = match number {
        libc::SYS_open => (libc::SYS_openat, [HERE, a, b, c]),
        libc::SYS_creat => {
            (libc::SYS_openat, [HERE, a, (libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC).into(), b])
        }
        libc::SYS_mkdir => (libc::SYS_mkdirat, [HERE, a, b, 0]),
        libc::SYS_mknod => (libc::SYS_mknodat, [HERE, a, b, c]),
        libc::SYS_symlink => (libc::SYS_symlinkat, [a, HERE, b, 0]),
        libc::SYS_link => (libc::SYS_linkat, [HERE, a, HERE, b]),
        libc::SYS_rename => (SYS_RENAMEAT, [HERE, a, HERE, b]),
        libc::SYS_unlink => (libc::SYS_unlinkat, [HERE, a, 0, 0]),
        libc::SYS_rmdir => (libc::SYS_unlinkat, [HERE, a, libc::AT_REMOVEDIR.into(), 0]),
        libc::SYS_stat => (libc::SYS_newfstatat, [HERE, a, b, 0]),
        libc::SYS_lstat => (libc::SYS_newfstatat, [HERE, a, b, libc::AT_SYMLINK_NOFOLLOW.into()]),
        libc::SYS_access => (libc::SYS_faccessat, [HERE, a, b, 0]),
        libc::SYS_readlink => (libc::SYS_readlinkat, [HERE, a, b, c]),
        _ => return (number, arguments),
    };
    (number, [a, b, c, d, 0, 0])
}

/// Arm has only the calls that take a folder.
#[cfg(not(target_arch = "x86_64"))]
const fn in_general_form(number: c_long, arguments: [c_long; 6]) -> (c_long, [c_long; 6]) {
    (number, arguments)
}
