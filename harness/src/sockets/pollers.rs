//! Edge-triggered `epoll`: which sockets the event loop of each node has yet to be told about.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::Duration;

use super::stack::SocketId;

/// The event loop of a node's tokio runtime.
pub(crate) trait EventLoop: Send + Sync {
    /// One of its sockets has changed.
    fn wake(&self);

    /// It has asked for events. A real loop without any would now wait for `timeout`, or for ever.
    fn has_polled(&self, has_events: bool, timeout: Option<Duration>);

    /// It has registered a descriptor that is not simulated, and whose events wake nothing.
    fn watches_real_descriptor(&self);
}

/// What a socket is ready for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Readiness {
    pub(crate) is_readable: bool,
    pub(crate) is_writable: bool,
    pub(crate) is_read_closed: bool,
    /// In both directions.
    pub(crate) is_closed: bool,
    pub(crate) has_error: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PollerId(u64);

/// What `epoll_ctl` was given for a descriptor.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Registration {
    pub(crate) poller: PollerId,
    pub(crate) descriptor: RawFd,
    pub(crate) events: u32,
    pub(crate) token: u64,
}

#[derive(Default)]
pub(crate) struct Pollers {
    all: BTreeMap<PollerId, Poller>,
    registrations: BTreeMap<SocketId, Vec<Registration>>,
    added: u64,
    /// The poller whose runtime is being built. It gets the `epoll` that is made meanwhile.
    pub(crate) building: Option<PollerId>,
}

pub(crate) struct Poller {
    pub(crate) event_loop: Arc<dyn EventLoop>,
    pub(crate) has_real_descriptors: bool,
    changed: BTreeSet<SocketId>,
}

impl Pollers {
    pub(crate) fn add(&mut self, event_loop: Arc<dyn EventLoop>) -> PollerId {
        self.added += 1;
        let id = PollerId(self.added);
        self.all.insert(id, Poller { event_loop, has_real_descriptors: false, changed: BTreeSet::new() });
        id
    }

    pub(crate) fn remove(&mut self, id: PollerId) {
        self.all.remove(&id);
    }

    pub(crate) fn get_mut(&mut self, id: PollerId) -> Option<&mut Poller> {
        self.all.get_mut(&id)
    }

    pub(crate) fn register(&mut self, socket: SocketId, registration: Registration) {
        self.deregister(socket, registration.descriptor);
        self.registrations.entry(socket).or_default().push(registration);
        self.notify(socket);
    }

    pub(crate) fn deregister(&mut self, socket: SocketId, descriptor: RawFd) {
        let Some(registrations) = self.registrations.get_mut(&socket) else { return };
        registrations.retain(|registration| registration.descriptor != descriptor);
        if registrations.is_empty() {
            self.registrations.remove(&socket);
        }
    }

    pub(crate) fn is_registered(&self, socket: SocketId) -> bool {
        self.registrations.contains_key(&socket)
    }

    pub(super) fn notify(&mut self, socket: SocketId) {
        for registration in self.registrations.get(&socket).into_iter().flatten() {
            if let Some(poller) = self.all.get_mut(&registration.poller) {
                poller.changed.insert(socket);
                poller.event_loop.wake();
            }
        }
    }

    /// Takes the changed sockets of a poller that fit into `count_max` events, each with its registration.
    pub(crate) fn take_changed(&mut self, id: PollerId, count_max: usize) -> Vec<(SocketId, Registration)> {
        let mut taken = Vec::new();
        let Some(poller) = self.all.get_mut(&id) else { return taken };
        while let Some(&socket) = poller.changed.first() {
            let registrations = self.registrations.get(&socket).map_or(&[][..], Vec::as_slice);
            if taken.len() + registrations.len() > count_max {
                break;
            }
            poller.changed.pop_first();
            taken.extend(registrations.iter().filter(|it| it.poller == id).map(|it| (socket, *it)));
        }
        taken
    }
}
