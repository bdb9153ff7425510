//! Links, monitors and calls across one connection, so that its loss ends each of them exactly once.
//!
//! Processes know their own links and monitors. This table records which of them depend on a connection. It
//! is updated as signals pass, in the order of their lanes, and consumed when the connection ends.

use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;

use crate::connection::outgoing::Track;
use crate::id::{Pid, Reference};
use crate::signal::Signal;

/// The links, monitors and calls across one connection.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    /// Linked processes: (local, remote).
    links: BTreeSet<(u64, u64)>,
    /// Unlinks that the peer has not acknowledged: (local, remote) and the id of the unlink.
    unlinking: BTreeMap<(u64, u64), u64>,
    /// Monitors of local processes on remote ones: watcher and target.
    monitoring: BTreeMap<Reference, (u64, Pid)>,
    /// Requests of local processes without a reply: caller and target. Sorted only when the connection is lost.
    asking: FxHashMap<Reference, (u64, Pid)>,
    /// Monitors of remote processes on local ones: target, watcher, reference.
    watched: BTreeSet<(u64, u64, Reference)>,
    /// Remote spawns that ended without a reply. If a child starts after all, it must be told.
    given_up: FxHashMap<u64, SpawnWatch>,
}

/// What the loss of the connection ends, in this order.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum LostWatch {
    /// A link.
    Link { local: u64, remote: u64 },
    /// An unlink whose acknowledgement can no longer arrive.
    Unlink { local: u64, remote: u64, id: u64 },
    /// A monitor or a call of a local process.
    Monitor { watcher: u64, target: Pid, reference: Reference },
    /// A monitor of a remote process on a local one.
    Watcher { target: u64, watcher: u64, reference: Reference },
}

impl Watches {
    /// The number of entries that count towards the connection's limit. Calls are limited elsewhere.
    pub(crate) fn len(&self) -> usize {
        let given_up = self.given_up.len();
        self.links.len() + self.unlinking.len() + self.monitoring.len() + self.watched.len() + given_up
    }

    /// Whether a local process has a call or monitor with this reference across the connection.
    pub(crate) fn awaits(&self, reference: Reference) -> bool {
        self.asking.contains_key(&reference) || self.monitoring.contains_key(&reference)
    }

    /// Notes a frame that is being sent.
    pub(crate) fn sent(&mut self, track: &Track) {
        match track {
            Track::Linked { local, remote } => {
                self.unlinking.remove(&(*local, remote.serial()));
                self.links.insert((*local, remote.serial()));
            }
            Track::Unlinking { local, remote, id } => {
                self.links.remove(&(*local, remote.serial()));
                self.unlinking.insert((*local, remote.serial()), *id);
            }
            Track::Unlinked { local, remote } => {
                self.links.remove(&(*local, remote.serial()));
            }
            Track::Monitoring { watcher, reference, target } => {
                self.monitoring.insert(*reference, (*watcher, *target));
            }
            Track::Demonitored { reference, .. } => {
                self.monitoring.remove(reference);
                self.end_call(*reference);
            }
            Track::Asking { caller, reference, target } => {
                self.asking.insert(*reference, (*caller, *target));
            }
            Track::DownSent { target, watcher, reference } => {
                self.watched.remove(&(*target, watcher.serial(), *reference));
            }
            Track::Watched { target, watcher, reference } => {
                self.watched.insert((*target, watcher.serial(), *reference));
            }
            Track::Call { .. } => {}
        }
    }

    /// Notes a signal from the remote process `from` to the local process `to`. Returns whether to deliver
    /// it.
    pub(crate) fn received(&mut self, from: u64, to: u64, signal: &Signal) -> bool {
        match signal {
            // Sent before the peer saw the unlink: makes no link.
            Signal::Link if self.unlinking.contains_key(&(to, from)) => {}
            Signal::Link => {
                self.links.insert((to, from));
            }
            Signal::Unlink { .. } => {
                self.links.remove(&(to, from));
            }
            Signal::LinkExit(_) => {
                self.links.remove(&(to, from));
                self.unlinking.remove(&(to, from));
            }
            Signal::UnlinkAck { id } => {
                if self.unlinking.get(&(to, from)) == Some(id) {
                    self.unlinking.remove(&(to, from));
                }
            }
            Signal::Monitor { reference } => {
                self.watched.insert((to, from, *reference));
            }
            Signal::Demonitor { reference } => {
                self.watched.remove(&(to, from, *reference));
            }
            // A reply to an abandoned or unknown call is dropped.
            Signal::Reply { reference, .. } => return self.end_call(*reference),
            Signal::Down { reference, .. } if self.end_call(*reference) => {}
            // Ignored unless this very monitor exists.
            Signal::Down { reference, .. } => {
                let ours = self.monitoring.get(reference);
                if !ours.is_some_and(|(watcher, target)| *watcher == to && target.serial() == from) {
                    return false;
                }
                if !planted!(DownTwice) {
                    self.monitoring.remove(reference);
                }
            }
            Signal::Message(_) | Signal::Request { .. } | Signal::Exit(_) | Signal::TraceMark { .. } => {}
        }
        true
    }

    /// Forgets a call. Returns whether it was waiting for its reply.
    fn end_call(&mut self, reference: Reference) -> bool {
        let was_waiting = self.asking.remove(&reference).is_some();
        if self.asking.capacity() > CALLS_KEPT.max(8 * self.asking.len()) {
            self.asking.shrink_to(2 * self.asking.len());
        }
        was_waiting
    }

    /// Notes a child that was started with a link or a monitor.
    pub(crate) fn spawned(&mut self, watch: SpawnWatch, child: Pid) {
        if watch.link {
            self.links.insert((watch.caller, child.serial()));
        }
        if let Some(reference) = watch.monitor {
            self.monitoring.insert(reference, (watch.caller, child));
        }
    }

    /// Notes that the caller of a remote spawn no longer waits.
    pub(crate) fn abandon_spawn(&mut self, call: u64, watch: SpawnWatch) {
        if watch.link || watch.monitor.is_some() {
            self.given_up.insert(call, watch);
        }
    }

    /// The link and monitor of a child that started after its caller stopped waiting.
    pub(crate) fn late_spawn(&mut self, call: u64) -> Option<SpawnWatch> {
        self.given_up.remove(&call)
    }

    /// Ends everything that depends on the connection.
    pub(crate) fn lost(self) -> impl Iterator<Item = LostWatch> {
        let links = self.links.into_iter().map(|(local, remote)| LostWatch::Link { local, remote });
        let unlinking =
            self.unlinking.into_iter().map(|((local, remote), id)| LostWatch::Unlink { local, remote, id });
        let monitoring = self
            .monitoring
            .into_iter()
            .chain(BTreeMap::from_iter(self.asking))
            .map(|(reference, (watcher, target))| LostWatch::Monitor { watcher, target, reference });
        let watched = self.watched.into_iter().map(|(target, watcher, reference)| LostWatch::Watcher {
            target,
            watcher,
            reference,
        });
        links.chain(unlinking).chain(monitoring).chain(watched)
    }
}

/// The links and monitors that pending remote spawns will set up.
#[derive(Debug, Default)]
pub(crate) struct PendingSpawns(FxHashMap<u64, SpawnWatch>);

/// The link and monitor that a caller wants on its child.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpawnWatch {
    pub(crate) caller: u64,
    pub(crate) link: bool,
    pub(crate) monitor: Option<Reference>,
}

impl PendingSpawns {
    pub(crate) fn insert(&mut self, call: u64, watch: SpawnWatch) {
        self.0.insert(call, watch);
    }

    pub(crate) fn take(&mut self, call: u64) -> Option<SpawnWatch> {
        self.0.remove(&call)
    }
}

/// The calls for which a connection keeps room after a burst.
const CALLS_KEPT: usize = 1_024;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::id::Incarnation;
    use crate::reason::ExitReason;

    fn remote(serial: u64) -> Pid {
        Pid::new(Incarnation::from_raw(9), serial)
    }

    #[test]
    fn the_loss_of_the_connection_fires_everything_once() {
        let (r1, r2, r3) = (Reference::from_raw(1), Reference::from_raw(2), Reference::from_raw(3));
        let mut watches = Watches::default();
        watches.sent(&Track::Linked { local: 1, remote: remote(5) });
        assert!(watches.received(5, 1, &Signal::Link), "both ends link: still one link");
        watches.sent(&Track::Monitoring { watcher: 1, reference: r1, target: remote(5) });
        watches.sent(&Track::Monitoring { watcher: 1, reference: r2, target: remote(6) });
        watches.sent(&Track::Demonitored { watcher: 1, reference: r2 });
        watches.received(6, 2, &Signal::Monitor { reference: r3 });
        watches.sent(&Track::Linked { local: 2, remote: remote(7) });
        watches.sent(&Track::Unlinking { local: 2, remote: remote(7), id: 4 });
        assert!(watches.received(7, 2, &Signal::Link), "it crosses the unlink, so there is no link");
        let lost: Vec<LostWatch> = watches.lost().collect();
        assert_eq!(
            lost,
            [
                LostWatch::Link { local: 1, remote: 5 },
                LostWatch::Unlink { local: 2, remote: 7, id: 4 },
                LostWatch::Monitor { watcher: 1, target: remote(5), reference: r1 },
                LostWatch::Watcher { target: 2, watcher: 6, reference: r3 },
            ]
        );
    }

    #[test]
    fn a_monitor_or_link_fires_at_most_once() {
        let r1 = Reference::from_raw(1);
        let down = Signal::Down { reference: r1, reason: ExitReason::Normal };
        let mut watches = Watches::default();
        watches.sent(&Track::Monitoring { watcher: 1, reference: r1, target: remote(5) });
        assert!(!watches.received(6, 1, &down), "another process's down");
        assert!(!watches.received(5, 2, &down), "another process's monitor");
        assert!(watches.received(5, 1, &down));
        assert!(!watches.received(5, 1, &down), "exactly one down per monitor");
        watches.received(7, 3, &Signal::Link);
        watches.received(7, 3, &Signal::LinkExit(ExitReason::Normal));
        assert_eq!(watches.lost().count(), 0);
    }

    #[test]
    fn a_call_ends_once_by_reply_server_exit_or_lost_connection() {
        let calls: Vec<Reference> = (1..=5).map(Reference::from_raw).collect();
        let reply = |reference| Signal::Reply { reference, result: Ok(bytes::Bytes::new()) };
        let mut watches = Watches::default();
        for &reference in &calls {
            // The caller does not know the serial of the process that has the name.
            watches.sent(&Track::Asking { caller: 1, reference, target: remote(0) });
        }
        assert_eq!(watches.len(), 0, "calls do not count towards the limit");
        assert!(watches.received(9, 1, &reply(calls[0])));
        assert!(!watches.received(9, 1, &reply(calls[0])), "answered twice");
        let down = Signal::Down { reference: calls[1], reason: ExitReason::Killed };
        assert!(watches.received(9, 1, &down));
        assert!(!watches.received(9, 1, &reply(calls[1])), "answered after its end");
        watches.sent(&Track::Demonitored { watcher: 1, reference: calls[2] });
        assert!(!watches.received(9, 1, &reply(calls[2])), "the caller no longer waits");
        let lost: Vec<LostWatch> = watches.lost().collect();
        let ends = |reference| LostWatch::Monitor { watcher: 1, target: remote(0), reference };
        assert_eq!(lost, [ends(calls[3]), ends(calls[4])]);
    }

    #[test]
    fn a_burst_of_calls_gives_its_room_back_and_the_rest_is_lost_in_order() {
        let mut watches = Watches::default();
        for reference in (1..10_000).map(Reference::from_raw) {
            watches.sent(&Track::Asking { caller: 1, reference, target: remote(5) });
        }
        assert!((50..10_000).all(|raw| watches.end_call(Reference::from_raw(raw))));
        assert!(watches.asking.capacity() <= CALLS_KEPT);

        let ends = |reference| LostWatch::Monitor { watcher: 1, target: remote(5), reference };
        assert!(watches.lost().eq((1..50).map(Reference::from_raw).map(ends)));
    }

    #[test]
    fn an_unlink_is_remembered_until_acknowledged_exited_or_relinked() {
        let ack = |id| Signal::UnlinkAck { id };
        let mut watches = Watches::default();
        for (serial, id) in [(5, 1), (5, 2), (6, 3), (7, 4)] {
            watches.sent(&Track::Linked { local: 1, remote: remote(serial) });
            watches.sent(&Track::Unlinking { local: 1, remote: remote(serial), id });
        }
        assert!(watches.received(5, 1, &ack(1)), "acknowledges the first; the second is pending");
        assert_eq!(watches.len(), 3);
        watches.received(5, 1, &ack(2));
        watches.received(6, 1, &Signal::LinkExit(ExitReason::Normal));
        watches.sent(&Track::Linked { local: 1, remote: remote(7) });
        assert!(watches.received(7, 1, &ack(4)), "a late acknowledgement keeps the new link");
        assert_eq!(watches.lost().collect::<Vec<_>>(), [LostWatch::Link { local: 1, remote: 7 }]);
    }
}
