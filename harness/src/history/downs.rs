//! Each monitor fires at most once, and each monitor of a process that has ended has fired, unless its watcher has
//! ended too.

use std::collections::{BTreeMap, BTreeSet};

use regatta::Pid;

use super::checker::{History, Problems, seconds};
use super::event::EventKind;

pub(super) fn check(history: &History) -> Result<(), String> {
    let mut fired: BTreeMap<(Pid, u64), u64> = BTreeMap::new();
    let mut ended: BTreeSet<Pid> = BTreeSet::new();
    let mut problems = Problems::default();
    let notices = history.select(|event| match event {
        EventKind::Notified { watcher, process, reason, monitor, kind } if kind != "name" => {
            Some((watcher, process, reason, monitor))
        }
        _ => None,
    });
    for (at_ns, (watcher, process, reason, monitor)) in notices {
        if reason != "noconnection" {
            ended.insert(*process);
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
    let exited: BTreeSet<Pid> = exits.map(|(_, process)| process).collect();
    let monitors = history.select(|event| match event {
        EventKind::Monitored { watcher, process, monitor } => Some((watcher, process, monitor)),
        _ => None,
    });
    for (at_ns, (watcher, process, monitor)) in monitors {
        let over = ended.contains(process) || !history.node_runs(*process);
        let is_watching = history.node_runs(*watcher) && !exited.contains(watcher);
        if over && is_watching && !fired.contains_key(&(*watcher, *monitor)) {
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

#[cfg(test)]
mod tests {
    use super::*;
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
    fn a_watcher_that_was_killed_misses_nothing() {
        let (a, b, dead) = (pid(1, 1), pid(1, 2), pid(2, 1));
        let killed =
            EventKind::Exited { node: "n1".into(), process: b, label: "b".into(), reason: "killed".into() };
        let events = vec![watched(a, dead, 1), watched(b, dead, 2), killed, told(a, dead, 1)];
        assert_eq!(check(&history(events)), Ok(()));
    }
}
