//! The processor time and the memory of a node's processes, from `/proc` (proc(5)). Other systems than Linux tell nothing.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::world::backend::Usage;

/// The unit of the times in `stat`, on every architecture that Rust's Linux targets have.
const TICK: Duration = Duration::from_millis(10);

/// What a child of this process has used; `None` once it is gone.
pub(super) fn of_child(pid: u32) -> Option<Usage> {
    let process = Path::new("/proc").join(pid.to_string());
    Some(Usage { time: times(&process)?.0, memory_kib: memory_kib(&process)? })
}

/// What the processes below a waiter have used. `counts_node`: whether the node's own process runs code of the service.
#[cfg(target_os = "linux")]
pub(super) fn below(waiter: u32, counts_node: bool) -> Usage {
    const INIT: u32 = 1;
    /// The harness's own process on the node.
    const NODE: u32 = 2;

    let mut usage = Usage::default();
    // The waiter shares the node's mounts.
    for entry in fs::read_dir(format!("/proc/{waiter}/root/proc")).into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else {
            continue;
        };
        let Some((own, of_children)) = times(&entry.path()) else { continue };

        // Init inherits the processes whose parents have ended. Those that end below the node are probes and set-ups.
        if pid != NODE {
            usage.time += of_children;
        }
        if pid != INIT && (pid != NODE || counts_node) {
            usage.time += own;
            usage.memory_kib += memory_kib(&entry.path()).unwrap_or(0);
        }
    }
    usage
}

/// The time of a process, and that of its children that have ended.
fn times(process: &Path) -> Option<(Duration, Duration)> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    // After the name come the fields from the third on, and `utime` is the fourteenth.
    let mut times =
        stat.rsplit_once(") ")?.1.split(' ').skip(11).map(|ticks| Some(TICK * ticks.parse().ok()?));
    let mut user_and_system = || Some(times.next()?? + times.next()??);
    let own = user_and_system()?;
    // Ticks are too coarse for a short load. The exact times miss the threads that have ended.
    Some((own.max(exact_time_of_threads(process)), user_and_system()?))
}

fn exact_time_of_threads(process: &Path) -> Duration {
    let threads = fs::read_dir(process.join("task")).into_iter().flatten().flatten();
    let nanoseconds = threads.filter_map(|thread| {
        fs::read_to_string(thread.path().join("schedstat")).ok()?.split(' ').next()?.parse::<u64>().ok()
    });
    Duration::from_nanos(nanoseconds.sum())
}

/// Each page that it shares counts in part.
fn memory_kib(process: &Path) -> Option<u64> {
    let sizes = fs::read_to_string(process.join("smaps_rollup")).ok()?;
    sizes.lines().find_map(|line| line.strip_prefix("Pss:"))?.split_whitespace().next()?.parse().ok()
}
