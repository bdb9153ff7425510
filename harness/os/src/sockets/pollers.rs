//! `epoll`: which sockets each event loop has yet to be told about.

use std::collections::{BTreeMap, BTreeSet};
use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::Duration;

use litemap::LiteMap;

use super::descriptors::PipeId;
use super::stack::SocketId;
use crate::threads::{Key, Threads};

/// How often real descriptors are looked at, in virtual time.
pub const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The event loop of a node's tokio runtime.
pub trait EventLoop: Send + Sync {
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

/// What an event loop can wait for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Source {
    Socket(SocketId),
    /// An `epoll` within another.
    Poller(PollerId),
    /// Anything else that a program has opened, such as a pipe or a timer.
    Other(PipeId),
}

impl Source {
    pub(crate) const fn key(self) -> Key {
        match self {
            Self::Socket(id) => id.key(),
            Self::Poller(id) => id.key(),
            Self::Other(id) => id.key(),
        }
    }
}

/// Numbers the event loops of a simulation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PollerId(u64);

impl PollerId {
    pub(crate) const fn key(self) -> Key {
        Key::Poller(self.0)
    }
}

/// The event loop of a runtime that the service has built. Its thread waits in `epoll_wait`.
struct WaitingThreads(Arc<Threads>, Key);

impl EventLoop for WaitingThreads {
    fn wake(&self) {
        self.0.wake(self.1, usize::MAX);
    }

    fn has_polled(&self, _has_events: bool, _timeout: Option<Duration>) {}

    fn watches_real_descriptor(&self) {
        self.wake();
    }
}

/// What `epoll_ctl` was given for a descriptor.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Registration {
    pub(crate) poller: PollerId,
    pub(crate) descriptor: RawFd,
    pub(crate) events: u32,
    pub(crate) token: u64,
}

#[derive(Default)]
pub struct Pollers {
    all: LiteMap<PollerId, Poller>,
    registrations: BTreeMap<Source, Vec<Registration>>,
    /// The registrations with `EPOLLONESHOT` that have had their event.
    disarmed: BTreeMap<Source, Vec<Registration>>,
    /// The pollers that the kernel tells about each pipe, with the descriptor that they have registered.
    of_pipes: LiteMap<PipeId, Vec<(PollerId, RawFd)>>,
    added: u64,
    /// The poller whose runtime is being built. It gets the `epoll` that is made meanwhile.
    pub building: Option<PollerId>,
}

pub(crate) struct Poller {
    pub(crate) event_loop: Arc<dyn EventLoop>,
    pub(crate) has_real_descriptors: bool,
    /// Whether threads wait for it. The simulation steps the runtime of any other poller.
    is_for_threads: bool,
    /// Whether it has ever been registered with another poller. Few are, so the others need no lookup at each event.
    is_nested: bool,
    changed: BTreeSet<Source>,
}

impl Pollers {
    pub fn add(&mut self, event_loop: Arc<dyn EventLoop>) -> PollerId {
        self.added += 1;
        let id = PollerId(self.added);
        let poller = Poller {
            event_loop,
            has_real_descriptors: false,
            is_for_threads: false,
            is_nested: false,
            changed: BTreeSet::new(),
        };
        self.all.insert(id, poller);
        id
    }

    pub(crate) fn add_for_threads(&mut self, threads: Arc<Threads>) -> PollerId {
        let id = self.add(Arc::new(WaitingThreads(threads, PollerId(self.added + 1).key())));
        self.all.entry(id).and_modify(|poller| poller.is_for_threads = true);
        id
    }

    pub(crate) fn is_for_threads(&self, id: PollerId) -> bool {
        self.all.get(&id).is_some_and(|poller| poller.is_for_threads)
    }

    pub fn remove(&mut self, id: PollerId) {
        self.all.remove(&id);
        self.remove_registrations(Source::Poller(id), |_| true);
    }

    pub(crate) fn get_mut(&mut self, id: PollerId) -> Option<&mut Poller> {
        self.all.get_mut(&id)
    }

    pub(crate) fn register(&mut self, source: Source, registration: Registration) {
        self.deregister_from(source, registration.poller, registration.descriptor);
        let registrations = self.registrations.entry(source).or_default();
        // A source may outlive any number of pollers.
        registrations.retain(|other| self.all.contains_key(&other.poller));
        registrations.push(registration);
        if let Source::Poller(inner) = source {
            self.all.entry(inner).and_modify(|inner| inner.is_nested = true);
        }
        self.notify_if(source, |it| it.poller == registration.poller);
    }

    /// Whether one poller within another would make a circle, or a longer chain than Linux allows.
    pub(super) fn would_nest_too_deeply(&self, outer: PollerId, inner: PollerId) -> bool {
        let mut links = vec![(outer, inner)];
        for id in self.all.keys() {
            links.extend(self.registrations(Source::Poller(*id)).map(|it| (it.poller, *id)));
        }
        // Each round removes the last link of every chain. A circle has no last link.
        for _ in 0..NESTING_MAX {
            let containing = BTreeSet::from_iter(links.iter().map(|(outer, _)| *outer));
            links.retain(|(_, inner)| containing.contains(inner));
        }
        !links.is_empty()
    }

    pub(crate) fn deregister_from(&mut self, source: Source, poller: PollerId, descriptor: RawFd) {
        self.remove_registrations(source, |it| (it.poller, it.descriptor) == (poller, descriptor));
    }

    pub(crate) fn remove_registrations(&mut self, source: Source, is_meant: impl Fn(&Registration) -> bool) {
        for table in [&mut self.registrations, &mut self.disarmed] {
            let Some(registrations) = table.get_mut(&source) else { continue };
            registrations.retain(|registration| !is_meant(registration));
            if registrations.is_empty() {
                table.remove(&source);
            }
        }
    }

    /// A poller stays listed until the descriptor is closed, because a needless wake-up does no harm.
    pub(crate) fn register_pipe(&mut self, pipe: PipeId, poller: PollerId, descriptor: RawFd) {
        let pollers = self.of_pipes.entry(pipe).or_default();
        if !pollers.contains(&(poller, descriptor)) {
            pollers.push((poller, descriptor));
        }
    }

    pub(super) fn deregister_pipe(&mut self, pipe: PipeId, descriptor: RawFd) {
        let Some(pollers) = self.of_pipes.get_mut(&pipe) else { return };
        pollers.retain(|(_, other)| *other != descriptor);
        if pollers.is_empty() {
            self.of_pipes.remove(&pipe);
        }
    }

    pub(super) fn notify_pipe(&mut self, pipe: PipeId) {
        let mut nested = Vec::new();
        for (id, _) in self.of_pipes.get(&pipe).into_iter().flatten() {
            let Some(poller) = self.all.get(id) else { continue };
            poller.event_loop.wake();
            nested.extend(poller.is_nested.then_some(*id));
        }
        nested.into_iter().for_each(|id| self.notify(Source::Poller(id)));
    }

    /// The poller is to look at a socket again at its next call, as for a registration that is level-triggered.
    pub(crate) fn keep_changed(&mut self, id: PollerId, source: Source) {
        self.all.entry(id).and_modify(|poller| _ = poller.changed.insert(source));
    }

    pub(crate) fn is_registered(&self, socket: SocketId) -> bool {
        self.registrations.contains_key(&Source::Socket(socket))
    }

    /// All registrations of a source, also those that have had their one event.
    pub(crate) fn registrations(&self, source: Source) -> impl Iterator<Item = &Registration> {
        self.registrations.get(&source).into_iter().chain(self.disarmed.get(&source)).flatten()
    }

    /// The registration gives no event until it is made again.
    pub(super) fn disarm(&mut self, source: Source, registration: Registration) {
        self.deregister_from(source, registration.poller, registration.descriptor);
        self.disarmed.entry(source).or_default().push(registration);
    }

    pub(super) fn notify(&mut self, source: Source) {
        self.notify_if(source, |_| true);
    }

    /// Tells only the pollers whose registration the change concerns.
    pub(super) fn notify_if(&mut self, source: Source, is_concerned: impl Fn(&Registration) -> bool) {
        self.for_each_poller(source, &is_concerned, &|poller, source| {
            poller.changed.insert(source);
            poller.event_loop.wake();
        });
    }

    /// The first half of [`notify`](Self::notify): the next call of each poller looks at the source.
    pub(super) fn mark(&mut self, source: Source) {
        self.for_each_poller(source, &|_| true, &|poller, source| _ = poller.changed.insert(source));
    }

    /// The second half.
    pub(super) fn wake_for(&mut self, source: Source) {
        self.for_each_poller(source, &|_| true, &|poller, _| poller.event_loop.wake());
    }

    /// Acts on the pollers of a source, and on the pollers that contain those, each with what it has registered.
    fn for_each_poller(
        &mut self,
        source: Source,
        is_concerned: &dyn Fn(&Registration) -> bool,
        act: &dyn Fn(&mut Poller, Source),
    ) {
        let mut nested = Vec::new();
        for registration in
            self.registrations.get(&source).into_iter().flatten().filter(|it| is_concerned(it))
        {
            if let Some(poller) = self.all.get_mut(&registration.poller) {
                act(poller, source);
                nested.extend(poller.is_nested.then_some(registration.poller));
            }
        }
        nested.into_iter().for_each(|id| self.for_each_poller(Source::Poller(id), &|_| true, act));
    }

    /// Takes the changed sockets of a poller that fit into `count_max` events, each with its registration.
    pub(crate) fn take_changed(&mut self, id: PollerId, count_max: usize) -> Vec<(Source, Registration)> {
        let mut taken = Vec::new();
        let Some(poller) = self.all.get_mut(&id) else { return taken };
        while let Some(&source) = poller.changed.first() {
            let registrations = self.registrations.get(&source).map_or(&[][..], Vec::as_slice);
            if taken.len() + registrations.len() > count_max {
                break;
            }
            poller.changed.pop_first();
            taken.extend(registrations.iter().filter(|it| it.poller == id).map(|it| (source, *it)));
        }
        taken
    }
}

/// `EP_MAX_NESTS` of Linux.
const NESTING_MAX: usize = 4;
