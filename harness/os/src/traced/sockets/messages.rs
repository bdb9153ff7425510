//! Decodes the calls that send and receive, and the addresses and ancillary data in them.

use std::ffi::c_int;
use std::mem::offset_of;
use std::sync::Arc;

use libc::{cmsghdr, mmsghdr, msghdr};
use rustix::io::Errno;

use crate::traced::descriptors::{Description, Descriptors, Kind, Message, Ongoing, receive, send};
use crate::traced::{Buffer, Call, Next, Outcome, Parts};

/// One item of ancillary data: see cmsg(3).
pub(super) struct Ancillary {
    /// Its level and its type.
    pub(super) kind: (c_int, c_int),
    pub(super) data: Vec<u8>,
}

pub(super) fn handle(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    let is_socket = |it: &Arc<Description>| {
        matches!(it.kind, Kind::Ip(_)) || it.channel().is_some_and(|it| it.class.is_socket())
    };
    // The kernel names what is wrong with a descriptor that is no socket.
    let Some(socket) = descriptors.subject(call).filter(is_socket) else { return Ok(Next::Pass) };

    let [_, address, length, _, name_at, name_length] = call.arguments;
    let flags = call.int(3);
    let plain =
        |name| Message { buffers: vec![Buffer { address, length }], flags, name, ..Message::default() };
    match call.number {
        libc::SYS_sendto => {
            send(call, descriptors, &socket, &plain(optional(name_at, (name_length as u32).into())))
        }
        libc::SYS_recvfrom => {
            let name = (name_at != 0).then(|| place_for_name(call, name_at, name_length)).transpose()?;
            receive(call, descriptors, &socket, &Message { name_length_at: name_length, ..plain(name) })
        }
        libc::SYS_sendmsg => send(call, descriptors, &socket, &read_header(call, address, call.int(2))?),
        libc::SYS_recvmsg => receive(call, descriptors, &socket, &read_header(call, address, call.int(2))?),
        _ => transfer_several(call, descriptors, &socket),
    }
}

/// Answers `sendmmsg` and `recvmmsg`. Only an error of the first message is returned.
fn transfer_several(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    socket: &Arc<Description>,
) -> Outcome {
    let sends = call.number == libc::SYS_sendmmsg;
    let transfer = if sends { send } else { receive };
    let count_max =
        if sends && socket.channel().is_some() { UNIX_MESSAGES_MAX } else { libc::UIO_MAXIOV as u32 };
    let count = (call.int(2) as u32).min(count_max) as usize;
    let timeout = if sends { None } else { call.memory.read_timespec(call.arguments[4])? };

    let mut done = call.state::<Ongoing>().messages;
    while done < count {
        let mut flags = call.int(3) & !libc::MSG_WAITFORONE;
        if done > 0 && call.int(3) & libc::MSG_WAITFORONE != 0 {
            flags |= libc::MSG_DONTWAIT;
        }
        let header_at = call.arguments[1] + (done * size_of::<mmsghdr>()) as u64;
        let result = read_header(call, header_at, flags)
            .and_then(|message| Ok((transfer(call, descriptors, socket, &message)?, message.length())));

        let (length, whole) = match result {
            Ok((Next::Done(length), whole)) => (length as usize, whole),
            Ok((Next::Wait(_), whole)) if *call.progress() > 0 && call.is_interrupted(None) => {
                (*call.progress(), whole)
            }
            Ok((Next::Wait(_), _)) if done > 0 && call.is_interrupted(None) => break,
            Err(_) if done > 0 => break,
            other => return other.map(|(next, _)| next),
        };
        call.memory.write(header_at + offset_of!(mmsghdr, msg_len) as u64, &(length as u32))?;
        done += 1;
        call.state::<Ongoing>().messages = done;
        *call.progress() = 0;

        // Linux looks at the timeout only after a message: see recvmmsg(2).
        if sends && length < whole || call.is_past(call.deadline_after(timeout)) {
            break;
        }
    }
    Ok(Next::Done(done as u64))
}

/// Decodes a `msghdr`.
fn read_header(call: &Call<'_>, header_at: u64, flags: c_int) -> Result<Message, Errno> {
    let [name_at, name_length, buffers_at, count, control_at, control_length, _]: [u64; 7] =
        call.memory.read(header_at)?;
    if count > libc::UIO_MAXIOV as u64 {
        return Err(Errno::MSGSIZE);
    }
    Ok(Message {
        buffers: call.memory.read_buffers(buffers_at, count)?,
        flags,
        name: optional(name_at, u64::from(name_length as u32).min(NAME_BYTES_MAX)),
        name_length_at: header_at + offset_of!(msghdr, msg_namelen) as u64,
        control: optional(control_at, control_length),
        header_at: Some(header_at),
    })
}

/// Completes the `msghdr` of a message that was received.
pub(super) fn write_header(
    call: &Call<'_>,
    message: &Message,
    mut flags: c_int,
    items: &[Ancillary],
) -> Result<(), Errno> {
    let Some(header_at) = message.header_at else { return Ok(()) };
    let place = message.control.unwrap_or(Buffer { address: 0, length: 0 });
    let mut bytes = Vec::new();
    for Ancillary { kind: (level, kind), data } in items {
        // An item is cut short if its header fits.
        let room = (place.length as usize - bytes.len()).checked_sub(size_of::<cmsghdr>());
        if room < Some(data.len()) {
            flags |= libc::MSG_CTRUNC;
        }
        let Some(data) = room.map(|room| &data[..room.min(data.len())]) else { break };
        let length = size_of::<cmsghdr>() + data.len();
        bytes.extend([&length.to_ne_bytes()[..], &level.to_ne_bytes(), &kind.to_ne_bytes(), data].concat());
        bytes.resize(bytes.len().next_multiple_of(align_of::<cmsghdr>()).min(place.length as usize), 0);
    }

    call.memory.write_list(place.address, &bytes)?;
    // The flags follow the length.
    let fields = [&bytes.len().to_ne_bytes()[..], &flags.to_ne_bytes()].concat();
    call.memory.write_list(header_at + offset_of!(msghdr, msg_controllen) as u64, &fields)
}

/// The ancillary data of a message.
pub(super) fn read_ancillary(call: &Call<'_>, message: &Message) -> Result<Vec<Ancillary>, Errno> {
    let Some((header_at, control)) = message.header_at.zip(message.control) else { return Ok(Vec::new()) };
    let length: u64 = call.memory.read(header_at + offset_of!(msghdr, msg_controllen) as u64)?;
    let bytes: Vec<u8> = call.memory.read_list(control.address, length as usize)?;

    let mut rest = &bytes[..];
    let mut items = Vec::new();
    while let Some(header) = rest.first_chunk::<{ size_of::<cmsghdr>() }>() {
        let [length, kind] = [0, 1].map(|word| u64::from_ne_bytes(header.as_chunks().0[word]));
        let data = rest.get(header.len()..length as usize).ok_or(Errno::INVAL)?;
        items.push(Ancillary { kind: (kind as c_int, (kind >> c_int::BITS) as c_int), data: data.to_vec() });
        rest = rest.get((length as usize).next_multiple_of(align_of::<cmsghdr>())..).unwrap_or_default();
    }
    Ok(items)
}

/// The address that `bind` or `connect` was given.
pub(super) fn name_argument(call: &Call<'_>) -> Result<Vec<u8>, Errno> {
    read_name(call, Buffer { address: call.arguments[1], length: (call.int(2) as u32).into() })
}

pub(super) fn read_name(call: &Call<'_>, name: Buffer) -> Result<Vec<u8>, Errno> {
    if name.length > NAME_BYTES_MAX {
        return Err(Errno::INVAL);
    }
    call.memory.read_list(name.address, name.length as usize)
}

pub(super) fn place_for_name(call: &Call<'_>, address: u64, length_at: u64) -> Result<Buffer, Errno> {
    let length = call.memory.read::<c_int>(length_at)?.try_into().map_err(|_| Errno::INVAL)?;
    Ok(Buffer { address, length })
}

/// Writes as much as fits, and the whole length.
pub(super) fn write_name(call: &Call<'_>, place: Buffer, length_at: u64, name: &[u8]) -> Result<(), Errno> {
    call.memory.write_list(place.address, &name[..name.len().min(place.length as usize)])?;
    if place.length == name.len() as u64 {
        Ok(())
    } else {
        call.memory.write(length_at, &(name.len() as u32))
    }
}

fn optional(address: u64, length: u64) -> Option<Buffer> {
    (address != 0 && length != 0).then_some(Buffer { address, length })
}

/// The check of each receiver takes some of the scratch memory of the call, so a longer `sendmmsg` is a short one.
const UNIX_MESSAGES_MAX: u32 = 128;
const NAME_BYTES_MAX: u64 = size_of::<libc::sockaddr_storage>() as u64;
