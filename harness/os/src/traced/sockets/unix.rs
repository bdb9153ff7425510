//! Unix sockets. The program's own thread makes each call that depends on its paths, its credentials or its descriptors.
//!
//! A network namespace does not hide the sockets of the host that have a path. So a program reaches a path only if a program
//! of the run is bound to it.

use std::collections::BTreeSet;
use std::ffi::c_int;
use std::mem::offset_of;
use std::os::fd::{OwnedFd, RawFd};
use std::sync::Arc;

use libc::{sa_family_t, stat};
use rustix::io::Errno;

use super::connections::{accept_flags, note};
use super::messages::{name_argument, read_name};
use super::netlink;
use super::rights::InFlight;
use crate::sockets::abi::addresses::family;
use crate::sockets::abi::connections::OPEN_FLAGS;
use crate::traced::descriptors::{ANY_PEER, Channel, Class, Description, Descriptors, Direction, Message};
use crate::traced::{Call, Next, Outcome, Parts};

/// What the tracer knows about all Unix sockets of a run.
#[derive(Default)]
pub(crate) struct UnixSockets {
    pub(super) in_flight: Vec<InFlight>,
    /// Whether any socket has asked for the credentials of its senders.
    pub(super) passes_credentials: bool,
    /// The first paths that were bound. A refusal at one of them needs no explanation.
    paths: BTreeSet<Vec<u8>>,
}

/// Identifies a file on the host. It is only ever compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Inode {
    device: u64,
    number: u64,
}

impl UnixSockets {
    /// Whether it would show that the tracer has sent a message for the program.
    pub(crate) const fn needs_sender(&self, channel: &Channel, message: &Message) -> bool {
        let is_special = self.passes_credentials || message.name.is_some() || message.control.is_some();
        matches!(channel.class, Class::Netlink) || channel.class.is_unix() && is_special
    }
}

impl Inode {
    pub(crate) fn of(file: &OwnedFd) -> Result<Self, Errno> {
        rustix::fs::fstat(file).map(|status| Self { device: status.st_dev, number: status.st_ino })
    }

    /// The file that a path names for the caller.
    fn at(call: &mut Call<'_>, path: &[u8]) -> Result<Self, Errno> {
        let path_at = call.scratch(&[path, &[0]].concat());
        let status_at = call.scratch(&[0; size_of::<stat>()]);
        call.perform_as(libc::SYS_stat, &[path_at, status_at])?;
        let field = |offset: usize| call.read_scratch(status_at + offset as u64);
        Ok(Self { device: field(offset_of!(stat, st_dev)), number: field(offset_of!(stat, st_ino)) })
    }
}

pub(super) fn open_pair(call: &mut Call<'_>, parts: &mut Parts) -> Outcome {
    if call.int(0) != libc::AF_UNIX {
        return Err(Errno::OPNOTSUPP);
    }
    call.perform()?;
    let flags = call.int(1);
    for end in call.memory.read::<[RawFd; 2]>(call.arguments[3])? {
        parts.descriptors.adopt(call, end, class(flags), flags)?;
    }
    Ok(Next::Done(0))
}

pub(super) const fn class(flags: c_int) -> Class {
    if flags & !OPEN_FLAGS == libc::SOCK_STREAM { Class::UnixStream } else { Class::UnixPackets }
}

pub(super) fn handle(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    description: &Arc<Description>,
    channel: &Channel,
) -> Outcome {
    if !descriptors.is_open_as(call, description) {
        return Err(Errno::BADF);
    }
    descriptors.touch(channel);
    match call.number {
        libc::SYS_bind => bind(call, descriptors, description, channel),
        libc::SYS_connect => {
            descriptors.check_receiver(call, &name_argument(call)?)?;
            match call.perform() {
                Err(Errno::AGAIN) if description.blocks() => descriptors.wait_for_peer(call, description),
                result => result.map(Next::Done),
            }
        }
        libc::SYS_accept | libc::SYS_accept4 => match call.perform() {
            // After `shutdown`, a listener is readable for good, and only a blocking call is told why.
            Err(Errno::AGAIN) if description.blocks() && channel.ready(libc::EPOLLRDHUP as u32) != 0 => {
                Err(Errno::INVAL)
            }
            Err(Errno::AGAIN) if description.blocks() => descriptors.wait(call, description, Direction::In),
            result => {
                descriptors.adopt(call, result? as RawFd, channel.class, accept_flags(call))?;
                call.wake(ANY_PEER);
                result.map(Next::Done)
            }
        },
        _ => Ok(Next::Pass),
    }
}

fn bind(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    description: &Description,
    channel: &Channel,
) -> Outcome {
    let mut name = name_argument(call)?;
    if name.len() == size_of::<sa_family_t>() {
        // The kernel would choose five hexadecimal digits by chance: see "Autobind" in unix(7).
        name.extend(format!("\0{:05x}", description.token() & 0xf_ffff).bytes());
        let name_at = call.scratch(&name);
        return call
            .perform_as(libc::SYS_bind, &[call.arguments[0], name_at, name.len() as u64])
            .map(Next::Done);
    }

    call.perform()?;
    if let Some(path) = path_in(&name) {
        call.record(path);
        channel.settings.lock().bound_at = Some(Inode::at(call, path)?);
        if descriptors.unix.paths.len() < PATHS_MAX {
            descriptors.unix.paths.insert(path.to_vec());
        }
    }
    Ok(Next::Done(0))
}

impl Descriptors {
    pub(crate) fn send_in_kernel(
        &mut self,
        call: &mut Call<'_>,
        channel: &Channel,
        message: &Message,
    ) -> Result<usize, Errno> {
        if let Some(name) = message.name {
            self.check_receiver(call, &read_name(call, name)?)?;
        }
        if channel.class == Class::Netlink {
            netlink::choose_port(call, channel, 0)?;
        }
        self.touch(channel);
        let sent = perform(call, libc::SYS_sendmsg, message)?;
        self.has_sent_rights(call, message)?;
        Ok(sent)
    }

    pub(crate) fn receive_in_kernel(
        &mut self,
        call: &mut Call<'_>,
        message: &Message,
    ) -> Result<usize, Errno> {
        let received = perform(call, libc::SYS_recvmsg, message)?;
        self.has_received_rights(call, message)?;
        Ok(received)
    }

    /// Refuses an address whose path leads out of the run.
    fn check_receiver(&self, call: &mut Call<'_>, name: &[u8]) -> Result<(), Errno> {
        let Some(path) = path_in(name) else { return Ok(()) };
        call.record(path);
        let inode = Some(Inode::at(call, path)?);
        if self.all().any(|it| it.channel().is_some_and(|it| it.settings.lock().bound_at == inode)) {
            return Ok(());
        }

        if !self.unix.paths.contains(path) {
            let path = String::from_utf8_lossy(path);
            note(
                call,
                &format!("has tried to reach the Unix socket {path}, which no program of the run has bound"),
            );
        }
        Err(Errno::CONNREFUSED)
    }
}

/// Lets the kernel transfer one message, also if the call has several.
fn perform(call: &mut Call<'_>, number: libc::c_long, message: &Message) -> Result<usize, Errno> {
    let count = match message.header_at {
        Some(header_at) => call.perform_as(number, &[call.arguments[0], header_at, message.flags as u64])?,
        None => call.perform()?,
    };
    Ok(count as usize)
}

/// The path of a `sockaddr_un`. An abstract name has none, and belongs to the machine's network namespace.
fn path_in(name: &[u8]) -> Option<&[u8]> {
    family(name).filter(|family| *family == libc::AF_UNIX)?;
    name[size_of::<sa_family_t>()..].split(|byte| *byte == 0).next().filter(|path| !path.is_empty())
}

/// Far more than the servers of a cluster bind.
const PATHS_MAX: usize = 1_024;
