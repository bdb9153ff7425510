//! The `eventfd`s through which tokio wakes the runtimes of simulated nodes. Any thread may write to one, so the table is static.

use std::collections::BTreeMap;
use std::os::fd::RawFd;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
// Not that of parking_lot, whose waits may write.
use std::sync::{Arc, PoisonError, RwLock};

use super::real;
use crate::sockets::EventLoop;

static LOOPS: RwLock<BTreeMap<RawFd, Arc<dyn EventLoop>>> = RwLock::new(BTreeMap::new());
/// Spares a program without simulations the lock.
static HAS_ANY: AtomicBool = AtomicBool::new(false);

pub(super) fn add(number: RawFd, event_loop: Arc<dyn EventLoop>) {
    LOOPS.write().unwrap_or_else(PoisonError::into_inner).insert(number, event_loop);
    HAS_ANY.store(true, Relaxed);
}

/// Call this before the runtime of the loop is dropped, because its number is then given to another file.
pub(crate) fn remove(event_loop: &dyn EventLoop) {
    real(|| {
        let mut loops = LOOPS.write().unwrap_or_else(PoisonError::into_inner);
        loops.retain(|_, other| !std::ptr::addr_eq(Arc::as_ptr(other), event_loop));
    });
}

/// Returns whether the number is that of such an `eventfd`.
pub(super) fn wake(number: RawFd) -> bool {
    let wake = || LOOPS.read().unwrap_or_else(PoisonError::into_inner).get(&number).map(|it| it.wake());
    HAS_ANY.load(Relaxed) && real(wake).is_some()
}
