//! Exit signals: how a process handles one, and which processes its end notifies.
//!
//! The rules are those of the Erlang reference manual, chapter "Processes":
//! - A process that traps exits receives [`Received::Exit`].
//! - Any other process ends with the same reason, except that it ignores the normal exit of a linked process.
//! - [`ExitReason::Killed`] that is sent to a process cannot be trapped. The processes linked to it then get
//!   an exit with `Killed`, which they can trap.
//! - Unlike in OTP, a server that its parent or its node shuts down stops in order, also if it does not trap exits.
//! - A link's exit and a monitor's `Down` count only while the receiver has an entry for the link or monitor.
//!   So each fires at most once, and nothing fires after an unlink or a demonitor.

use std::sync::Arc;

use regatta_proto::id::{Pid, Reference};
use regatta_proto::reason::ExitReason;
use regatta_proto::signal::Signal;

use super::abnormal_exit;
use super::cell::{FinalState, HAS_STARTED, ProcessCell, State, TAKES_NO_REQUESTS, TRAPS_EXITS, Wakeup};
use super::process::ProcessHandle;
use super::received::Received;
use super::relations::{Link, Relations};
use super::runtime::Runtime;
use crate::sync::atomic::Ordering;

/// A linked process has ended, or does not exist.
pub(crate) fn take_link_exit(cell: &Arc<ProcessCell>, from: Pid, reason: ExitReason) {
    let mut state = cell.lock();
    let entry = state.relations_if_any().and_then(|relations| relations.links.remove(&from));
    let entry = if planted!(UnlinkRace) { entry.map(|_| Link::Active) } else { entry };
    let wakeup = match entry {
        Some(Link::Active) if is_stop_request(cell, &mut state, from, &reason) => {
            take_stop_request(cell, &mut state, from, reason)
        }
        Some(Link::Active) if cell.has(TRAPS_EXITS) => {
            state.push_signal(cell, Received::Exit { from, reason })
        }
        // Servers that shut down together must not cut each other's `terminate` short.
        Some(Link::Active) if reason == ExitReason::Shutdown && cell.has(TAKES_NO_REQUESTS) => Wakeup::None,
        Some(Link::Active) if reason != ExitReason::Normal => state.stop(cell, reason),
        // A normal exit, or the link was removed.
        _ => Wakeup::None,
    };
    drop(state);
    wakeup.run();
}

/// Handles an exit signal that was sent to the process. Returns whether it was alive.
pub(crate) fn take_exit(cell: &Arc<ProcessCell>, from: Pid, reason: ExitReason) -> bool {
    let mut state = cell.lock();
    let alive = state.relations().is_ok();
    let wakeup = match reason {
        ExitReason::Killed => state.stop(cell, ExitReason::Killed),
        reason if is_stop_request(cell, &mut state, from, &reason) => {
            take_stop_request(cell, &mut state, from, reason)
        }
        reason if cell.has(TRAPS_EXITS) => state.push_signal(cell, Received::Exit { from, reason }),
        ExitReason::Normal if from != cell.pid() => Wakeup::None,
        reason => state.stop(cell, reason),
    };
    drop(state);
    wakeup.run();
    alive
}

/// Whether the process is a server, and its node or its parent shuts it down, or its parent is lost.
fn is_stop_request(cell: &ProcessCell, state: &mut State, from: Pid, reason: &ExitReason) -> bool {
    if planted!(NoTerminate)
        || !cell.has(HAS_STARTED)
        || !matches!(reason, ExitReason::Shutdown | ExitReason::NoConnection)
    {
        return false;
    }
    let is_local_parent = cell.runtime().is_here(from) && from.serial() == cell.meta.parent;
    from.serial() == 0
        || is_local_parent
        || state.relations_if_any().is_some_and(|my| my.parent == Some(from))
}

fn take_stop_request(cell: &Arc<ProcessCell>, state: &mut State, from: Pid, reason: ExitReason) -> Wakeup {
    if !cell.has(TRAPS_EXITS) {
        return state.stop_in_order(cell, reason);
    }
    // A handler that traps exits may be waiting for this signal. If it takes the signal, the request behind it ends the server.
    let first = state.push_signal(cell, Received::Exit { from, reason: reason.clone() });
    let second = state.stop_in_order(cell, reason);
    if matches!(first, Wakeup::None) { second } else { first }
}

/// Ends the process, whether it traps exits or not. Returns whether it was alive.
pub(crate) fn kill(cell: &Arc<ProcessCell>) -> bool {
    take_exit(cell, cell.runtime().node_pid(), ExitReason::Killed)
}

/// A monitored process has ended, or does not exist.
pub(crate) fn take_down(cell: &Arc<ProcessCell>, pid: Pid, reference: Reference, reason: ExitReason) {
    let mut state = cell.lock();
    let gate = state.relations_if_any().is_some_and(|relations| {
        let mine = relations.monitors.get(&reference) == Some(&pid);
        if mine && !planted!(DownTwice) {
            relations.monitors.remove(&reference);
        }
        mine
    });
    let wakeup =
        if gate { state.push_signal(cell, Received::Down { reference, pid, reason }) } else { Wakeup::None };
    drop(state);
    wakeup.run();
}

/// Ends a process whose body is dropped, and notifies the others, once.
///
/// Names and groups are released first, so that a process that learns of the end finds them free. Then links,
/// watchers and the process's own monitors are notified, each in the order of their pids, and at last the
/// tasks that wait in `join`.
pub(crate) fn finish(cell: &Arc<ProcessCell>, outcome: ExitReason) {
    let Some(FinalState { reason, relations, unread, tracked }) = cell.end(outcome) else { return };
    let rt = cell.runtime();
    rt.inner.timers.clear_alarm(rt, cell);
    if let Some(hook) = &rt.inner.exit_hook {
        abnormal_exit::report(hook, cell, relations.as_deref(), &reason);
    }
    if unread > 0 {
        rt.inner.drops.unread.fetch_add(unread, Ordering::Relaxed);
    }
    if tracked && let Some(remote) = rt.remote() {
        remote.ending(cell.serial());
    }
    if let Some(relations) = relations {
        rt.inner.registry.release(cell, &relations.names);
        rt.inner.aliases.release(&relations.aliases);
        if let Some(grouped) = &relations.grouped {
            rt.inner.groups.release(rt, cell, grouped);
        }
        fan_out(rt, cell, *relations, &reason);
    }
    if rt.is_tracing() {
        rt.trace_exited(cell.pid());
    }
    if tracked && let Some(remote) = rt.remote() {
        remote.ended(cell.serial());
    }
    let entry = rt.inner.table.remove(cell.serial());
    drop(entry);
    cell.done();
    rt.ended();
}

fn fan_out(rt: &Runtime, cell: &Arc<ProcessCell>, relations: Relations, reason: &ExitReason) {
    let (me, here) = (cell.pid(), rt.incarnation());
    for (pid, link) in relations.links {
        if pid.incarnation() != here {
            if link == Link::Active {
                rt.signal(me.serial(), pid, Signal::LinkExit(reason.clone()));
            }
        } else if let Some(peer) = rt.inner.table.find(pid.serial()) {
            take_link_exit(&peer, me, reason.clone());
        }
    }
    for (pid, reference) in relations.watchers {
        if pid.incarnation() != here {
            rt.signal(me.serial(), pid, Signal::Down { reference, reason: reason.clone() });
        } else if let Some(watcher) = rt.inner.table.find(pid.serial()) {
            take_down(&watcher, me, reference, reason.clone());
        }
    }
    for (reference, pid) in relations.monitors {
        if pid.incarnation() != here {
            rt.signal(me.serial(), pid, Signal::Demonitor { reference });
        } else if let Some(watched) = rt.inner.table.find(pid.serial())
            && let Some(relations) = watched.lock().relations_if_any()
        {
            relations.watchers.remove(&(me, reference));
        }
    }
}

impl ProcessHandle {
    /// Ends the process as a kill does, but with this reason.
    pub(crate) fn kill_with(&self, reason: ExitReason) {
        let wakeup = self.cell.lock().stop(&self.cell, reason);
        wakeup.run();
    }
}
