//! Looks into nodes that may be deadlocked, without waiting for their locks for ever.

use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

/// Runs `look` on a new thread. `None` if the thread cannot start or does not end in time; it is then left behind.
pub(crate) fn unless_deadlocked<T: Send + 'static>(look: impl FnOnce() -> T + Send + 'static) -> Option<T> {
    let (done, result) = channel();
    let work = move || {
        let _too_late = done.send(look());
    };

    thread::Builder::new().name("inspection".to_owned()).spawn(work).ok()?;
    result.recv_timeout(LOOK_WITHIN).ok()
}

/// Three times as long as the sampling of busy processes takes at most.
const LOOK_WITHIN: Duration = Duration::from_secs(6);
