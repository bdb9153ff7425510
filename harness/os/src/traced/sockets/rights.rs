//! Follows the descriptors that travel between processes in `SCM_RIGHTS`: see unix(7).
//!
//! The kernel carries the real descriptor. The tracer holds its description meanwhile, and recognises it in the receiver.

use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::{Errno, ioctl_fionread};

use super::messages::read_ancillary;
use crate::sockets::abi::events::READABLE;
use crate::traced::Call;
use crate::traced::descriptors::{Channel, Description, Descriptors, Message};

pub(super) struct InFlight {
    description: Arc<Description>,
    real: OwnedFd,
}

impl Descriptors {
    pub(super) fn has_sent_rights(&mut self, call: &Call<'_>, message: &Message) -> Result<(), Errno> {
        for number in numbers_in(call, message)? {
            if let Some(description) = self.get(call, number) {
                self.unix.in_flight.push(InFlight { description, real: call.duplicate(number)? });
            }
        }
        Ok(())
    }

    pub(super) fn has_received_rights(&mut self, call: &Call<'_>, message: &Message) -> Result<(), Errno> {
        if self.unix.in_flight.is_empty() {
            return Ok(());
        }
        for number in numbers_in(call, message)? {
            let real = call.duplicate(number)?;
            let in_flight = &mut self.unix.in_flight;
            let Some(index) = in_flight.iter().position(|it| are_same(&it.real, &real) == Ok(true)) else {
                continue;
            };
            let description = if message.has(libc::MSG_PEEK) {
                Arc::clone(&in_flight[index].description)
            } else {
                in_flight.remove(index).description
            };
            self.table(call.process).insert(number, description);
        }
        Ok(())
    }

    /// Drops the descriptions whose message was discarded, as when its receiver has died. Returns whether there were any.
    ///
    /// The kernel does not tell of that. It is certain once no Unix socket has a descriptor in its queue.
    pub(crate) fn drop_lost_rights(&mut self) -> bool {
        let are_lost = !self.unix.in_flight.is_empty()
            && !self.all().any(|it| it.channel().is_some_and(may_hold_rights));
        if are_lost {
            self.unix.in_flight.clear();
        }
        are_lost
    }
}

fn numbers_in(call: &Call<'_>, message: &Message) -> Result<Vec<RawFd>, Errno> {
    let items = read_ancillary(call, message)?;
    let rights = items.iter().filter(|item| item.kind == (libc::SOL_SOCKET, libc::SCM_RIGHTS));
    Ok(rights.flat_map(|item| item.data.as_chunks().0).map(|bytes| RawFd::from_ne_bytes(*bytes)).collect())
}

/// Whether a change to the flags of one shows in the other. All `eventfd`s have one inode, and not every kernel has `kcmp`.
fn are_same(one: &OwnedFd, other: &OwnedFd) -> Result<bool, Errno> {
    let flags = fcntl_getfl(one)?;
    if fcntl_getfl(other)? != flags {
        return Ok(false);
    }
    fcntl_setfl(one, flags ^ OFlags::NONBLOCK)?;
    let seen = fcntl_getfl(other);
    fcntl_setfl(one, flags)?;
    Ok(seen? != flags)
}

fn may_hold_rights(channel: &Channel) -> bool {
    if !channel.class.is_unix() || channel.ready(READABLE) & READABLE == 0 {
        return false;
    }
    // Only a listener has no count of bytes. Older kernels do not count the descriptors in its waiting connections.
    let path = format!("/proc/thread-self/fdinfo/{}", channel.duplicate.as_raw_fd());
    ioctl_fionread(&channel.duplicate).is_err()
        || !std::fs::read_to_string(path).is_ok_and(|info| info.lines().any(|line| line == "scm_fds: 0"))
}
