//! The `epoll` of a node's tokio runtime. It never waits: it tells the simulation how long the runtime would.

use std::ffi::c_int;
use std::time::Duration;

use libc::{epoll_event, pollfd};

use super::{Answer, Call, checked, done};
use crate::sockets::{Descriptor, PollerId, Readiness, Registration};
use crate::system::Escape;

impl Call<'_> {
    pub(super) fn create_poller(&mut self, flags: c_int) -> Answer {
        let poller = self.sockets.pollers.building?;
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
        let socket = match self.sockets.descriptors.get(number) {
            Some(Descriptor::Simulated(id)) => Ok(id),
            Some(Descriptor::Undecided(_)) => self.make_simulated(number),
            // While it is built, a runtime registers its waker and its pipe for signals.
            _ if operation != libc::EPOLL_CTL_ADD || self.sockets.pollers.building.is_some() => return None,
            _ => {
                self.system.escapes(Escape::RealDescriptor);
                let poller = self.sockets.pollers.get_mut(poller)?;
                poller.has_real_descriptors = true;
                poller.event_loop.watches_real_descriptor();
                return None;
            }
        };

        done(socket.map(|socket| match event.filter(|_| operation != libc::EPOLL_CTL_DEL) {
            Some(epoll_event { events, u64: token }) => {
                let registration = Registration { poller, descriptor: number, events, token };
                self.sockets.pollers.register(socket, registration);
            }
            None => {
                self.sockets.pollers.deregister(socket, number);
                self.sockets.stack.end_chunks(socket);
            }
        }))
    }

    /// # Safety
    /// There is room for `count_max` events.
    pub(super) unsafe fn take_events(
        &mut self,
        number: c_int,
        events: *mut epoll_event,
        count_max: c_int,
        timeout_ms: c_int,
    ) -> Answer {
        let id = self.poller(number)?;
        let mut changed = self.sockets.pollers.take_changed(id, usize::try_from(count_max).ok()?);
        if changed.len() > 1 {
            // tokio runs its tasks in the order of their events, which a kernel may give in any order.
            self.system.random().shuffle(&mut changed);
        }

        let mut count = 0;
        for (socket, registration) in changed {
            let ready = bits(self.sockets.stack.readiness(socket)) & (registration.events | ALWAYS_REPORTED);
            if ready != 0 {
                // SAFETY: no more sockets were taken than there is room for.
                unsafe {
                    events
                        .offset(count as isize)
                        .write(epoll_event { events: ready, u64: registration.token });
                };
                count += 1;
            }
        }

        let poller = self.sockets.pollers.get_mut(id)?;
        if poller.has_real_descriptors && count < count_max {
            // SAFETY: it gets the room that is left.
            count += unsafe { libc::epoll_wait(number, events.offset(count as isize), count_max - count, 0) }
                .max(0);
        }
        poller.event_loop.has_polled(count > 0, timeout_ms.try_into().ok().map(Duration::from_millis));
        Some(Ok(count as isize))
    }

    /// Prepares the sockets of a real `poll`.
    pub(super) fn polls(&mut self, polled: &[pollfd]) -> Answer {
        polled.iter().find_map(|polled| self.polls_elsewhere(polled.fd))
    }

    /// Something other than a node's runtime waits for a descriptor.
    fn polls_elsewhere(&mut self, number: c_int) -> Answer {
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

fn bits(readiness: Readiness) -> u32 {
    let all = [
        (readiness.is_readable, libc::EPOLLIN),
        (readiness.is_writable, libc::EPOLLOUT),
        (readiness.is_read_closed, libc::EPOLLRDHUP),
        (readiness.is_closed, libc::EPOLLHUP),
        (readiness.has_error, libc::EPOLLERR),
    ];
    all.into_iter().filter(|(is_set, _)| *is_set).fold(0, |bits, (_, bit)| bits | bit as u32)
}

/// See epoll_ctl(2).
const ALWAYS_REPORTED: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;
