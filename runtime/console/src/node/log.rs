//! The log of a node. A reader that stalls must not stall the node, so a thread writes the lines.

use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use regatta_text::plural;

/// Takes whole lines without blocking. When too many wait, it drops the newest, and says how many.
#[derive(Debug, Clone, Default)]
pub(crate) struct Log(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    queue: Mutex<Queue>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct Queue {
    waiting: Vec<u8>,
    /// Lines that came after those that wait.
    dropped: u64,
    is_writing: bool,
}

impl Log {
    /// Starts the thread that writes to `output`. It lives as long as the program.
    pub(crate) fn start(mut output: impl Write + Send + 'static) -> io::Result<Self> {
        let log = Self::default();
        let shared = log.0.clone();
        std::thread::Builder::new().name("regatta-log".to_owned()).spawn(move || {
            loop {
                // There is no other place to report that this fails.
                let _ = output.write_all(&shared.next_lines());
            }
        })?;
        Ok(log)
    }

    /// Waits until all lines are written, at most for `limit`. Returns whether they are.
    pub(crate) fn drain(&self, limit: Duration) -> bool {
        let is_busy = |queue: &mut Queue| queue.is_writing || !queue.is_empty();
        !self.0.changed.wait_while_for(&mut self.0.queue.lock(), is_busy, limit).timed_out()
    }
}

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut queue = self.0.queue.lock();
        if queue.dropped == 0 && queue.waiting.len() + line.len() <= WAITING_BYTES_MAX {
            queue.waiting.extend_from_slice(line);
        } else {
            queue.dropped += 1;
        }
        self.0.changed.notify_all();
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Shared {
    /// Notes that the last lines are written, and waits for more.
    fn next_lines(&self) -> Vec<u8> {
        let mut queue = self.queue.lock();
        queue.is_writing = false;
        self.changed.notify_all();
        self.changed.wait_while(&mut queue, |queue| queue.is_empty());

        let Queue { mut waiting, dropped, .. } = std::mem::take(&mut *queue);
        queue.is_writing = true;
        if dropped > 0 {
            let lines = plural(dropped, "line");
            waiting.extend(format!("WARN the log lacks {lines} here: its reader did not keep up\n").bytes());
        }
        waiting
    }
}

impl Queue {
    const fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.dropped == 0
    }
}

const WAITING_BYTES_MAX: usize = 4 << 20;

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};

    use super::*;

    #[test]
    fn every_line_that_a_stalled_reader_misses_is_counted() {
        const LINES: usize = 10_000;
        let (reader, output) = io::pipe().expect("a pipe");
        let mut log = Log::start(output).expect("a thread");

        // More than the pipe, the thread and the queue hold together, and nothing reads yet.
        let line = format!("{}\n", "x".repeat(999));
        (0..LINES).for_each(|_| log.write_all(line.as_bytes()).expect("it is taken"));
        assert!(!log.drain(Duration::ZERO));

        let mut lines = BufReader::new(reader).lines();
        let mut written = 0;
        let mut dropped = 0;
        while written + dropped < LINES {
            let line = lines.next().expect("a line").expect("a text");
            match line.strip_prefix("WARN the log lacks ").and_then(|rest| rest.split(' ').next()) {
                Some(count) => dropped += count.parse::<usize>().expect("a number"),
                None => written += 1,
            }
        }
        assert!(dropped > 0 && written + dropped == LINES, "{written} and {dropped}");
        assert!(log.drain(Duration::from_secs(60)));
    }
}
