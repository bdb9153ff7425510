//! Delayed messages and intervals (OTP's `erlang:send_after/3` and `timer:send_interval/3`).

use std::time::Duration;

use bytes::Bytes;
use regatta_proto::id::{Incarnation, Pid};
use regatta_proto::limits::NEVER;

use super::super::context::Context;
use super::super::error::SendError;
use super::super::runtime::Runtime;
use super::Due;
use super::queue::Key;

/// Identifies a timer, to cancel it. Dropping it does not affect the timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct TimerRef {
    of: Incarnation,
    key: Key,
}

/// # Delayed messages
impl Runtime {
    /// Sends a message after `delay`, to a process of this or another node.
    ///
    /// The message is never sent early, and late by at most the resolution of the clock's timers, which is a
    /// millisecond on tokio. If it cannot be sent, there is no error.
    ///
    /// The message counts as sent by the process that set the timer. Timers that are due at the same time fire in the
    /// order in which they were set. The timer stays pending until it is due or cancelled, even if `to` has ended.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # use std::time::Duration;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rt = Runtime::new();
    /// let sleeper = rt.spawn(|mut ctx| async move { assert_eq!(ctx.recv().await.message().unwrap(), "wake up") });
    /// let too_late = rt.send_after(sleeper.pid(), "never", Duration::from_secs(3_600));
    /// rt.send_after(sleeper.pid(), "wake up", Duration::from_millis(5));
    ///
    /// assert_eq!(sleeper.join().await, ExitReason::Normal);
    /// assert!(rt.cancel_timer(too_late).is_some());
    /// # Ok(()) }
    /// ```
    ///
    /// # Panics
    /// As [`Runtime::spawn`].
    pub fn send_after(&self, to: Pid, payload: impl Into<Bytes>, delay: Duration) -> TimerRef {
        let (from, payload) = (self.sender(), payload.into());
        self.after(delay, move |rt| {
            let _ignored = rt.try_send_from(from, to, payload);
        })
    }

    /// Sends a message after every `period`, until the timer is cancelled or `to` has ended. The end of a
    /// process on another node goes unnoticed, unless that node restarts.
    ///
    /// A message that is late does not delay the next one. If several are due at once, only one is sent.
    ///
    /// # Panics
    /// If `period` is zero, and as [`Runtime::spawn`].
    pub fn send_interval(&self, to: Pid, payload: impl Into<Bytes>, period: Duration) -> TimerRef {
        let (from, payload) = (self.sender(), payload.into());
        self.every(period, move |rt| {
            let sent = rt.try_send_from(from, to, payload.clone());
            !matches!(sent, Err(SendError::NoProc | SendError::StaleIncarnation))
        })
    }

    /// Cancels a timer. Returns the time that was left, or `None` if the timer has fired or was cancelled
    /// before.
    pub fn cancel_timer(&self, timer: TimerRef) -> Option<Duration> {
        if timer.of != self.incarnation() {
            return None;
        }
        let at = self.inner.timers.remove(timer.key)?;
        Some(at.saturating_duration_since(self.clock().now()))
    }

    /// The number of pending timers, as in [`RuntimeStats::timers`](super::super::RuntimeStats::timers).
    #[must_use]
    pub fn timer_count(&self) -> usize {
        self.inner.timers.len()
    }

    pub(crate) fn after(&self, delay: Duration, act: impl FnOnce(&Self) + Send + 'static) -> TimerRef {
        self.timer(delay, Due::Once(Box::new(act)))
    }

    pub(crate) fn every(
        &self,
        period: Duration,
        act: impl FnMut(&Self) -> bool + Send + 'static,
    ) -> TimerRef {
        assert!(!period.is_zero(), "the period of an interval must not be zero");
        self.timer(period, Due::Every(period.min(NEVER), Box::new(act)))
    }

    fn timer(&self, delay: Duration, due: Due) -> TimerRef {
        let at = self.clock().now() + delay.min(NEVER);
        TimerRef { of: self.incarnation(), key: self.inner.timers.insert(self, at, due) }
    }
}

impl Context {
    /// Sends a message to this process after `delay`: see [`Runtime::send_after`].
    pub fn send_self_after(&self, payload: impl Into<Bytes>, delay: Duration) -> TimerRef {
        self.runtime().send_after(self.pid(), payload, delay)
    }

    /// Sends a message to this process after every `period`: see [`Runtime::send_interval`].
    pub fn send_self_every(&self, payload: impl Into<Bytes>, period: Duration) -> TimerRef {
        self.runtime().send_interval(self.pid(), payload, period)
    }
}
