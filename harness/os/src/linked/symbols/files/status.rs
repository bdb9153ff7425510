//! Answers `stat` and its relatives with [the virtual times of a file](crate::files::Subject).

use std::ffi::{c_char, c_int, c_long, c_uint};
use std::time::{Duration, SystemTime};

use super::Word;
use super::decode::{at, wall_clock};
use super::trap::raw_call;
use crate::files::{Subject, Times, have_folders};
use crate::linked::symbols::redefine::Answer;
use crate::linked::{is_simulated, real};

/// Always asks the kernel itself, because glibc has these functions only since 2.33.
///
/// # Safety
/// These are arguments for `fstatat`.
pub(super) unsafe fn basic(
    folder: c_int,
    path: *const c_char,
    status: *mut libc::stat,
    flags: c_int,
) -> Answer {
    // SAFETY: as the caller says. After a success, the status is filled in.
    unsafe {
        let result = raw_call(
            libc::SYS_newfstatat,
            [folder.word(), path.word(), status as c_long, flags.word(), 0, 0],
        );
        if let Some(Times { born, modified, accessed }) = result.ok().and_then(|_| times(folder, path, flags))
        {
            let status = &mut *status;
            let parts = |time| (since_1970(time).as_secs() as i64, since_1970(time).subsec_nanos().into());
            (status.st_atime, status.st_atime_nsec) = parts(accessed);
            (status.st_mtime, status.st_mtime_nsec) = parts(modified);
            (status.st_ctime, status.st_ctime_nsec) = parts(modified.max(born));
        }
        Some(result)
    }
}

/// # Safety
/// These are arguments for `fstat`.
pub(super) unsafe fn of_descriptor(number: c_int, status: *mut libc::stat) -> Answer {
    // `AT_FDCWD` is negative too, and must be refused.
    // SAFETY: as the caller says.
    unsafe { basic(number.max(-1), c"".as_ptr(), status, libc::AT_EMPTY_PATH) }
}

/// # Safety
/// These are arguments for `statx`.
pub(super) unsafe fn extended(
    folder: c_int,
    path: *const c_char,
    flags: c_int,
    mask: c_uint,
    status: *mut libc::statx,
) -> Answer {
    // SAFETY: as the caller says. After a success, the status is filled in.
    unsafe {
        let result = raw_call(
            libc::SYS_statx,
            [folder.word(), path.word(), flags.word(), mask.word(), status as c_long, 0],
        );
        if let Some(Times { born, modified, accessed }) = result.ok().and_then(|_| times(folder, path, flags))
        {
            let status = &mut *status;
            for (field, time) in [
                (&mut status.stx_atime, accessed),
                (&mut status.stx_btime, born),
                (&mut status.stx_mtime, modified),
                (&mut status.stx_ctime, modified.max(born)),
            ] {
                field.tv_sec = since_1970(time).as_secs() as i64;
                field.tv_nsec = since_1970(time).subsec_nanos();
            }
        }
        Some(result)
    }
}

/// # Safety
/// The path ends with a zero, unless it is null.
unsafe fn times(folder: c_int, path: *const c_char, flags: c_int) -> Option<Times> {
    if !have_folders() || !is_simulated() {
        return None;
    }
    // SAFETY: as the caller says.
    let path = unsafe { at(folder.word(), path.word()) }?;
    let now = wall_clock();
    real(|| Subject::at(path, flags & libc::AT_SYMLINK_NOFOLLOW == 0).times(&now))
}

fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
