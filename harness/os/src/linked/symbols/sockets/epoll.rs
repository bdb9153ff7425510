//! `epoll`. That of a node's own runtime never waits: it tells the simulation how long the runtime would. That of a runtime which
//! the service has built lets its thread wait.

use std::ffi::c_int;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use libc::{epoll_event, pollfd};
use rustix::io::Errno;
use rustix::net::{SocketAddrAny, SocketAddrUnix, getpeername, getsockname};

use super::blocking::{Attempt, Blocked, retry};
use super::{Answer, Call, checked, done, in_simulation};
use crate::linked::{Escape, threads};
use crate::sockets::abi::events::{ALWAYS_REPORTED, READABLE, bits};
use crate::sockets::{Descriptor, PipeId, PollerId, Registration, Source};
use crate::threads::Reason;

/// Answers `epoll_wait`.
///
/// # Safety
/// There is room for `count_max` events.
#[inline]
pub(super) unsafe fn wait(
    number: c_int,
    events: *mut epoll_event,
    count_max: c_int,
    timeout: Option<Duration>,
) -> Answer {
    // SAFETY: as the caller says.
    let take = |call: &mut Call<'_>| unsafe { call.take_events(number, events, count_max, timeout) };
    if !threads::is_on_node() {
        return in_simulation(take);
    }

    retry(|call| {
        let answer = take(call);
        let waits = call
            .poller(number)
            .filter(|id| answer == Some(Ok(0)) && call.sockets.pollers.is_for_threads(*id));
        let Some(id) = waits else { return Attempt::Done(answer) };
        let has_real_descriptors = call.sockets.pollers.get_mut(id).is_some_and(|it| it.has_real_descriptors);
        let keys = vec![id.key()];
        Attempt::Blocked(Blocked {
            keys,
            reason: Reason::Events,
            timeout,
            timed_out: Ok(0),
            has_real_descriptors,
        })
    })
}

impl Call<'_> {
    pub(super) fn create_poller(&mut self, flags: c_int) -> Answer {
        let threads = self.sockets.threads.clone().filter(|_| threads::is_on_node());
        let pollers = &mut self.sockets.pollers;
        let poller = pollers.building.or_else(|| Some(pollers.add_for_threads(threads?)))?;
        // SAFETY: it takes no pointer.
        let number = self.new_number(checked(unsafe { libc::epoll_create1(flags) }));
        Some(number.map(|number| {
            self.sockets.descriptors.insert(number, Descriptor::Poller(poller));
            number as isize
        }))
    }

    pub(super) fn control_poller(
        &mut self,
        poller: c_int,
        operation: c_int,
        number: c_int,
        event: Option<epoll_event>,
    ) -> Answer {
        let Some(poller) = self.poller(poller) else { return self.polls_elsewhere(number) };
        let descriptor = self.sockets.descriptors.get(number);
        if let Some(Descriptor::Pipe(pipe)) = descriptor {
            self.sockets.descriptors.use_pipe(pipe);
            self.sockets.pollers.register_pipe(pipe, poller, number);
            self.sockets.notify_pipe(pipe);
        }

        let is_for_threads = self.sockets.pollers.is_for_threads(poller);
        let source = match descriptor {
            Some(Descriptor::Simulated(id)) => Ok(Source::Socket(id)),
            Some(Descriptor::Undecided(_)) => self.make_simulated(number).map(Source::Socket),
            Some(Descriptor::Poller(inner)) => Ok(Source::Poller(inner)),
            // While it is built, a runtime registers its waker and its pipe for signals.
            _ if operation != libc::EPOLL_CTL_ADD || self.sockets.pollers.building.is_some() => return None,
            Some(Descriptor::Pipe(pipe)) if is_for_threads && pipe != PipeId::UNIX => return None,
            // tokio's pipe for signals is older than the node, and no signal is simulated.
            None if is_for_threads && is_pair_of_sockets(number) => return None,
            _ => {
                self.system.escapes(Escape::RealDescriptor);
                let poller = self.sockets.pollers.get_mut(poller)?;
                poller.has_real_descriptors = true;
                poller.event_loop.watches_real_descriptor();
                return None;
            }
        };

        done(source.and_then(|source| {
            let is_removal = operation == libc::EPOLL_CTL_DEL;
            let epoll_event { events, u64: token } = event
                .or_else(|| is_removal.then_some(epoll_event { events: 0, u64: 0 }))
                .ok_or(Errno::FAULT)?;
            let registration = Registration { poller, descriptor: number, events, token };
            self.sockets.pollers.control(operation, source, registration)?;
            if is_removal && let Source::Socket(socket) = source {
                self.sockets.stack.end_chunks(socket);
            }
            Ok(())
        }))
    }

    /// # Safety
    /// There is room for `count_max` events.
    unsafe fn take_events(
        &mut self,
        number: c_int,
        events: *mut epoll_event,
        count_max: c_int,
        timeout: Option<Duration>,
    ) -> Answer {
        let id = self.poller(number)?;
        // A thread waits if it gets no event, so it has to see all sockets that have changed.
        let is_for_threads = self.sockets.pollers.is_for_threads(id);
        let room = usize::try_from(count_max).ok().filter(|room| *room > 0)?;
        let mut changed =
            self.sockets.pollers.take_changed(id, if is_for_threads { usize::MAX } else { room });
        if changed.len() > 1 {
            // tokio runs its tasks in the order of their events, which a kernel may give in any order.
            self.system.random().shuffle(&mut changed);
        }

        let mut count = 0;
        for (source, registration) in changed {
            let ready = self.ready(source, registration);
            if count == count_max {
                self.sockets.pollers.keep_changed(id, source);
            } else if ready != 0 {
                // SAFETY: there is room for another event.
                unsafe {
                    events
                        .offset(count as isize)
                        .write(epoll_event { events: ready, u64: registration.token });
                };
                count += 1;
                self.sockets.pollers.has_reported(source, registration);
            }
        }

        let poller = self.sockets.pollers.get_mut(id)?;
        if (poller.has_real_descriptors || is_for_threads) && count < count_max {
            // SAFETY: it gets the room that is left.
            count += unsafe { libc::epoll_wait(number, events.offset(count as isize), count_max - count, 0) }
                .max(0);
        }
        poller.event_loop.has_polled(count > 0, timeout);
        Some(Ok(count as isize))
    }

    /// The events of a source that its registration asks for.
    fn ready(&mut self, source: Source, registration: Registration) -> u32 {
        let events = match source {
            Source::Socket(socket) => bits(self.sockets.stack.readiness(socket)),
            Source::Poller(inner) if self.has_events(inner, registration.descriptor) => READABLE,
            Source::Poller(_) => 0,
            Source::Other(_) => unreachable!("the kernel watches the pipes of a linked service"),
        };
        events & (registration.events | ALWAYS_REPORTED)
    }

    /// Whether `epoll_wait` would return an event for the poller with this number.
    pub(super) fn has_events(&mut self, id: PollerId, number: c_int) -> bool {
        let mut has_events = false;
        for (source, registration) in self.sockets.pollers.take_changed(id, usize::MAX) {
            if self.ready(source, registration) != 0 {
                self.sockets.pollers.keep_changed(id, source);
                has_events = true;
            }
        }
        // SAFETY: it gets one descriptor.
        has_events
            || unsafe { libc::poll(&mut pollfd { fd: number, events: libc::POLLIN, revents: 0 }, 1, 0) } > 0
    }

    /// Something other than a node's runtime waits for a descriptor.
    pub(super) fn polls_elsewhere(&mut self, number: c_int) -> Answer {
        match self.simulated_socket(number)? {
            Ok(_) => self.system.escapes(Escape::BlockingCall),
            Err(error) => return Some(Err(error)),
        }
        None
    }

    fn poller(&self, number: c_int) -> Option<PollerId> {
        if let Descriptor::Poller(id) = self.sockets.descriptors.get(number)? { Some(id) } else { None }
    }
}

/// Whether neither end has an address.
fn is_pair_of_sockets(number: c_int) -> bool {
    let is_unnamed =
        |address: SocketAddrAny| SocketAddrUnix::try_from(address).is_ok_and(|it| it.is_unnamed());
    // SAFETY: it is not closed here. If it is not open, each use of it fails.
    let socket = (number >= 0).then(|| unsafe { BorrowedFd::borrow_raw(number) });
    socket.is_some_and(|it| {
        getsockname(it).is_ok_and(is_unnamed) && getpeername(it).ok().flatten().is_some_and(is_unnamed)
    })
}
