//! The alarm of a process: a single timer for all its deadlines.

use std::sync::Arc;

use super::super::cell::ProcessCell;
use super::super::runtime::Runtime;
use super::queue::Key;
use super::{Due, Timers};
use crate::sync::atomic::{AtomicU64, Ordering};

/// The state of an alarm, in the process's cell. The thread that polls the process sets it, under the lock of
/// the timers; their task rings it.
#[derive(Debug, Default)]
pub(crate) struct Alarm {
    /// When it rings, as an age of the runtime in nanoseconds. 0 if it is not set.
    at: AtomicU64,
    /// When it should have rung last, as an age of the runtime in nanoseconds. 0 if it never rang.
    rung: AtomicU64,
}

impl Alarm {
    /// When the alarm should have rung last. 0 if it never rang.
    #[inline]
    pub(super) fn rung(&self) -> u64 {
        self.rung.load(Ordering::Relaxed)
    }

    /// The alarm was removed before it rang.
    pub(super) fn silence(&self) {
        self.at.store(0, Ordering::Relaxed);
    }

    /// The alarm rings. The process is woken afterwards, and so sees this.
    pub(super) fn ring(&self) {
        self.rung.store(self.at.swap(0, Ordering::Relaxed), Ordering::Relaxed);
    }
}

impl Timers {
    /// Makes sure that the process is woken when the runtime is `at` nanoseconds old, or earlier. To be called by the
    /// thread that polls it.
    #[inline]
    pub(super) fn set_alarm(&self, rt: &Runtime, cell: &Arc<ProcessCell>, at: u64) {
        let at = at.max(1);
        // If the alarm rings right now, the process is polled again, and a deadline that is left sets it
        // again.
        let is_early_enough = |set: u64| set != 0 && set <= at;
        if !is_early_enough(cell.alarm.at.load(Ordering::Relaxed)) {
            self.move_alarm(rt, cell, at);
        }
    }

    fn move_alarm(&self, rt: &Runtime, cell: &Arc<ProcessCell>, at: u64) {
        let (mut state, task) = self.lock_to_add(rt);
        let before = match cell.alarm.at.swap(at, Ordering::Relaxed) {
            0 => None,
            set => state.queue.remove(key(rt, cell, set)),
        };
        let key = key(rt, cell, at);
        state.queue.put(key, Due::Alarm(Arc::clone(cell)));
        self.wake_task_by(rt, state, key.at, task);
        drop(before);
    }

    /// Removes the alarm of a process that has ended.
    pub(crate) fn clear_alarm(&self, rt: &Runtime, cell: &ProcessCell) {
        let set = cell.alarm.at.load(Ordering::Relaxed);
        if set != 0 {
            let entry = self.state.lock().queue.remove(key(rt, cell, set));
            drop(entry);
        }
    }
}

/// The key of the process's timer.
fn key(rt: &Runtime, cell: &ProcessCell, at: u64) -> Key {
    Key { at: rt.moment(at), number: ALARMS | cell.serial() }
}

/// Timers with numbers from here on are alarms.
const ALARMS: u64 = 1 << 63;
