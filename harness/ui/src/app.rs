//! The server's state.

use std::sync::Arc;

use parking_lot::Mutex;

use super::catalog::Catalog;
use super::cluster::Attached;
use super::run::{Explorer, Run, RunRequest};
use super::suite::Launcher;

/// Runs that are kept. A new one replaces the oldest that has ended.
const RUNS_MAX: usize = 8;

pub(crate) struct App {
    pub(crate) catalog: Catalog,
    pub(crate) launcher: Launcher,
    pub(crate) cluster: Option<Arc<Attached>>,
    pub(crate) explorer: Explorer,
    runs: Mutex<Vec<Arc<Run>>>,
}

impl App {
    pub(crate) fn new(catalog: Catalog, launcher: Launcher) -> Self {
        Self { catalog, launcher, cluster: None, explorer: Explorer::default(), runs: Mutex::default() }
    }

    /// The oldest first.
    pub(crate) fn runs(&self) -> Vec<Arc<Run>> {
        self.runs.lock().clone()
    }

    pub(crate) fn run(&self, id: u64) -> Result<Arc<Run>, String> {
        let found = self.runs().into_iter().find(|run| run.id == id);
        found.ok_or_else(|| format!("There is no run {id}. The server keeps its last {RUNS_MAX} runs."))
    }

    /// Returns the id of the new run.
    pub(crate) fn start(self: &Arc<Self>, request: RunRequest) -> Result<u64, String> {
        let mut runs = self.runs.lock();
        let id = runs.last().map_or(1, |last| last.id + 1);
        let replaced = runs.iter().position(|run| !run.record.borrow().is_busy());
        if runs.len() == RUNS_MAX && replaced.is_none() {
            return Err(format!("{RUNS_MAX} runs are under way. Stop one first."));
        }
        let app = self.clone();
        let run = Run::start(id, request, &self.launcher, move |result| app.catalog.note(result));
        runs.push(run.map_err(|error| format!("The run cannot be started: {error}"))?);
        if let Some(oldest) = replaced.filter(|_| runs.len() > RUNS_MAX) {
            runs.remove(oldest);
        }
        Ok(id)
    }
}
