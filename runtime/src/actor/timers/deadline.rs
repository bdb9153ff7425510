//! Deadlines of receives and calls.
//!
//! Most deadlines never pass, because what they limit completes earlier. So a process has a single timer, its
//! **alarm**, for the earliest deadline that it has waited with. A later deadline finds the alarm set early
//! enough, and a completed one leaves it set. When the alarm rings in vain, this costs one poll, in which the
//! deadlines that are left set it again.
//!
//! A deadline has a timer of its own only in a sub-executor, or outside of a process.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as Poller, Poll, Waker};
use std::time::Duration;

use regatta_proto::limits::NEVER;

use super::super::calling::CallId;
use super::super::cell::ProcessCell;
use super::super::runtime::Runtime;
use super::Due;
use super::queue::Key;

/// Completes when a timeout has passed. It costs nothing before it is polled.
pub(crate) struct Deadline<'a> {
    rt: &'a Runtime,
    /// The process that waits, if known.
    cell: Option<&'a Arc<ProcessCell>>,
    time: Time,
    timeout_ns: u64,
    armed: Option<(Key, WakerId)>,
    /// The call that it limits.
    call: Option<CallId>,
    /// Whether the process's cell shows that call.
    is_shown: bool,
}

/// What a deadline knows of the time, as an age of the runtime in nanoseconds. Arithmetic on an `Instant` costs far more.
#[derive(Clone, Copy)]
enum Time {
    Unread,
    /// Not polled yet, but its owner has read the clock.
    StartsAt(u64),
    EndsAt(u64),
}

/// Identifies the waker of a timer. Cloning the waker instead would change a reference count for which cores
/// contend.
#[derive(Clone, Copy, PartialEq, Eq)]
struct WakerId(usize, usize);

impl WakerId {
    fn of(waker: &Waker) -> Self {
        Self(waker.data().addr(), std::ptr::from_ref(waker.vtable()).addr())
    }
}

impl<'a> Deadline<'a> {
    /// Completes `timeout` after the first poll.
    #[inline]
    pub(crate) fn after(rt: &'a Runtime, cell: Option<&'a Arc<ProcessCell>>, timeout: Duration) -> Self {
        let timeout_ns = u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX);
        Self { rt, cell, time: Time::Unread, timeout_ns, armed: None, call: None, is_shown: false }
    }

    /// The deadline of a call, which [`ProcessInfo`](crate::actor::ProcessInfo) shows while the process waits.
    #[inline]
    pub(crate) fn of_call(
        rt: &'a Runtime,
        cell: Option<&'a Arc<ProcessCell>>,
        timeout: Duration,
        call: CallId,
    ) -> Self {
        Self { call: Some(call), ..Self::after(rt, cell, timeout) }
    }

    /// Counts the timeout from this age of the runtime, so that the first poll need not read the clock.
    #[inline]
    pub(crate) fn start_at(&mut self, age: u64) {
        self.time = Time::StartsAt(age);
    }

    /// Sets a timer for a task that has no alarm.
    fn arm(&mut self, at: u64, waker: &Waker) {
        let key = self.rt.inner.timers.insert(self.rt, self.rt.moment(at), Due::Wake(waker.clone()));
        self.armed = Some((key, WakerId::of(waker)));
    }

    fn poll_timer(&mut self, key: Key, woken: WakerId, waker: &Waker) -> Poll<()> {
        let mut state = self.rt.inner.timers.state.lock();
        let Some(entry) = state.queue.find_mut(key) else {
            drop(state);
            self.armed = None;
            return Poll::Ready(());
        };
        if woken == WakerId::of(waker) {
            return Poll::Pending;
        }
        // It is now polled by another task.
        let before = std::mem::replace(entry, Due::Wake(waker.clone()));
        drop(state);
        drop(before);
        self.armed = Some((key, WakerId::of(waker)));
        Poll::Pending
    }

    /// Shows the call in the process's cell.
    #[inline]
    fn show_call(&mut self, cell: &ProcessCell, now: u64) {
        if let (Some(call), false) = (self.call, self.is_shown) {
            self.is_shown = cell.own.calling.begin(call, now, self.timeout_ns);
        }
    }
}

impl Future for Deadline<'_> {
    type Output = ();

    #[inline(always)]
    fn poll(mut self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<()> {
        let this = &mut *self;
        if let Some((key, woken)) = this.armed {
            return this.poll_timer(key, woken, poller.waker());
        }
        let own = this.cell.filter(|cell| cell.is_woken_by(poller.waker()));
        let now = if let Time::StartsAt(now) = this.time { now } else { this.rt.age() };
        // The clock may be behind its own timers. When the alarm has rung, it was at least that late.
        let now = own.map_or(now, |cell| now.max(cell.alarm.rung()));
        if let Some(cell) = own {
            this.show_call(cell, now);
        }
        if u128::from(this.timeout_ns) >= NEVER.as_nanos() {
            return Poll::Pending;
        }

        let at = if let Time::EndsAt(at) = this.time { at } else { now.saturating_add(this.timeout_ns) };
        this.time = Time::EndsAt(at);
        if at <= now {
            return Poll::Ready(());
        }
        if let Some(cell) = own {
            this.rt.inner.timers.set_alarm(this.rt, cell, at);
            return Poll::Pending;
        }
        this.arm(at, poller.waker());
        Poll::Pending
    }
}

impl Drop for Deadline<'_> {
    #[inline]
    fn drop(&mut self) {
        if let (true, Some(cell)) = (self.is_shown, self.cell) {
            cell.own.calling.end();
        }
        if let Some((key, _)) = self.armed.take() {
            self.rt.inner.timers.remove(key);
        }
    }
}
