//! The calls on files: those that the kernel makes unseen, and the handlers of the others.

use std::ffi::c_long;

use rustix::io::Errno;

use super::{changes, inode_texts, listing, locks, open, status, transfer};
use crate::traced::{Call, Only, Outcome, Parts, Rule, rules};

/// These change nothing that a power cut can lose, and tell nothing that differs between runs.
pub(crate) const PASSED: &[c_long] = &[
    libc::SYS_readahead,
    libc::SYS_fadvise64,
    libc::SYS_munmap,
    libc::SYS_mremap,
    libc::SYS_memfd_create,
    libc::SYS_umask,
    libc::SYS_getcwd,
    libc::SYS_chdir,
    libc::SYS_fchdir,
    libc::SYS_getxattr,
    libc::SYS_listxattr,
    libc::SYS_lgetxattr,
    libc::SYS_llistxattr,
    libc::SYS_fgetxattr,
    libc::SYS_flistxattr,
];

pub(crate) const RULES: &[Rule] = rules![
    SYS_open(Hex, Flags) => open::open,
    SYS_openat(Int, Hex, Flags) => open::open,
    SYS_creat(Hex, Flags) => open::open,
    SYS_flock(Int, Flags) => locks::whole_file,

    SYS_pread64(Int, Hex, Size, Size) => |call, parts| transfer::read(call, parts),
    SYS_preadv(Int, Hex, Int, Size) => |call, parts| transfer::read(call, parts),
    SYS_pwrite64(Int, Hex, Size, Size) => transfer::write,
    SYS_pwritev(Int, Hex, Int, Size) => transfer::write,
    SYS_copy_file_range(Int, Hex, Int, Hex, Size, Flags) => transfer::copy,

    SYS_mkdir(Hex, Flags) => changes::change,
    SYS_mkdirat(Int, Hex, Flags) => changes::change,
    SYS_mknod(Hex, Flags) => changes::change,
    SYS_mknodat(Int, Hex, Flags) => changes::change,
    SYS_symlink(Hex, Hex) => changes::change,
    SYS_symlinkat(Hex, Int, Hex) => changes::change,
    SYS_link(Hex, Hex) => changes::change,
    SYS_linkat(Int, Hex, Int, Hex, Flags) => changes::change,
    SYS_rename(Hex, Hex) => changes::change,
    SYS_renameat(Int, Hex, Int, Hex) => changes::change,
    SYS_renameat2(Int, Hex, Int, Hex, Flags) => changes::change,
    SYS_unlink(Hex) => changes::change,
    SYS_unlinkat(Int, Hex, Flags) => changes::change,
    SYS_rmdir(Hex) => changes::change,
    SYS_truncate(Hex, Size) => changes::change,
    SYS_ftruncate(Int, Size) => changes::change,
    SYS_fallocate(Int, Flags, Size, Size) => changes::change,
    SYS_utime(Hex, Hex) => changes::change,
    SYS_utimes(Hex, Hex) => changes::change,
    SYS_futimesat(Int, Hex, Hex) => changes::change,
    SYS_utimensat(Int, Hex, Hex, Flags) => changes::change,

    SYS_chmod(Hex, Flags) => changes::attribute,
    SYS_fchmod(Int, Flags) => changes::attribute,
    SYS_fchmodat(Int, Hex, Flags) => changes::attribute,
    SYS_fchmodat2(Int, Hex, Flags, Flags) => changes::attribute,
    SYS_chown(Hex, Int, Int) => changes::owner,
    SYS_fchown(Int, Int, Int) => changes::owner,
    SYS_lchown(Hex, Int, Int) => changes::owner,
    SYS_fchownat(Int, Hex, Int, Int, Flags) => changes::owner,
    SYS_setxattr(Hex, Hex) => changes::attribute,
    SYS_lsetxattr(Hex, Hex) => changes::attribute,
    SYS_fsetxattr(Int, Hex) => changes::attribute,
    SYS_removexattr(Hex, Hex) => changes::attribute,
    SYS_lremovexattr(Hex, Hex) => changes::attribute,
    SYS_fremovexattr(Int, Hex) => changes::attribute,

    SYS_fsync(Int) => changes::sync,
    SYS_fdatasync(Int) => changes::sync,
    SYS_syncfs(Int) => changes::sync,
    SYS_sync() => changes::sync,
    SYS_msync(Hex, Size, Flags) if Only::AnyBit(2, libc::MS_SYNC as u32) => changes::sync,
    SYS_sync_file_range(Int, Size, Size, Flags) => changes::start_writeback,
    SYS_mmap(Hex, Size, Flags, Flags, Int, Size) if Only::AnyBit(3, libc::MAP_SHARED as u32) => changes::map,
    SYS_mprotect(Hex, Size, Flags) if Only::AnyBit(2, libc::PROT_WRITE as u32) => changes::unprotect,

    SYS_stat(Hex, Hex) => status::basic,
    SYS_lstat(Hex, Hex) => status::basic,
    SYS_fstat(Int, Hex) => status::basic,
    SYS_newfstatat(Int, Hex, Hex, Flags) => status::basic,
    SYS_statx(Int, Hex, Flags, Flags, Hex) => status::extended,
    SYS_statfs(Hex, Hex) => status::file_system,
    SYS_fstatfs(Int, Hex) => status::file_system,
    SYS_access(Hex, Flags) => status::access,
    SYS_faccessat(Int, Hex, Flags) => status::access,
    SYS_faccessat2(Int, Hex, Flags, Flags) => status::access,
    SYS_lseek(Int, Size, Int) if Only::OneOf(2, &[libc::SEEK_DATA as u32, libc::SEEK_HOLE as u32]) => status::seek_hole,
    SYS_getdents64(Int, Hex, Int) => listing::list,
    SYS_readlink(Hex, Hex, Int) => inode_texts::read_link,
    SYS_readlinkat(Int, Hex, Hex, Int) => inode_texts::read_link,

    // Some kernels and file systems lack these, so programs have another way.
    SYS_openat2(Int, Hex, Hex, Size) => |_, _| Err(Errno::NOSYS),
    SYS_name_to_handle_at(Int, Hex) => |_, _| Err(Errno::OPNOTSUPP),
    SYS_io_setup(Int, Hex) => transfer::refuse_asynchronous,
    // A program has no privileges.
    SYS_chroot(Hex) => |_, _| Err(Errno::PERM),
    SYS_mount(Hex, Hex) => |_, _| Err(Errno::PERM),
    SYS_umount2(Hex, Flags) => |_, _| Err(Errno::PERM),
];

/// Handles a call that works on any descriptor, if that is an [`OpenFile`](super::OpenFile) or the call is about a lock.
pub(crate) fn handle(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    match call.number {
        libc::SYS_read | libc::SYS_readv | libc::SYS_preadv2 => transfer::read(call, parts),
        libc::SYS_write | libc::SYS_writev | libc::SYS_pwritev2 => transfer::write(call, parts),
        libc::SYS_sendfile => transfer::copy(call, parts),
        libc::SYS_fcntl => open::control(call, parts),
        libc::SYS_ioctl => open::control_device(call),
        // As on a file system that cannot splice.
        _ => Err(Errno::INVAL),
    }
}
