//! Logs the lines of a command, and keeps the last of them for a message.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use regatta_scenario::document::finding::Ending;

use crate::behaviour::{Lines, Setup};
use crate::history::{ServiceFailure, Tail};

/// The end of a command's output. Clones share their lines.
#[derive(Clone, Default)]
pub(super) struct LastLines(Arc<Mutex<Tail>>);

impl LastLines {
    /// Adds a line of a short command, whose whole output counts as one burst.
    pub(super) fn push(&self, line: &str) {
        self.0.lock().push(Duration::ZERO, line);
    }

    /// Adds a line with its time, and writes it to the node's log.
    pub(super) fn log(&self, line: &str, setup: &Setup) {
        let now = setup.shared.recorder.now();
        let at = now.as_secs_f64();
        setup.machine().log(&format!("{at:10.6} {}: {}\n", setup.label, line.trim_end()));
        self.0.lock().push(now, line);
    }

    /// An output that [logs](Self::log) each line.
    pub(super) fn logging(&self, setup: &Setup) -> Lines {
        let last = self.clone();
        let setup = setup.clone();
        Lines::new(move |line| last.log(line, &setup))
    }

    pub(super) fn clear(&self) {
        *self.0.lock() = Tail::default();
    }

    /// The failure of a program that has printed these lines.
    pub(super) fn exit(&self, ending: Ending) -> ServiceFailure {
        ServiceFailure::Exit { ending, output: self.0.lock().excerpt().join("\n") }
    }

    /// A message, and below it the lines.
    pub(super) fn below(&self, message: String) -> String {
        self.0.lock().excerpt().into_iter().fold(message, |text, line| text + "\n" + line)
    }
}
