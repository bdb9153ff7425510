//! What a program learns about its machine, and the wall clock as C code reads it.

use libc::{cpu_set_t, time_t, timeval};

use super::Answer;
use crate::linked::symbols::posix::{simulated, to_timespec};

/// The processors of a simulated machine, as a mask. Libraries size their pools and shards by the number. With one processor they
/// would do nothing concurrently, and more than two would exceed the quota of many containers, which lowers the number.
const PROCESSORS: u8 = 0b11;

/// Answers `sched_getaffinity`.
///
/// # Safety
/// The set is null, or has this size.
pub(super) unsafe fn processors(set: *mut cpu_set_t, size: usize) -> Answer {
    if set.is_null() || size == 0 {
        return None;
    }
    // SAFETY: as the caller says.
    simulated(|_| unsafe {
        set.cast::<u8>().write_bytes(0, size);
        set.cast::<u8>().write(PROCESSORS);
        Ok(0)
    })
}

/// Answers `gettimeofday`. Like glibc, it fills the obsolete time zone with zeros.
pub(super) fn time_of_day(time: Option<&mut timeval>, zone: Option<&mut [i32; 2]>) -> Answer {
    let now = simulated(|system| system.wall())?;
    *time? = timeval { tv_sec: to_timespec(now).tv_sec, tv_usec: now.subsec_micros().into() };
    if let Some(zone) = zone {
        *zone = [0; 2];
    }
    Some(Ok(0))
}

/// Answers `time`.
pub(super) fn seconds(copy: Option<&mut time_t>) -> Answer {
    let now = simulated(|system| to_timespec(system.wall()).tv_sec)?;
    if let Some(copy) = copy {
        *copy = now;
    }
    Some(Ok(now as isize))
}
