//! `poll` and `select`. They are simulated on a node whose threads take turns, and real elsewhere.

use std::ffi::{c_int, c_short};
use std::time::Duration;

use libc::{fd_set, nfds_t, pollfd, timespec, timeval};
use rustix::io::Errno;

use super::blocking::{Attempt, Blocked, retry};
use super::{Answer, Call, checked, in_simulation};
use crate::linked::{Escape, threads};
use crate::sockets::abi::events::{ALWAYS_REPORTED, READABLE, SELECT_EVENTS, bits};
use crate::sockets::{Descriptor, PipeId};
use crate::threads::Reason;

pub(super) fn poll(polled: &mut [pollfd], timeout: Option<Duration>) -> Answer {
    if !threads::is_member() {
        return in_simulation(|call| polled.iter().find_map(|polled| call.polls_elsewhere(polled.fd)));
    }
    retry(|call| call.try_poll(polled, timeout))
}

/// Makes a call with a timeout of C. An invalid timeout is left to the kernel, which refuses it.
pub(super) fn with_timeout(
    timeout: Option<&timespec>,
    call: impl FnOnce(Option<Duration>) -> Answer,
) -> Answer {
    let Some(time) = timeout else { return call(None) };
    let nanoseconds = time.tv_nsec.try_into().ok().filter(|it| *it < 1_000_000_000)?;
    call(Some(Duration::new(time.tv_sec.try_into().ok()?, nanoseconds)))
}

/// Like [`pselect`], but it writes the time that is left into `timeout`, as Linux does: see select(2).
pub(super) fn select(count: c_int, sets: [Option<&mut fd_set>; 3], timeout: Option<&mut timeval>) -> Answer {
    let Some(time) = timeout else { return pselect(count, sets, None) };
    let span = Duration::from_secs(time.tv_sec.try_into().ok()?)
        + Duration::from_micros(time.tv_usec.try_into().ok()?);
    let begun_ns = threads::is_member().then(threads::now_ns)?;
    let result = pselect(count, sets, Some(span))?;

    let left = span.saturating_sub(Duration::from_nanos(threads::now_ns().saturating_sub(begun_ns)));
    *time = timeval { tv_sec: left.as_secs() as _, tv_usec: left.subsec_micros().into() };
    Some(result)
}

/// The sets are those for reading, for writing and for exceptions.
pub(super) fn pselect(count: c_int, mut sets: [Option<&mut fd_set>; 3], timeout: Option<Duration>) -> Answer {
    if !threads::is_member() || !(0..=libc::FD_SETSIZE as c_int).contains(&count) {
        return None;
    }
    let events_of = |fd| {
        // SAFETY: the descriptor is within the set.
        let has =
            |set: &Option<&mut fd_set>| set.as_deref().is_some_and(|set| unsafe { libc::FD_ISSET(fd, set) });
        sets.iter()
            .zip(SELECT_EVENTS)
            .filter(|(set, _)| has(set))
            .fold(0, |events, (_, (asked, _))| events | asked)
    };
    let all = (0..count).map(|fd| pollfd { fd, events: events_of(fd), revents: 0 });
    let mut polled: Vec<pollfd> = all.filter(|polled| polled.events != 0).collect();

    Some(poll(&mut polled, timeout)?.and_then(|_| {
        if polled.iter().any(|polled| polled.revents & libc::POLLNVAL != 0) {
            return Err(Errno::BADF);
        }
        let mut ready = 0;
        for (set, (asked, answers)) in sets.iter_mut().zip(SELECT_EVENTS) {
            for polled in polled.iter().filter(|polled| polled.events & asked != 0) {
                match set {
                    // SAFETY: the descriptor is within the set.
                    Some(set) if polled.revents & answers == 0 => unsafe { libc::FD_CLR(polled.fd, *set) },
                    _ => ready += 1,
                }
            }
        }
        Ok(ready)
    }))
}

/// # Safety
/// The pointer is null, or has so many elements.
pub(super) unsafe fn list<'a>(first: *mut pollfd, count: nfds_t) -> &'a mut [pollfd] {
    if first.is_null() || count > c_int::MAX as nfds_t {
        return &mut [];
    }
    // SAFETY: as the caller says.
    unsafe { std::slice::from_raw_parts_mut(first, count as usize) }
}

impl Call<'_> {
    fn try_poll(&mut self, polled: &mut [pollfd], timeout: Option<Duration>) -> Attempt {
        // SAFETY: the list has that length.
        if let Err(error) = checked(unsafe { libc::poll(polled.as_mut_ptr(), polled.len() as _, 0) }) {
            return Attempt::Done(Some(Err(error)));
        }

        let mut keys = Vec::new();
        let mut has_real_descriptors = false;
        for polled in polled.iter_mut().filter(|polled| polled.fd >= 0) {
            match self.sockets.descriptors.get(polled.fd) {
                Some(Descriptor::Simulated(id)) => {
                    // The two calls have the same bits.
                    let ready = bits(self.sockets.stack.readiness(id)) as c_short;
                    polled.revents = ready & (polled.events | ALWAYS_REPORTED as c_short);
                    keys.push(id.key());
                }
                Some(Descriptor::Pipe(id)) => {
                    self.sockets.descriptors.use_pipe(id);
                    keys.push(id.key());
                }
                Some(Descriptor::Poller(id)) if self.sockets.pollers.is_for_threads(id) => {
                    let ready = if self.has_events(id, polled.fd) { READABLE as c_short } else { 0 };
                    polled.revents = ready & polled.events;
                    keys.push(id.key());
                    has_real_descriptors |=
                        self.sockets.pollers.get_mut(id).is_some_and(|it| it.has_real_descriptors);
                }
                _ => has_real_descriptors = true,
            }
        }

        let ready = polled.iter().filter(|polled| polled.revents != 0).count();
        if ready > 0 {
            return Attempt::Done(Some(Ok(ready as isize)));
        }
        if has_real_descriptors {
            // As for the output of a child program. That comes in real time, so virtual time had better stand still.
            if keys.is_empty() {
                return Attempt::Done(None);
            }
            self.system.escapes(Escape::RealDescriptor);
        }
        has_real_descriptors |= keys.contains(&PipeId::UNIX.key());
        Attempt::Blocked(Blocked {
            keys,
            reason: Reason::Descriptor,
            timeout,
            timed_out: Ok(0),
            has_real_descriptors,
        })
    }
}
