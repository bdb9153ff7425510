//! The output of a command: its lines, and the last of them for a message.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::behaviour::Setup;

/// A longer line is split.
const LINE_BYTES_MAX: usize = 16 << 10;
/// How many lines of a command that has failed are shown.
const LAST_LINES: usize = 5;

/// Passes on each line of an output, with its line break. Dropping it passes on a last line that has none.
pub(crate) struct Lines {
    partial: Vec<u8>,
    on_line: Box<dyn FnMut(&str) + Send>,
}

/// The end of a command's output. Clones share their lines.
#[derive(Clone, Default)]
pub(super) struct LastLines(Arc<Mutex<VecDeque<String>>>);

impl Lines {
    pub(super) fn new(on_line: impl FnMut(&str) + Send + 'static) -> Self {
        Self { partial: Vec::new(), on_line: Box::new(on_line) }
    }

    pub(crate) fn write(&mut self, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let fitting = &bytes[..bytes.len().min(LINE_BYTES_MAX - self.partial.len())];
            let length = fitting.iter().position(|byte| *byte == b'\n').map_or(fitting.len(), |at| at + 1);
            self.partial.extend_from_slice(&bytes[..length]);
            bytes = &bytes[length..];

            if self.partial.ends_with(b"\n") || self.partial.len() == LINE_BYTES_MAX {
                self.flush();
            }
        }
    }

    fn flush(&mut self) {
        if !self.partial.is_empty() {
            (self.on_line)(&String::from_utf8_lossy(&self.partial));
            self.partial.clear();
        }
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.flush();
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_do_not_depend_on_where_a_write_ends() {
        let long = "x".repeat(LINE_BYTES_MAX);
        for size in [1, 7, 2 * LINE_BYTES_MAX] {
            let (sender, received) = std::sync::mpsc::channel();
            let mut lines = Lines::new(move |line| sender.send(line.to_owned()).expect("it is open"));
            format!("größer\n\n{long}y\nrest").as_bytes().chunks(size).for_each(|part| lines.write(part));
            drop(lines);

            assert_eq!(Vec::from_iter(received), ["größer\n", "\n", &long, "y\n", "rest"]);
        }
    }
}
