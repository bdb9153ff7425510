//! What the code of one start of a node may still do. A simulation cannot stop that code in the middle of a call, and its
//! destructors and blocking tasks run after the crash.

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};

/// So many calls fail after a crash. Code that retries without waiting would otherwise never return.
const FAILURES_MAX: u32 = 1_000;

/// Whether a call has failed during a crash that is under way. It is a `static`, because a handler of `abort` asks.
static HAS_FAILED_CALL: AtomicBool = AtomicBool::new(false);

thread_local! {
    /// The same for a blocking task that has outlived its crash. All other code runs as usual by then.
    static HAS_FAILED_LATE_CALL: Cell<bool> = const { Cell::new(false) };
}

#[derive(Debug, Default)]
pub struct Life {
    is_killed: AtomicBool,
    is_over: AtomicBool,
    failures_left: AtomicU32,
    /// The paths of the node's folder, once that belongs to the next start.
    lost_folder: OnceLock<[PathBuf; 2]>,
}

/// Whether this thread may be handling an error that stands for a crash.
pub fn has_failed_call() -> bool {
    HAS_FAILED_CALL.load(Relaxed) || HAS_FAILED_LATE_CALL.get()
}

impl Life {
    /// The node has crashed, and its tasks are about to be dropped.
    pub fn kill(&self) {
        self.is_killed.store(true, Relaxed);
    }

    pub(crate) fn is_killed(&self) -> bool {
        self.is_killed.load(Relaxed)
    }

    /// The crash has taken the node's files. Its code goes on with the old ones, so nothing that it says counts any more.
    pub fn end(&self) {
        self.is_over.store(true, Relaxed);
    }

    pub fn is_over(&self) -> bool {
        self.is_over.load(Relaxed)
    }

    /// Lets its changes of files fail. Correct code then acknowledges nothing, not even through a value that it shares with a
    /// checker.
    pub fn fail_changes(&self) {
        self.failures_left.store(FAILURES_MAX, Relaxed);
    }

    /// Lets them succeed again, for its destructors, which often cannot handle an error.
    pub fn allow_changes(&self) {
        self.failures_left.store(0, Relaxed);
    }

    /// The folder at these paths has been replaced.
    pub(super) fn lose_folder(&self, paths: [PathBuf; 2]) {
        self.lost_folder.get_or_init(|| paths);
        HAS_FAILED_CALL.store(false, Relaxed);
    }

    /// Whether a change of a file has to fail now.
    pub(super) fn fails_change(&self) -> bool {
        // A second panic, in a destructor, would abort the program.
        let fails = !std::thread::panicking()
            && self.failures_left.fetch_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok();
        self.note(fails)
    }

    /// Whether a call on this path has to fail.
    pub(super) fn has_lost(&self, path: &Path) -> bool {
        let is_inside = |folder: &PathBuf| path.starts_with(folder);
        self.note(self.lost_folder.get().is_some_and(|folders| folders.iter().any(is_inside)))
    }

    fn note(&self, fails: bool) -> bool {
        if fails && self.lost_folder.get().is_some() {
            HAS_FAILED_LATE_CALL.set(true);
        } else if fails {
            HAS_FAILED_CALL.store(true, Relaxed);
        }
        fails
    }
}
