//! Holding, suspending and resuming processes; the counters and the shutdown of a runtime.

use std::sync::Arc;
use std::time::Duration;

use regatta_proto::constants::drawn;
use regatta_proto::id::Pid;
use regatta_proto::reason::ExitReason;

use super::cell::{HELD, IS_SERVER, IS_SUPERVISOR, ProcessCell, RUNS_UNIQUE_SERVER, SUSPENDED};
use super::exit;
use super::process::ProcessHandle;
use super::roots::Roots;
use super::runtime::Runtime;
use crate::sync::atomic::Ordering;

/// Counters and gauges of a runtime.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct RuntimeStats {
    /// Processes spawned so far.
    pub spawned: u64,
    /// Processes ended so far.
    pub finished: u64,
    /// Mailbox entries dropped so far because their process ended.
    pub dropped_unread: u64,
    /// Messages refused so far by full mailboxes. Their local senders got an error.
    pub refused_full: u64,
    /// Messages dropped so far by the overflow policies of full mailboxes, whose senders were not told, and by
    /// [`Runtime::publish`] for slow nodes.
    pub dropped_overflow: u64,
    /// Messages so far to processes or names that did not exist. Their local senders got an error.
    pub refused_no_proc: u64,
    /// Requests and replies of servers refused so far: they could not be decoded, a reply could not be sent, or the process
    /// is no server of that type. Entities count what they cannot decode too. The log has a warning with server, sender and cause for ten of them a second.
    pub refused_typed: u64,
    /// Requests so far that were received as postcard, although the server's [codec](crate::Server::CODEC) is CBOR:
    /// the caller's build has chosen postcard. A changed type may be misread while this grows.
    pub postcard_fallbacks: u64,
    /// Calls so far that [servers](crate::Server::DROPS_ABANDONED_CALLS) have dropped because their callers had given up.
    pub dropped_abandoned: u64,
    /// Live processes.
    pub live: u64,
    /// Registered local names.
    pub names: u64,
    /// Groups that have members, on this or other nodes.
    pub groups: u64,
    /// Aliases.
    pub aliases: u64,
    /// Pending timers: delayed messages, intervals, and deadlines of receives and calls. A process that has
    /// waited with a deadline counts as one timer until that time or its end.
    pub timers: u64,
    /// Calls to other nodes that wait for a reply.
    pub remote_calls: u64,
    /// Closures of [`Context::spawn_blocking`](super::Context::spawn_blocking) that run or wait for a thread.
    pub blocking_tasks: u64,
    /// Polls of process bodies so far.
    pub polls: u64,
    /// Times so far that a process blocked its worker thread for more than 500 ms. The log has a warning for
    /// each, with the process's label. Always 0 on a single worker.
    pub blocked_workers: u64,
}

/// The result of [`Runtime::shutdown`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ShutdownReport {
    /// Processes that ended when they were asked to.
    pub graceful: u64,
    /// Processes that did not, and were killed.
    pub killed: u64,
    /// Mailbox entries that these processes had not received.
    pub dropped_unread: u64,
    /// Delayed messages and intervals that were dropped.
    pub dropped_timers: u64,
    /// Processes that could not be killed, because their bodies block a thread instead of reaching an await
    /// point.
    pub unresponsive: Vec<Pid>,
    /// Tasks and threads of the runtime that still run: blocking work, and the schedulers that `unresponsive`
    /// processes block.
    pub tasks_left: usize,
}

/// # Suspending, statistics and shutdown
impl Runtime {
    /// Starts a process that was spawned [held](super::SpawnOptions::held). Returns whether it was held.
    pub fn release(&self, pid: Pid) -> bool {
        self.lift(pid, HELD)
    }

    /// Makes the receives of a process wait, from the next one on, while messages queue up in its mailbox.
    /// Whatever else the body awaits goes on. Returns whether the process is alive.
    pub fn suspend(&self, pid: Pid) -> bool {
        let Some(cell) = self.local(pid) else { return false };
        cell.set(SUSPENDED);
        cell.is_alive()
    }

    /// Resumes a suspended process. Returns whether it was suspended.
    pub fn resume(&self, pid: Pid) -> bool {
        self.lift(pid, SUSPENDED)
    }

    fn lift(&self, pid: Pid, flag: u16) -> bool {
        let Some(cell) = self.local(pid) else { return false };
        let was = cell.clear(flag);
        if was {
            cell.wake_all();
        }
        was
    }

    /// The counters and gauges of the runtime. They are not read at the same instant.
    #[must_use]
    pub fn stats(&self) -> RuntimeStats {
        let live = self.inner.table.len() as u64;
        let spawned = self.inner.table.reserved();
        RuntimeStats {
            spawned,
            finished: spawned.saturating_sub(live),
            dropped_unread: self.inner.drops.unread.load(Ordering::Relaxed),
            refused_full: self.inner.drops.full.load(Ordering::Relaxed),
            dropped_overflow: self.inner.drops.overflow.load(Ordering::Relaxed),
            refused_no_proc: self.inner.drops.no_proc.load(Ordering::Relaxed),
            refused_typed: self.inner.refusals.count(),
            postcard_fallbacks: self.inner.calls.postcard_fallbacks(),
            dropped_abandoned: self.inner.drops.abandoned.load(Ordering::Relaxed),
            live,
            names: self.inner.registry.len() as u64,
            groups: self.inner.groups.len() as u64,
            aliases: self.inner.aliases.len() as u64,
            timers: self.inner.timers.len() as u64,
            remote_calls: self.inner.pending_calls.len() as u64,
            blocking_tasks: self.inner.blocking_tasks.load(Ordering::Relaxed) as u64,
            polls: self.inner.schedulers.polls(),
            blocked_workers: self.inner.blocked_workers.load(Ordering::Acquire),
        }
    }

    /// Ends all processes and tasks of the runtime, within 5 seconds: see
    /// [`shutdown_timeout`](Self::shutdown_timeout).
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rt = Runtime::new();
    /// let waiting = rt.spawn(|_| std::future::pending::<()>());
    /// rt.shutdown().await;
    /// assert_eq!(waiting.join().await, ExitReason::Shutdown);
    /// # Ok(()) }
    /// ```
    pub async fn shutdown(&self) -> ShutdownReport {
        self.shutdown_timeout(SHUTDOWN_GRACE).await
    }

    /// Ends all processes and tasks of the runtime, in this order:
    ///
    /// 1. The top-level supervisors and global servers stop, the latest first. Each supervisor stops its children in its own order.
    /// 2. [Unique servers](crate::ClusterNode::run_unique_server) are stopped, and waited for during up to half of the
    ///    remaining time. Then all remaining processes get an exit signal with [`ExitReason::Shutdown`], at which a server
    ///    runs `terminate`.
    /// 3. Processes that are still alive `grace` after the call are killed. If the supervisors took all of
    ///    that time, the others are killed without a signal.
    /// 4. Timers are dropped, and the runtime's own tasks and threads end. Blocking work is waited for.
    ///
    /// Processes that are spawned from now on end with `Shutdown` before their first poll.
    ///
    /// When this returns, nothing is left of the runtime, unless the report says so. Bodies that block their
    /// thread and blocking work cannot be ended: they are waited for once more for `grace`, and then
    /// reported.
    ///
    /// Call this outside of the runtime's processes, in a tokio runtime with time enabled.
    pub async fn shutdown_timeout(&self, grace: Duration) -> ShutdownReport {
        let before = self.inner.drops.unread.load(Ordering::Relaxed);
        self.close();
        let begun = tokio::time::Instant::now();
        let asked = self.inner.table.len() as u64;
        let in_order = async {
            self.stop_roots(Roots::All, || tokio::time::sleep(grace.saturating_sub(begun.elapsed()) / 2))
                .await;
            // A slow server must leave time for the others.
            let share = grace.saturating_sub(begun.elapsed()) / 2;
            let _late = tokio::time::timeout(share, self.stop_unique_servers()).await;
            // Servers first, so that none ends through a link before it is asked.
            for is_server in [true, false] {
                let signal =
                    |cell: &Arc<ProcessCell>| exit::take_exit(cell, self.node_pid(), ExitReason::Shutdown);
                self.each(|cell| cell.has(IS_SERVER) == is_server && signal(cell));
            }
            self.emptied().await;
        };
        let mut killed = 0;
        if tokio::time::timeout(grace, in_order).await.is_err() {
            killed = self.each(exit::kill);
            let _late = tokio::time::timeout(grace, self.emptied()).await;
        }
        if let Some(remote) = self.remote() {
            remote.runtime_ended();
        }
        let dropped_timers = self.inner.timers.drop_messages();
        let unresponsive = self.processes();
        if unresponsive.is_empty() {
            self.inner.schedulers.close();
            let _late = tokio::time::timeout(grace, self.inner.tasks.wait()).await;
        }
        let tasks_left = self.inner.tasks.len();
        if tasks_left == 0
            && let Some(thread) = self.inner.schedulers.watchdog()
        {
            // All tasks have ended, so the watchdog is about to.
            let _ended = thread.join();
        }
        let dropped_unread = self.inner.drops.unread.load(Ordering::Relaxed) - before;
        ShutdownReport {
            graceful: asked.saturating_sub(killed),
            killed,
            dropped_unread,
            dropped_timers,
            unresponsive,
            tasks_left,
        }
    }

    /// Tells their candidates to exit, and waits for them. Such a server may need other processes until its end.
    async fn stop_unique_servers(&self) {
        let mut candidates = Vec::new();
        self.inner.table.scan(|_, cell| cell.has(RUNS_UNIQUE_SERVER), &mut |cell| {
            exit::take_exit(&cell, self.node_pid(), ExitReason::Shutdown);
            candidates.push(ProcessHandle { cell });
        });
        for candidate in candidates {
            candidate.join().await;
        }
    }

    /// The supervisors whose parent is not a supervisor of this runtime, in order of their start.
    pub(crate) fn top_supervisors(&self) -> Vec<Arc<ProcessCell>> {
        let mut top: Vec<Arc<ProcessCell>> = Vec::new();
        self.inner.table.scan(|_, cell| cell.has(IS_SUPERVISOR), &mut |cell| {
            let parent = self.parent(&cell).and_then(|parent| self.local(parent));
            if !parent.is_some_and(|parent| parent.has(IS_SUPERVISOR)) {
                top.insert(top.partition_point(|other| other.serial() < cell.serial()), cell);
            }
        });
        top
    }

    /// Calls `act` for each process, page by page. Returns how often it returned `true`.
    pub(super) fn each(&self, mut act: impl FnMut(&Arc<ProcessCell>) -> bool) -> u64 {
        let (mut after, mut done) = (0, 0);
        loop {
            let page = self.inner.table.page(after, drawn("page of processes", PAGE));
            let Some(last) = page.last() else { return done };
            after = last.serial();
            done += page.iter().filter(|cell| act(cell)).count() as u64;
        }
    }
}

/// Processes that are read from the table at once.
const PAGE: usize = 4_096;
/// The default time that processes have to end.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
