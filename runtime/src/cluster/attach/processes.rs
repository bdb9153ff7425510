//! Answers about processes.

use std::cmp::Reverse;

use regatta_proto::id::Pid;

use super::page::{cut, fill, nanos, rows_max};
use crate::actor::ProcessInfo;
use crate::actor::inspect::{Activity, MessageCounts, Observed, Place, Selection, Waiting};
use crate::attach::{
    Inspect, Inspection, ListProcesses, MailboxEntry, PendingCall, Process, ProcessPage, Rank, Target,
};
use crate::cluster::core::Core;
use crate::cluster::state::attach::Window;

/// Names, links, monitors and groups that are shown of one process.
pub(super) const RELATIONS_MAX: usize = 16;
const MAILBOX_ENTRIES_MAX: u32 = 200;
/// The sampling windows of `ps` that a node keeps. A further one replaces the oldest.
const WINDOWS_MAX: usize = 4;
pub(super) const NO_PROCESS: &str = "no such process";

impl Core {
    pub(super) fn list_processes(&self, owner: u64, request: &ListProcesses) -> Result<ProcessPage, String> {
        let unknown = || format!("this node does not know the status {:?}", request.status);
        let status = Some(request.status.as_str()).filter(|status| !status.is_empty());
        let activity = status.map(|status| Activity::parse(status).ok_or_else(unknown)).transpose()?;

        let is_own = |window: &mut Window| request.window && window.owner == owner;
        let window = self.attach.windows.lock().extract_if(.., is_own).next();
        let window_ns = window.as_ref().map(|window| self.runtime.age().saturating_sub(window.begun));
        let counts = window.map_or_else(MessageCounts::default, |window| window.handled);
        let selection = Selection {
            order: request.order(),
            text: &request.filter,
            activity,
            after: request.after.map(|Rank { key, serial }| Place { key: Reverse(key), serial }),
            since: &counts,
        };

        // One more than a page shows whether more follow.
        let max = rows_max(request.max);
        let mut found = self.runtime.first_processes(&selection, max + 1).into_iter();
        let mut last = None;
        let mut rows = found.by_ref().take(max).filter_map(|(place, process)| {
            last = Some(Rank { key: place.key.0, serial: place.serial });
            Some(Process { messages: counts.since(&process), ..describe(&process)? })
        });
        let processes = fill(&mut rows, max);
        if request.window {
            self.start_window(owner);
        }
        let total = self.runtime.process_count() as u64;
        Ok(ProcessPage { processes, next: found.next().and(last), total, window_ns })
    }

    fn start_window(&self, owner: u64) {
        let window = Window { owner, begun: self.runtime.age(), handled: self.runtime.message_counts() };
        let mut windows = self.attach.windows.lock();
        windows.insert(0, window);
        windows.truncate(WINDOWS_MAX);
    }

    pub(super) fn inspect(&self, request: &Inspect, payloads: bool) -> Result<Inspection, String> {
        let process = self.observe(&request.target)?;
        // One more than is listed shows whether there are more.
        let mut info = process.info(RELATIONS_MAX + 1).ok_or(NO_PROCESS)?;
        let lengths = [
            info.names.len(),
            info.links.len(),
            info.monitors.len(),
            info.monitored_by.len(),
            info.groups.len(),
        ];
        info.names.truncate(RELATIONS_MAX);
        let mut mailbox = Vec::new();
        process.mailbox(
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
            process: row_of(&process, info),
        })
    }

    pub(super) fn observe(&self, target: &Target) -> Result<Observed, &'static str> {
        let by_name = || self.runtime.observe_named(&target.name);
        target.pid.map_or_else(by_name, |pid| self.runtime.observe(pid.into())).ok_or(NO_PROCESS)
    }
}

/// `None` if the process has ended.
pub(super) fn describe(process: &Observed) -> Option<Process> {
    Some(row_of(process, process.info(RELATIONS_MAX)?))
}

fn row_of(process: &Observed, info: ProcessInfo) -> Process {
    Process {
        pid: info.pid.into(),
        label: info.label.as_deref().unwrap_or_default().to_owned(),
        names: info.names.iter().map(ToString::to_string).collect(),
        status: process.activity().to_string(),
        mailbox: info.mailbox_depth,
        oldest_ns: process.oldest_ns(),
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
