//! `epoll`, on the pollers of the model. The real descriptor only holds the number.

use std::os::fd::RawFd;
use std::sync::Arc;
use std::time::Duration;

use libc::epoll_event;
use rustix::io::Errno;

use super::blocking::Ongoing;
use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::sockets::abi::events::READABLE;
use crate::sockets::{PollerId, Registration, Source};
use crate::threads::{Key, Reason};
use crate::traced::{Blocked, Call, Next, Outcome, Parts, Plain};

/// A registration that has an event.
struct Found {
    source: Source,
    registration: Registration,
    events: u32,
}

// SAFETY: it consists of two integers, and is packed on x86-64.
unsafe impl Plain for epoll_event {}

pub(super) fn create(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let number = call.perform()?;
    let id = parts.descriptors.with_sockets(|it| it.pollers.add_for_threads(Arc::clone(&call.threads)));
    parts.descriptors.insert(call, number as RawFd, Kind::Poller(id), 0);
    Ok(Next::Done(number))
}

pub(super) fn control(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    let subject = descriptors.subject(call);
    // The kernel names what is wrong with any other descriptor.
    let Some(&Description { kind: Kind::Poller(poller), .. }) = subject.as_deref() else {
        return Ok(Next::Pass);
    };
    let operation = call.int(1);
    let descriptor = call.int(2);
    let epoll_event { events, u64: token } = match operation {
        libc::EPOLL_CTL_DEL => epoll_event { events: 0, u64: 0 },
        _ => call.memory.read(call.arguments[3])?,
    };

    let target = descriptors.pollable(call, descriptor)?.ok_or(Errno::PERM)?;
    let registration = Registration { poller, descriptor, events, token };
    descriptors.with_sockets(|it| it.pollers.control(operation, target.source, registration))?;
    Ok(Next::Done(0))
}

pub(super) fn wait(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    let [_, events_at, _, timeout_at, mask_at, mask_size] = call.arguments;
    let Some(subject) = descriptors.subject(call) else { return Ok(Next::Pass) };
    let (&Kind::Poller(id), Ok(room @ 1..)) = (&subject.kind, usize::try_from(call.int(2))) else {
        return Err(Errno::INVAL);
    };
    let timeout = match call.number {
        libc::SYS_epoll_pwait2 => call.memory.read_timespec(timeout_at)?,
        _ => call.int(3).try_into().ok().map(Duration::from_millis),
    };

    let mut keys = Vec::new();
    let mut found = descriptors.take_events(call, id, &mut keys);
    // An edge-triggered `epoll` that contains this one has to look out for its next event.
    if !call.has_waited()
        && descriptors.system.sockets().pollers.registrations(subject.source).next().is_some()
    {
        descriptors.notify(&subject, READABLE);
    }
    if found.is_empty() {
        let deadline = call.deadline_after(timeout);
        if call.is_past(deadline) {
            return Ok(Next::Done(0));
        }
        let mask = if call.number == libc::SYS_epoll_wait {
            None
        } else {
            call.memory.read_mask(mask_at, mask_size)?
        };
        Ongoing::hold(call, &subject);
        return Ok(Blocked::new(Reason::Events, keys)
            .until(deadline)
            .never_restarted()
            .failing_after_stop()
            .with_mask(mask)
            .into());
    }

    // Events may come in any order. A seeded one also lets no source starve when there is room for few.
    if found.len() > 1 {
        call.random.shuffle(&mut found);
    }
    let events =
        found.iter().take(room).map(|it| epoll_event { events: it.events, u64: it.registration.token });
    let events = Vec::from_iter(events);
    let written = call.memory.write_list(events_at, &events).map(|()| events.len());

    let (reported, kept) = found.split_at(written.unwrap_or(0));
    let pollers = &mut descriptors.system.sockets().pollers;
    reported.iter().for_each(|it| pollers.has_reported(it.source, it.registration));
    kept.iter().for_each(|it| pollers.keep_changed(id, it.source));
    Ok(Next::Done(written? as u64))
}

impl Descriptors {
    /// Whether `epoll_wait` would return an event.
    pub(super) fn has_events(&self, call: &mut Call<'_>, id: PollerId, keys: &mut Vec<Key>) -> bool {
        let found = self.take_events(call, id, keys);
        found.iter().for_each(|it| self.system.sockets().pollers.keep_changed(id, it.source));
        !found.is_empty()
    }

    fn take_events(&self, call: &mut Call<'_>, id: PollerId, keys: &mut Vec<Key>) -> Vec<Found> {
        keys.push(id.key());
        let changed = self.system.sockets().pollers.take_changed(id, usize::MAX);
        let found = changed.into_iter().filter_map(|(source, registration)| {
            let description = self.of_source(source)?;
            let events = self.ready(call, &description, registration.events, keys);
            // These two become ready without telling a poller, so each call looks at them.
            if events == 0 && matches!(description.kind, Kind::Poller(_) | Kind::Signals(_)) {
                self.system.sockets().pollers.keep_changed(id, source);
            }
            (events != 0).then_some(Found { source, registration, events })
        });
        found.collect()
    }
}
