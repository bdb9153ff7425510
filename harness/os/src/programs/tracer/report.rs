//! What any thread may read about a run, even while the tracer waits for a program.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use super::trace::{Digest, Trace};
use crate::programs::Executable;
use crate::programs::host::Tracee;
use crate::threads::Limit;

pub(crate) struct Report {
    pub(crate) limit: OnceLock<Limit>,
    is_halted: AtomicBool,
    trace: Mutex<Trace>,
    notes: Mutex<BTreeSet<String>>,
    /// They stay open, because their paths lead to them only within their machines.
    executables: Mutex<BTreeMap<PathBuf, File>>,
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
    pub(super) fn add_executable(&self, tracee: Tracee) {
        let link = format!("/proc/{}/exe", tracee.0);
        let mut executables = lock(&self.executables);
        let Some(path) = fs::read_link(&link).ok().filter(|path| !executables.contains_key(path)) else {
            return;
        };

        match File::open(link) {
            Ok(file) if executables.len() < EXECUTABLES_MAX => _ = executables.insert(path, file),
            Ok(_) => self.note(format!("only the first {EXECUTABLES_MAX} programs of the run are recorded")),
            Err(error) => self.note(format!("the program {path:?} is not recorded: {error}")),
        }
    }

    pub(crate) fn executables(&self) -> Vec<Executable> {
        lock(&self.executables)
            .iter()
            .map(|(path, file)| Executable { path: path.clone(), hash: hash(file) })
            .collect()
    }
}

fn hash(file: &File) -> u64 {
    let mut digest = Digest::default();
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut offset = 0;
    while let Ok(count @ 1..) = file.read_at(&mut chunk, offset) {
        digest.add_bytes(&chunk[..count]);
        offset += count as u64;
    }
    digest.0
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// These fit on a screen.
const NOTES_MAX: usize = 20;
/// Each takes a descriptor.
const EXECUTABLES_MAX: usize = 256;
/// Recorded hashes depend on this.
const CHUNK_BYTES: usize = 64 << 10;
