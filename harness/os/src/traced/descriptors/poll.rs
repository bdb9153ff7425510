//! `poll` and `select`, with their forms that take a mask of signals.

use std::ffi::c_short;
use std::os::fd::RawFd;
use std::time::Duration;

use libc::pollfd;
use rustix::io::Errno;

use super::tables::Descriptors;
use crate::sockets::abi::events::{READABLE, SELECT_EVENTS, WRITABLE};
use crate::threads::{Key, Reason};
use crate::traced::{Blocked, Call, Next, Outcome, Parts, Plain, SignalSet};

// SAFETY: it consists of integers, without padding.
unsafe impl Plain for pollfd {}

pub(super) fn poll(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [list_at, count, timeout_at, mask_at, mask_size, _] = call.arguments;
    let (timeout, mask) = match call.number {
        libc::SYS_poll => (call.int(2).try_into().ok().map(Duration::from_millis), None),
        _ => (call.memory.read_timespec(timeout_at)?, call.memory.read_mask(mask_at, mask_size)?),
    };
    let count = count as u32 as usize;
    if count > DESCRIPTORS_MAX {
        return Err(Errno::INVAL);
    }

    let mut polled: Vec<pollfd> = call.memory.read_list(list_at, count)?;
    let had_events = polled.iter().any(|it| it.revents != 0);
    let keys = parts.descriptors.look_at(call, &mut polled);
    let ready = polled.iter().filter(|it| it.revents != 0).count();
    if ready > 0 || had_events {
        call.memory.write_list(list_at, &polled)?;
    }
    Ok(finish(call, ready, keys, timeout, mask))
}

pub(super) fn select(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [_, places @ .., timeout_at, mask_at] = call.arguments;
    let (timeout, mask) = if call.number == libc::SYS_select {
        (call.memory.read_optional(timeout_at)?.map(timeout_of_select).transpose()?, None)
    } else {
        let [mask_at, mask_size] = call.memory.read_optional::<[u64; 2]>(mask_at)?.unwrap_or_default();
        (call.memory.read_timespec(timeout_at)?, call.memory.read_mask(mask_at, mask_size)?)
    };
    // Linux ignores the numbers beyond the process's table, so some programs pass their limit on open files.
    let highest =
        parts.descriptors.table(call.process).last_key_value().map_or(0, |(number, _)| *number as usize);
    let table_size = (highest + 1).next_power_of_two().max(libc::FD_SETSIZE);
    let count = usize::try_from(call.int(0)).map_err(|_| Errno::INVAL)?.min(table_size);

    let words = count.div_ceil(WORD_BITS);
    let sets = || places.into_iter().zip(SELECT_EVENTS).filter(|(place, _)| *place != 0);
    let mut polled = Vec::from_iter((0..count as RawFd).map(|fd| pollfd { fd, events: 0, revents: 0 }));
    for (place, (asked, _)) in sets() {
        let set: Vec<u64> = call.memory.read_list(place, words)?;
        let members = polled.iter_mut().filter(|it| set[word(it.fd)] & bit(it.fd) != 0);
        members.for_each(|it| it.events |= asked);
    }
    polled.retain(|it| it.events != 0);

    let keys = parts.descriptors.look_at(call, &mut polled);
    if polled.iter().any(|it| it.revents == libc::POLLNVAL) {
        return Err(Errno::BADF);
    }
    let ready_in = |(asked, answers): (c_short, c_short)| {
        polled.iter().filter(move |it| it.events & asked != 0 && it.revents & answers != 0)
    };
    let next = finish(call, SELECT_EVENTS.into_iter().flat_map(ready_in).count(), keys, timeout, mask);

    if matches!(next, Next::Done(_)) {
        for (place, events) in sets() {
            let mut set = vec![0_u64; words];
            ready_in(events).for_each(|it| set[word(it.fd)] |= bit(it.fd));
            call.memory.write_list(place, &set)?;
        }
    }
    Ok(next)
}

/// Unlike other calls, `select` takes a `timeval` with a million microseconds or more.
fn timeout_of_select(fields: [i64; 2]) -> Result<Duration, Errno> {
    let [seconds, microseconds] = fields.map(|field| u64::try_from(field).map_err(|_| Errno::INVAL));
    Ok(Duration::from_secs(seconds?) + Duration::from_micros(microseconds?))
}

/// Returns the count of the ready descriptors, or waits for one.
fn finish(
    call: &mut Call<'_>,
    ready: usize,
    keys: Vec<Key>,
    timeout: Option<Duration>,
    mask: Option<SignalSet>,
) -> Next {
    let deadline = call.deadline_after(timeout);
    // A signal that only the mask lets through ends even a call that does not wait.
    let is_interrupted = ready == 0 && call.is_interrupted(mask);
    let is_done = ready > 0 || call.is_past(deadline) && !is_interrupted;

    if let Some(timeout) = timeout.filter(|_| call.has_waited() && (is_done || is_interrupted)) {
        let left = timeout.saturating_sub(Duration::from_nanos(call.now_ns() - call.began_ns()));
        // Linux ignores a timeout that it cannot write.
        let _written = match call.number {
            libc::SYS_select => call.memory.write_timeval(call.arguments[4], left),
            libc::SYS_pselect6 => call.memory.write_timespec(call.arguments[4], left),
            libc::SYS_ppoll => call.memory.write_timespec(call.arguments[2], left),
            _ => Ok(()),
        };
    }
    if is_done {
        return Next::Done(ready as u64);
    }
    let reason = if keys.is_empty() { Reason::Sleep } else { Reason::Descriptor };
    Blocked::new(reason, keys).until(deadline).never_restarted().with_mask(mask).into()
}

impl Descriptors {
    /// Fills in what each descriptor is ready for. Returns what announces a change.
    fn look_at(&mut self, call: &mut Call<'_>, polled: &mut [pollfd]) -> Vec<Key> {
        let mut keys = Vec::new();
        for pollfd { fd, events, revents } in polled {
            *revents = match (*fd >= 0).then(|| self.pollable(call, *fd)) {
                None => 0,
                Some(Err(_)) => libc::POLLNVAL,
                Some(Ok(None)) => *events & (READABLE | WRITABLE) as c_short,
                Some(Ok(Some(description))) => {
                    keys.push(description.source.key());
                    self.ready(call, &description, (*events as u16).into(), &mut keys) as c_short
                }
            };
        }
        keys
    }
}

const fn word(number: RawFd) -> usize {
    number as usize / WORD_BITS
}

const fn bit(number: RawFd) -> u64 {
    1 << (number as usize % WORD_BITS)
}

/// An `fd_set` is a list of such words.
const WORD_BITS: usize = u64::BITS as usize;
/// The default of `fs.nr_open`, which no limit on open files exceeds.
const DESCRIPTORS_MAX: usize = 1 << 20;
