//! Logs the lines of a command, and keeps the last of them for a message.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::behaviour::{Lines, Setup};

/// How many lines of a command that has failed are shown.
const LAST_LINES: usize = 5;

/// The end of a command's output. Clones share their lines.
#[derive(Clone, Default)]
pub(super) struct LastLines(Arc<Mutex<VecDeque<String>>>);

impl LastLines {
    pub(super) fn push(&self, line: &str) {
        let mut lines = self.0.lock();
        lines.extend(Some(line.trim_end()).filter(|line| !line.is_empty()).map(str::to_owned));
        if lines.len() > LAST_LINES {
            lines.pop_front();
        }
    }

    /// Like [`push`](Self::push), and writes the line to the node's log.
    pub(super) fn log(&self, line: &str, setup: &Setup) {
        let at = setup.shared.recorder.now().as_secs_f64();
        setup.machine().log(&format!("{at:10.6} {}: {}\n", setup.label, line.trim_end()));
        self.push(line);
    }

    /// An output that [logs](Self::log) each line.
    pub(super) fn logging(&self, setup: &Setup) -> Lines {
        let last = self.clone();
        let setup = setup.clone();
        Lines::new(move |line| last.log(line, &setup))
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }

    /// A message, and below it the lines.
    pub(super) fn below(&self, message: String) -> String {
        self.0.lock().iter().fold(message, |text, line| text + "\n" + line)
    }
}
