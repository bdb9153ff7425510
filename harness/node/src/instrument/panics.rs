//! Notices the panics of tokio's tasks, which no process reports: tokio keeps them for a `JoinHandle` that no one may await.
//!
//! The same goes for a node's threads, simulated or real. It also keeps the place of the last panic, which code that catches a panic cannot learn.

use std::cell::RefCell;
use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use regatta_os::allocation::uncounted;
use regatta_os::linked;
use regatta_os::linked::family::{self, Family};
use regatta_scenario::secrets::cut;

use crate::history::{Event, EventKind, Recorder, current_node};

/// The bytes of a message that are kept.
const MESSAGE_BYTES_MAX: usize = 1_000;

/// Whether the panics of nodes are kept from the standard error.
static IS_QUIET: AtomicBool = AtomicBool::new(false);
/// Set if this OS process is one node, with the node's name.
static ONLY_NODE: OnceLock<(Arc<Recorder>, Arc<str>)> = OnceLock::new();
/// The latest panic of a node on any thread.
static LATEST: Mutex<Option<Event>> = Mutex::new(None);

thread_local! {
    static RECORDER: RefCell<Option<Arc<Recorder>>> = const { RefCell::new(None) };
    static LAST: RefCell<Option<Panic>> = const { RefCell::new(None) };
}

#[derive(Clone, Default)]
struct Panic {
    /// The file and the line.
    place: String,
    message: String,
}

impl Panic {
    fn of(info: &PanicHookInfo<'_>) -> Self {
        let message = info.payload_as_str().unwrap_or_default();
        Self {
            place: info.location().map(|at| format!("{}:{}", at.file(), at.line())).unwrap_or_default(),
            message: cut(message, MESSAGE_BYTES_MAX),
        }
    }
}

/// The real threads that descend from a thread of a run. A pool of threads may outlive the run.
struct Descendants(Weak<Recorder>);

impl Family for Descendants {}

/// Records the panics of tasks on this thread from now on, and those of the threads that it starts.
pub(super) fn adopt_thread(recorder: Arc<Recorder>) {
    // A simulated thread starts only simulated threads, and may belong to the family of its `main`.
    if !linked::threads::is_member() && ONLY_NODE.get().is_none() {
        uncounted(|| family::join(Arc::new(Descendants(Arc::downgrade(&recorder)))));
    }
    RECORDER.set(Some(recorder));
}

/// This OS process is one node, so the panics of all threads that it starts are that node's.
pub(crate) fn adopt_process(recorder: Arc<Recorder>, node: Arc<str>) {
    ONLY_NODE.get_or_init(|| (recorder, node));
}

/// Records a panic of this thread. Returns whether it would have happened on a real machine.
pub(super) fn notice(info: &PanicHookInfo<'_>) -> bool {
    if linked::start::has_crashed() {
        return false;
    }
    if linked::start::is_killed() {
        let message = info.payload_as_str().unwrap_or_default();
        tracing::info!(panic = message, "a destructor has panicked, which a real crash would not have run");
        return false;
    }

    if let Some(recorder) = recorder() {
        record(&recorder, info);
        return true;
    }
    let of_process = ONLY_NODE.get().map(|(recorder, node)| (recorder.clone(), Some(node.to_string())));
    let of_run = || Some((family::current::<Descendants>()?.0.upgrade()?, None));
    if let Some((recorder, node)) = of_process.or_else(of_run) {
        let Panic { place, message } = Panic::of(info);
        recorder.record(EventKind::TaskPanicked { node, place, message });
    }
    true
}

/// Whether a panic of this thread goes to the standard error.
pub(super) fn is_printed() -> bool {
    recorder().is_none() || !are_panics_quiet()
}

/// Logs a panic if this OS process is one node. The hook of its service may exit before the node can report the event.
pub(super) fn log_before_hook(info: &PanicHookInfo<'_>) {
    if ONLY_NODE.get().is_some() {
        let _unseen = writeln!(io::stderr(), "a thread {info}");
    }
}

/// The latest panic of a node in this OS process. The history lacks that of a process until it has unwound.
pub fn last_panic() -> Option<Event> {
    LATEST.lock().clone()
}

/// Keeps thousands of runs from printing the same panic. The findings have the messages.
pub fn quieten_panics() {
    IS_QUIET.store(true, Relaxed);
}

/// Whether [`quieten_panics`] has been called.
pub fn are_panics_quiet() -> bool {
    IS_QUIET.load(Relaxed)
}

/// Drops what a node leaves when it ends. Unless the node was killed, the panic of a destructor counts as that of a task.
pub(crate) fn end_on_node(node: &str, end: impl FnOnce()) {
    if panic::catch_unwind(AssertUnwindSafe(end)).is_ok() || linked::start::is_killed() {
        return;
    }

    let Panic { place, message } = LAST.take().unwrap_or_default();
    if let Some(recorder) = RECORDER.with_borrow(Clone::clone) {
        recorder.record(EventKind::TaskPanicked { node: Some(node.to_owned()), place, message });
    }
}

/// The place of the last panic on this thread, unless that had another message: a panic that is resumed passes no hook.
pub(crate) fn take_place(message: &str) -> Option<String> {
    LAST.take().filter(|last| message.starts_with(&last.message)).map(|last| last.place)
}

fn recorder() -> Option<Arc<Recorder>> {
    RECORDER.try_with(|recorder| recorder.borrow().clone()).ok().flatten()
}

fn record(recorder: &Recorder, info: &PanicHookInfo<'_>) {
    let panic = Panic::of(info);
    let _thread_ends = LAST.try_with(|last| last.replace(Some(panic.clone())));
    uncounted(|| {
        let Panic { place, message } = panic.clone();
        let node = current_node().map(|node| node.to_string());
        let event =
            Event { at_ns: recorder.now_ns(), kind: EventKind::TaskPanicked { node, place, message } };
        // Other runs of this program may hold the lock, and waiting for them is no part of this run.
        linked::real(|| *LATEST.lock() = Some(event));
    });

    if regatta::actor::current().is_none()
        && (tokio::task::try_id().is_some() || linked::threads::is_member())
    {
        let Panic { place, message } = panic;
        let node = current_node().map(|node| node.to_string());
        recorder.record(EventKind::TaskPanicked { node, place, message });
    }
}
