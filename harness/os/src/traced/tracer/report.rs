//! What any thread may read about a run, even while the tracer waits for a program.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use super::trace::Trace;
use crate::threads::Limit;
use crate::traced::Layout;
use crate::traced::host::Tracee;

pub(crate) struct Report {
    pub(crate) limit: OnceLock<Limit>,
    is_halted: AtomicBool,
    trace: Mutex<Trace>,
    notes: Mutex<BTreeSet<String>>,
    executables: Mutex<BTreeSet<PathBuf>>,
}

impl Report {
    pub(super) fn new(keeps_whole_trace: bool) -> Self {
        Self {
            limit: OnceLock::new(),
            is_halted: AtomicBool::new(false),
            trace: Mutex::new(Trace::new(keeps_whole_trace)),
            notes: Mutex::default(),
            executables: Mutex::default(),
        }
    }

    /// Lets no program run any more.
    pub(crate) fn halt(&self) {
        self.is_halted.store(true, Relaxed);
    }

    pub(super) fn is_halted(&self) -> bool {
        self.is_halted.load(Relaxed)
    }

    pub(crate) fn trace(&self) -> MutexGuard<'_, Trace> {
        lock(&self.trace)
    }

    pub(super) fn note(&self, sentence: String) {
        let mut notes = lock(&self.notes);
        if notes.len() < NOTES_MAX || notes.contains(&sentence) {
            notes.insert(sentence);
        } else {
            notes.insert(format!("only the first {NOTES_MAX} notes on programs are shown"));
        }
    }

    pub(crate) fn notes(&self) -> Vec<String> {
        lock(&self.notes).iter().cloned().collect()
    }

    /// A process has executed a program.
    pub(super) fn add_executable(&self, tracee: Tracee, layout: &Layout) {
        let mut executables = lock(&self.executables);
        if executables.len() < EXECUTABLES_MAX {
            let path = fs::read_link(format!("/proc/{}/exe", tracee.0)).ok();
            executables.extend(path.and_then(|path| Some(layout.without_image(&path)?.into_owned())));
        } else {
            self.note(format!("only the first {EXECUTABLES_MAX} programs of the run are recorded"));
        }
    }

    pub(crate) fn executables(&self) -> Vec<PathBuf> {
        lock(&self.executables).iter().cloned().collect()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// These fit on a screen.
const NOTES_MAX: usize = 20;
/// Far more than the scripts of a deployment use.
const EXECUTABLES_MAX: usize = 256;
