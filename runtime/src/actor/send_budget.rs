//! Makes a sender yield that never has to wait, so that a flood cannot keep other processes or the network loop from running.
//!
//! The count belongs to the thread, and starts anew with each poll of a process. A send yields before it takes effect, so it
//! stays cancel safe.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::{Context as Poller, Poll};

use super::current::current;
use crate::sync::thread_local;

thread_local! {
    /// Sends, and kibibytes that they have copied.
    static SPENT: Cell<usize> = const { Cell::new(0) };
}

/// Counts a send that copies `bytes`, after a yield if the caller has sent enough without one.
#[inline]
pub(crate) fn spend(bytes: usize) -> impl Future<Output = ()> {
    let mut has_yielded = false;
    poll_fn(move |poller| {
        // Once only: an executor within a process polls again without a new count.
        if is_spent() && !std::mem::replace(&mut has_yielded, true) {
            std::task::ready!(yield_once(poller));
        }
        SPENT.with(|spent| spent.set(spent.get() + 1 + bytes / 1_024));
        Poll::Ready(())
    })
}

/// Counts bytes whose number was not known when their send [spent](spend).
#[inline]
pub(crate) fn count_bytes(bytes: usize) {
    SPENT.with(|spent| spent.set(spent.get() + bytes / 1_024));
}

/// Whether the next send yields.
#[inline]
pub(super) fn is_spent() -> bool {
    SPENT.with(Cell::get) >= SEND_BUDGET
}

/// Starts the count anew.
#[inline]
pub(super) fn renew() {
    SPENT.with(|spent| spent.set(0));
}

#[cold]
fn yield_once(poller: &mut Poller<'_>) -> Poll<()> {
    if current().is_some() {
        poller.waker().wake_by_ref();
        return Poll::Pending;
    }

    // Nothing tells when the poll of another task begins. So these use up tokio's budget, which knows.
    for _ in 0..TOKIO_UNITS {
        let Poll::Ready(unit) = tokio::task::coop::poll_proceed(poller) else {
            // tokio wakes only after its own task has returned, for which an executor within that task would wait for ever.
            poller.waker().wake_by_ref();
            return Poll::Pending;
        };
        unit.made_progress();
    }
    renew();
    Poll::Ready(())
}

/// Sends after which a process yields. Each kibibyte for another node counts as one more.
const SEND_BUDGET: usize = 256;
/// What that takes of the 128 units that tokio gives a task for one poll.
const TOKIO_UNITS: u32 = 32;
