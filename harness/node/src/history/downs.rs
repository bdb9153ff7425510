//! Each monitor fires at most once, and each monitor of a process that has ended has fired, unless its watcher
//! ended before the notice was due.

use std::collections::BTreeMap;

use regatta::Pid;

use super::checker::{History, Problems, seconds};
use super::event::EventKind;

/// How long a notice may take. By default, a connection ends after this much silence, which fires the monitor.
const NOTICE_WITHIN_NS: u64 = 10_000_000_000;

pub(super) fn check(history: &History) -> Result<(), String> {
    let mut fired: BTreeMap<(Pid, u64), u64> = BTreeMap::new();
    // When the end of each process was first noticed.
    let mut ended: BTreeMap<Pid, u64> = BTreeMap::new();
    let mut problems = Problems::default();
    let notices = history.select(|event| match event {
        EventKind::Notified { watcher, process, reason, monitor, kind } if kind != "name" => {
            Some((watcher, process, reason, monitor))
        }
        _ => None,
    });
    for (at_ns, (watcher, process, reason, monitor)) in notices {
        if reason != "noconnection" {
            ended.entry(*process).or_insert(at_ns);
        }
        let Some(monitor) = monitor else { continue };
        if let Some(before) = fired.insert((*watcher, *monitor), at_ns) {
            problems.add(|| {
                format!(
                    "the monitor of `{}` on `{}` fired twice: at {} and at {}",
                    history.label(*watcher),
                    history.label(*process),
                    seconds(before),
                    seconds(at_ns),
                )
            });
        }
    }
    let exits = history.select(|event| match event {
        EventKind::Exited { process, .. } => Some(*process),
        _ => None,
    });
    let exited: BTreeMap<Pid, u64> = exits.map(|(at_ns, process)| (process, at_ns)).collect();
    let monitors = history.select(|event| match event {
        EventKind::Monitored { watcher, process, monitor } => Some((watcher, process, monitor)),
        _ => None,
    });
    let last_ns = history.events.iter().map(|event| event.at_ns).max().unwrap_or(0);
    for (at_ns, (watcher, process, monitor)) in monitors {
        // If no watcher was told, only the record of the exit shows the end.
        let is_overdue =
            exited.get(process).is_some_and(|exit_ns| is_due(history, at_ns.max(*exit_ns), last_ns));
        let over = is_overdue || ended.contains_key(process) || !history.node_runs(*process);
        if !over || !history.node_runs(*watcher) || fired.contains_key(&(*watcher, *monitor)) {
            continue;
        }

        let is_excused = exited.get(watcher).is_some_and(|exit_ns| {
            let ends = [exited.get(process), ended.get(process)].into_iter().flatten().copied();
            let end_ns = ends.chain(end_of_node(history, *process, at_ns)).min();
            end_ns.is_none_or(|end_ns| !is_due(history, end_ns.max(at_ns), *exit_ns))
        });
        if !is_excused {
            problems.add(|| {
                format!(
                    "`{}` monitors `{}` since {} and was never told of its end",
                    history.label(*watcher),
                    history.label(*process),
                    seconds(at_ns),
                )
            });
        }
    }
    problems.report()
}

/// When the node of a process was first seen to be gone, from `since_ns` on. `None` if the node still runs.
fn end_of_node(history: &History, process: Pid, since_ns: u64) -> Option<u64> {
    let name = history.nodes.get(&process.incarnation()).filter(|_| !history.node_runs(process))?;
    let ends = history.select(|event| match event {
        EventKind::Node { node, runs: false } => Some(node),
        _ => None,
    });
    ends.filter(|(_, node)| *node == name).map(|(at_ns, _)| at_ns).find(|at_ns| *at_ns >= since_ns)
}

/// Whether the notice of an end at `end_ns` must have arrived by `now_ns`. A fault such as a pause can hold it up,
/// so the time starts again when a fault ends.
fn is_due(history: &History, end_ns: u64, now_ns: u64) -> bool {
    let heals = history.select(|event| matches!(event, EventKind::FaultEnded { .. }).then_some(()));
    let since_ns = heals.map(|(at_ns, ())| at_ns).filter(|at_ns| *at_ns <= now_ns).fold(end_ns, u64::max);
    now_ns.saturating_sub(since_ns) > NOTICE_WITHIN_NS
}

#[cfg(test)]
mod tests {
    use std::slice;

    use super::*;
    use crate::history::Event;
    use crate::history::testing::{history, pid};

    fn watched(watcher: Pid, process: Pid, monitor: u64) -> EventKind {
        EventKind::Monitored { watcher, process, monitor }
    }

    fn told(watcher: Pid, process: Pid, monitor: u64) -> EventKind {
        let kind = "monitor".to_owned();
        EventKind::Notified { watcher, process, kind, reason: "killed".to_owned(), monitor: Some(monitor) }
    }

    #[test]
    fn a_monitor_fires_once_and_for_everybody() {
        let (a, b, dead) = (pid(1, 1), pid(1, 2), pid(2, 1));
        let both = [watched(a, dead, 1), watched(b, dead, 2)];
        let with = |more: &[EventKind]| history(both.iter().chain(more).cloned().collect());
        assert_eq!(check(&with(&[])), Ok(()), "nobody has ended");
        assert_eq!(check(&with(&[told(a, dead, 1), told(b, dead, 2)])), Ok(()));
        assert!(check(&with(&[told(a, dead, 1)])).unwrap_err().contains("never told"));
        let twice = [told(a, dead, 1), told(b, dead, 2), told(a, dead, 1)];
        assert!(check(&with(&twice)).unwrap_err().contains("fired twice"));
        let mut gone = with(&[]);
        gone.running.pop();
        assert!(check(&gone).unwrap_err().contains("never told"), "its node has ended");
    }

    #[test]
    fn the_only_watcher_of_a_killed_process_must_be_told() {
        let (a, dead) = (pid(1, 1), pid(2, 1));
        let (node, label, reason) = ("n2".into(), "dead".into(), "killed".into());
        let mut run =
            history(vec![watched(a, dead, 1), EventKind::Exited { node, process: dead, label, reason }]);
        assert_eq!(check(&run), Ok(()), "the notice may be on its way");

        run.events.push(Event { at_ns: 2 * NOTICE_WITHIN_NS, kind: watched(a, pid(2, 2), 2) });
        assert!(check(&run).unwrap_err().contains("never told"));
    }

    #[test]
    fn a_watcher_that_was_killed_misses_nothing() {
        let (a, b, dead) = (pid(1, 1), pid(1, 2), pid(2, 1));
        let killed =
            EventKind::Exited { node: "n1".into(), process: b, label: "b".into(), reason: "killed".into() };
        let events = vec![watched(a, dead, 1), watched(b, dead, 2), killed, told(a, dead, 1)];
        assert_eq!(check(&history(events)), Ok(()));
    }

    #[test]
    fn a_watcher_is_excused_only_if_it_ended_before_its_notice_was_due() {
        let (a, b, dead) = (pid(1, 1), pid(1, 2), pid(2, 1));
        let killed =
            EventKind::Exited { node: "n1".into(), process: b, label: "b".into(), reason: "killed".into() };
        let at = |seconds: u64, kind| Event { at_ns: seconds * 1_000_000_000, kind };
        let killed_at = |seconds, before: &[Event]| {
            let mut history = history(vec![watched(b, dead, 2)]);
            history.events.extend(before.iter().cloned().chain([at(seconds, killed.clone())]));
            history
        };

        let ends = at(20, told(a, dead, 1));
        assert_eq!(check(&killed_at(21, slice::from_ref(&ends))), Ok(()), "the notice may be on its way");
        assert!(check(&killed_at(40, slice::from_ref(&ends))).unwrap_err().contains("never told"));

        let resumes = at(39, EventKind::FaultEnded { key: 0 });
        assert_eq!(check(&killed_at(40, &[ends, resumes])), Ok(()), "a fault may have held it up");

        for (seconds, is_excused) in [(21, true), (40, false)] {
            let mut gone = killed_at(seconds, &[at(20, EventKind::Node { node: "n2".into(), runs: false })]);
            gone.running.pop();
            assert_eq!(check(&gone).is_ok(), is_excused, "killed at {seconds} s");
        }
    }
}
