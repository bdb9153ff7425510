//! Notices the panics of tokio's tasks, which no process reports: tokio keeps them for a `JoinHandle` that no one may await.

use std::cell::RefCell;
use std::panic::{self, PanicHookInfo};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Once};

use crate::history::{EventKind, Recorder, current_node};
use crate::load::allocation::uncounted;
use crate::system;

/// The bytes of a message that are kept.
const MESSAGE_BYTES_MAX: usize = 1_000;

/// Whether the panics of nodes are kept from the standard error.
static IS_QUIET: AtomicBool = AtomicBool::new(false);

thread_local! {
    static RECORDER: RefCell<Option<Arc<Recorder>>> = const { RefCell::new(None) };
}

/// Records the panics of tasks on this thread from now on.
pub(super) fn adopt_thread(recorder: Arc<Recorder>) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let before = panic::take_hook();
        panic::set_hook(Box::new(move |panic| {
            let recorder = RECORDER.try_with(|recorder| recorder.borrow().clone()).ok().flatten();
            recorder.iter().for_each(|recorder| record(recorder, panic));
            if recorder.is_none() || !are_panics_quiet() {
                // Whether this prints a backtrace depends on the host, so it is no part of the run.
                uncounted(|| system::real(|| before(panic)));
            }
        }));
    });
    RECORDER.set(Some(recorder));
}

/// Keeps thousands of runs from printing the same panic. The findings have the messages.
pub(crate) fn quieten_panics() {
    IS_QUIET.store(true, Relaxed);
}

pub(crate) fn are_panics_quiet() -> bool {
    IS_QUIET.load(Relaxed)
}

fn record(recorder: &Recorder, panic: &PanicHookInfo<'_>) {
    if regatta::actor::current().is_some() || tokio::task::try_id().is_none() {
        return;
    }

    let message = panic.payload_as_str().unwrap_or_default();
    recorder.record(EventKind::TaskPanicked {
        node: current_node().map(|node| node.to_string()),
        place: panic.location().map(|at| format!("{}:{}", at.file(), at.line())).unwrap_or_default(),
        message: message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)].to_owned(),
    });
}
