//! `close`, `dup`, `fcntl` and `ioctl`.

use std::ffi::{c_int, c_ulong};
use std::os::fd::RawFd;
use std::sync::atomic::Ordering::Relaxed;

use rustix::fs::{OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;

use super::channels::{Channel, Class};
use super::description::{Description, Kind};
use crate::threads::Key;
use crate::traced::{Call, Next, Outcome, Parts, files};

pub(super) fn close(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    parts.descriptors.table(call.process).remove(&call.int(0));
    call.wake(Key::FileLocks);
    Ok(Next::Pass)
}

pub(super) fn close_range(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let [first, last, flags, ..] = call.arguments.map(|argument| argument as u32);
    if flags & libc::CLOSE_RANGE_UNSHARE != 0 && call.thread_count(call.process) > 1 {
        return Ok(Next::Limit("`CLOSE_RANGE_UNSHARE` in a process with threads".to_owned()));
    }

    call.perform()?;
    if flags & libc::CLOSE_RANGE_CLOEXEC == 0 {
        parts.descriptors.table(call.process).retain(|number, _| !(first..=last).contains(&(*number as u32)));
        call.wake(Key::FileLocks);
    }
    Ok(Next::Done(0))
}

pub(super) fn duplicate(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let number = call.perform()?;
    let table = parts.descriptors.table(call.process);
    match table.get(&call.int(0)).cloned() {
        Some(description) => table.insert(number as RawFd, description),
        None => table.remove(&(number as RawFd)),
    };
    // `dup2` may have closed a file.
    call.wake(Key::FileLocks);
    Ok(Next::Done(number))
}

pub(super) fn fcntl(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let description = parts.descriptors.get(call, call.int(0)).filter(|it| !matches!(it.kind, Kind::File(_)));
    match (call.int(1), description.as_deref()) {
        (libc::F_DUPFD | libc::F_DUPFD_CLOEXEC, _) => duplicate(call, parts),
        (libc::F_GETFL, Some(description)) => status_flags(description),
        (libc::F_SETFL, Some(description)) => set_status_flags(description, call.int(2)),
        (libc::F_SETPIPE_SZ, Some(Description { kind: Kind::Channel(channel), .. })) => {
            parts.descriptors.touch(channel);
            Ok(Next::Pass)
        }
        // Its signals would wake no thread. This is the answer of a Linux that has it turned off.
        (libc::F_NOTIFY, _) => Err(Errno::INVAL),
        _ => files::handle(call, parts),
    }
}

pub(super) fn ioctl(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    let description = parts.descriptors.get(call, call.int(0)).filter(|it| !matches!(it.kind, Kind::File(_)));
    let Some(description) = description else { return files::handle(call, parts) };
    let place = call.arguments[2];
    let is_on = || call.memory.read::<c_int>(place).map(|value| value != 0);

    let count = match (c_ulong::from(call.arguments[1] as u32), &description.kind) {
        (libc::FIONBIO, _) => {
            description.never_blocks.store(is_on()?, Relaxed);
            return Ok(if hides_flags(&description).is_some() { Next::Done(0) } else { Next::Pass });
        }
        (libc::FIOASYNC, Kind::Channel(channel)) => {
            channel.settings.lock().sends_signals |= is_on()?;
            return Ok(Next::Pass);
        }
        (libc::FIOASYNC, Kind::Ip(_)) if is_on()? => return Ok(Next::Limit(ASYNC_SOCKET.to_owned())),
        (libc::FIONREAD, Kind::Ip(socket)) => {
            parts.descriptors.with_sockets(|it| it.stack.unread(socket.id))?
        }
        // For a socket, its name is `SIOCOUTQ`.
        (libc::TIOCOUTQ, Kind::Ip(socket)) => {
            parts.descriptors.with_sockets(|it| it.stack.unacknowledged(socket.id))
        }
        // Such as the questions whether it is a terminal, and which interfaces the machine has.
        _ => return Ok(Next::Pass),
    };
    call.memory.write(place, &(count as c_int))?;
    Ok(Next::Done(0))
}

fn status_flags(description: &Description) -> Outcome {
    let Some(channel) = hides_flags(description) else { return Ok(Next::Pass) };
    let mut flags = fcntl_getfl(&channel.duplicate)?;
    flags.set(OFlags::NONBLOCK, !description.blocks());
    Ok(Next::Done(flags.bits().into()))
}

fn set_status_flags(description: &Description, flags: c_int) -> Outcome {
    let flags = OFlags::from_bits_retain(flags as u32);
    let next = match hides_flags(description) {
        Some(channel) => {
            fcntl_setfl(&channel.duplicate, flags | OFlags::NONBLOCK)?;
            channel.settings.lock().sends_signals |= flags.contains(OFlags::ASYNC);
            Next::Done(0)
        }
        None if flags.contains(OFlags::ASYNC) && matches!(description.kind, Kind::Ip(_)) => {
            Next::Limit(ASYNC_SOCKET.to_owned())
        }
        None => Next::Pass,
    };
    description.never_blocks.store(flags.contains(OFlags::NONBLOCK), Relaxed);
    Ok(next)
}

/// The channel, if its flags in the kernel are not the program's.
fn hides_flags(description: &Description) -> Option<&Channel> {
    description.channel().filter(|channel| channel.class != Class::Polled)
}

/// The commands of `fcntl` that stop a thread.
pub(super) const COMMANDS: &[u32] = &[
    libc::F_DUPFD as u32,
    libc::F_DUPFD_CLOEXEC as u32,
    libc::F_GETFL as u32,
    libc::F_SETFL as u32,
    libc::F_SETPIPE_SZ as u32,
    libc::F_SETLEASE as u32,
    libc::F_NOTIFY as u32,
    libc::F_SETLK as u32,
    libc::F_SETLKW as u32,
    libc::F_OFD_SETLK as u32,
    libc::F_OFD_SETLKW as u32,
];

const ASYNC_SOCKET: &str = "`O_ASYNC` on a TCP or UDP socket";
