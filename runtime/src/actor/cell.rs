//! The cell of a process: the part of it that other threads touch.
//!
//! # Who may touch what
//! - The process's [`ProcessTask`] holds its body and is in one place at a time: **parked** in the cell, in a run queue,
//!   or with the scheduler that polls it. To wake a process is to take the task out of the cell, under the lock, and to
//!   queue it. If the task is not in the cell, the cell is marked as **notified**, and the scheduler queues the task again
//!   instead of parking it.
//! - [`ProcessCell::has`] reads the flags, which a scheduler does before each poll. `STOP` is set under the lock, together
//!   with the reason, and never cleared: the body is not polled again, and is dropped at its current await point.
//! - [`State`] is protected by the cell's lock. `exit::finish` changes its phase from `Live` to `Ended`, once.
//! - [`Owned`] is written only by the thread that polls the process.
//!
//! A change that the process must see returns a [`Wakeup`], to be run after the lock is released.

use std::sync::Arc;
use std::task::Waker;

use bytes::Bytes;
use futures_task::ArcWake;
use regatta_proto::id::Pid;
use regatta_proto::limits::TCP_DATAGRAM_BYTES_MAX;
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::ReplyError;

use super::calling::Calling;
use super::error::SendError;
use super::foreign;
use super::join::Joiners;
use super::mailbox::{Envelope, Handled, Mailbox, MailboxLimits, Other, OverflowPolicy};
use super::poll::ProcessTask;
use super::received::Received;
use super::relations::{Link, Relations};
use super::runtime::Runtime;
use super::scheduler::{Schedulers, WakeReason};
use super::timers::Alarm;
use super::trace::Slot;
use super::typed_message::{PendingMessage, Stop};
use crate::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use crate::sync::{Mutex, MutexGuard};

pub(crate) struct ProcessCell {
    pub(super) meta: ProcessMeta,
    runtime: Runtime,
    flags: AtomicU16,
    /// The size of its body.
    pub(super) body_bytes: u32,
    pub(crate) alarm: Alarm,
    pub(crate) own: Owned,
    pub(crate) shared: Shared,
}

/// What is fixed when a process is spawned.
pub(crate) struct ProcessMeta {
    pub(crate) serial: u64,
    /// The serial of its parent, if that is a process of this runtime, or 0.
    pub(crate) parent: u64,
    /// The age of the runtime, in nanoseconds, when the process was spawned.
    pub(crate) spawned_at: u64,
    /// Returns the name of the body's or server's type.
    pub(crate) initial_call: fn() -> &'static str,
}

/// Written only by the thread that polls the process. On its own cache line, so that a sender and a receiver on two cores
/// do not contend for each message.
#[repr(align(64))]
#[derive(Default)]
pub(crate) struct Owned {
    /// The body is being polled.
    pub(crate) running: AtomicBool,
    /// The last poll waits for a message.
    pub(crate) wants_message: AtomicBool,
    pub(crate) handled: Handled,
    /// The call in which it waits.
    pub(crate) calling: Calling,
}

/// Written by other threads, on its own cache lines.
#[repr(align(64))]
pub(crate) struct Shared {
    /// Entries that have arrived so far. Written under the lock.
    pub(crate) arrived: AtomicU64,
    state: Mutex<State>,
}

/// What the cell's lock protects.
pub(crate) struct State {
    pub(crate) mailbox: Mailbox,
    task: TaskState,
    /// The waker of a receive inside a sub-executor of the body. The next push wakes it.
    pub(crate) receiver: Option<Waker>,
    phase: Phase,
    joiners: Joiners,
}

/// Where a process's task is.
enum TaskState {
    /// In the cell, which thereby keeps itself alive. A message wakes the process only if it waits for one.
    Parked { task: ProcessTask, wants_message: bool },
    /// In a queue, or with the thread that spawns or polls the process. If notified, it must run again.
    Scheduled { notified: bool },
}

enum Phase {
    /// The box is allocated with the first relation.
    Live(Option<Box<Relations>>),
    Ended(ExitReason),
}

/// What must be done once the cell is unlocked.
#[must_use]
pub(crate) enum Wakeup {
    None,
    Schedule(ProcessTask, WakeReason),
    Wake(Waker),
}

impl Wakeup {
    #[inline]
    pub(crate) fn run(self) {
        match self {
            Self::None => {}
            Self::Schedule(task, reason) => Schedulers::schedule(task, reason),
            Self::Wake(waker) => foreign::wake(waker),
        }
    }
}

/// What is left of a process that has ended.
pub(crate) struct FinalState {
    pub(crate) reason: ExitReason,
    pub(crate) relations: Option<Box<Relations>>,
    /// Entries that the process did not receive.
    pub(crate) unread: u64,
    pub(crate) tracked: bool,
}

impl ProcessCell {
    pub(crate) fn new(
        runtime: Runtime,
        meta: ProcessMeta,
        flags: u16,
        body_bytes: usize,
        limits: MailboxLimits,
        relations: Option<Box<Relations>>,
    ) -> Self {
        let state = State {
            mailbox: Mailbox::new(limits),
            task: TaskState::Scheduled { notified: false },
            receiver: None,
            phase: Phase::Live(relations),
            joiners: Joiners::default(),
        };
        Self {
            meta,
            runtime,
            flags: AtomicU16::new(flags),
            body_bytes: u32::try_from(body_bytes).unwrap_or(u32::MAX),
            alarm: Alarm::default(),
            own: Owned::default(),
            shared: Shared { arrived: AtomicU64::new(0), state: Mutex::new(state) },
        }
    }

    pub(crate) fn serial(&self) -> u64 {
        self.meta.serial
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::new(self.runtime.incarnation(), self.meta.serial)
    }

    pub(crate) fn runtime(&self) -> &Runtime {
        &self.runtime
    }

    #[inline]
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.shared.state.lock()
    }

    /// Whether the waker is the process's own, and not that of a sub-executor of its body.
    #[inline]
    pub(crate) fn is_woken_by(self: &Arc<Self>, waker: &Waker) -> bool {
        std::ptr::addr_eq(waker.data(), Arc::as_ptr(self))
    }

    /// Whether any of the flags is set.
    #[inline]
    pub(crate) fn has(&self, flags: u16) -> bool {
        self.flags.load(Ordering::Acquire) & flags != 0
    }

    pub(crate) fn set(&self, flag: u16) {
        self.flags.fetch_or(flag, Ordering::AcqRel);
    }

    /// Clears the flag. Returns whether it was set.
    pub(crate) fn clear(&self, flag: u16) -> bool {
        self.flags.fetch_and(!flag, Ordering::AcqRel) & flag != 0
    }

    pub(crate) fn is_alive(&self) -> bool {
        self.lock().relations().is_ok()
    }

    /// Schedules the process, if it is alive.
    pub(crate) fn notify(self: &Arc<Self>) {
        let wakeup = self.lock().schedule(WakeReason::Other);
        wakeup.run();
    }

    /// Schedules the process so that it sees its flags, and wakes a receive in a sub-executor.
    pub(crate) fn wake_all(self: &Arc<Self>) {
        let mut state = self.lock();
        let receiver = state.receiver.take();
        let wakeup = state.schedule(WakeReason::Other);
        drop(state);
        receiver.into_iter().for_each(foreign::wake);
        wakeup.run();
    }

    /// Parks the process's task after a poll. If the process must run again, returns the task, to be queued.
    #[inline]
    pub(crate) fn park(&self, task: ProcessTask) -> Option<ProcessTask> {
        debug_assert!(std::ptr::eq(self, &raw const **task.cell()), "a task is parked in its own cell");
        let mut state = self.lock();
        let wants_message = self.own.wants_message.load(Ordering::Relaxed);
        // The last receive looked for messages without the lock, and may have missed one.
        let again = matches!(state.task, TaskState::Scheduled { notified: true })
            || wants_message && !state.mailbox.is_empty();
        if again {
            state.task = TaskState::Scheduled { notified: false };
            Some(task)
        } else {
            state.task = TaskState::Parked { task, wants_message };
            None
        }
    }

    /// Puts a message into the mailbox and wakes the receiver.
    #[inline]
    pub(crate) fn send(self: &Arc<Self>, payload: Bytes) -> Result<(), SendError> {
        self.put(self.lock(), None, Envelope::Message(payload)).map_err(|(error, message)| {
            drop(message);
            error
        })
    }

    /// Puts a typed message into the mailbox and wakes the receiver. A refused message is returned, so that its sender can
    /// be told why.
    pub(crate) fn post(self: &Arc<Self>, message: PendingMessage) -> Result<(), (SendError, PendingMessage)> {
        let state = self.lock();
        // Under the lock, or the request could land behind the one that ends the server.
        if self.has(TAKES_NO_REQUESTS) {
            return Err((SendError::NoProc, message));
        }
        self.put_typed(state, message)
    }

    /// [`post`](Self::post), also to a server that takes no more requests.
    pub(crate) fn post_last(
        self: &Arc<Self>,
        message: PendingMessage,
    ) -> Result<(), (SendError, PendingMessage)> {
        self.put_typed(self.lock(), message)
    }

    #[inline]
    fn put_typed(
        self: &Arc<Self>,
        state: MutexGuard<'_, State>,
        message: PendingMessage,
    ) -> Result<(), (SendError, PendingMessage)> {
        self.put(state, None, Envelope::Other(Other::Typed(message))).map_err(|(error, message)| {
            (error, message.received().expect_err("it is the typed message that was put"))
        })
    }

    /// Puts a body from another node into the mailbox, as the entry that `wrap` makes of it. If the mailbox is long, a
    /// small body is copied out of its packet, so that it holds no more memory than it counts for.
    #[inline(always)]
    pub(crate) fn deliver(
        self: &Arc<Self>,
        from: &Pid,
        mut body: Bytes,
        wrap: impl FnOnce(Bytes) -> Envelope,
    ) -> Result<(), (SendError, Envelope)> {
        let mut state = self.lock();
        if !state.mailbox.takes_slices(&self.own.handled) && body.len() < usize::from(TCP_DATAGRAM_BYTES_MAX)
        {
            body = Bytes::copy_from_slice(&body);
        }

        let entry = wrap(body);
        if entry.is_typed() && self.has(TAKES_NO_REQUESTS) {
            return Err((SendError::NoProc, entry));
        }
        self.put(state, Some(from), entry)
    }

    #[inline(always)]
    fn put(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        from: Option<&Pid>,
        message: Envelope,
    ) -> Result<(), (SendError, Envelope)> {
        if let Phase::Ended(_) = state.phase {
            return Err((SendError::NoProc, message));
        }
        if let Err(message) = state.mailbox.push(message, &self.own.handled) {
            return self.overflow(state, from, message);
        }
        state.observe(self, from);
        let wakeup = state.arrived(self);
        drop(state);
        wakeup.run();
        Ok(())
    }

    /// Applies the overflow policy to a message that does not fit.
    #[cold]
    fn overflow(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        from: Option<&Pid>,
        message: Envelope,
    ) -> Result<(), (SendError, Envelope)> {
        let refused = |message| Err((SendError::MailboxFull, message));
        // The caller of a typed message waits, so that one is never dropped silently.
        let refused_if_typed = |message: Envelope| if message.is_typed() { refused(message) } else { Ok(()) };
        let dropped = &self.runtime.inner.drops.overflow;
        match state.mailbox.policy() {
            OverflowPolicy::Reject => refused(message),
            OverflowPolicy::ExitReceiver => {
                let wakeup = state.stop(self, ExitReason::custom(OVERFLOW));
                drop(state);
                wakeup.run();
                refused(message)
            }
            OverflowPolicy::DropNewest => {
                drop(state);
                dropped.fetch_add(1, Ordering::Relaxed);
                refused_if_typed(message)
            }
            OverflowPolicy::DropOldest => {
                let evicted = state.mailbox.evict(message.bytes());
                let pushed = state.mailbox.push(message, &self.own.handled);
                if let Some(arrivals) = state.relations_if_any().and_then(|my| my.arrivals.as_mut()) {
                    arrivals.evicted += evicted.len() as u64;
                }
                if pushed.is_ok() {
                    state.observe(self, from);
                }
                let wakeup = state.arrived(self);
                drop(state);
                wakeup.run();
                dropped.fetch_add(evicted.len() as u64 + u64::from(pushed.is_err()), Ordering::Relaxed);
                for old in evicted {
                    // The process that sends this message must not end because of an old one.
                    let _panic = foreign::catch(|| {
                        if let Err(message) = old.received() {
                            message.refuse(ReplyError::MailboxFull);
                        }
                    });
                }
                pushed.or_else(refused_if_typed)
            }
        }
    }

    /// Changes the phase to `Ended`. Returns `None` if it was `Ended` before.
    pub(crate) fn end(&self, outcome: ExitReason) -> Option<FinalState> {
        let mut state = self.lock();
        let Phase::Live(relations) = &mut state.phase else { return None };
        let mut relations = relations.take();
        // An exit signal that arrived before the body returned takes precedence.
        let reason = relations.as_mut().and_then(|relations| relations.exit.take()).unwrap_or(outcome);
        state.phase = Phase::Ended(reason.clone());
        self.set(STOP);
        let (unread, _bytes) = state.mailbox.depth(&self.own.handled);
        let (left, receiver) = (state.mailbox.clear(), state.receiver.take());
        let tracked = self.has(TRACKED);
        drop(state);
        foreign::discard(left);
        foreign::discard(receiver);
        Some(FinalState { reason, relations, unread, tracked })
    }

    /// Links and monitors have been notified: wakes the tasks that wait for the end.
    pub(crate) fn done(&self) {
        let mut state = self.lock();
        self.set(DONE);
        let joiners = std::mem::take(&mut state.joiners);
        drop(state);
        joiners.wake_all();
    }

    /// The exit reason, if the process is [`done`](Self::done). If not, `waker` is registered under `key`.
    pub(super) fn join(&self, key: &mut Option<u64>, waker: &Waker) -> Option<ExitReason> {
        let waker = waker.clone();
        let mut state = self.lock();
        if let Phase::Ended(reason) = &state.phase
            && self.has(DONE)
        {
            return Some(reason.clone());
        }
        let before = state.joiners.register(key, waker);
        drop(state);
        drop(before);
        None
    }

    pub(super) fn observers(&self) -> Observers {
        let mut state = self.lock();
        let mut all = Observers { is_joined: !state.joiners.is_empty(), ..Observers::default() };
        if let Some(my) = state.relations_if_any() {
            all.watchers.extend(my.watchers.iter().map(|(pid, _)| *pid));
            all.linked
                .extend(my.links.iter().filter(|(_, link)| **link == Link::Active).map(|(pid, _)| *pid));
        }
        all
    }

    /// Removes the waker that [`join`](Self::join) has registered under `key`.
    pub(super) fn leave(&self, key: u64) {
        let waker = self.lock().joiners.remove(key);
        drop(waker);
    }
}

/// What learns of the end of a process.
#[derive(Default)]
pub(super) struct Observers {
    pub(super) is_joined: bool,
    pub(super) watchers: Vec<Pid>,
    pub(super) linked: Vec<Pid>,
}

impl State {
    /// The relations of a live process, allocated if it had none. `None` if it has ended.
    pub(crate) fn relations_mut(&mut self) -> Option<&mut Relations> {
        match &mut self.phase {
            Phase::Live(relations) => Some(relations.get_or_insert_default()),
            Phase::Ended(_) => None,
        }
    }

    /// The relations, if the process is alive and has any.
    pub(crate) fn relations_if_any(&mut self) -> Option<&mut Relations> {
        match &mut self.phase {
            Phase::Live(relations) => relations.as_deref_mut(),
            Phase::Ended(_) => None,
        }
    }

    /// The relations of a live process, or the exit reason of one that has ended.
    pub(crate) fn relations(&self) -> Result<Option<&Relations>, &ExitReason> {
        match &self.phase {
            Phase::Live(relations) => Ok(relations.as_deref()),
            Phase::Ended(reason) => Err(reason),
        }
    }

    /// Puts a signal into the mailbox, whatever its limits. Ends the process if peers have sent it too many.
    pub(crate) fn push_signal(&mut self, cell: &Arc<ProcessCell>, signal: Received) -> Wakeup {
        if let Phase::Ended(_) = self.phase {
            return Wakeup::None;
        }
        let bytes = signal.bytes_from_peer(cell.runtime.incarnation());
        if bytes > 0 {
            let (pushed, max) = (self.mailbox.pushed(), self.mailbox.peer_signal_bytes_max());
            let unread = self
                .relations_mut()
                .map(|my| my.peer_signals.get_or_insert_default().add(bytes, pushed, &cell.own.handled));
            if unread > Some(max) {
                return self.stop(cell, ExitReason::custom(OVERFLOW));
            }
        }
        self.mailbox.push_beyond_limits(Other::Signal(Box::new(signal)));
        self.observe(cell, Some(&cell.runtime.node_pid()));
        self.arrived(cell)
    }

    /// Makes the process end with `reason` before its next poll. The first reason counts.
    pub(crate) fn stop(&mut self, cell: &Arc<ProcessCell>, reason: ExitReason) -> Wakeup {
        let Some(relations) = self.relations_mut() else { return Wakeup::None };
        relations.exit.get_or_insert(reason);
        cell.set(STOP);
        self.schedule(WakeReason::Other)
    }

    /// Makes a server end after the requests that it has, whatever the limits of its mailbox. It takes no new ones.
    pub(crate) fn stop_in_order(&mut self, cell: &Arc<ProcessCell>, reason: ExitReason) -> Wakeup {
        if matches!(self.phase, Phase::Ended(_)) || cell.has(TAKES_NO_REQUESTS) {
            return Wakeup::None;
        }
        cell.set(TAKES_NO_REQUESTS);
        self.mailbox.push_beyond_limits(Other::Typed(PendingMessage::new(Arc::new(Stop(reason)))));
        self.observe(cell, None);
        self.arrived(cell)
    }

    /// Registers the waker of a receive inside a sub-executor. Returns the waker that it replaces, to be dropped after
    /// unlocking.
    pub(crate) fn wait(&mut self, waker: &Waker) -> Option<Waker> {
        match &self.receiver {
            Some(receiver) if receiver.will_wake(waker) => None,
            _ => self.receiver.replace(waker.clone()),
        }
    }

    /// Shows the entry that was just pushed to traces, and notes its arrival if it is likely to wait. Without `from`, its
    /// sender is the current process.
    #[inline]
    fn observe(&mut self, cell: &ProcessCell, from: Option<&Pid>) {
        let will_wait = matches!(self.task, TaskState::Parked { wants_message: false, .. })
            || cell.has(SUSPENDED)
            || self.mailbox.is_sampled();
        if will_wait || cell.runtime.is_tracing() {
            self.observe_slowly(cell, from, will_wait);
        }
    }

    #[cold]
    fn observe_slowly(&mut self, cell: &ProcessCell, from: Option<&Pid>, will_wait: bool) {
        let (rt, Some(entry)) = (&cell.runtime, self.mailbox.inbox().back()) else { return };
        let summary = entry.summary();
        let from = summary.from.or(from.copied()).unwrap_or_else(|| Pid::new(rt.incarnation(), rt.sender()));
        let may_move_up = self.mailbox.policy() == OverflowPolicy::DropOldest;
        let index = if may_move_up { 0 } else { self.mailbox.pushed() - 1 };
        rt.trace_delivered(from, cell.serial(), &summary, Some(Slot { address: entry.address(), index }));
        if will_wait {
            self.note_arrival(cell, Some(from));
        }
    }

    /// An entry was put into the mailbox.
    #[inline]
    fn arrived(&mut self, cell: &Arc<ProcessCell>) -> Wakeup {
        cell.shared.arrived.store(self.mailbox.pushed(), Ordering::Relaxed);
        match (&self.task, self.receiver.take()) {
            (_, Some(receiver)) => Wakeup::Wake(receiver),
            (TaskState::Parked { wants_message: true, .. }, None) => self.schedule(WakeReason::Message),
            _ => Wakeup::None,
        }
    }

    #[inline]
    fn schedule(&mut self, reason: WakeReason) -> Wakeup {
        match std::mem::replace(&mut self.task, TaskState::Scheduled { notified: false }) {
            TaskState::Parked { task, .. } => Wakeup::Schedule(task, reason),
            TaskState::Scheduled { .. } => {
                self.task = TaskState::Scheduled { notified: true };
                Wakeup::None
            }
        }
    }
}

/// Locks two different cells, the lower serial first.
pub(crate) fn lock_both<'a>(
    a: &'a ProcessCell,
    b: &'a ProcessCell,
) -> (MutexGuard<'a, State>, MutexGuard<'a, State>) {
    debug_assert_ne!(a.serial(), b.serial(), "a cell is locked once");
    if a.serial() < b.serial() {
        let first = a.lock();
        (first, b.lock())
    } else {
        let first = b.lock();
        (a.lock(), first)
    }
}

impl ArcWake for ProcessCell {
    fn wake_by_ref(cell: &Arc<Self>) {
        cell.notify();
    }
}

/// The exit reason of a process whose mailbox overflows with [`OverflowPolicy::ExitReceiver`].
const OVERFLOW: &str = "mailbox overflow";

/// The process must end: its body is not polled again.
pub(crate) const STOP: u16 = 1;
/// Spawned held: the body is not polled before `Runtime::release`.
pub(crate) const HELD: u16 = 1 << 1;
/// Receives wait until `Runtime::resume`.
pub(crate) const SUSPENDED: u16 = 1 << 2;
/// Exit signals become messages.
pub(crate) const TRAPS_EXITS: u16 = 1 << 3;
/// `Remote::ended` is called when the process ends.
pub(crate) const TRACKED: u16 = 1 << 4;
/// The process has ended, and its links and monitors have been notified.
pub(crate) const DONE: u16 = 1 << 5;
/// The process is a server: it accepts typed messages.
pub(crate) const IS_SERVER: u16 = 1 << 6;
/// The body is over and about to be dropped. What it drops is dropped because the process ends.
pub(crate) const ENDING: u16 = 1 << 7;
/// The process is a supervisor: a shutdown stops it before other processes, and it stops its children.
pub(crate) const IS_SUPERVISOR: u16 = 1 << 8;
/// The process has received an entry out of turn.
pub(crate) const SELECTIVE: u16 = 1 << 9;
/// The server is about to end. New calls and casts fail as if it had, so that their senders know that it did not see them.
pub(crate) const TAKES_NO_REQUESTS: u16 = 1 << 10;
/// The process, or a server that it started, was refused a name. If its start then fails, a later start may succeed.
pub(crate) const WAS_REFUSED_A_NAME: u16 = 1 << 11;
/// The process stops a unique server in order, so a shutdown stops it before the processes that the server may need.
pub(crate) const RUNS_UNIQUE_SERVER: u16 = 1 << 12;
/// The server's `init` has not returned yet.
pub(crate) const IN_INIT: u16 = 1 << 13;
/// The server's `init` has returned, so its parent and its node can stop it in order.
pub(crate) const HAS_STARTED: u16 = 1 << 14;
/// The process is a global server, or the child of a supervisor on another node. Its node stops it before it leaves.
pub(crate) const ENDS_WITH_NODE: u16 = 1 << 15;
