//! The functions of glibc that change files or make them durable. They give their calls to [`crate::files::files`].
//!
//! Each function stands for a system call, so the calls that a program makes without glibc can take the same way.
//!
//! | File | Its one job |
//! |---|---|
//! | `decode` | reads the arguments of a system call, and makes its [`Call`](crate::files::Call) |
//! | `status` | answers `stat` with virtual times |
//! | `trap` | catches the system calls that bypass glibc |

mod decode;
mod status;
mod trap;

use std::ffi::{c_char, c_int, c_long, c_uint, c_void};

use libc::{AT_FDCWD, iovec, mode_t, off_t, sigset_t};
use rustix::io::Errno;

pub(super) use self::decode::{answer, note_record_lock};
pub(in crate::linked) use self::trap::follow_raw_calls;
use super::redefine::{Answer, redefine};
use crate::files::cannot_see;

/// The one symbol of this module that is not weak. It makes the linker take the object file that has the others.
#[unsafe(no_mangle)]
extern "C" fn regatta_harness_follows_files() {}

/// The [`answer`] to the system call with these arguments.
macro_rules! call {
    ($number:ident $(, $argument:expr)*) => {
        answer(libc::$number, [$(Word::word($argument)),*])
    };
}

redefine! {
    // The next four originals have variable arguments, which Linux passes like these.
    fn open(path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
        call!(SYS_openat, AT_FDCWD, path, flags, mode)
    }
    fn open64(path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
        call!(SYS_openat, AT_FDCWD, path, flags, mode)
    }
    fn openat(folder: c_int, path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
        call!(SYS_openat, folder, path, flags, mode)
    }
    fn openat64(folder: c_int, path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
        call!(SYS_openat, folder, path, flags, mode)
    }
    fn creat(path: *const c_char, mode: mode_t) -> c_int {
        call!(SYS_openat, AT_FDCWD, path, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, mode)
    }
    fn creat64(path: *const c_char, mode: mode_t) -> c_int {
        call!(SYS_openat, AT_FDCWD, path, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, mode)
    }
    fn fopen(path: *const c_char, mode: *const c_char) -> *mut c_void {
        decode::opens_stream(path, mode);
        None
    }
    fn fopen64(path: *const c_char, mode: *const c_char) -> *mut c_void {
        decode::opens_stream(path, mode);
        None
    }

    fn stat(path: *const c_char, found: *mut libc::stat) -> c_int {
        status::basic(AT_FDCWD, path, found, 0)
    }
    fn stat64(path: *const c_char, found: *mut libc::stat) -> c_int {
        status::basic(AT_FDCWD, path, found, 0)
    }
    fn lstat(path: *const c_char, found: *mut libc::stat) -> c_int {
        status::basic(AT_FDCWD, path, found, libc::AT_SYMLINK_NOFOLLOW)
    }
    fn lstat64(path: *const c_char, found: *mut libc::stat) -> c_int {
        status::basic(AT_FDCWD, path, found, libc::AT_SYMLINK_NOFOLLOW)
    }
    fn fstat(number: c_int, found: *mut libc::stat) -> c_int {
        status::of_descriptor(number, found)
    }
    fn fstat64(number: c_int, found: *mut libc::stat) -> c_int {
        status::of_descriptor(number, found)
    }
    fn fstatat(folder: c_int, path: *const c_char, found: *mut libc::stat, flags: c_int) -> c_int {
        status::basic(folder, path, found, flags)
    }
    fn fstatat64(folder: c_int, path: *const c_char, found: *mut libc::stat, flags: c_int) -> c_int {
        status::basic(folder, path, found, flags)
    }
    fn statx(folder: c_int, path: *const c_char, flags: c_int, mask: c_uint, found: *mut libc::statx) -> c_int {
        status::extended(folder, path, flags, mask, found)
    }

    // Only the system call takes a null path.
    fn utimensat(folder: c_int, path: *const c_char, times: *const libc::timespec, flags: c_int) -> c_int {
        if path.is_null() { None } else { call!(SYS_utimensat, folder, path, times, flags) }
    }
    fn futimens(number: c_int, times: *const libc::timespec) -> c_int {
        call!(SYS_utimensat, number.max(-1), 0_usize, times)
    }
    // The next four use the kernel's clock only if they get no times.
    fn utime(path: *const c_char, times: *const c_void) -> c_int {
        if times.is_null() { call!(SYS_utimensat, AT_FDCWD, path) } else { None }
    }
    fn utimes(path: *const c_char, times: *const c_void) -> c_int {
        if times.is_null() { call!(SYS_utimensat, AT_FDCWD, path) } else { None }
    }
    fn lutimes(path: *const c_char, times: *const c_void) -> c_int {
        if times.is_null() { call!(SYS_utimensat, AT_FDCWD, path, times, libc::AT_SYMLINK_NOFOLLOW) } else { None }
    }
    fn futimes(number: c_int, times: *const c_void) -> c_int {
        if times.is_null() { call!(SYS_utimensat, number.max(-1)) } else { None }
    }

    fn pwrite(number: c_int, data: *const c_void, length: usize, offset: off_t) -> isize {
        call!(SYS_pwrite64, number, data, length, offset)
    }
    fn pwrite64(number: c_int, data: *const c_void, length: usize, offset: off_t) -> isize {
        call!(SYS_pwrite64, number, data, length, offset)
    }
    fn pwritev(number: c_int, parts: *const iovec, count: c_int, offset: off_t) -> isize {
        call!(SYS_pwritev, number, parts, count, offset)
    }
    fn pwritev64(number: c_int, parts: *const iovec, count: c_int, offset: off_t) -> isize {
        call!(SYS_pwritev, number, parts, count, offset)
    }
    // The system call has the offset in two words, of which a 64-bit kernel reads the first.
    fn pwritev2(number: c_int, parts: *const iovec, count: c_int, offset: off_t, flags: c_int) -> isize {
        call!(SYS_pwritev2, number, parts, count, offset, 0_i32, flags)
    }
    fn pwritev64v2(number: c_int, parts: *const iovec, count: c_int, offset: off_t, flags: c_int) -> isize {
        call!(SYS_pwritev2, number, parts, count, offset, 0_i32, flags)
    }
    fn copy_file_range(from: c_int, from_at: *mut off_t, to: c_int, to_at: *mut off_t, length: usize, flags: c_uint) -> isize {
        call!(SYS_copy_file_range, from, from_at.cast_const(), to, to_at.cast_const(), length, flags)
    }

    fn ftruncate(number: c_int, length: off_t) -> c_int {
        call!(SYS_ftruncate, number, length)
    }
    fn ftruncate64(number: c_int, length: off_t) -> c_int {
        call!(SYS_ftruncate, number, length)
    }
    fn truncate(path: *const c_char, length: off_t) -> c_int {
        call!(SYS_truncate, path, length)
    }
    fn truncate64(path: *const c_char, length: off_t) -> c_int {
        call!(SYS_truncate, path, length)
    }
    fn fallocate(number: c_int, mode: c_int, offset: off_t, length: off_t) -> c_int {
        call!(SYS_fallocate, number, mode, offset, length)
    }
    fn fallocate64(number: c_int, mode: c_int, offset: off_t, length: off_t) -> c_int {
        call!(SYS_fallocate, number, mode, offset, length)
    }
    fn posix_fallocate(number: c_int, offset: off_t, length: off_t) -> c_int {
        as_posix_fallocate(call!(SYS_fallocate, number, 0_i32, offset, length))
    }
    fn posix_fallocate64(number: c_int, offset: off_t, length: off_t) -> c_int {
        as_posix_fallocate(call!(SYS_fallocate, number, 0_i32, offset, length))
    }

    fn fsync(number: c_int) -> c_int {
        call!(SYS_fsync, number)
    }
    fn fdatasync(number: c_int) -> c_int {
        call!(SYS_fdatasync, number)
    }
    fn msync(address: *mut c_void, length: usize, flags: c_int) -> c_int {
        call!(SYS_msync, address.cast_const(), length, flags)
    }
    fn syncfs(number: c_int) -> c_int {
        call!(SYS_syncfs, number)
    }
    // The original returns nothing, so no caller reads the result.
    fn sync() -> c_int {
        call!(SYS_sync)
    }
    fn mmap(address: *mut c_void, length: usize, access: c_int, flags: c_int, number: c_int, offset: off_t) -> *mut c_void {
        map([address as c_long, length.word(), access.word(), flags.word(), number.word(), offset])
    }
    fn mmap64(address: *mut c_void, length: usize, access: c_int, flags: c_int, number: c_int, offset: off_t) -> *mut c_void {
        map([address as c_long, length.word(), access.word(), flags.word(), number.word(), offset])
    }

    fn mkdir(path: *const c_char, mode: mode_t) -> c_int {
        call!(SYS_mkdirat, AT_FDCWD, path, mode)
    }
    fn mkdirat(folder: c_int, path: *const c_char, mode: mode_t) -> c_int {
        call!(SYS_mkdirat, folder, path, mode)
    }
    fn symlink(target: *const c_char, path: *const c_char) -> c_int {
        call!(SYS_symlinkat, target, AT_FDCWD, path)
    }
    fn symlinkat(target: *const c_char, folder: c_int, path: *const c_char) -> c_int {
        call!(SYS_symlinkat, target, folder, path)
    }
    fn link(from: *const c_char, to: *const c_char) -> c_int {
        call!(SYS_linkat, AT_FDCWD, from, AT_FDCWD, to)
    }
    fn linkat(from_folder: c_int, from: *const c_char, to_folder: c_int, to: *const c_char, flags: c_int) -> c_int {
        call!(SYS_linkat, from_folder, from, to_folder, to, flags)
    }
    fn rename(from: *const c_char, to: *const c_char) -> c_int {
        call!(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to)
    }
    fn renameat(from_folder: c_int, from: *const c_char, to_folder: c_int, to: *const c_char) -> c_int {
        call!(SYS_renameat2, from_folder, from, to_folder, to)
    }
    fn renameat2(from_folder: c_int, from: *const c_char, to_folder: c_int, to: *const c_char, flags: c_uint) -> c_int {
        call!(SYS_renameat2, from_folder, from, to_folder, to, flags)
    }
    fn unlink(path: *const c_char) -> c_int {
        call!(SYS_unlinkat, AT_FDCWD, path)
    }
    fn unlinkat(folder: c_int, path: *const c_char, flags: c_int) -> c_int {
        call!(SYS_unlinkat, folder, path, flags)
    }
    fn rmdir(path: *const c_char) -> c_int {
        call!(SYS_unlinkat, AT_FDCWD, path, libc::AT_REMOVEDIR)
    }
    fn remove(path: *const c_char) -> c_int {
        match call!(SYS_unlinkat, AT_FDCWD, path) {
            Some(Err(Errno::ISDIR)) => call!(SYS_unlinkat, AT_FDCWD, path, libc::AT_REMOVEDIR),
            answer => answer,
        }
    }

    fn pthread_sigmask(how: c_int, signals: *const sigset_t, before: *mut sigset_t) -> c_int {
        Some(trap::mask_signals(how, signals, before).or_else(|error| Ok(error.raw_os_error() as isize)))
    }
    fn sigprocmask(how: c_int, signals: *const sigset_t, before: *mut sigset_t) -> c_int {
        Some(trap::mask_signals(how, signals, before))
    }

    // A thread of glibc makes these calls, and uses none of the functions above.
    fn aio_fsync(operation: c_int, request: *mut c_void) -> c_int {
        cannot_see("what `aio_fsync` syncs");
        None
    }
    fn aio_fsync64(operation: c_int, request: *mut c_void) -> c_int {
        cannot_see("what `aio_fsync` syncs");
        None
    }
    // The standard library calls this for each program that it starts without `fork`.
    fn posix_spawnattr_init(attributes: *mut c_void) -> c_int {
        trap::starts_program();
        super::sockets::starts_program();
        None
    }
}

/// That function returns the number of its error, and writes zeros itself where the file system cannot reserve room.
fn as_posix_fallocate(answer: Answer) -> Answer {
    let result = answer.filter(|result| *result != Err(Errno::OPNOTSUPP))?;
    Some(Ok(result.unwrap_or_else(|error| error.raw_os_error() as isize)))
}

/// An allocator may be the caller, and looking up the original may allocate. So this asks the kernel itself, unless the
/// mapping is shared. That call would be trapped, which kills a thread that blocks signals.
///
/// # Safety
/// These are arguments for `mmap`.
unsafe fn map(arguments: [c_long; 6]) -> Answer {
    let is_shared = arguments[3] as c_int & libc::MAP_SHARED != 0;
    // SAFETY: as the caller says.
    unsafe {
        if is_shared {
            answer(libc::SYS_mmap, arguments)
        } else {
            Some(trap::raw_call(libc::SYS_mmap, arguments))
        }
    }
}

/// An argument of a system call.
trait Word {
    fn word(self) -> c_long;
}

impl Word for c_int {
    fn word(self) -> c_long {
        self.into()
    }
}

impl Word for c_uint {
    fn word(self) -> c_long {
        self.into()
    }
}

impl Word for c_long {
    fn word(self) -> c_long {
        self
    }
}

impl Word for usize {
    fn word(self) -> c_long {
        self as c_long
    }
}

impl<T> Word for *const T {
    fn word(self) -> c_long {
        self as c_long
    }
}
