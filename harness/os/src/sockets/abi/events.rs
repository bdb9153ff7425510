//! The bits of `epoll`, `poll` and `select`. The first two have the same bits.

use std::ffi::{c_int, c_short};

use rustix::io::Errno;

use crate::sockets::pollers::{Pollers, Readiness, Registration, Source};

pub(crate) fn bits(readiness: Readiness) -> u32 {
    let all = [
        (readiness.is_readable, READABLE),
        (readiness.is_writable, WRITABLE),
        (readiness.is_read_closed, libc::EPOLLRDHUP as u32),
        (readiness.is_closed, libc::EPOLLHUP as u32),
        (readiness.has_error, libc::EPOLLERR as u32),
    ];
    all.into_iter().filter(|(is_set, _)| *is_set).fold(0, |bits, (_, bit)| bits | bit)
}

impl Pollers {
    /// `epoll_ctl`.
    pub(crate) fn control(
        &mut self,
        operation: c_int,
        source: Source,
        new: Registration,
    ) -> Result<(), Errno> {
        match source {
            Source::Poller(inner) if inner == new.poller => return Err(Errno::INVAL),
            Source::Poller(inner)
                if operation == libc::EPOLL_CTL_ADD && self.would_nest_too_deeply(new.poller, inner) =>
            {
                return Err(Errno::LOOP);
            }
            _ => {}
        }

        let old =
            self.registrations(source).find(|it| (it.poller, it.descriptor) == (new.poller, new.descriptor));
        match (operation, old.map(|old| old.events)) {
            (libc::EPOLL_CTL_ADD, Some(_)) => return Err(Errno::EXIST),
            (libc::EPOLL_CTL_MOD | libc::EPOLL_CTL_DEL, None) => return Err(Errno::NOENT),
            (libc::EPOLL_CTL_MOD, Some(old)) if (old | new.events) & libc::EPOLLEXCLUSIVE as u32 != 0 => {
                return Err(Errno::INVAL);
            }
            (libc::EPOLL_CTL_ADD | libc::EPOLL_CTL_MOD, _) => self.register(source, new),
            (libc::EPOLL_CTL_DEL, _) => self.deregister_from(source, new.poller, new.descriptor),
            _ => return Err(Errno::INVAL),
        }
        Ok(())
    }

    /// `epoll_wait` has returned an event for this registration, whose flags decide when the next event may come.
    pub(crate) fn has_reported(&mut self, source: Source, registration: Registration) {
        if registration.events & libc::EPOLLONESHOT as u32 != 0 {
            self.disarm(source, registration);
        } else if registration.events & libc::EPOLLET as u32 == 0 {
            self.keep_changed(registration.poller, source);
        }
    }
}

pub(crate) const READABLE: u32 = (libc::EPOLLIN | libc::EPOLLRDNORM) as u32;
pub(crate) const WRITABLE: u32 = (libc::EPOLLOUT | libc::EPOLLWRNORM) as u32;
/// See epoll_ctl(2).
pub(crate) const ALWAYS_REPORTED: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;

/// What each of the three sets of `select` asks for, and what answers it: see select(2).
pub(crate) const SELECT_EVENTS: [(c_short, c_short); 3] = [
    (libc::POLLIN, libc::POLLIN | libc::POLLHUP | libc::POLLERR),
    (libc::POLLOUT, libc::POLLOUT | libc::POLLERR),
    (libc::POLLPRI, libc::POLLPRI),
];
