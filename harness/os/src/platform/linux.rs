//! Processes, threads and memory on Linux.

use std::io;
use std::net::Ipv4Addr;
use std::num::NonZeroU64;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::{Pid, Signal, set_parent_process_death_signal, setpriority_process};
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_setaffinity};

/// Whether threads can be pinned, nodes have their own IP addresses, and containers can run this program.
pub const IS_LINUX: bool = true;

/// The IP address of a node on this machine.
pub const fn loopback(network: u8, host: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 77, network, host)
}

/// The file of this program, even after Cargo has replaced it.
pub fn this_program() -> PathBuf {
    "/proc/self/exe".into()
}

/// Makes pipes and starts a program, so that no other program inherits them. Linux needs no help with that.
pub fn spawning<T>(start: impl FnOnce() -> T) -> T {
    start()
}

/// Has this process killed when the thread that started it ends. Neither allocates nor locks.
pub fn die_with_parent() -> io::Result<()> {
    Ok(set_parent_process_death_signal(Some(Signal::KILL))?)
}

/// Turns off random addresses for the next `exec`, unless a container forbids that. Neither allocates nor locks.
pub fn fix_addresses() {
    // SAFETY: these are plain system calls.
    unsafe {
        let current = libc::personality(QUERY_PERSONALITY);
        libc::personality((current | libc::ADDR_NO_RANDOMIZE) as _);
    }
}

/// Gives random addresses again to the programs that this thread starts. Those of this program stay as they are.
#[cfg_attr(not(target_env = "gnu"), expect(dead_code, reason = "only the functions of glibc need it"))]
pub(crate) fn randomise_addresses() {
    // SAFETY: these are plain system calls.
    unsafe {
        let current = libc::personality(QUERY_PERSONALITY);
        libc::personality((current & !libc::ADDR_NO_RANDOMIZE) as _);
    }
}

/// Prepares the memory of a thread that has a new process to itself.
pub fn reserve_heap() {
    #[cfg(target_env = "gnu")]
    super::heap::reserve();
}

/// Keeps the addresses of further threads from depending on the number of processors.
pub fn fix_arenas() {
    #[cfg(target_env = "gnu")]
    super::heap::fix_arenas();
}

/// The resident memory of this OS process.
pub fn resident_kib() -> u64 {
    status_kib("VmRSS:")
}

/// The most that it was. Not `ru_maxrss`, which starts at the size of the program that has started this one.
pub fn resident_peak_kib() -> u64 {
    status_kib("VmHWM:")
}

/// Asks the scheduler to run this thread soon after it wakes, for short times. Under EEVDF (Linux 6.12 and later) a short
/// slice is an early deadline. This needs no privilege and gives no more processor time; an older kernel ignores it.
pub fn wake_early() {
    let attributes = libc::sched_attr {
        size: size_of::<libc::sched_attr>() as u32,
        sched_policy: 0,
        sched_flags: 0,
        sched_nice: 0,
        sched_priority: 0,
        sched_runtime: SLICE_NS,
        sched_deadline: 0,
        sched_period: 0,
    };
    // SAFETY: the call only reads the struct, whose size it contains.
    unsafe { libc::syscall(libc::SYS_sched_setattr, 0, &raw const attributes, 0) };
    // Without it, the thread is late by some microseconds more, which is recorded.
    let _ = rustix::thread::set_current_timer_slack(Some(TIMER_SLACK_NS));
}

/// Pins the calling thread, and those that it starts, to one of the cores that it may use: the one with this index, modulo
/// their number.
///
/// # Errors
/// The kernel refuses; nothing has changed then.
pub fn pin_to_core(place: usize) -> io::Result<()> {
    let allowed = sched_getaffinity(None)?;
    let cores: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).collect();
    let mut one = CpuSet::new();
    if !cores.is_empty() {
        one.set(cores[place % cores.len()]);
        sched_setaffinity(None, &one)?;
    }
    Ok(())
}

/// A thread, as the scheduler knows it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct OsThread(Pid);

impl OsThread {
    /// The calling thread.
    pub fn current() -> Self {
        Self(gettid())
    }

    /// How long it has waited for a processor so far; zero if the system does not tell.
    pub fn waited(self) -> Duration {
        let path = format!("/proc/self/task/{}/schedstat", self.0.as_raw_nonzero());
        let statistics = std::fs::read_to_string(path).unwrap_or_default();
        let waited_ns = statistics.split(' ').nth(1).and_then(|field| field.parse().ok());
        Duration::from_nanos(waited_ns.unwrap_or(0))
    }

    /// Lets all other threads go first.
    pub fn demote(self) {
        let _refused = setpriority_process(Some(self.0), NICEST);
    }
}

/// A size from the status of this OS process, such as `VmRSS:`; 0 if the system does not tell.
fn status_kib(key: &str) -> u64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix(key));
    line.and_then(|line| line.split_whitespace().next()?.parse().ok()).unwrap_or(0)
}

/// The shortest slice that the scheduler gives.
const SLICE_NS: u64 = 100_000;
/// How late timers of the thread may be, instead of 50 µs.
const TIMER_SLACK_NS: NonZeroU64 = NonZeroU64::new(1_000).expect("it is not zero");
/// The lowest priority of a thread.
const NICEST: i32 = 19;
const QUERY_PERSONALITY: libc::c_ulong = 0xffff_ffff;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_stays_on_the_core_of_its_place() {
        let cores = || {
            let now = sched_getaffinity(None).expect("the cores");
            (0..CpuSet::MAX_CPU).filter(|core| now.is_set(*core)).collect::<Vec<_>>()
        };
        let all = cores();
        for place in 0..all.len() + 2 {
            let on = std::thread::spawn(move || pin_to_core(place).map(|()| cores())).join();
            let on = on.expect("a thread").expect("pinned");
            assert_eq!(on, [all[place % all.len()]], "place {place}");
        }
        assert_eq!(cores(), all, "others are not pinned");
    }
}
