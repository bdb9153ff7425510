//! Moments that several OS processes agree on.

use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

/// A moment on the monotonic clock that all processes of the machine share, in nanoseconds.
pub(super) fn monotonic_ns(at: Instant) -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let now_ns = now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64;
    now_ns.saturating_sub(u64::try_from(at.elapsed().as_nanos()).unwrap_or(u64::MAX))
}

/// The inverse of [`monotonic_ns`].
pub(super) fn instant_at(monotonic_ns_then: u64) -> Instant {
    let now = Instant::now();
    let ago = monotonic_ns(now).saturating_sub(monotonic_ns_then);
    now.checked_sub(Duration::from_nanos(ago)).unwrap_or(now)
}
