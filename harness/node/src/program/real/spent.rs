//! The processor time of a node's programs that have ended.
//!
//! The kernel adds that time to one sum for all children of the node, which also has the probes and the set-ups. So the node
//! keeps the programs' share in a file, which the harness reads.

use std::future::poll_fn;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use futures_util::FutureExt as _;

use crate::behaviour::machine::Exit;

/// The file of one node, with a number of microseconds.
pub(crate) struct SpentTime(PathBuf);

impl SpentTime {
    /// `root` holds the data folders.
    pub(crate) fn of(root: &Path, node: &str) -> Self {
        // No node can have this name.
        Self(root.join(format!("_spent-{node}")))
    }

    pub(crate) fn read(&self) -> Duration {
        let micros = fs::read_to_string(&self.0).ok().and_then(|text| text.parse().ok());
        Duration::from_micros(micros.unwrap_or(0))
    }

    /// Adds the time of a child when it exits. A task does the waiting, because a program that is killed drops its `Exit`.
    pub(super) fn add_at(self, mut exit: Exit) -> Exit {
        let task = tokio::spawn(poll_fn(move |cx| {
            // The node waits for all commands on one thread, so the difference belongs to this child.
            let before = time_of_children();
            let status = exit.poll_unpin(cx);
            if status.is_ready()
                && let Err(error) = self.add(time_of_children().saturating_sub(before))
            {
                tracing::warn!(%error, "the processor time of a program that has ended is lost");
            }
            status
        }));
        Box::pin(async { task.await? })
    }

    fn add(&self, time: Duration) -> io::Result<()> {
        // The harness must not see half a file.
        let next = self.0.with_added_extension("next");
        fs::write(&next, (self.read() + time).as_micros().to_string())?;
        fs::rename(next, &self.0)
    }
}

/// The processor time of the children that this process has waited for.
fn time_of_children() -> Duration {
    // SAFETY: zeros are a valid `rusage`, and the call only writes to it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    let duration = |time: libc::timeval| {
        Duration::from_secs(time.tv_sec as u64) + Duration::from_micros(time.tv_usec as u64)
    };
    duration(usage.ru_utime) + duration(usage.ru_stime)
}
