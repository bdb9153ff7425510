//! Inspecting processes.
//!
//! Each process is read under its own lock, and a list is read page by page. So inspecting a node with a
//! million processes stops none of them.

use std::sync::Arc;
use std::time::Duration;

use regatta_proto::id::{Name, Pid, Reference};

use super::calling::CallInfo;
use super::cell::{HELD, IS_SERVER, ProcessCell, SUSPENDED, TRAPS_EXITS};
use super::mailbox::Envelope;
use super::relations::Link;
use super::runtime::Runtime;
use crate::sync::atomic::Ordering;

/// What a process is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ProcessStatus {
    /// The body waits for a message, a timer or another future.
    Waiting,
    /// The body is being polled.
    Running,
    /// The process is [held](super::SpawnOptions::held) or [suspended](Runtime::suspend).
    Suspended,
}

/// A snapshot of one process.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProcessInfo {
    /// Its pid.
    pub pid: Pid,
    /// Its label.
    pub label: Option<Arc<str>>,
    /// Its registered names, in order.
    pub names: Vec<Name>,
    /// What it is doing.
    pub status: ProcessStatus,
    /// Entries in its mailbox.
    pub mailbox_depth: u64,
    /// Bytes of the message bodies in its mailbox.
    pub mailbox_bytes: u64,
    /// Bytes of its cell, its body and its mailbox. What the body allocates is not counted.
    pub memory_bytes: u64,
    /// Entries that it has received so far: messages, exits and downs.
    pub messages_handled: u64,
    /// The processes that it is linked to, in order.
    pub links: Vec<Pid>,
    /// Its monitors and their targets, in order.
    pub monitors: Vec<(Reference, Pid)>,
    /// The processes that monitor it, in order. A process with two monitors is listed twice.
    pub monitored_by: Vec<Pid>,
    /// The process that spawned it.
    pub parent: Option<Pid>,
    /// Whether it [traps exits](super::Context::trap_exit).
    pub trap_exit: bool,
    /// The groups that it is a member of, in order.
    pub groups: Vec<Name>,
    /// The name of its body's or server's type.
    pub initial_call: &'static str,
    /// The time since it was spawned.
    pub age: Duration,
    /// The call whose reply it waits for. Of several calls at the same time, this is one.
    pub waits_for: Option<CallInfo>,
    /// Whether it is a server that has dropped a message of bytes, because it does not implement `info`.
    pub ignores_messages: bool,
}

/// Entries of the mailboxes of a runtime.
pub(crate) struct MailboxDepths {
    pub(crate) total: u64,
    pub(crate) longest: u64,
}

/// # Inspecting processes
impl Runtime {
    /// The pids of all live processes, in order of their start.
    #[must_use]
    pub fn processes(&self) -> Vec<Pid> {
        let cells = self.inner.table.page(0, usize::MAX);
        cells.iter().filter(|cell| cell.is_alive()).map(|cell| cell.pid()).collect()
    }

    /// A snapshot of a process. Returns `None` if it is not alive in this runtime.
    #[must_use]
    pub fn process_info(&self, pid: Pid) -> Option<ProcessInfo> {
        look(&*self.local(pid)?, usize::MAX)
    }

    /// Snapshots of up to `max` live processes with a serial above `after_serial`, in order. To list all
    /// processes, start with 0, continue with the serial of the last one, and stop at an empty page.
    ///
    /// Processes are read one at a time, so the result is not a consistent snapshot of the runtime.
    #[must_use]
    pub fn process_infos(&self, after_serial: u64, max: usize) -> Vec<ProcessInfo> {
        let mut after = after_serial;
        loop {
            let cells = self.inner.table.page(after, max);
            let Some(last) = cells.last() else { return Vec::new() };
            let page: Vec<_> = cells.iter().filter_map(|cell| look(cell, usize::MAX)).collect();
            if !page.is_empty() {
                return page;
            }
            // All of them have ended in the meantime. An empty page would mean the end of the list.
            after = last.serial();
        }
    }

    /// The entries in all mailboxes, and in the longest one. No process is locked.
    pub(crate) fn mailbox_depths(&self) -> MailboxDepths {
        let mut depths = MailboxDepths { total: 0, longest: 0 };
        let note = |_, cell: &ProcessCell| {
            let depth = cell.depth();
            depths.total += depth;
            depths.longest = depths.longest.max(depth);
            false
        };
        self.inner.table.scan(note, &mut drop);
        depths
    }

    /// The processes that are being polled: at most one for each thread.
    pub(crate) fn running_processes(&self) -> Vec<ProcessInfo> {
        let mut running = Vec::new();
        let is_running = |_, cell: &ProcessCell| cell.status() == ProcessStatus::Running;
        self.inner.table.scan(is_running, &mut |cell| running.extend(self.process_info(cell.pid())));
        running
    }

    /// Sets the label of a process. It is cut to 255 bytes. Returns whether the process was alive.
    pub fn set_label(&self, pid: Pid, label: impl AsRef<str>) -> bool {
        let Some(cell) = self.local(pid) else { return false };
        cell.lock().relations_mut().map(|my| my.label = Some(cut(label.as_ref()))).is_some()
    }
}

/// Cuts a label to the maximum length.
pub(crate) fn cut(label: &str) -> Arc<str> {
    label[..label.floor_char_boundary(LABEL_BYTES_MAX)].into()
}

impl ProcessCell {
    pub(crate) fn status(&self) -> ProcessStatus {
        match () {
            () if self.has(HELD | SUSPENDED) => ProcessStatus::Suspended,
            () if self.own.running.load(Ordering::Relaxed) => ProcessStatus::Running,
            () => ProcessStatus::Waiting,
        }
    }

    /// The entries in its mailbox, read without the lock.
    #[inline]
    pub(crate) fn depth(&self) -> u64 {
        self.shared.arrived.load(Ordering::Relaxed).saturating_sub(self.own.handled.count())
    }

    /// Whether it runs, waits in a call, has a message, or is a server that is handling one.
    pub(crate) fn has_work(&self) -> bool {
        self.depth() > 0
            || self.own.calling.since().is_some()
            || self.own.running.load(Ordering::Relaxed)
            || self.has(IS_SERVER) && !self.has(SUSPENDED) && !self.own.wants_message.load(Ordering::Relaxed)
    }

    /// Its [memory](ProcessInfo::memory_bytes) with a mailbox of so many entries and bytes.
    pub(crate) fn memory_with(&self, (entries, bytes): (u64, u64)) -> u64 {
        size_of::<Self>() as u64 + u64::from(self.body_bytes) + entries * size_of::<Envelope>() as u64 + bytes
    }
}

/// A snapshot with at most `max` names, links and monitors each.
pub(crate) fn look(cell: &ProcessCell, max: usize) -> Option<ProcessInfo> {
    let (here, serial, status) = (cell.pid().incarnation(), cell.meta.parent, cell.status());
    let state = cell.lock();
    let relations = state.relations().ok()?;
    let (mailbox_depth, mailbox_bytes) = state.mailbox.depth(&cell.own.handled);
    let mut info = ProcessInfo {
        pid: cell.pid(),
        label: None,
        names: Vec::new(),
        status,
        mailbox_depth,
        mailbox_bytes,
        memory_bytes: cell.memory_with((mailbox_depth, mailbox_bytes)),
        messages_handled: cell.own.handled.count(),
        links: Vec::new(),
        monitors: Vec::new(),
        monitored_by: Vec::new(),
        parent: (serial != 0).then(|| Pid::new(here, serial)),
        trap_exit: cell.has(TRAPS_EXITS),
        groups: Vec::new(),
        initial_call: (cell.meta.initial_call)(),
        age: Duration::from_nanos(cell.runtime().age().saturating_sub(cell.meta.spawned_at)),
        waits_for: None,
        ignores_messages: relations.is_some_and(|relations| relations.ignores_messages),
    };
    if let Some(relations) = relations {
        info.label.clone_from(&relations.label);
        info.names = relations.names.iter().take(max).cloned().collect();
        let active = relations.links.iter().filter(|(_, link)| **link == Link::Active);
        info.links = active.take(max).map(|(pid, _)| *pid).collect();
        info.monitors =
            relations.monitors.iter().take(max).map(|(reference, pid)| (*reference, *pid)).collect();
        info.monitored_by = relations.watchers.iter().take(max).map(|(pid, _)| *pid).collect();
        info.parent = info.parent.or(relations.parent);
        info.groups = relations.grouped.as_ref().map(|grouped| grouped.names()).unwrap_or_default();
    }
    drop(state);
    info.waits_for = cell.runtime().call_of(cell);
    Some(info)
}

const LABEL_BYTES_MAX: usize = 255;
