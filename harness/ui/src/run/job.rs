//! A command in another OS process, and the end of what it has written.

use std::io::{self, BufRead, BufReader, Read};
use std::process::Child;

use rustix::process::{Pid, Signal, kill_process};

const LOG_BYTES_MAX: usize = 16 * 1024;

#[derive(Default)]
pub(crate) struct Job {
    /// While it runs.
    pub(super) child: Option<Child>,
    pub(crate) log: String,
}

impl Job {
    pub(crate) const fn is_running(&self) -> bool {
        self.child.is_some()
    }

    pub(super) fn append(&mut self, line: &[u8]) {
        self.log += &String::from_utf8_lossy(line);
        self.log.push('\n');
        self.log.drain(..self.log.floor_char_boundary(self.log.len().saturating_sub(LOG_BYTES_MAX)));
    }

    /// Interrupts it, so that it ends its nodes and reports.
    pub(super) fn interrupt(&self) {
        if let Some(child) = &self.child {
            // It may just have ended. Its id stays its own until it is waited for.
            let _ = kill_process(Pid::from_child(child), Signal::TERM);
        }
    }
}

/// The lines of a stream, in any encoding.
pub(super) fn lines(stream: impl Read) -> impl Iterator<Item = Vec<u8>> {
    BufReader::new(stream).split(b'\n').map_while(io::Result::ok)
}
