//! The processor time and the memory of a node's processes, from `/proc` (proc(5)). Other systems than Linux tell nothing.

#[cfg(target_os = "linux")]
use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::program::memory_kib;
use crate::world::backend::Usage;

/// What a child of this process has used; `None` once it is gone.
pub(super) fn of_child(pid: u32) -> Option<Usage> {
    let process = Path::new("/proc").join(pid.to_string());
    Some(Usage { time: exact_time(pid)?, memory_kib: memory_kib(&process)? })
}

/// What the processes below a waiter have used. `counts_node`: whether the node's own process runs code of the service.
/// `of_ended` reads the time of the programs that the node has waited for.
#[cfg(target_os = "linux")]
pub(super) fn below(waiter: u32, counts_node: bool, of_ended: impl Fn() -> Duration) -> Usage {
    const INIT: u32 = 1;
    /// The harness's own process on the node.
    const NODE: u32 = 2;

    let outer_pids = descendants(waiter);
    // The waiter shares the node's mounts.
    let root = std::path::PathBuf::from(format!("/proc/{waiter}/root/proc"));
    let folder = |pid: u32| root.join(pid.to_string());
    let pids = || -> Vec<u32> {
        let entries = fs::read_dir(&root).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
    };
    let is_of_service = |pid: u32| pid != INIT && (pid != NODE || counts_node);

    let memory_kib =
        pids().into_iter().filter(|pid| is_of_service(*pid)).filter_map(|pid| memory_kib(&folder(pid))).sum();
    let time = total_time(pids, |pid| {
        let (own, of_children) = times(&folder(pid))?;
        // Init inherits the processes whose parents have ended. The node's children include probes and set-ups.
        let mut time = if pid == NODE { of_ended() } else { of_children };
        if is_of_service(pid) {
            // Ticks are too coarse for a short load.
            time += outer_pids.get(&pid).and_then(|outer| exact_time(*outer)).unwrap_or(own);
        }
        Some(time)
    });
    Usage { time, memory_kib }
}

/// Adds the times of some processes up, and begins again if a process is gone by its turn.
///
/// The time of that process has moved to its parent, which was read before. That is usual at the end of a load: its connections
/// close, and PostgreSQL has a process for each.
#[cfg(target_os = "linux")]
fn total_time(pids: impl Fn() -> Vec<u32>, time_of: impl Fn(u32) -> Option<Duration>) -> Duration {
    /// Enough for PostgreSQL's default of 100 connections. Processes that keep ending are too short to matter.
    const ATTEMPTS: usize = 100;

    let whole = (0..ATTEMPTS).find_map(|_| pids().into_iter().map(&time_of).sum::<Option<Duration>>());
    whole.unwrap_or_else(|| pids().into_iter().filter_map(time_of).sum())
}

/// The pids that the processes below a waiter have here, by their pids in their namespace. Some kernels list no children.
#[cfg(target_os = "linux")]
fn descendants(waiter: u32) -> std::collections::BTreeMap<u32, u32> {
    let mut found = std::collections::BTreeMap::new();
    let mut parents = vec![waiter];
    while let Some(parent) = parents.pop() {
        for thread in fs::read_dir(format!("/proc/{parent}/task")).into_iter().flatten().flatten() {
            let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
            for child in children.split_whitespace().filter_map(|pid| pid.parse().ok()) {
                let status = fs::read_to_string(format!("/proc/{child}/status")).unwrap_or_default();
                let pids = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
                found.extend(
                    pids.and_then(|pids| Some((pids.split_whitespace().nth(1)?.parse().ok()?, child))),
                );
                parents.push(child);
            }
        }
    }
    found
}

/// The time of a process, and that of its children that have ended.
#[cfg(target_os = "linux")]
fn times(process: &Path) -> Option<(Duration, Duration)> {
    /// The unit of the times in `stat`, on every architecture that Rust's Linux targets have.
    const TICK: Duration = Duration::from_millis(10);

    let stat = fs::read_to_string(process.join("stat")).ok()?;
    // After the name come the fields from the third on, and `utime` is the fourteenth.
    let mut times =
        stat.rsplit_once(") ")?.1.split(' ').skip(11).map(|ticks| Some(TICK * ticks.parse().ok()?));
    let mut user_and_system = || Some(times.next()?? + times.next()??);
    Some((user_and_system()?, user_and_system()?))
}

/// The processor time of a process to the nanosecond, with that of its threads that have ended.
#[cfg(target_os = "linux")]
pub(super) fn exact_time(pid: u32) -> Option<Duration> {
    let pid = pid.try_into().ok()?;
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: each call only writes to the variable that it is given.
    let is_read = unsafe {
        libc::clock_getcpuclockid(pid, &raw mut clock) == 0 && libc::clock_gettime(clock, &raw mut time) == 0
    };
    is_read.then(|| Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}

#[cfg(not(target_os = "linux"))]
pub(super) const fn exact_time(_: u32) -> Option<Duration> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_time_of_a_child_counts_if_it_ends_just_after_its_parent_was_read() {
        let is_reaped = std::cell::Cell::new(false);
        let pids = || if is_reaped.get() { vec![3] } else { vec![3, 4] };
        let time_of =
            |pid| (pid == 3).then(|| Duration::from_secs(if is_reaped.replace(true) { 10 } else { 1 }));
        assert_eq!(total_time(pids, time_of), Duration::from_secs(10));
    }

    #[test]
    fn the_time_of_a_thread_that_has_ended_counts_to_less_than_a_tick() {
        const WORK: Duration = Duration::from_millis(2);
        let used = || of_child(std::process::id()).expect("this process runs").time;
        let before = used();
        let thread_time =
            || Duration::try_from(rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime));
        std::thread::spawn(move || while thread_time().is_ok_and(|time| time < WORK) {})
            .join()
            .expect("it ends");

        assert!(used() - before >= WORK);
    }
}
