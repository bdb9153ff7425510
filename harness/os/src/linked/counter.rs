//! Lets a thread trap `rdtsc`, as the tracer of programs does, without harm to the rest of the process.
//!
//! The vDSO reads that counter, so such a thread asks the kernel for the real time. And what it starts would inherit the trap,
//! which kills a program in its loader. So the trap is lifted before each new thread or process.

use std::cell::Cell;

use rustix::process::{TimeStampCounterReadability, set_time_stamp_counter_readability};

thread_local! {
    static IS_TRAPPED: Cell<bool> = const { Cell::new(false) };
}

#[inline]
pub(crate) fn is_trapped() -> bool {
    IS_TRAPPED.get()
}

/// Costs nothing if the calling thread has that setting already.
#[inline]
pub(crate) fn set_trap(is_on: bool) {
    let setting =
        if is_on { TimeStampCounterReadability::RaiseSIGSEGV } else { TimeStampCounterReadability::Readable };
    if is_trapped() != is_on && set_time_stamp_counter_readability(setting).is_ok() {
        IS_TRAPPED.set(is_on);
    }
}

/// Also lifts a trap that the thread has inherited, if the C library has started it unseen.
pub(crate) fn lift_any_trap() {
    IS_TRAPPED.set(true);
    set_trap(false);
}
