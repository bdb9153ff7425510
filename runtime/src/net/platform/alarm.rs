//! A timer of the kernel, which wakes a thread only when it is due.
//!
//! Tokio's timer wheel also wakes a worker to move a far deadline closer, and for a deadline that has been postponed. And
//! the next deadline becomes the timeout of each `epoll_wait`, which the kernel sets up and cancels for every message.

use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::ptr;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::{Handle, RuntimeFlavor};

use crate::clock::Timer;

/// A `timerfd`, on the system's monotonic clock.
pub(crate) struct Alarm {
    fd: AsyncFd<OwnedFd>,
    created: Instant,
    due: Instant,
}

impl Alarm {
    /// A timer that is not set. `None` if a test could pause the clock of this tokio runtime, or if the system has no
    /// descriptor left. Must be called inside a tokio runtime with I/O enabled.
    pub(crate) fn new() -> Option<Self> {
        if Handle::current().runtime_flavor() != RuntimeFlavor::MultiThread {
            return None;
        }

        // SAFETY: the call takes no pointer.
        let fd =
            unsafe { libc::timerfd_create(libc::CLOCK_MONOTONIC, libc::TFD_NONBLOCK | libc::TFD_CLOEXEC) };
        if fd < 0 {
            return None;
        }

        // SAFETY: the descriptor is open and has no other owner. The registration keeps it, and nothing replaces it.
        let fd =
            unsafe { AsyncFd::register_with_interest(OwnedFd::from_raw_fd(fd), Interest::READABLE) }.ok()?;
        let created = Instant::now();
        Some(Self { fd, created, due: created })
    }
}

impl Timer for Alarm {
    fn set(&mut self, at: Instant) {
        self.due = at;

        // In whole milliseconds, as in tokio, so that the deadlines of many connections share a wake-up.
        let beyond_ns = at.saturating_duration_since(self.created).subsec_nanos() % MILLISECOND_NS;
        let rounding = Duration::from_nanos((MILLISECOND_NS - beyond_ns).into());
        // Never zero, which would stop the timer.
        let wait = at.saturating_duration_since(Instant::now()).saturating_add(rounding);

        // SAFETY: the struct has only integers, for which zero is valid.
        let mut once: libc::itimerspec = unsafe { std::mem::zeroed() };
        once.it_value.tv_sec = i32::try_from(wait.as_secs()).unwrap_or(i32::MAX).into();
        once.it_value.tv_nsec = wait.subsec_nanos().cast_signed().into();
        // SAFETY: the descriptor is a timer, the struct outlives the call, and the last pointer may be null.
        let result =
            unsafe { libc::timerfd_settime(self.fd.as_raw_fd(), 0, &raw const once, ptr::null_mut()) };
        debug_assert_eq!(result, 0, "it fails only for invalid arguments");
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            // An error means that the runtime is shutting down, and drops the task.
            let Ok(mut expiry) = ready!(self.fd.poll_read_ready(cx)) else { return Poll::Pending };
            if Instant::now() >= self.due {
                return Poll::Ready(());
            }
            // That was an earlier setting.
            expiry.clear_ready();
        }
    }
}

const MILLISECOND_NS: u32 = 1_000_000;

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::task::Waker;

    use super::*;

    fn is_due(alarm: &mut Alarm) -> bool {
        alarm.poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    async fn expiry(alarm: &mut Alarm, at: Instant) {
        alarm.set(at);
        poll_fn(|cx| alarm.poll(cx)).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn it_goes_off_for_each_setting_and_never_early() {
        let mut alarm = Alarm::new().expect("a timer");
        assert!(!is_due(&mut alarm), "it is not set");

        for wait_us in [0, 1, 999, 1_000, 5_000, 0] {
            let at = Instant::now() + Duration::from_micros(wait_us);
            expiry(&mut alarm, at).await;
            assert!(Instant::now() >= at);
            assert!(is_due(&mut alarm), "it stays due");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_new_setting_replaces_the_last_one() {
        let past = Instant::now();
        let mut alarm = Alarm::new().expect("a timer");
        expiry(&mut alarm, past).await;

        alarm.set(past + Duration::from_secs(1 << 40));
        assert!(!is_due(&mut alarm));
        expiry(&mut alarm, Instant::now() + Duration::from_millis(1)).await;
    }

    #[tokio::test(start_paused = true)]
    async fn there_is_none_where_the_clock_can_be_paused() {
        assert!(Alarm::new().is_none());
    }
}
