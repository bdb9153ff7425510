//! Lets a thread of a node block on a descriptor: it tries the call, waits for a change, and tries again.

use std::ffi::{c_int, c_uint};
use std::time::Duration;

use libc::{iovec, mmsghdr, msghdr};
use rustix::io::Errno;

use super::addresses::{AddressIn, AddressOut};
use super::undecided::is_blocking;
use super::{Answer, Call, in_simulation, transfer, unix};
use crate::linked::symbols::threads::family;
use crate::linked::threads;
use crate::sockets::{Descriptor, LOOK_EVERY, Protocol};
use crate::threads::{Key, Reason, Wait};

/// The result of trying a call.
pub(super) enum Attempt {
    Done(Answer),
    Blocked(Blocked),
}

pub(super) struct Blocked {
    /// What may let the call succeed.
    pub(super) keys: Vec<Key>,
    pub(super) reason: Reason,
    /// Counted from the first attempt.
    pub(super) timeout: Option<Duration>,
    /// What the call returns then.
    pub(super) timed_out: Result<isize, Errno>,
    /// Whether it also waits for a descriptor that changes unseen.
    pub(super) has_real_descriptors: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    In,
    Out,
}

/// Repeats a call until it is done or has timed out.
pub(super) fn retry(mut attempt: impl FnMut(&mut Call<'_>) -> Attempt) -> Answer {
    let mut first_deadline_ns = None;
    loop {
        let mut blocked = match in_simulation(|call| Some(attempt(call)))? {
            // A call that the kernel makes may be one on the standard output, whose lock the thread then holds.
            Attempt::Done(answer) => return answer.inspect(|_| threads::polls()),
            Attempt::Blocked(blocked) => blocked,
        };
        let deadline_ns =
            *first_deadline_ns.get_or_insert_with(|| blocked.timeout.map(threads::deadline_after));
        if deadline_ns.is_some_and(|deadline_ns| deadline_ns <= threads::now_ns()) {
            threads::polls();
            return Some(blocked.timed_out);
        }

        blocked.keys.extend((blocked.reason == Reason::Events).then_some(Key::UnseenEvent));
        let look_ns = blocked.has_real_descriptors.then(|| threads::deadline_after(LOOK_EVERY));
        let deadline_ns = deadline_ns.into_iter().chain(look_ns).min();
        if threads::wait(Wait { keys: blocked.keys, deadline_ns, reason: blocked.reason }, &|| true).is_none()
        {
            return Some(blocked.timed_out);
        }
    }
}

/// Makes a call that reads, writes or accepts. It blocks if the descriptor does, and the thread can.
#[inline]
pub(super) fn transfer(
    number: c_int,
    direction: Direction,
    flags: c_int,
    mut act: impl FnMut(&mut Call<'_>) -> Answer,
) -> Answer {
    if direction == Direction::Out {
        family::writes(number);
    }
    let may_block = || flags & libc::MSG_DONTWAIT == 0 && threads::is_member() && is_blocking(number);
    if !threads::are_in_use() {
        return in_simulation(act);
    }

    retry(|call| match call.sockets.descriptors.get(number) {
        Some(Descriptor::Simulated(id)) => match act(call) {
            Some(Err(Errno::AGAIN)) if may_block() => {
                // That is a UDP socket after `shutdown`.
                if direction == Direction::In && call.sockets.stack.readiness(id).is_read_closed {
                    return Attempt::Done(Some(Ok(0)));
                }
                let timeout = call.sockets.stack.options(id).ok().and_then(|options| match direction {
                    Direction::In => options.receive_timeout,
                    Direction::Out => options.send_timeout,
                });
                Attempt::Blocked(Blocked::on(id.key(), timeout, Errno::AGAIN))
            }
            answer => Attempt::Done(answer),
        },
        Some(Descriptor::Pipe(id)) => call.try_pipe(id, number, direction, may_block(), &mut act),
        _ => Attempt::Done(act(call)),
    })
}

/// Sends, and then sends the rest: a call that blocks returns only when the socket or pipe has taken all bytes.
///
/// # Safety
/// Each part can be read.
#[inline]
pub(super) unsafe fn send(number: c_int, parts: &[iovec], flags: c_int, to: AddressIn) -> Answer {
    let send = |parts: &[iovec]| {
        // SAFETY: as the caller says.
        transfer(number, Direction::Out, flags, |call| unsafe {
            call.send(number, parts, flags, to, None)
                .or_else(|| to.is_none().then(|| call.send_to_pipe(number, parts, flags))?)
        })
    };
    complete(number, parts, flags, send(parts), send)
}

/// Unlike `recv`, a `read` of no bytes returns at once. The real descriptor does that.
///
/// # Safety
/// Each part can be written.
#[inline]
pub(super) unsafe fn read(number: c_int, parts: &[iovec]) -> Answer {
    if transfer::room(parts) == 0 {
        return None;
    }
    // SAFETY: as the caller says.
    transfer(number, Direction::In, 0, |call| unsafe { call.receive(number, parts, 0, AddressOut::NONE) })
}

/// Answers `recvmmsg`, which blocks for each message unless it has `MSG_WAITFORONE`.
///
/// # Safety
/// There are so many messages.
pub(super) unsafe fn receive_messages(
    number: c_int,
    messages: *mut mmsghdr,
    count: c_uint,
    mut flags: c_int,
) -> Answer {
    // SAFETY: as the caller says.
    unsafe {
        transfer::each(messages, count, |message| {
            let answer =
                transfer(number, Direction::In, flags, |call| call.receive_message(number, message, flags));
            if flags & libc::MSG_WAITFORONE != 0 {
                flags |= libc::MSG_DONTWAIT;
            }
            answer
        })
    }
}

/// Receives. With `MSG_WAITALL`, a call on a stream that blocks returns only when its parts are full.
///
/// # Safety
/// Each part can be written.
#[inline]
pub(super) unsafe fn receive(number: c_int, parts: &[iovec], flags: c_int, from: AddressOut) -> Answer {
    let wants_all = wants_all(number, flags);
    let receive = |parts: &[iovec]| {
        // SAFETY: as the caller says.
        transfer(number, Direction::In, flags, |call| unsafe {
            call.receive(number, parts, flags, from).or_else(|| {
                let part = parts.first().filter(|_| wants_all)?;
                let (from, length) = from.pointers();
                call.transfer_part(number, flags, |flags| {
                    libc::recvfrom(number, part.iov_base, part.iov_len, flags, from, length)
                })
            })
        })
    };
    let first = receive(parts);
    if wants_all { complete(number, parts, flags, first, receive) } else { first }
}

/// The same for a message. It is not completed if it has room for ancillary data, which the later calls would drop.
///
/// # Safety
/// The message is one for `recvmsg`.
pub(super) unsafe fn receive_message(number: c_int, message: &mut msghdr, flags: c_int) -> Answer {
    let wants_all = message.msg_controllen == 0 && wants_all(number, flags);
    // SAFETY: as the caller says.
    unsafe {
        let first = transfer(number, Direction::In, flags, |call| {
            call.receive_message(number, message, flags).or_else(|| {
                wants_all.then(|| {
                    call.transfer_part(number, flags, |flags| libc::recvmsg(number, message, flags))
                })?
            })
        });
        if !wants_all {
            return first;
        }
        let parts = transfer::list(message.msg_iov, message.msg_iovlen);
        complete(number, parts, flags, first, |rest| receive(number, rest, flags, AddressOut::NONE))
    }
}

/// Like [`send`], for a message.
///
/// # Safety
/// The message is one for `sendmsg`.
pub(super) unsafe fn send_message(number: c_int, message: &msghdr, flags: c_int) -> Answer {
    // SAFETY: as the caller says.
    unsafe {
        let in_kernel = |flags| libc::sendmsg(number, message, flags);
        let to = AddressIn::new(message.msg_name.cast(), message.msg_namelen);
        let first = unix::send_to(number, to, flags, in_kernel).or_else(|| {
            transfer(number, Direction::Out, flags, |call| {
                call.send_message(number, message, flags)
                    .or_else(|| call.transfer_part(number, flags, in_kernel))
            })
        })?;
        let parts = transfer::list(message.msg_iov, message.msg_iovlen);
        complete(number, parts, flags, Some(first), |rest| send(number, rest, flags, AddressIn::NONE))
    }
}

/// Whether `MSG_WAITALL` applies.
#[inline]
fn wants_all(number: c_int, flags: c_int) -> bool {
    let is_stream = |call: &mut Call<'_>| {
        Some(call.protocol(number) == Some(Protocol::Tcp) || call.is_unix_stream(number))
    };
    flags & (libc::MSG_WAITALL | libc::MSG_PEEK) == libc::MSG_WAITALL
        && in_simulation(is_stream) == Some(true)
}

/// Repeats a transfer that was short, for the rest of its parts. An error after some bytes is left for the next call.
#[inline]
pub(super) fn complete(
    number: c_int,
    parts: &[iovec],
    flags: c_int,
    first: Answer,
    mut again: impl FnMut(&[iovec]) -> Answer,
) -> Answer {
    let Some(Ok(mut done @ 1..)) = first else { return first };
    let is_short = |done| threads::is_member() && (done as usize) < transfer::room(parts);
    if is_short(done) && flags & libc::MSG_DONTWAIT == 0 && is_blocking(number) {
        while is_short(done) {
            let Some(Ok(more @ 1..)) = again(&after(parts, done as usize)) else { break };
            done += more;
        }
    }
    Some(Ok(done))
}

/// Connects, and waits for the handshake if the socket blocks.
pub(super) fn connect(number: c_int, peer: AddressIn) -> Answer {
    let begun = in_simulation(|call| call.connect(number, peer));
    if !matches!(begun, Some(Err(Errno::INPROGRESS | Errno::ALREADY)))
        || !threads::is_member()
        || !is_blocking(number)
    {
        return begun;
    }

    retry(|call| {
        let Some(Descriptor::Simulated(id)) = call.sockets.descriptors.get(number) else {
            return Attempt::Done(Some(Err(Errno::BADF)));
        };
        let stack = &mut call.sockets.stack;
        let result = stack.connect_call(id, peer.bytes());
        if result != Err(Errno::ALREADY) {
            return Attempt::Done(Some(result.map(|()| 0)));
        }
        let timeout = stack.options(id).ok().and_then(|options| options.send_timeout);
        Attempt::Blocked(Blocked::on(id.key(), timeout, Errno::INPROGRESS))
    })
}

impl Blocked {
    pub(super) fn on(key: Key, timeout: Option<Duration>, timed_out: Errno) -> Self {
        let timed_out = Err(timed_out);
        Self { keys: vec![key], reason: Reason::Descriptor, timeout, timed_out, has_real_descriptors: false }
    }
}

impl Call<'_> {
    fn protocol(&mut self, number: c_int) -> Option<Protocol> {
        let Descriptor::Simulated(id) = self.sockets.descriptors.get(number)? else { return None };
        Some(self.sockets.stack.kind(id).ok()?.protocol)
    }
}

/// The parts without their first bytes.
fn after(parts: &[iovec], mut skipped: usize) -> Vec<iovec> {
    let rest = parts.iter().map(|part| {
        let cut = skipped.min(part.iov_len);
        skipped -= cut;
        transfer::part(part.iov_base.wrapping_byte_add(cut), part.iov_len - cut)
    });
    rest.filter(|part| part.iov_len > 0).collect()
}
