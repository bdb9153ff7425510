//! `deadlocks`: cycles of processes that wait in calls.
//!
//! Only one call of each process is considered.

use std::time::Duration;

use regatta::attach::{Activity, ListProcesses, PendingCall, Process, ProcessOrder, Waiter, deadlocks};
use tokio::time::Instant;

use super::processes::callee;
use crate::inquiry::{Inquiry, name_of};
use crate::response::Response;
use crate::table::Value::Nanos;
use crate::table::{Table, row};

/// The longest calls of each node that are considered.
const CALLS_MAX: u32 = 2_000;
/// Gives calls that have only just begun the age that a deadlock needs.
const PAUSE: Duration = Duration::from_millis(100);

/// A process, and the call in which it waits.
pub(super) type Wait = (Process, PendingCall);

pub(super) async fn run(inquiry: &Inquiry) -> Response {
    inquiry.wait(PAUSE).await;
    let mut table = Table::default();
    for (number, cycle) in (1..).zip(cycles(&waits(inquiry).await)) {
        for (process, call) in cycle {
            row!(
                table,
                cycle = number,
                pid = inquiry.pid(process.pid),
                name = name_of(process),
                waits_for = callee(inquiry, call),
                waited_ns = Nanos(call.waited_ns),
                timeout_ns = Nanos(call.timeout_ns),
            );
        }
    }
    inquiry.findings(table, "no deadlocks")
}

/// Calls that were all pending at one moment. Nodes answer at different times, so these are the calls that had begun
/// before the first node was asked.
pub(super) async fn waits(inquiry: &Inquiry) -> Vec<Wait> {
    let request = &ListProcesses {
        order: ProcessOrder::Call.into(),
        status: Activity::Calling.to_string(),
        max: CALLS_MAX,
        ..ListProcesses::default()
    };
    let (begun, mut waits) = (Instant::now(), Vec::new());
    let pages = inquiry.each(|node| async move {
        Ok((inquiry.list(node, request.clone(), CALLS_MAX).await?, begun.elapsed()))
    });
    for (node, (page, elapsed)) in pages.await {
        let is_earlier = |process: &Process| {
            process.call.as_ref().is_some_and(|call| Duration::from_nanos(call.waited_ns) >= elapsed)
        };
        if page.next.is_some() && page.processes.last().is_some_and(is_earlier) {
            inquiry.fail(format!("only the {CALLS_MAX} longest calls on {node} were considered").into());
        }
        waits.extend(
            page.processes
                .into_iter()
                .filter(is_earlier)
                .filter_map(|mut process| process.call.take().map(|call| (process, call))),
        );
    }
    waits
}

pub(super) fn cycles(waits: &[Wait]) -> Vec<Vec<&Wait>> {
    let waiters = waits.iter().map(|(process, call)| Waiter {
        pid: process.pid.into(),
        names: &process.names,
        to: call.to.into(),
        to_name: Some(call.name.as_str()).filter(|name| !name.is_empty()),
    });
    let cycles = deadlocks(&waiters.collect::<Vec<_>>());
    cycles.into_iter().map(|cycle| cycle.into_iter().map(|index| &waits[index]).collect()).collect()
}
