//! Processes, threads and memory without Linux, as on macOS. `linux.rs` describes each item.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, io};

use parking_lot::Mutex;

use super::usage::usage;

/// Threads cannot be pinned, nodes share an IP address, and containers cannot run this program.
pub const IS_LINUX: bool = false;

/// macOS has only this one, unless root adds aliases.
pub const fn loopback(_network: u8, _host: u8) -> Ipv4Addr {
    Ipv4Addr::LOCALHOST
}

/// After a new build, this is the new program.
pub fn this_program() -> PathBuf {
    env::current_exe().unwrap_or_else(|_| env::args_os().next().unwrap_or_default().into())
}

/// macOS needs a second call to mark a new pipe as not inherited. A node of another run that starts in between would keep the
/// pipe open, and its reader would never see the end.
pub fn spawning<T>(start: impl FnOnce() -> T) -> T {
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    start()
}

/// A child notices the end of its input instead. A stopped node gets SIGHUP, as does every orphaned process group with a stopped member.
pub fn die_with_parent() -> io::Result<()> {
    Ok(())
}

/// macOS has no public way to do that.
pub fn fix_addresses() {}

/// The heap grows as it is used.
pub fn reserve_heap() {}

/// No thread is simulated here.
pub fn fix_arenas() {}

/// The resident memory of this OS process.
#[cfg(target_os = "macos")]
pub fn resident_kib() -> u64 {
    let pid = std::process::id().cast_signed();
    // SAFETY: the struct has only integers, and the call writes only within it. It stays zero if the call fails.
    let task = unsafe {
        let mut task: libc::proc_taskinfo = std::mem::zeroed();
        let bytes = size_of_val(&task) as libc::c_int;
        libc::proc_pidinfo(pid, libc::PROC_PIDTASKINFO, 0, (&raw mut task).cast(), bytes);
        task
    };
    task.pti_resident_size / 1024
}

/// An upper bound.
#[cfg(not(target_os = "macos"))]
pub fn resident_kib() -> u64 {
    resident_peak_kib()
}

/// The most resident memory that this OS process has had.
pub fn resident_peak_kib() -> u64 {
    let peak = u64::try_from(usage().ru_maxrss).unwrap_or(0);
    // Only macOS counts bytes.
    if cfg!(target_os = "macos") { peak / 1024 } else { peak }
}

/// macOS delays timers to save power, and those of this class the least.
pub fn wake_early() {
    #[cfg(target_os = "macos")]
    // SAFETY: the call takes no pointer.
    unsafe {
        libc::pthread_set_qos_class_self_np(libc::qos_class_t::QOS_CLASS_USER_INTERACTIVE, 0);
    }
}

/// Always fails, because macOS cannot pin a thread.
pub fn pin_to_core(_place: usize) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Only Linux treats a thread like a process, with its own statistics and niceness.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct OsThread;

impl OsThread {
    /// The calling thread.
    pub fn current() -> Self {
        Self
    }

    /// Zero, because the system does not tell how long a thread has waited for a processor.
    pub fn waited(self) -> Duration {
        Duration::ZERO
    }

    /// Does nothing, because only a whole process has a priority.
    pub fn demote(self) {}
}
