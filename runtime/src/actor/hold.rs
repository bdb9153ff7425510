//! Holds the processes that a call spawns: a factory's children are not polled before their caller is linked
//! to them.
//!
//! The hold applies to one thread, one runtime and one call. Calls may nest.

use std::cell::RefCell;

use regatta_proto::id::Incarnation;

use super::process::ProcessHandle;
use super::runtime::Runtime;
use crate::sync::thread_local;

thread_local! {
    static HOLD: RefCell<Option<Hold>> = const { RefCell::new(None) };
}

struct Hold {
    of: Incarnation,
    spawned: Vec<ProcessHandle>,
}

/// Restores the outer hold, however the call ends.
struct Restore(Option<Hold>);

impl Drop for Restore {
    fn drop(&mut self) {
        HOLD.with(|place| place.replace(self.0.take()));
    }
}

impl Runtime {
    /// Runs `call`. Returns its result and the processes of this runtime that it spawned on this thread.
    /// These are held until [`Runtime::release`]. If `call` panics, they are killed.
    pub(crate) fn hold_spawned<T>(&self, call: impl FnOnce(&Self) -> T) -> (T, Vec<ProcessHandle>) {
        let hold = Hold { of: self.incarnation(), spawned: Vec::new() };
        let restore = Restore(HOLD.with(|place| place.replace(Some(hold))));
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| call(self)));
        let held = HOLD.with(RefCell::take).map(|hold| hold.spawned).unwrap_or_default();
        drop(restore);
        match result {
            Ok(result) => (result, held),
            Err(panic) => {
                for process in held {
                    process.kill();
                    self.release(process.pid());
                }
                std::panic::resume_unwind(panic)
            }
        }
    }
}

/// Whether a process that runtime `of` spawns on this thread is to be held.
pub(crate) fn is_on(of: Incarnation) -> bool {
    HOLD.with(|place| place.borrow().as_ref().is_some_and(|hold| hold.of == of))
}

/// Records a process that is held because of [`is_on`].
pub(crate) fn note(process: ProcessHandle) {
    HOLD.with(|place| {
        if let Some(hold) = &mut *place.borrow_mut() {
            hold.spawned.push(process);
        }
    });
}
