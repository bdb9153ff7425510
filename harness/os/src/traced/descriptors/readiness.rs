//! What a description is ready for, in the bits of `epoll`, and what tells of a change.

use std::os::fd::RawFd;
use std::sync::Arc;

use rustix::io::Errno;

use super::channels::Class;
use super::description::{Description, Kind};
use super::tables::Descriptors;
use crate::sockets::abi::events::{ALWAYS_REPORTED, READABLE, WRITABLE};
use crate::threads::Key;
use crate::traced::Call;

impl Descriptors {
    /// The description that a program wants to wait for. A plain file has none, and is always ready.
    pub(super) fn pollable(
        &mut self,
        call: &mut Call<'_>,
        number: RawFd,
    ) -> Result<Option<Arc<Description>>, Errno> {
        if let Some(description) = self.get(call, number) {
            return Ok(Some(description).filter(|it| !matches!(it.kind, Kind::File(_))));
        }
        match self.adopt(call, number, Class::Polled, 0) {
            Err(Errno::PERM) => Ok(None),
            adopted => adopted.map(Some),
        }
    }

    /// Which of these events it is ready for. `keys` gets what announces a change, beside the description's own key.
    pub(super) fn ready(
        &self,
        call: &mut Call<'_>,
        description: &Description,
        wanted: u32,
        keys: &mut Vec<Key>,
    ) -> u32 {
        let readable_if = |is_readable| if is_readable { READABLE } else { 0 };
        let events = match &description.kind {
            Kind::Ip(socket) => socket.events(self),
            Kind::Channel(channel) => channel.ready(wanted),
            Kind::Output(_) => WRITABLE,
            Kind::File(_) => READABLE | WRITABLE,
            Kind::Poller(id) => readable_if(self.has_events(call, *id, keys)),
            Kind::Counter(counter) => counter.events(),
            Kind::Timer(timer) => readable_if(timer.lock().is_readable(call, description)),
            Kind::Signals(set) => readable_if(call.pending_signals().0 & set.lock().0 != 0),
        };
        events & (wanted | ALWAYS_REPORTED)
    }

    /// Wakes the threads that wait for a description. It is an edge for the registrations that ask for one of the events.
    pub(crate) fn notify(&self, description: &Description, events: u32) {
        self.system
            .sockets()
            .notify_source(description.source, |it| (it.events | ALWAYS_REPORTED) & events != 0);
    }
}
