//! The [`Runtime`]: what owns the processes of a node.

use std::fmt;
use std::future::Future;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use regatta_proto::id::{Incarnation, NodeName, Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::Signal;
use tokio::sync::Notify;

use super::abandoned::Abandoned;
use super::abnormal_exit::ExitHook;
use super::alias::Aliases;
use super::builder::RuntimeBuilder;
use super::call_stats::CallCounters;
use super::cell::{ENDS_WITH_NODE, ProcessCell};
use super::executor::Executor;
use super::group_table::Groups;
use super::mailbox::MailboxLimits;
use super::pending_calls::PendingCalls;
use super::propagation::Propagator;
use super::refusals::Refusals;
use super::registry::Registry;
use super::remote::Remote;
use super::scheduler::{InlineScheduler, Schedulers};
use super::table::Table;
use super::task_tracker::TaskTracker;
use super::timers::Timers;
use super::trace::Traces;
use super::wind_down::Intake;
use super::{current, exit, links, monitors, poll};
use crate::clock::Clock;
use crate::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// A set of processes: the local half of a node. Cloning it returns another handle to the same runtime.
///
/// ```
/// use regatta::{ExitReason, Runtime};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let rt = Runtime::new();
/// let echo = rt.spawn(|mut ctx| async move {
///     let message = ctx.recv().await.message().expect("a message");
///     assert_eq!(message, "hello");
/// });
/// rt.send(echo.pid(), "hello").await.expect("it is alive");
/// assert_eq!(echo.join().await, ExitReason::Normal);
/// assert!(!rt.is_alive(echo.pid()));
/// # }
/// ```
#[derive(Clone)]
pub struct Runtime {
    pub(crate) inner: Arc<Inner>,
}

/// What all handles of a runtime share.
pub(crate) struct Inner {
    pub(super) incarnation: Incarnation,
    pub(super) clock: Arc<dyn Clock>,
    pub(crate) has_default_clock: bool,
    pub(super) started_at: Instant,
    pub(super) executor: Executor,
    pub(super) schedulers: Schedulers,
    pub(super) timers: Timers,
    /// The limits of mailboxes that have none of their own.
    pub(super) mailbox_limits: MailboxLimits,
    pub(crate) table: Table,
    pub(crate) registry: Registry,
    pub(super) aliases: Aliases,
    pub(crate) groups: Groups,
    pub(crate) pending_calls: PendingCalls,
    pub(super) intake: Intake,
    pub(super) abandoned: Abandoned,
    pub(crate) calls: CallCounters,
    pub(super) refusals: Refusals,
    pub(super) remote: OnceLock<Arc<dyn Remote>>,
    pub(super) propagator: OnceLock<Box<dyn Propagator>>,
    pub(super) next_reference: AtomicU64,
    pub(super) next_unlink: AtomicU64,
    pub(super) traces: Traces,
    pub(crate) drops: DropCounters,
    pub(super) exit_hook: Option<ExitHook>,
    /// Times that a process blocked its worker for too long.
    pub(super) blocked_workers: AtomicU64,
    /// Blocking tasks that run or wait for a thread.
    pub(super) blocking_tasks: AtomicUsize,
    /// The tasks and threads that the runtime itself has started.
    pub(super) tasks: TaskTracker,
    /// The runtime is shutting down: processes that are spawned now end before their first poll.
    pub(super) closing: AtomicBool,
    /// Notified whenever a process ends during the shutdown.
    pub(super) process_ended: Notify,
}

/// Messages that were not handled, by cause.
#[derive(Default)]
pub(crate) struct DropCounters {
    pub(crate) unread: AtomicU64,
    pub(crate) full: AtomicU64,
    pub(crate) overflow: AtomicU64,
    pub(crate) no_proc: AtomicU64,
    pub(crate) abandoned: AtomicU64,
}

/// # Creating a runtime; links, monitors and exits
impl Runtime {
    /// Creates a runtime with default options.
    ///
    /// Its processes run on the current tokio runtime. Outside of one, they run on the tokio runtime that is
    /// current when they are spawned.
    #[must_use]
    pub fn new() -> Self {
        Self::builder().build()
    }

    /// Returns a builder, to set options.
    #[must_use]
    pub fn builder() -> RuntimeBuilder {
        RuntimeBuilder::default()
    }

    /// The incarnation: which start of the node this runtime is. All its pids contain it.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.inner.incarnation
    }

    /// The clock that the runtime was built with.
    #[must_use]
    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.inner.clock
    }

    /// The pid of the node itself, with serial 0. Code that runs outside of any process sends as this pid.
    #[must_use]
    pub fn node_pid(&self) -> Pid {
        Pid::new(self.inner.incarnation, 0)
    }

    /// The name of the node that a pid belongs to, whether the process is alive or not. `None` unless that is this node or
    /// a connected one, in its current incarnation.
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// let london = ClusterNode::bind("london", Runtime::new(), "127.0.0.1:0".parse()?, &Identity::generate()?)?;
    /// let pid = london.runtime().spawn(|_| async {}).pid();
    /// assert_eq!(london.runtime().node_of(pid).unwrap().as_str(), "london");
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn node_of(&self, pid: Pid) -> Option<NodeName> {
        self.remote()?.node_name(pid.incarnation())
    }

    /// Returns a reference that this runtime has not used before.
    #[must_use]
    pub fn new_reference(&self) -> Reference {
        Reference::from_raw(self.inner.next_reference.fetch_add(1, Ordering::Relaxed))
    }

    /// Links the local process `process` to `other`, like [`Context::link`](super::Context::link). Returns
    /// whether `process` was alive.
    pub fn link(&self, process: Pid, other: Pid) -> bool {
        self.local(process).is_some_and(|cell| links::link(&cell, other))
    }

    /// Removes the link from the local process `process` to `other`, like
    /// [`Context::unlink`](super::Context::unlink).
    pub fn unlink(&self, process: Pid, other: Pid) {
        if let Some(cell) = self.local(process) {
            links::unlink(&cell, other);
        }
    }

    /// Makes the local process `watcher` monitor `target`, like
    /// [`Context::monitor`](super::Context::monitor). Returns `None` if `watcher` is not alive.
    pub fn monitor(&self, watcher: Pid, target: Pid) -> Option<Reference> {
        let reference = self.new_reference();
        monitors::monitor(&self.local(watcher)?, target, reference).then_some(reference)
    }

    /// Removes a monitor of the local process `watcher`. Returns whether the monitor had not fired.
    ///
    /// A `Down` that is already in the mailbox stays there, unlike with
    /// [`Context::demonitor`](super::Context::demonitor).
    pub fn demonitor(&self, watcher: Pid, reference: Reference) -> bool {
        self.local(watcher).is_some_and(|cell| monitors::demonitor(&cell, reference))
    }

    /// Sends an exit signal to a process of this or another node (Erlang's `exit/2`).
    ///
    /// The signal comes from the process that calls this, or from the node outside of a process. Returns
    /// whether the process was alive, or the signal is on its way to another node.
    pub fn exit(&self, pid: Pid, reason: ExitReason) -> bool {
        self.exit_from(Pid::new(self.incarnation(), self.sender()), pid, reason)
    }

    /// Ends a process with [`ExitReason::Killed`], which cannot be trapped. Returns the same as
    /// [`exit`](Self::exit).
    ///
    /// ```
    /// # use regatta::prelude::*;
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let rt = Runtime::new();
    /// let stuck = rt.spawn(|_| std::future::pending::<()>());
    /// rt.kill(stuck.pid());
    /// assert_eq!(stuck.join().await, ExitReason::Killed);
    /// # Ok(()) }
    /// ```
    pub fn kill(&self, pid: Pid) -> bool {
        self.exit(pid, ExitReason::Killed)
    }

    /// Whether the process is alive in this runtime. Returns `false` for pids of other nodes.
    #[must_use]
    pub fn is_alive(&self, pid: Pid) -> bool {
        self.local(pid).is_some_and(|cell| cell.is_alive())
    }

    /// The number of live processes. Processes that start or end during the call may or may not be counted.
    #[must_use]
    pub fn process_count(&self) -> usize {
        self.inner.table.len()
    }

    /// Whether processes run on tokio, not on a custom [`Spawner`](super::Spawner).
    pub(crate) fn is_on_tokio(&self) -> bool {
        self.inner.executor.is_tokio()
    }

    /// Runs a task of the runtime itself on the executor of its processes.
    ///
    /// # Panics
    /// As [`Runtime::spawn`].
    pub(crate) fn run(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.inner.executor.resolve().run(task);
    }

    /// The serial of the process of this runtime that this thread polls, or 0.
    pub(crate) fn sender(&self) -> u64 {
        current::current().filter(|pid| self.is_here(*pid)).map_or(0, Pid::serial)
    }

    #[inline]
    pub(crate) fn is_here(&self, pid: Pid) -> bool {
        pid.incarnation() == self.inner.incarnation
    }

    /// The cell of a process of this runtime.
    pub(crate) fn local(&self, pid: Pid) -> Option<Arc<ProcessCell>> {
        if self.is_here(pid) { self.inner.table.find(pid.serial()) } else { None }
    }

    /// Calls `act` with the cell of this serial. Fast if this thread has used the cell lately.
    #[inline]
    pub(crate) fn reach<T>(&self, serial: u64, act: impl FnOnce(&Arc<ProcessCell>) -> T) -> Option<T> {
        self.inner.schedulers.reach(serial, || self.inner.table.find(serial), act)
    }

    pub(crate) fn exit_from(&self, from: Pid, pid: Pid, reason: ExitReason) -> bool {
        if self.is_here(pid) {
            self.local(pid).is_some_and(|cell| exit::take_exit(&cell, from, reason))
        } else {
            self.try_signal(from.serial(), pid, Signal::Exit(reason)).is_ok()
        }
    }

    pub(crate) fn of(inner: Arc<Inner>) -> Self {
        Self { inner }
    }

    /// The parent of a process, on this or another node.
    pub(crate) fn parent(&self, cell: &ProcessCell) -> Option<Pid> {
        let here = cell.meta.parent;
        if here != 0 {
            return Some(Pid::new(self.incarnation(), here));
        }
        cell.lock().relations().ok().flatten().and_then(|relations| relations.parent)
    }

    /// Makes a process of another node the parent of a local process that has none.
    pub(crate) fn set_remote_parent(&self, pid: Pid, parent: Pid) {
        let Some(cell) = self.local(pid) else { return };
        if let Some(relations) = cell.lock().relations_mut() {
            relations.parent = Some(parent);
        }
        if !self.is_here(parent) {
            cell.set(ENDS_WITH_NODE);
        }
    }

    pub(crate) fn downgrade(&self) -> Weak<Inner> {
        Arc::downgrade(&self.inner)
    }

    /// Lets this thread run the processes that it wakes, from within a task that is not a process: see
    /// [`InlineScheduler::run`].
    pub(crate) fn inline_scheduler(&self) -> InlineScheduler<'_> {
        self.inner.schedulers.inline_scheduler()
    }

    /// Ends all processes, because the executor has dropped a scheduler: nothing polls them any more.
    pub(crate) fn abandoned(&self) {
        self.inner.schedulers.stopped();
        for cell in self.inner.table.page(0, usize::MAX) {
            poll::abandon(&cell);
        }
        self.inner.schedulers.clear();
    }

    /// Runs work on a thread that may block.
    pub(crate) fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.inner.executor.resolve().run_blocking(work);
    }

    /// The age of the runtime in nanoseconds.
    #[inline]
    pub(crate) fn age(&self) -> u64 {
        self.age_at(self.inner.clock.now())
    }

    /// The age that the runtime has at `at`, in nanoseconds.
    #[inline]
    pub(crate) fn age_at(&self, at: Instant) -> u64 {
        let age = at.saturating_duration_since(self.inner.started_at);
        u64::try_from(age.as_nanos()).unwrap_or(u64::MAX)
    }

    /// The time at which the runtime is `ns` nanoseconds old.
    pub(crate) fn moment(&self, ns: u64) -> Instant {
        self.inner.started_at + Duration::from_nanos(ns)
    }

    pub(crate) fn is_closing(&self) -> bool {
        self.inner.closing.load(Ordering::SeqCst)
    }

    pub(crate) fn next_unlink(&self) -> u64 {
        self.inner.next_unlink.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) fn remote(&self) -> Option<&Arc<dyn Remote>> {
        self.inner.remote.get()
    }

    pub(crate) fn set_remote(&self, remote: Arc<dyn Remote>) -> bool {
        self.inner.remote.set(remote).is_ok()
    }

    /// Starts the shutdown: processes that are spawned from now on end before their first poll.
    pub(crate) fn close(&self) {
        self.inner.closing.store(true, Ordering::SeqCst);
    }

    /// A process has ended and was removed from the table.
    pub(crate) fn ended(&self) {
        if self.is_closing() {
            self.inner.process_ended.notify_waiters();
        }
    }

    /// Waits, after [`close`](Self::close), until no process is left.
    pub(crate) async fn emptied(&self) {
        loop {
            let mut ended = std::pin::pin!(self.inner.process_ended.notified());
            ended.as_mut().enable();
            if self.inner.table.len() == 0 {
                return;
            }
            ended.await;
        }
    }
}

impl Default for Runtime {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runtime").field("incarnation", &self.incarnation()).finish_non_exhaustive()
    }
}
