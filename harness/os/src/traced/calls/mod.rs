//! The system calls that concern neither descriptors nor files.
//!
//! | File | Its calls |
//! |---|---|
//! | `processes` | `clone`, `execve`, `exit` and `wait4` |
//! | `signals` | those that send a signal or wait for one |
//! | `futexes` | `futex` |
//! | `system_v` | semaphores, message queues and shared memory |
//! | `clocks` | those that read a clock or sleep |
//! | `timers` | those that ask for a signal at a time |
//! | `computer` | those that would show the real computer: its memory, its load and its chance |
//! | `scheduling` | those on cores and priorities |
//! | `users` | those on users, groups and capabilities |
//! | `refused` | those that are not modelled |

mod clocks;
mod computer;
mod futexes;
mod processes;
mod refused;
mod scheduling;
mod signals;
mod system_v;
mod timers;
mod users;

use std::ffi::c_long;

pub(super) use self::clocks::time_of_calls;
pub(super) use self::computer::RESIDENT_KIB;
pub(super) use self::futexes::Futexes;
pub(super) use self::scheduling::Scheduling;
pub(super) use self::timers::Timers;
pub(super) use self::users::Credentials;
use super::Rule;

pub(super) const RULES: &[&[Rule]] = &[
    clocks::RULES,
    computer::RULES,
    futexes::RULES,
    processes::RULES,
    refused::RULES,
    refused::BY_NUMBER,
    scheduling::RULES,
    signals::RULES,
    system_v::RULES,
    timers::RULES,
    users::RULES,
];

/// These never block, wake no other thread, and give the same answer in each run.
pub(super) const PASSED: &[c_long] = &[
    // The caller's signals.
    libc::SYS_rt_sigprocmask,
    libc::SYS_rt_sigreturn,
    libc::SYS_rt_sigpending,
    libc::SYS_sigaltstack,
    // Its memory.
    libc::SYS_brk,
    libc::SYS_madvise,
    libc::SYS_mlock,
    libc::SYS_mlock2,
    libc::SYS_munlock,
    libc::SYS_mlockall,
    libc::SYS_munlockall,
    libc::SYS_membarrier,
    libc::SYS_shmat,
    libc::SYS_shmdt,
    libc::SYS_process_vm_readv,
    // Ids, which the namespaces of the machine fix.
    libc::SYS_getpid,
    libc::SYS_gettid,
    libc::SYS_getppid,
    libc::SYS_getpgrp,
    libc::SYS_getpgid,
    libc::SYS_setpgid,
    libc::SYS_getsid,
    libc::SYS_setsid,
    libc::SYS_shmget,
    libc::SYS_semget,
    libc::SYS_msgget,
    libc::SYS_uname,
    // Its settings.
    libc::SYS_set_robust_list,
    libc::SYS_get_robust_list,
    libc::SYS_getrlimit,
    libc::SYS_setrlimit,
    libc::SYS_prlimit64,
    // Constants.
    libc::SYS_clock_getres,
    libc::SYS_sched_get_priority_min,
    libc::SYS_sched_get_priority_max,
];
