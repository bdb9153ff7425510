//! Reads the arguments of a system call from this process, and lets the model of the disk answer the [`Call`].

use std::ffi::{CStr, OsStr, c_char, c_int, c_long, c_void};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::{Duration, SystemTime};
use std::{io, slice};

use libc::{AT_FDCWD, iovec};
use rustix::io::Errno;

use super::super::posix::{self, original};
use super::super::redefine::Answer;
use crate::files::decode::{Arguments, PARTS_MAX, SYS_RENAMEAT, Writing};
use crate::files::{
    Access, At, Call, Caller, Life, Pace, Reading, RecordLock, SlowSyncs, are_followed, cannot_see,
    have_folders,
};
use crate::linked::{SYSTEM, Simulated, is_simulated, real, start, threads};
use crate::threads::Reason;

/// The calls that [`answer`] may answer, apart from `mmap`, and from `copy_file_range` and `utimensat`, which no model needs to see.
pub(super) const FOLLOWED: &[c_long] = &[
    libc::SYS_write,
    libc::SYS_writev,
    libc::SYS_pwrite64,
    libc::SYS_pwritev,
    libc::SYS_pwritev2,
    libc::SYS_ftruncate,
    libc::SYS_truncate,
    libc::SYS_fallocate,
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_msync,
    libc::SYS_syncfs,
    libc::SYS_sync,
    libc::SYS_openat,
    #[cfg(target_arch = "x86_64")]
    libc::SYS_open,
    libc::SYS_mkdirat,
    libc::SYS_symlinkat,
    libc::SYS_linkat,
    SYS_RENAMEAT,
    libc::SYS_renameat2,
    libc::SYS_unlinkat,
    libc::SYS_io_uring_setup,
    libc::SYS_io_setup,
];

/// The arguments of a call of this process. A value is made only where its pointers are known to be right.
struct OwnArguments;

impl Arguments for OwnArguments {
    fn descriptor(&self, number: c_long) -> Option<c_int> {
        Some(number as c_int)
    }

    fn entry(&self, folder: c_long, path: c_long) -> Option<At<'_>> {
        // SAFETY: as the maker of this value says.
        unsafe { at(folder, path) }
    }
}

/// Answers a system call if it concerns the real files of a simulated node. Missing arguments are zeros.
///
/// # Safety
/// The arguments are right for that call.
#[inline]
pub(in crate::linked::symbols) unsafe fn answer<const N: usize>(
    number: c_long,
    given: [c_long; N],
) -> Answer {
    let is_ring = number == libc::SYS_io_uring_setup || number == libc::SYS_io_setup;
    let is_plain_write = [libc::SYS_write, libc::SYS_writev].contains(&number);
    let is_followed = start::with(|start| are_followed(Some(&start.life), is_plain_write))
        .unwrap_or_else(|| are_followed(None, is_plain_write));

    let mut arguments = [0; 6];
    arguments[..N].copy_from_slice(&given);
    // SAFETY: as the caller says.
    if number == libc::SYS_openat && threads::is_member() && unsafe { is_own_cgroup(arguments[1]) } {
        return Some(Err(Errno::NOENT));
    }

    // SAFETY: as the caller says.
    let answer = unsafe {
        if is_ring {
            Some(set_up_ring(number, arguments))
        } else {
            is_followed.then(|| follow(number, arguments)).flatten()
        }
    };

    // A sync is slow without the model too. So a run keeps its timing when `shrink` removes its power cuts, and the threads of
    // a node that has just crashed come to rest.
    if [libc::SYS_fsync, libc::SYS_fdatasync].contains(&number) && (answer.is_none() || start::has_crashed())
    {
        threads::sync_times().into_iter().flatten().for_each(sleep_in_sync);
    }
    answer
}

/// # Safety
/// As for [`answer`].
unsafe fn set_up_ring(number: c_long, arguments: [c_long; 6]) -> Result<isize, Errno> {
    // SAFETY: as the caller says.
    let result = unsafe { perform(number, arguments) };
    // A library that only probes, and is refused, goes on with ordinary calls.
    result.inspect(|_| real(|| cannot_see("what io_uring or asynchronous I/O writes and syncs")))
}

/// # Safety
/// As for [`answer`].
unsafe fn follow(number: c_long, arguments: [c_long; 6]) -> Answer {
    let [a, b, c, d, ..] = arguments;
    let descriptor = a as c_int;
    let parts: Vec<&[u8]>;

    // SAFETY: as the caller says.
    let call = unsafe {
        match Writing::decode(number, arguments) {
            Some(Writing { has_parts: false, offset, flags }) => {
                Call::Write { descriptor, offset, parts: &[list(b, c)?], flags }
            }
            Some(Writing { offset, flags, .. }) if c <= PARTS_MAX => {
                let bytes = |part: &iovec| list(part.iov_base as c_long, part.iov_len as c_long);
                parts = list(b, c)?.iter().map(bytes).collect::<Option<_>>()?;
                Call::Write { descriptor, offset, parts: &parts, flags }
            }
            None if number == libc::SYS_utimensat && sets_modified(c) => Call::Touch {
                file: at(a, b).unwrap_or_else(|| At(descriptor, Path::new(""))),
                follows_link: d as c_int & libc::AT_SYMLINK_NOFOLLOW == 0,
            },
            _ => Call::decode(number, arguments, &OwnArguments)?,
        }
    };

    let perform = |length: Option<usize>| {
        let mut arguments = arguments;
        // Only a write with one buffer is made shorter.
        let mut part;
        if let Some(length) = length {
            if [libc::SYS_write, libc::SYS_pwrite64].contains(&number) {
                arguments[2] = length as c_long;
            } else {
                // SAFETY: the list has one part.
                part = unsafe { *(b as *const iovec) };
                part.iov_len = length;
                arguments[1] = (&raw const part) as c_long;
            }
        }
        // SAFETY: as the caller says.
        unsafe { perform(number, arguments) }
    };
    make(&call, &perform)
}

fn make(call: &Call<'_>, perform: &dyn Fn(Option<usize>) -> Result<isize, Errno>) -> Answer {
    let now = &wall_clock();
    let node = posix::simulated(|system| system.node()).flatten();

    let pace = Pace::Sleeps(SlowSyncs { times: threads::sync_times, sleep: sleep_in_sync });
    let make = |life: Option<&Life>| call.make(&Caller { node: node.as_deref(), life, now, perform, pace });
    real(|| start::with(|start| make(Some(&start.life))).unwrap_or_else(|| make(None)))
}

/// Reads the wall clock of this thread's simulation, also within [`real`]. `SystemTime::now` could cost a thread its turn, in the
/// middle of a call.
pub(super) fn wall_clock() -> impl Fn(Reading) -> Option<SystemTime> {
    let is_simulated = is_simulated();
    move |reading| {
        let read = |system: &dyn Simulated| match reading {
            Reading::Counted => system.wall(),
            Reading::Free => system.peek_wall(),
        };
        is_simulated.then(|| SYSTEM.with(|slot| slot.with(|system| SystemTime::UNIX_EPOCH + read(system))))?
    }
}

/// `fopen` empties a file by a call that stays within glibc. So this empties the file first, where the model sees it.
///
/// # Safety
/// These are arguments for `fopen`.
pub(super) unsafe fn opens_stream(path: *const c_char, mode: *const c_char) {
    // SAFETY: as the caller says.
    unsafe {
        // With `x`, the call fails if the file exists.
        if have_folders()
            && matches!(CStr::from_ptr(mode).to_bytes(), [b'w', rest @ ..] if !rest.contains(&b'x'))
            && let Some(file) = at(AT_FDCWD.into(), path as c_long)
        {
            make(&Call::TruncateEarly(file), &|_| {
                perform(libc::SYS_truncate, [path as c_long, 0, 0, 0, 0, 0])
            });
        }
    }
}

/// Tells the run of a record lock that a node takes or releases.
///
/// # Safety
/// These are arguments for `fcntl`.
pub(in crate::linked::symbols) unsafe fn note_record_lock(
    descriptor: c_int,
    command: c_int,
    argument: c_long,
) {
    if ![libc::F_SETLK, libc::F_SETLKW].contains(&command) || !have_folders() {
        return;
    }
    // SAFETY: these commands take a lock.
    let Some(lock) = (unsafe { (argument as *const libc::flock).as_ref() }) else { return };
    let access = match c_int::from(lock.l_type) {
        libc::F_WRLCK => Access::Exclusive,
        libc::F_RDLCK => Access::Shared,
        _ => Access::Nothing,
    };
    // A length of zero reaches beyond the end of the file.
    let bytes =
        lock.l_start..if lock.l_len == 0 { i64::MAX } else { lock.l_start.saturating_add(lock.l_len) };
    posix::simulated(|system| {
        if let Some(node) = system.node() {
            RecordLock { node: node.to_string(), descriptor, bytes, access }.note();
        }
    });
}

/// Whether a path leads to the quota of the real container. Runtimes and pools would take their number of threads from it.
///
/// # Safety
/// The path ends with a zero, unless it is null.
unsafe fn is_own_cgroup(path: c_long) -> bool {
    // SAFETY: as the caller says.
    unsafe { at(AT_FDCWD.into(), path) }.is_some_and(|At(_, path)| path == Path::new("/proc/self/cgroup"))
}

/// # Safety
/// These are the times for `utimensat`. Null stands for the present.
unsafe fn sets_modified(times: c_long) -> bool {
    // SAFETY: as the caller says.
    unsafe { list::<libc::timespec>(times, 2) }.is_none_or(|times| times[1].tv_nsec != libc::UTIME_OMIT)
}

fn sleep_in_sync(time: Duration) {
    threads::sleep(time, Reason::Sync);
}

/// Makes a system call from the code of glibc, where it is not trapped.
///
/// # Safety
/// The arguments are right for that call.
pub(super) unsafe fn perform(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> Result<isize, Errno> {
    // SAFETY: the type is that of the function, and the caller answers for the arguments.
    let result = unsafe {
        original!(c"syscall" as unsafe extern "C" fn(c_long, ...) -> c_long)(number, a, b, c, d, e, f)
    };
    if result == -1 {
        return Err(Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::IO));
    }
    Ok(result as isize)
}

/// `None` for what the kernel refuses.
///
/// # Safety
/// So many values can be read at this address, unless it is null.
unsafe fn list<'a, T>(address: c_long, count: c_long) -> Option<&'a [T]> {
    match (address, usize::try_from(count).ok()?) {
        (_, 0) => Some(&[]),
        (0, _) => None,
        // SAFETY: as the caller says.
        (_, count) => Some(unsafe { slice::from_raw_parts(address as *const T, count) }),
    }
}

/// # Safety
/// The path ends with a zero, unless it is null.
pub(super) unsafe fn at<'a>(folder: c_long, path: c_long) -> Option<At<'a>> {
    // SAFETY: as the caller says.
    let path = (path != 0).then(|| unsafe { CStr::from_ptr(path as *const _) })?;
    Some(At(folder as c_int, Path::new(OsStr::from_bytes(path.to_bytes()))))
}
