//! Answers about processes.

use std::cell::Cell;
use std::cmp::Reverse;
use std::sync::Arc;

use regatta_proto::id::Pid;
use rustc_hash::FxHashMap;

use super::page::{cut, fill, nanos, rows_max};
use crate::actor::arrivals::Waiting;
use crate::actor::cell::ProcessCell;
use crate::actor::info::look;
use crate::actor::{ProcessInfo, ProcessStatus};
use crate::attach::{
    Inspect, Inspection, ListProcesses, MailboxEntry, PendingCall, Process, ProcessOrder, ProcessPage, Rank,
    Target,
};
use crate::cluster::core::Core;
use crate::cluster::state::attach::Window;

/// Names, links, monitors and groups that are shown of one process.
pub(super) const RELATIONS_MAX: usize = 16;
const MAILBOX_ENTRIES_MAX: u32 = 200;
const WINDOWS_MAX: usize = 4;
pub(super) const NO_PROCESS: &str = "no such process";

/// A key and a serial. The smallest comes first.
type Place = (Reverse<u64>, u64);

impl Core {
    pub(super) fn list_processes(&self, owner: u64, request: &ListProcesses) -> ProcessPage {
        let is_own = |window: &mut Window| request.window && window.owner == owner;
        let window = self.attach.windows.lock().extract_if(.., is_own).next();
        let messages = |cell: &ProcessCell| {
            let before = window.as_ref().and_then(|window| window.handled.get(&cell.serial()));
            cell.own.handled.count().saturating_sub(before.copied().unwrap_or(0))
        };
        let (max, now) = (rows_max(request.max), self.runtime.age());
        let (mut found, mut last) = (self.first_processes(request, max + 1, &messages).into_iter(), None);
        let mut rows = found.by_ref().take(max).filter_map(|((Reverse(key), serial), cell)| {
            last = Some(Rank { key, serial });
            Some(Process { messages: messages(&cell), ..row(&cell)? })
        });
        let processes = fill(&mut rows, max);
        if request.window {
            self.start_window(owner);
        }
        ProcessPage {
            processes,
            next: found.next().and(last),
            total: self.runtime.process_count() as u64,
            window_ns: window.map(|window| now.saturating_sub(window.begun)),
        }
    }

    /// The first `count` processes of a list. Most of the others are ruled out without taking their locks.
    fn first_processes(
        &self,
        request: &ListProcesses,
        count: usize,
        messages: &dyn Fn(&ProcessCell) -> u64,
    ) -> Vec<(Place, Arc<ProcessCell>)> {
        let (order, table) = (request.order(), &self.runtime.inner.table);
        let after = request.after.map(|rank| (Reverse(rank.key), rank.serial));
        if order == ProcessOrder::Age && request.filter.is_empty() && request.status.is_empty() {
            let cells = table.page(after.map_or(0, |(_, serial)| serial), count);
            return cells.into_iter().map(|cell| ((Reverse(0), cell.serial()), cell)).collect();
        }
        let key_at_most = |cell: &ProcessCell| match order {
            ProcessOrder::Age => 0,
            ProcessOrder::Mailbox => cell.depth(),
            ProcessOrder::Messages => messages(cell),
            ProcessOrder::Memory if cell.depth() > 0 => u64::MAX,
            ProcessOrder::Memory => cell.memory_with((0, 0)),
            ProcessOrder::Call => cell.own.calling.since().map_or(0, |since| u64::MAX - since),
        };
        let mut first: Vec<(Place, Arc<ProcessCell>)> = Vec::new();
        let last = Cell::new((Reverse(0), u64::MAX));
        let may_belong = |serial, cell: &ProcessCell| {
            (Reverse(key_at_most(cell)), serial) < last.get()
                && (request.status.is_empty() || request.status == status(cell))
        };
        table.scan(may_belong, &mut |cell| {
            let key = match order {
                ProcessOrder::Memory => cell.memory_with(cell.lock().mailbox.depth(&cell.own.handled)),
                _ => key_at_most(&cell),
            };
            let place = (Reverse(key), cell.serial());
            if Some(place) > after && place < last.get() && cell.mentions(&request.filter) {
                first.insert(first.partition_point(|(other, _)| *other < place), (place, cell));
                first.truncate(count);
                last.set(first.get(count - 1).map_or(last.get(), |(place, _)| *place));
            }
        });
        first
    }

    fn start_window(&self, owner: u64) {
        let mut window = Window { owner, begun: self.runtime.age(), handled: FxHashMap::default() };
        self.runtime.inner.table.scan(|_, cell| cell.own.handled.count() > 0, &mut |cell| {
            window.handled.insert(cell.serial(), cell.own.handled.count());
        });
        let mut windows = self.attach.windows.lock();
        windows.insert(0, window);
        windows.truncate(WINDOWS_MAX);
    }

    pub(super) fn inspect(&self, request: &Inspect, payloads: bool) -> Result<Inspection, String> {
        let cell = self.find(&request.target)?;
        // One more than is listed shows whether there are more.
        let mut info = look(&cell, RELATIONS_MAX + 1).ok_or(NO_PROCESS)?;
        let lengths = [
            info.names.len(),
            info.links.len(),
            info.monitors.len(),
            info.monitored_by.len(),
            info.groups.len(),
        ];
        info.names.truncate(RELATIONS_MAX);
        let mut mailbox = Vec::new();
        cell.waiting(
            request.mailbox_max.min(MAILBOX_ENTRIES_MAX) as usize,
            &mut |Waiting { position, summary, waited_ns }| {
                mailbox.push(MailboxEntry {
                    position,
                    kind: summary.kind.into(),
                    from: summary.from.map(Into::into),
                    bytes: summary.bytes,
                    waited_ns,
                    payload: if payloads { summary.shown_payload() } else { Vec::new() },
                });
            },
        );
        let ids = |pids: &[Pid]| pids.iter().take(RELATIONS_MAX).map(|pid| (*pid).into()).collect();
        Ok(Inspection {
            parent: info.parent.map(Into::into),
            trap_exit: info.trap_exit,
            links: ids(&info.links),
            monitors: info.monitors.iter().take(RELATIONS_MAX).map(|(_, pid)| (*pid).into()).collect(),
            monitored_by: ids(&info.monitored_by),
            groups: info.groups.iter().take(RELATIONS_MAX).map(ToString::to_string).collect(),
            mailbox,
            more: lengths.iter().any(|length| *length > RELATIONS_MAX),
            process: row_of(&cell, info),
        })
    }

    pub(super) fn find(&self, target: &Target) -> Result<Arc<ProcessCell>, &'static str> {
        let by_name = || self.runtime.inner.registry.find(&target.name);
        target.pid.map_or_else(by_name, |pid| self.runtime.local(pid.into())).ok_or(NO_PROCESS)
    }
}

fn status(cell: &ProcessCell) -> &'static str {
    match cell.status() {
        ProcessStatus::Suspended => "suspended",
        ProcessStatus::Running => "running",
        ProcessStatus::Waiting if cell.own.calling.since().is_some() => "calling",
        ProcessStatus::Waiting => "waiting",
    }
}

/// `None` if the process has ended.
pub(super) fn row(cell: &ProcessCell) -> Option<Process> {
    Some(row_of(cell, look(cell, RELATIONS_MAX)?))
}

fn row_of(cell: &ProcessCell, info: ProcessInfo) -> Process {
    Process {
        pid: info.pid.into(),
        label: info.label.as_deref().unwrap_or_default().to_owned(),
        names: info.names.iter().map(ToString::to_string).collect(),
        status: status(cell).to_owned(),
        mailbox: info.mailbox_depth,
        oldest_ns: cell.waiting(0, &mut |_| {}),
        messages: info.messages_handled,
        memory_bytes: info.memory_bytes,
        age_ns: nanos(info.age),
        call: info.waits_for.map(|call| PendingCall {
            to: call.to.into(),
            name: call.name.as_ref().map(ToString::to_string).unwrap_or_default(),
            waited_ns: nanos(call.waited),
            timeout_ns: nanos(call.timeout),
        }),
        initial_call: cut(info.initial_call, 255),
    }
}
