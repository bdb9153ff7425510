//! Stops all programs of a node before a pause or a crash, so that its last report has all that its clients have begun.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The id of a node's own process in its namespace. Only the namespace's first process comes before it.
const OWN_PID: u32 = 2;
/// How long the threads may take to stop. Each has to get a processor for that.
const STOPPED_WITHIN: Duration = Duration::from_secs(2);
const LOOK_EVERY: Duration = Duration::from_micros(200);

/// Every other process of the node's namespace is stopped, until this is dropped.
pub(crate) struct Frozen(());

impl Frozen {
    /// Stops them, and waits for that.
    pub(crate) fn new() -> Self {
        let begun = Instant::now();
        let is_sent = signal_all(libc::SIGSTOP);
        while is_sent && has_running_thread() && begun.elapsed() < STOPPED_WITHIN {
            std::thread::sleep(LOOK_EVERY);
        }
        Self(())
    }
}

impl Drop for Frozen {
    /// A busy node may hear of a pause only when the harness has ended it already.
    fn drop(&mut self) {
        signal_all(libc::SIGCONT);
    }
}

/// Outside of a node's namespace, this would reach all processes of the user. So it does nothing there, and returns `false`.
fn signal_all(signal: i32) -> bool {
    let is_node = std::process::id() == OWN_PID && std::os::unix::process::parent_id() == 1;
    // SAFETY: a plain system call. It reaches the processes of this namespace, except the first and the caller.
    is_node && unsafe { libc::kill(-1, signal) } == 0
}

fn has_running_thread() -> bool {
    let is_other = |path: &PathBuf| {
        path.file_name().and_then(|name| name.to_str()?.parse::<u32>().ok()).is_some_and(|pid| pid > OWN_PID)
    };
    let mut threads =
        entries(Path::new("/proc")).filter(is_other).flat_map(|process| entries(&process.join("task")));
    threads.any(|thread| {
        // The state follows the name. A thread that waits for the disk stops before it runs code of its own again.
        let stat = fs::read_to_string(thread.join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_some_and(|(_, rest)| rest.starts_with(['R', 'S']))
    })
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
}
