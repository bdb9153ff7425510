//! signalfd(2). It reads the signals of the thread that calls, so only that thread can make the read.

use std::ffi::c_int;
use std::mem::offset_of;
use std::os::fd::RawFd;

use libc::signalfd_siginfo;
use rustix::io::Errno;

use super::description::{Description, Kind};
use super::tables::Descriptors;
use super::transfer::Message;
use crate::sockets::abi::events::READABLE;
use crate::traced::{Call, Next, Outcome, Parts, SignalSet};

/// Makes one, or changes its set of signals.
pub(super) fn create(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts, flags: c_int) -> Outcome {
    let number = call.perform()?;
    let SignalSet(asked) = call.memory.read(call.arguments[1])?;
    let set = SignalSet(asked & !UNREADABLE);
    match descriptors.get(call, number as RawFd).as_deref() {
        Some(description @ Description { kind: Kind::Signals(old), .. }) => {
            *old.lock() = set;
            descriptors.notify(description, READABLE);
        }
        _ => descriptors.insert(call, number as RawFd, Kind::Signals(set.into()), flags),
    }
    Ok(Next::Done(number))
}

pub(super) fn read(
    call: &mut Call<'_>,
    descriptors: &Descriptors,
    own: &Description,
    set: SignalSet,
    message: &Message,
) -> Result<usize, Errno> {
    if message.length() < size_of::<signalfd_siginfo>() {
        return Err(Errno::INVAL);
    }
    if call.pending_signals().0 & set.0 == 0 {
        return Err(Errno::AGAIN);
    }
    if !descriptors.is_open_as(call, own) {
        return Err(Errno::BADF);
    }

    let count = call.perform()? as usize;
    // `SIGCHLD` comes with the real processor times of the child.
    for record in (0..count).step_by(size_of::<signalfd_siginfo>()) {
        let times = record + offset_of!(signalfd_siginfo, ssi_utime);
        call.memory.scatter(&message.buffers, times, &[0; size_of::<[u64; 2]>()])?;
    }
    // An edge-triggered `epoll` has to look out for the next signal.
    descriptors.notify(own, READABLE);
    Ok(count)
}

const UNREADABLE: u64 = (1 << (libc::SIGKILL - 1)) | (1 << (libc::SIGSTOP - 1));
