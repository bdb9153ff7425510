//! Finds the holder of the lock for which a thread waits. Only a report asks, so this looks, and the tracer keeps no record.

use std::fs;

use super::Kernel;
use super::kernel::Thread;
use crate::files::{Inode, unfollowed};
use crate::threads::{AwaitedCall, AwaitedCalls, ThreadId};

/// What the futex of glibc's `pthread_mutex_t` holds while a thread waits for it.
const CONTENDED: u32 = 2;

impl Kernel {
    pub(crate) fn awaited_calls(&self) -> AwaitedCalls {
        let calls = self.traced.iter().filter(|(_, it)| it.attempt.has_waited).map(|(id, thread)| {
            let holder = match thread.registers.orig_rax.cast_signed() {
                libc::SYS_futex => self.holder_of_mutex(thread),
                libc::SYS_flock | libc::SYS_fcntl => unfollowed(|| self.holder_of_file(thread)),
                _ => None,
            };
            let holder = holder.map(|it| self.threads.name_of(it));
            (*id, AwaitedCall { began_ns: thread.attempt.began_ns, holder })
        });
        AwaitedCalls(calls.collect())
    }

    /// A plain mutex of glibc has its owner in its third word. A robust one, or one that inherits priorities, has it in the futex.
    fn holder_of_mutex(&self, waiter: &Thread) -> Option<ThreadId> {
        let [futex, _count, owner]: [u32; 3] = waiter.tracee.memory().read(waiter.registers.rdi).ok()?;
        let tid = match futex {
            CONTENDED => owner,
            _ if futex & libc::FUTEX_WAITERS != 0 => futex & libc::FUTEX_TID_MASK,
            _ => return None,
        };
        let holder = self.find_thread(self.machine_of(waiter.process), tid.cast_signed())?;
        (self.thread(holder).process == waiter.process).then_some(holder)
    }

    /// The main thread of another process that has a lock on the same file: see proc_pid_fdinfo(5).
    fn holder_of_file(&self, waiter: &Thread) -> Option<ThreadId> {
        let file = |pid: i32, number: &str| {
            fs::metadata(format!("/proc/{pid}/fd/{number}")).map(|it| Inode::of(&it))
        };
        let wanted = file(waiter.tracee.0, &(waiter.registers.rdi as i32).to_string()).ok()?;

        let has_lock = |pid: i32| {
            fs::read_dir(format!("/proc/{pid}/fdinfo")).into_iter().flatten().flatten().any(|entry| {
                file(pid, &entry.file_name().to_string_lossy()).is_ok_and(|it| it == wanted)
                    && fs::read_to_string(entry.path()).is_ok_and(|about| about.contains("\nlock:"))
            })
        };
        let mut others = self.processes.iter().filter(|(id, _)| **id != waiter.process);
        others.find(|(_, it)| has_lock(it.tracee.0)).map(|(_, it)| it.threads[0])
    }
}
