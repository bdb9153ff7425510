//! Operating-system processes: their end, their panics, and what they have used.

use std::os::unix::process::CommandExt;
use std::process::{Command, exit};
use std::sync::OnceLock;
use std::time::Duration;
use std::{io, thread};

/// The clock that counts the processor time of the far nodes. A trial has its own process, and forks at most once.
static FAR_CLOCK: OnceLock<libc::clockid_t> = OnceLock::new();

/// Makes the kernel kill the process of `command` when this one ends.
pub(crate) fn tie(command: &mut Command) {
    let parent = std::process::id();
    // SAFETY: the closure makes only system calls; it takes no lock and allocates nothing unless it fails.
    unsafe { command.pre_exec(move || die_with(parent)) };
}

/// Asks the kernel to kill this process when the thread that started it ends. Fails if `parent` has already ended.
pub(crate) fn die_with(parent: u32) -> io::Result<()> {
    // SAFETY: both are plain system calls without pointers.
    let (set, now) = unsafe { (libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL), libc::getppid()) };
    if set != 0 {
        return Err(io::Error::last_os_error());
    }
    match u32::try_from(now) == Ok(parent) {
        true => Ok(()),
        false => Err(io::Error::from_raw_os_error(libc::ESRCH)),
    }
}

/// Ends this process when its standard input ends, that is, when its parent has ended.
pub(crate) fn end_with_stdin() {
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        exit(1);
    });
}

/// Suppresses the messages of panics in the crate `source` (name and version). Some systems panic at the end of every trial.
pub(crate) fn hush(source: &'static str) {
    let others = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if !panic.location().is_some_and(|at| at.file().contains(source)) {
            others(panic);
        }
    }));
}

/// Peak resident memory of this process so far, in KiB.
pub(crate) fn rss_peak_kib() -> u64 {
    u64::try_from(usage(libc::RUSAGE_SELF).ru_maxrss).unwrap_or(0)
}

/// Processor time of all children that have ended and were waited for, and of their children.
pub(crate) fn children_cpu() -> Duration {
    cpu(libc::RUSAGE_CHILDREN)
}

/// Processor time of this process.
pub(crate) fn own_cpu() -> Duration {
    cpu(libc::RUSAGE_SELF)
}

/// Makes [`nodes_cpu`] include the process of the far nodes.
pub(crate) fn count_far_cpu(pid: libc::pid_t) {
    FAR_CLOCK.get_or_init(|| {
        let mut clock = 0;
        // SAFETY: the call writes only to `clock`.
        let result = unsafe { libc::clock_getcpuclockid(pid, &raw mut clock) };
        assert_eq!(result, 0, "a child has a clock until it is waited for");
        clock
    });
}

/// Processor time of all nodes of this trial, in user space and in the kernel.
pub(crate) fn nodes_cpu() -> Duration {
    let mut far = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    if let Some(&clock) = FAR_CLOCK.get() {
        // SAFETY: the call writes only to `far`.
        let result = unsafe { libc::clock_gettime(clock, &raw mut far) };
        assert_eq!(result, 0, "a child has a clock until it is waited for");
    }
    own_cpu() + Duration::new(far.tv_sec as u64, far.tv_nsec as u32)
}

fn cpu(who: libc::c_int) -> Duration {
    let usage = usage(who);
    let time = |t: libc::timeval| {
        Duration::from_secs(u64::try_from(t.tv_sec).unwrap_or(0))
            + Duration::from_micros(u64::try_from(t.tv_usec).unwrap_or(0))
    };
    time(usage.ru_utime) + time(usage.ru_stime)
}

fn usage(who: libc::c_int) -> libc::rusage {
    let mut usage = std::mem::MaybeUninit::zeroed();
    // SAFETY: all-zero is a valid rusage, and the call writes only within it; it cannot fail for these two.
    unsafe {
        libc::getrusage(who, usage.as_mut_ptr());
        usage.assume_init()
    }
}
