//! Reads and writes. Each is tried without blocking, and `EAGAIN` becomes a wait if the description blocks.
//!
//! A blocking write returns when all its bytes are taken. The call's progress counts them, so that none is sent twice.

use std::ffi::c_int;
use std::sync::Arc;

use rustix::io::Errno;

use super::blocking::{ANY_PEER, Direction, cut_short};
use super::channels::{Channel, Class};
use super::description::{Description, Kind};
use super::signalfd;
use super::tables::Descriptors;
use crate::sockets::BUFFER_BYTES;
use crate::sockets::abi::events::READABLE;
use crate::traced::{Buffer, Call, Next, Outcome, Parts, files, sockets};

/// What any of the calls that read or write was given. All addresses are the program's.
#[derive(Default)]
pub(crate) struct Message {
    pub(crate) buffers: Vec<Buffer>,
    /// Those of send(2) and recv(2).
    pub(crate) flags: c_int,
    /// The address of the receiver, or the place for that of the sender.
    pub(crate) name: Option<Buffer>,
    /// Where the length of the sender's address goes.
    pub(crate) name_length_at: u64,
    /// The ancillary data.
    pub(crate) control: Option<Buffer>,
    /// Where its `msghdr` is.
    pub(crate) header_at: Option<u64>,
}

impl Message {
    pub(crate) fn length(&self) -> usize {
        let sum = self.buffers.iter().fold(0_u64, |sum, buffer| sum.saturating_add(buffer.length));
        sum.min(TRANSFER_BYTES_MAX) as usize
    }

    pub(crate) const fn has(&self, flags: c_int) -> bool {
        self.flags & flags != 0
    }

    /// Decodes `read`, `write` and their forms with several buffers.
    fn of(call: &Call<'_>) -> Result<Self, Errno> {
        let [_, address, length, offset, ..] = call.arguments;
        let never_waits = match call.number {
            libc::SYS_read | libc::SYS_write if length > isize::MAX as u64 => return Err(Errno::FAULT),
            libc::SYS_read | libc::SYS_write => {
                return Ok(Self { buffers: vec![Buffer { address, length }], ..Self::default() });
            }
            // -1 stands for the position of the description.
            libc::SYS_preadv2 | libc::SYS_pwritev2 if offset as i64 != -1 => return Err(Errno::SPIPE),
            libc::SYS_preadv2 | libc::SYS_pwritev2 => call.int(5) & libc::RWF_NOWAIT != 0,
            libc::SYS_vmsplice => call.int(3) as u32 & libc::SPLICE_F_NONBLOCK != 0,
            _ => false,
        };
        let flags = if never_waits { libc::MSG_DONTWAIT } else { 0 };
        Ok(Self { buffers: call.memory.read_buffers(address, length)?, flags, ..Self::default() })
    }
}

pub(super) fn read(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let Some(description) = parts.descriptors.subject(call) else { return files::handle(call, parts) };
    if matches!(description.kind, Kind::File(_)) {
        return files::handle(call, parts);
    }
    let message = Message::of(call)?;
    // Unlike `recv`, a `read` of no bytes returns at once.
    if message.length() == 0 {
        return Ok(Next::Pass);
    }
    receive(call, &mut parts.descriptors, &description, &message)
}

pub(super) fn write(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let Some(description) = parts.descriptors.subject(call) else { return Ok(Next::Pass) };
    match description.kind {
        Kind::File(_) => files::handle(call, parts),
        Kind::Channel(Channel { class: Class::Polled, .. }) => Ok(Next::Pass),
        _ => send(call, &mut parts.descriptors, &description, &Message::of(call)?),
    }
}

/// Answers `vmsplice` as a write.
pub(super) fn splice_memory(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    match parts.descriptors.subject(call).ok_or(Errno::BADF)?.kind {
        Kind::Channel(Channel { class: Class::Pipe { can_read: false }, .. }) | Kind::Output(_) => {
            write(call, parts)
        }
        Kind::Channel(Channel { class: Class::Pipe { .. }, .. }) => {
            Ok(Next::Limit("`vmsplice` from a pipe".to_owned()))
        }
        _ => Err(Errno::BADF),
    }
}

pub(crate) fn send(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    description: &Arc<Description>,
    message: &Message,
) -> Outcome {
    if message.has(libc::MSG_OOB) && matches!(&description.kind, Kind::Ip(socket) if socket.is_tcp()) {
        return Ok(Next::Limit("`MSG_OOB` on a TCP socket".to_owned()));
    }

    let blocks = description.blocks() && !message.has(libc::MSG_DONTWAIT);
    loop {
        let sent = match send_once(call, descriptors, description, message) {
            Ok(sent) => sent,
            Err(Errno::AGAIN) if blocks => {
                let wait = match message.name.and(description.channel()) {
                    Some(_) => descriptors.wait_for_peer(call, description),
                    None => descriptors.wait(call, description, Direction::Out),
                };
                return wait.or_else(|error| cut_short(call, error));
            }
            Err(error) => {
                // After some bytes, a socket returns their count without a signal.
                let signals = description.is_pipe() || description.is_stream() && *call.progress() == 0;
                if error == Errno::PIPE && signals && !message.has(libc::MSG_NOSIGNAL) {
                    call.raise(libc::SIGPIPE);
                }
                return cut_short(call, error);
            }
        };

        *call.progress() += sent;
        // A program takes a short write for a full buffer, so the size of the tracer's copies must not cause one.
        let goes_on = description.is_stream() && (blocks || sent == BUFFER_BYTES);
        if !goes_on || *call.progress() >= message.length() {
            return Ok(Next::Done(*call.progress() as u64));
        }
    }
}

fn send_once(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    description: &Description,
    message: &Message,
) -> Result<usize, Errno> {
    let done = *call.progress();
    let bytes_max = if description.is_stream() { BUFFER_BYTES } else { DATAGRAM_BYTES_MAX };
    let bytes =
        call.memory.gather(&message.buffers, done, bytes_max.min(message.length().saturating_sub(done)))?;
    if !description.is_stream() && bytes.len() < message.length() {
        return Err(if bytes.len() == bytes_max { Errno::MSGSIZE } else { Errno::FAULT });
    }

    let sent = match &description.kind {
        Kind::Channel(channel) if done == 0 && descriptors.unix.needs_sender(channel, message) => {
            descriptors.send_in_kernel(call, channel, message)?
        }
        _ => descriptors.put(call, description, &bytes, message)?,
    };
    // A request to netlink has padding that its sender need not fill.
    if description.channel().is_none_or(|channel| channel.class != Class::Netlink) {
        call.record(&bytes[..sent.min(bytes.len())]);
    }
    Ok(sent)
}

pub(crate) fn receive(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    description: &Arc<Description>,
    message: &Message,
) -> Outcome {
    let blocks =
        description.blocks() && !message.has(libc::MSG_DONTWAIT | libc::MSG_ERRQUEUE | libc::MSG_OOB);
    let wants_all = blocks && description.is_stream() && message.has(libc::MSG_WAITALL);
    loop {
        let received = match &description.kind {
            Kind::Ip(socket) => socket.receive(call, descriptors, message, blocks),
            Kind::Channel(Channel { class: Class::Polled | Class::Pipe { can_read: false }, .. })
            | Kind::Output(_)
            | Kind::Poller(_)
            | Kind::File(_) => return Ok(Next::Pass),
            Kind::Channel(channel) if blocks && channel.ready(READABLE) == 0 => Err(Errno::AGAIN),
            Kind::Channel(channel) => {
                descriptors.touch(channel);
                if channel.class == Class::UnixPackets {
                    call.wake(ANY_PEER);
                }
                if channel.class == Class::Inotify {
                    descriptors.cookies.read(call, channel, message)
                } else if *call.progress() > 0 || !descriptors.is_open_as(call, description) {
                    read_duplicate(call, channel, message)
                } else if channel.class == Class::Netlink {
                    let received = descriptors.receive_in_kernel(call, message);
                    received.and_then(|count| sockets::clear_times(call, message, count).map(|()| count))
                } else if wants_all || message.header_at.is_some() {
                    descriptors.receive_in_kernel(call, message)
                } else {
                    return Ok(Next::Pass);
                }
            }
            Kind::Counter(counter) => read_count(call, message, |_| counter.take(descriptors, description)),
            Kind::Timer(timer) => read_count(call, message, |call| timer.lock().take(call, description)),
            Kind::Signals(set) => signalfd::read(call, descriptors, description, *set.lock(), message),
        };

        match received {
            Ok(count) => {
                *call.progress() += count;
                if !wants_all
                    || count == 0
                    || message.has(libc::MSG_PEEK)
                    || *call.progress() >= message.length()
                {
                    return Ok(Next::Done(*call.progress() as u64));
                }
            }
            Err(Errno::AGAIN) if blocks => {
                return descriptors
                    .wait(call, description, Direction::In)
                    .or_else(|error| cut_short(call, error));
            }
            Err(error) => return cut_short(call, error),
        }
    }
}

/// Reads where the program's own call cannot: behind the bytes that it has, or after its number was closed.
fn read_duplicate(call: &mut Call<'_>, channel: &Channel, message: &Message) -> Result<usize, Errno> {
    let done = *call.progress();
    let mut bytes = vec![0; message.length().saturating_sub(done).min(BUFFER_BYTES)];
    let count = rustix::io::read(&channel.duplicate, &mut bytes[..])?;
    call.memory.scatter(&message.buffers, done, &bytes[..count])
}

/// Reads an `eventfd` or a `timerfd`.
fn read_count(
    call: &mut Call<'_>,
    message: &Message,
    take: impl FnOnce(&mut Call<'_>) -> Result<u64, Errno>,
) -> Result<usize, Errno> {
    if message.length() < size_of::<u64>() {
        return Err(Errno::INVAL);
    }
    let count = take(call)?;
    call.memory.scatter(&message.buffers, 0, &count.to_ne_bytes())
}

impl Descriptors {
    /// Gives a description as many of the bytes as it takes now. The message supplies the flags and the receiver.
    pub(super) fn put(
        &mut self,
        call: &mut Call<'_>,
        description: &Description,
        bytes: &[u8],
        message: &Message,
    ) -> Result<usize, Errno> {
        match &description.kind {
            Kind::Ip(socket) => socket.send(call, self, bytes, message),
            Kind::Channel(channel) => {
                self.touch(channel);
                channel.write(bytes, message.flags)
            }
            Kind::Output(output) => {
                call.print(output.child, output.stream, bytes);
                Ok(bytes.len())
            }
            Kind::Counter(counter) => counter.add(self, description, bytes),
            Kind::File(_) | Kind::Poller(_) | Kind::Timer(_) | Kind::Signals(_) => Err(Errno::INVAL),
        }
    }
}

/// `MAX_RW_COUNT` of Linux: see write(2).
const TRANSFER_BYTES_MAX: u64 = 0x7fff_f000;
/// More than Linux can allocate for one datagram of a Unix socket.
const DATAGRAM_BYTES_MAX: usize = 8 << 20;
