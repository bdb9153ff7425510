//! The task that waits for the first timer and fires those that are due.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context as Poller, Poll, Waker};
use std::time::Instant;

use regatta_proto::constants::drawn;

use super::super::foreign;
use super::super::runtime::{Inner, Runtime};
use super::super::task_tracker::TaskToken;
use super::queue::Key;
use super::{Due, State};
use crate::clock::Timer;
use crate::sync::Mutex;

/// The task of a runtime's timers.
pub(super) struct TimerTask {
    state: Arc<Mutex<State>>,
    runtime: Weak<Inner>,
    timer: Box<dyn Timer>,
    /// When `timer` goes off. Then it is at least that late, whatever the clock says.
    set_to: Option<Instant>,
    /// The task has ended by itself, and another one may have been started.
    over: bool,
    _token: TaskToken,
}

impl TimerTask {
    pub(super) fn new(
        state: Arc<Mutex<State>>,
        runtime: Weak<Inner>,
        timer: Box<dyn Timer>,
        token: TaskToken,
    ) -> Self {
        Self { state, runtime, timer, set_to: None, over: false, _token: token }
    }

    /// Removes timers that are due at `now`, up to a limit. If there are none, registers `waker`.
    fn take(&self, now: Instant, waker: &Waker) -> Taken {
        let mut state = self.state.lock();
        if state.closed {
            return Taken::Closed;
        }
        let mut due = Vec::new();
        while due.len() < drawn("due timers", DUE_AT_ONCE)
            && let Some((key, entry)) = state.queue.due(now)
        {
            if let Due::Every(period, _) = entry {
                // Periods that have passed entirely are skipped: the next time is the first one in the
                // future.
                let missed = (now - key.at).as_nanos() / period.as_nanos();
                let turns = u32::try_from(missed + 1).unwrap_or(u32::MAX);
                let next = state.queue.renew(key, key.at + period * turns, Due::Busy);
                state.intervals.insert(next.number, next.at);
                due.push((Some(next), entry));
            } else {
                if let Due::Alarm(cell) = &entry {
                    cell.alarm.ring();
                }
                due.push((None, entry));
            }
        }
        if !due.is_empty() {
            // Adding a timer need not wake the task until it looks again.
            state.wakes_at = Some(now);
            return Taken::Due(due);
        }
        let first = state.queue.first();
        if first.is_none() && state.leaves {
            // Set under the lock, so that the next timer starts another task.
            state.started = false;
            state.wakes_at = None;
            return Taken::Closed;
        }
        state.wakes_at = first;
        let before = state.sleeper.replace(waker.clone());
        drop(state);
        drop(before);
        Taken::Sleep(first)
    }

    /// Fires timers.
    fn act(&self, rt: &Runtime, due: Vec<(Option<Key>, Due)>) {
        for (next, due) in due {
            match due {
                Due::Wake(waker) => foreign::wake(waker),
                Due::Alarm(cell) => cell.notify(),
                // What they send may be dropped here.
                Due::Once(act) => {
                    let _panic = foreign::catch(|| act(rt));
                }
                Due::Every(period, mut act) => {
                    let goes_on = foreign::catch(|| act(rt)).unwrap_or(false);
                    let Some(key) = next else { continue };
                    // If the interval was cancelled while it ran, its place is gone. Then the closure is
                    // dropped after unlocking.
                    let mut act = Some(act);
                    let mut state = self.state.lock();
                    if !goes_on {
                        state.intervals.remove(&key.number);
                        state.queue.remove(key);
                    } else if let Some(place) = state.queue.find_mut(key) {
                        *place = Due::Every(period, act.take().expect("the closure is still here"));
                    }
                    drop(state);
                    foreign::discard(act);
                }
                Due::Busy => {}
            }
        }
    }
}

/// The result of [`TimerTask::take`].
enum Taken {
    /// The task is to end.
    Closed,
    /// These timers are due.
    Due(Vec<(Option<Key>, Due)>),
    /// No timer is due before then.
    Sleep(Option<Instant>),
}

impl Future for TimerTask {
    type Output = ();

    fn poll(self: Pin<&mut Self>, poller: &mut Poller<'_>) -> Poll<()> {
        let this = self.get_mut();
        let Some(inner) = this.runtime.upgrade() else { return Poll::Ready(()) };
        let rt = Runtime::of(inner);
        let mut rounds = 0;
        loop {
            let mut now = rt.clock().now();
            if let Some(set_to) = this.set_to
                && this.timer.poll(poller).is_ready()
            {
                now = now.max(set_to);
                this.set_to = None;
            }
            match this.take(now, poller.waker()) {
                Taken::Closed => {
                    this.over = true;
                    return Poll::Ready(());
                }
                Taken::Due(due) => {
                    this.act(&rt, due);
                    rounds += 1;
                    if rounds >= ROUNDS_PER_POLL {
                        poller.waker().wake_by_ref();
                        return Poll::Pending;
                    }
                }
                Taken::Sleep(None) => {
                    this.set_to = None;
                    return Poll::Pending;
                }
                Taken::Sleep(Some(first)) => {
                    if this.set_to != Some(first) {
                        this.timer.set(first);
                        this.set_to = Some(first);
                    }
                    if this.timer.poll(poller).is_pending() {
                        return Poll::Pending;
                    }
                }
            }
        }
    }
}

impl Drop for TimerTask {
    /// The executor has dropped the task. The next timer starts another one.
    fn drop(&mut self) {
        if self.over {
            return;
        }
        let mut state = self.state.lock();
        state.started = false;
        state.wakes_at = None;
        let sleeper = state.sleeper.take();
        // The deadlines of the woken processes set their alarms again, which starts another task.
        let alarms = state.queue.take_if(|due| matches!(due, Due::Alarm(_)));
        alarms.iter().for_each(Due::silence);
        drop(state);
        drop(sleeper);
        for alarm in alarms {
            if let Due::Alarm(cell) = alarm {
                cell.notify();
            }
        }
    }
}

/// Timers that are removed under one lock.
const DUE_AT_ONCE: usize = 256;
/// Rounds of due timers after which the task yields.
const ROUNDS_PER_POLL: u32 = 4;
