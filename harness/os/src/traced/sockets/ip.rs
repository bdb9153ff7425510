//! Sends and receives through the model's TCP and UDP.

use std::collections::BTreeMap;
use std::ffi::c_int;

use parking_lot::Mutex;
use rustix::io::Errno;

use super::datagram_headers::{chosen, received};
use super::messages::{read_ancillary, read_name, write_header, write_name};
use crate::sockets::abi::addresses::{decode, encode};
use crate::sockets::abi::events::bits;
use crate::sockets::{Protocol, ReceiveMode, Sending, SocketId, SocketKind};
use crate::traced::Call;
use crate::traced::descriptors::{Descriptors, Message};

pub(crate) struct IpSocket {
    pub(crate) id: SocketId,
    pub(super) kind: SocketKind,
    pub(super) state: Mutex<IpState>,
}

/// What Linux keeps above the protocol.
#[derive(Default)]
pub(super) struct IpState {
    /// The options without pointers that were set, by level and name. An accepted socket begins with its listener's.
    pub(super) options: BTreeMap<(c_int, c_int), Vec<u8>>,
    /// Whether the real socket has yet to get some of them.
    pub(super) has_unset_options: bool,
}

impl IpSocket {
    pub(crate) fn is_tcp(&self) -> bool {
        self.kind.protocol == Protocol::Tcp
    }

    pub(crate) fn events(&self, descriptors: &Descriptors) -> u32 {
        bits(descriptors.with_sockets(|it| it.stack.readiness(self.id)))
    }

    pub(crate) fn send(
        &self,
        call: &mut Call<'_>,
        descriptors: &Descriptors,
        bytes: &[u8],
        message: &Message,
    ) -> Result<usize, Errno> {
        // As if `net.ipv4.tcp_fastopen` were off. UDP has no urgent data.
        if message.has(libc::MSG_FASTOPEN | libc::MSG_OOB) {
            return Err(Errno::OPNOTSUPP);
        }
        if self.is_tcp() {
            return descriptors.with_sockets(|it| {
                // A call that has sent some bytes returns their count, and leaves the error to the next call.
                if *call.progress() > 0 && it.stack.readiness(self.id).has_error {
                    return Err(Errno::CONNRESET);
                }
                it.stack.send(self.id, &[bytes], Sending::default())
            });
        }

        let to = message.name.map(|name| decode(&read_name(call, name)?, self.kind.is_v6)).transpose()?;
        let peer = to.or_else(|| descriptors.with_sockets(|it| it.stack.peer_address(self.id).ok()));
        let chosen =
            chosen(&self.state.lock(), &read_ancillary(call, message)?, peer.is_some_and(|it| it.is_ipv6()))?;
        let how = Sending { to, has_more: message.has(libc::MSG_MORE), ..chosen };
        descriptors.with_sockets(|it| it.stack.send(self.id, &[bytes], how))
    }

    /// Receives what is there. `blocks` tells whether the call would wait for more.
    pub(crate) fn receive(
        &self,
        call: &mut Call<'_>,
        descriptors: &Descriptors,
        message: &Message,
        blocks: bool,
    ) -> Result<usize, Errno> {
        // Only options that are not simulated put something into that queue.
        if message.has(libc::MSG_ERRQUEUE) {
            return Err(Errno::AGAIN);
        }
        let count = if self.is_tcp() {
            self.receive_bytes(call, descriptors, message, blocks)?
        } else {
            match self.receive_datagram(call, descriptors, message) {
                Err(Errno::AGAIN) if blocks && self.events(descriptors) & libc::EPOLLRDHUP as u32 != 0 => 0,
                result => return result,
            }
        };

        if let Some(place) = message.name {
            write_name(call, place, message.name_length_at, &[])?;
        }
        write_header(call, message, 0, &[])?;
        Ok(count)
    }

    fn receive_bytes(
        &self,
        call: &mut Call<'_>,
        descriptors: &Descriptors,
        message: &Message,
        blocks: bool,
    ) -> Result<usize, Errno> {
        if message.has(libc::MSG_OOB) {
            return Err(Errno::INVAL);
        }
        let done = *call.progress();
        let room = message.length().saturating_sub(done);

        descriptors.with_sockets(|sockets| {
            let stack = &mut sockets.stack;
            // A call that has some bytes returns them, and leaves an error to the next call.
            if done > 0 && stack.readiness(self.id).has_error && stack.unread(self.id)? == 0 {
                return Ok(0);
            }
            let (bytes, _) = stack.receive(self.id, room, ReceiveMode::Peek)?;
            let peeks = message.has(libc::MSG_PEEK);
            let lacks_bytes = blocks && message.has(libc::MSG_WAITALL) && bytes.len() < room;
            if peeks && lacks_bytes && !stack.readiness(self.id).is_read_closed {
                return Err(Errno::AGAIN);
            }

            // With this flag, TCP discards the bytes: see tcp(7). Those that meet a bad page stay in the socket.
            let discards = message.has(libc::MSG_TRUNC);
            let count =
                if discards { bytes.len() } else { call.memory.scatter(&message.buffers, done, &bytes)? };
            if !peeks {
                stack.consume(self.id, count)?;
            }
            Ok(count)
        })
    }

    fn receive_datagram(
        &self,
        call: &Call<'_>,
        descriptors: &Descriptors,
        message: &Message,
    ) -> Result<usize, Errno> {
        let mode = if message.has(libc::MSG_PEEK) { ReceiveMode::Peek } else { ReceiveMode::Take };
        let header = descriptors.with_sockets(|it| it.stack.next_header(self.id));
        let (bytes, from) =
            descriptors.with_sockets(|it| it.stack.receive(self.id, message.length(), mode))?;
        let (from, (to, marks)) = from.zip(header).expect("a datagram has a header");
        let fits = bytes.len().min(message.length());
        if call.memory.scatter(&message.buffers, 0, &bytes[..fits])? < fits {
            return Err(Errno::FAULT);
        }

        if let Some(place) = message.name {
            write_name(call, place, message.name_length_at, &encode(from, self.kind.is_v6))?;
        }
        let flags = if fits < bytes.len() { libc::MSG_TRUNC } else { 0 };
        write_header(call, message, flags, &received(&self.state.lock(), to, marks))?;
        Ok(if message.has(libc::MSG_TRUNC) { bytes.len() } else { fits })
    }
}
