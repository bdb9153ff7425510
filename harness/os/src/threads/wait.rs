//! What a thread can wait for.

use super::scheduler::ThreadId;

/// Something that other code wakes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Key {
    /// A futex, or a lock or condition variable of C.
    Address(usize),
    Socket(u64),
    /// An `epoll`.
    Poller(u64),
    /// A pipe, a pair of sockets or an `eventfd`.
    Pipe(u64),
    /// A write to any `eventfd`, by a thread whose calls are not simulated.
    UnseenEvent,
    /// The release of any file lock.
    FileLocks,
    /// The end of a thread.
    End(ThreadId),
    /// Whatever concerns only this thread of a program, such as a signal.
    #[cfg(traces_programs)]
    Traced(ThreadId),
    /// A change of any semaphore or message queue of System V.
    #[cfg(traces_programs)]
    SystemV,
}

#[derive(Debug, Clone)]
pub(crate) struct Wait {
    /// Any of them ends the wait.
    pub(crate) keys: Vec<Key>,
    /// In nanoseconds since the start of the run.
    pub(crate) deadline_ns: Option<u64>,
    pub(crate) reason: Reason,
}

/// What the code of the thread is doing. Only a listing cares.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    /// Locks, channels and condition variables all wait on an address.
    Lock,
    /// The same, for an address within a `static`.
    StaticLock,
    #[cfg(traces_programs)]
    Child,
    Descriptor,
    Events,
    FileLock,
    Join,
    Signal,
    Sleep,
    Sync,
}

/// Why a wait has ended. A thread may be woken without a cause, so it must look again at what it has waited for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wakeup {
    Woken,
    TimedOut,
}

impl Reason {
    /// Whether a thread that has nothing to do waits for this.
    pub(super) const fn is_idle(self) -> bool {
        !matches!(self, Self::Lock | Self::StaticLock | Self::Descriptor | Self::FileLock | Self::Sync)
    }

    /// As the rest of a sentence about a thread.
    pub(super) const fn describe(self) -> &'static str {
        match self {
            Self::Lock => "waits for a lock, a channel or work",
            Self::StaticLock => "waits for a lock in a `static`",
            #[cfg(traces_programs)]
            Self::Child => "waits for a child process",
            Self::Descriptor => "waits for a socket or a pipe",
            Self::Events => "waits for events",
            Self::FileLock => "waits for the lock of a file",
            Self::Join => "waits for a thread to end",
            Self::Signal => "waits for a signal",
            Self::Sleep => "sleeps",
            Self::Sync => "syncs a file",
        }
    }
}
