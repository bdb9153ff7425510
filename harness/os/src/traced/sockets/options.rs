//! `setsockopt` and `getsockopt`. The real socket checks and keeps each option, and the model follows those that a peer sees.

use std::ffi::c_int;
use std::os::fd::AsRawFd;

use libc::{IPPROTO_IP, IPPROTO_IPV6, IPPROTO_TCP, SOL_SOCKET, SOL_UDP};
use rustix::io::Errno;

use super::connections::note;
use super::ip::IpSocket;
use super::messages::{place_for_name, write_name};
use crate::container::Owner;
use crate::sockets::abi::options::{apply, known};
use crate::traced::descriptors::{Description, Descriptors, Kind};
use crate::traced::{Call, Next, Outcome, Parts, raw_call};

pub(super) fn set(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    let Some(description) = descriptors.subject(call) else { return Ok(Next::Pass) };
    match (&description.kind, (call.int(1), call.int(2))) {
        (Kind::Ip(socket), option) => return set_in_model(call, descriptors, socket, option),
        (Kind::Channel(channel), (SOL_SOCKET, libc::SO_RCVTIMEO | libc::SO_SNDTIMEO)) => {
            channel.settings.lock().has_timeout = true;
        }
        (Kind::Channel(_), (SOL_SOCKET, libc::SO_PASSCRED)) => descriptors.unix.passes_credentials = true,
        (Kind::Channel(_), (SOL_SOCKET, libc::SO_TIMESTAMP | libc::SO_TIMESTAMPNS)) => {
            // The kernel would stamp each message with the real time.
            note(call, "has set the socket option SO_TIMESTAMP, which has no effect in `sim`");
            return Ok(Next::Done(0));
        }
        (Kind::Channel(channel), _) => descriptors.touch(channel),
        _ => {}
    }
    Ok(Next::Pass)
}

fn set_in_model(
    call: &mut Call<'_>,
    descriptors: &Descriptors,
    socket: &IpSocket,
    option: (c_int, c_int),
) -> Outcome {
    if ABSENT.contains(&option) {
        return Err(Errno::NOPROTOOPT);
    }
    let length = usize::try_from(call.int(4)).map_err(|_| Errno::INVAL)?;
    let value: Vec<u8> = call.memory.read_list(call.arguments[3], length.min(VALUE_BYTES_MAX))?;

    // Servers set these on each connection. The kernel cannot refuse them, so its answer is not waited for.
    let is_sure = socket.is_tcp() && length == size_of::<c_int>() && SWITCHES.contains(&option);
    if !is_sure {
        call.perform()?;
    }

    let unknown =
        descriptors.with_sockets(|it| it.stack.change_options(socket.id, |it| apply(it, option, &value)))?;
    if unknown.is_none() || length <= size_of::<c_int>() {
        socket.state.lock().options.insert(option, value);
    }
    if let Some(name) = unknown.filter(|_| !UNREMARKABLE.contains(&option)) {
        note(call, &format!("has set the socket option {name}, which has no effect in `sim`"));
    }
    Ok(if is_sure { Next::Pass } else { Next::Done(0) })
}

pub(super) fn get(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    let [_, _, _, value_at, length_at, _] = call.arguments;
    let option = (call.int(1), call.int(2));
    let subject = descriptors.subject(call);
    // These count the sockets and the namespaces of the host.
    if subject.is_some() && matches!(option, (SOL_SOCKET, SO_COOKIE | SO_NETNS_COOKIE)) {
        return Err(Errno::NOPROTOOPT);
    }
    if option == (SOL_SOCKET, libc::SO_PEERCRED)
        && subject.as_deref().and_then(Description::channel).is_some()
    {
        return peer_credentials(call);
    }
    let Some(Description { kind: Kind::Ip(socket), .. }) = subject.as_deref() else { return Ok(Next::Pass) };
    if ABSENT.contains(&option) {
        return Err(Errno::NOPROTOOPT);
    }

    let known = descriptors.with_sockets(|it| known(&mut it.stack, socket.id, option))?;
    let Some(mut value) = known else { return catch_up(call, socket).map(|()| Next::Pass) };

    let place = place_for_name(call, value_at, length_at)?;
    value.truncate(place.length as usize);
    write_name(call, place, length_at, &value)?;
    Ok(Next::Done(0))
}

/// Databases admit a local client by its user. That of a peer which has ended is forgotten, and seems to be `nobody`.
fn peer_credentials(call: &mut Call<'_>) -> Outcome {
    const NOBODY: Owner = Owner { user: 65_534, group: 65_534 };

    let [_, _, _, value_at, length_at, _] = call.arguments;
    call.perform()?;
    // A `struct ucred` has the process, the user and the group.
    if call.memory.read::<u32>(length_at)? as usize == size_of::<libc::ucred>()
        && call.spec(call.machine).layout.container.is_some()
    {
        let pid: i32 = call.memory.read(value_at)?;
        let peer =
            call.find_thread(call.machine, pid).map_or(NOBODY, |id| call.thread(id).credentials.owner());
        call.memory.write(value_at, &[pid.cast_unsigned(), peer.user, peer.group])?;
    }
    Ok(Next::Done(0))
}

/// Gives the real socket of an accepted connection the options of its listener. Few programs ever ask for them.
fn catch_up(call: &Call<'_>, socket: &IpSocket) -> Result<(), Errno> {
    let mut state = socket.state.lock();
    if std::mem::take(&mut state.has_unset_options) {
        let real = call.duplicate(call.int(0))?;
        for (&(level, name), value) in &state.options {
            let arguments = [
                real.as_raw_fd() as u64,
                level as u64,
                name as u64,
                value.as_ptr() as u64,
                value.len() as u64,
            ];
            // SAFETY: the value has that length, and contains no pointer.
            let _only_for_listeners = unsafe { raw_call(libc::SYS_setsockopt, &arguments) };
        }
    }
    Ok(())
}

/// The longest value that the model reads.
const VALUE_BYTES_MAX: usize = size_of::<libc::timeval>();

const SWITCHES: [(c_int, c_int); 4] = [
    (SOL_SOCKET, libc::SO_REUSEADDR),
    (SOL_SOCKET, libc::SO_KEEPALIVE),
    (IPPROTO_TCP, libc::TCP_NODELAY),
    (IPPROTO_TCP, libc::TCP_CORK),
];

/// A program would rely on their effect, so they are refused as by a Linux that is too old for them.
const ABSENT: [(c_int, c_int); 5] = [
    (SOL_UDP, libc::UDP_SEGMENT),
    (SOL_SOCKET, SO_ZEROCOPY),
    (SOL_SOCKET, SO_COOKIE),
    (IPPROTO_TCP, libc::TCP_ULP),
    (IPPROTO_TCP, libc::TCP_INQ),
];

/// The options that the model does not follow, and that the report need not name.
const UNREMARKABLE: [(c_int, c_int); 14] = [
    // `datagram_headers` answers these.
    (IPPROTO_IP, libc::IP_PKTINFO),
    (IPPROTO_IP, libc::IP_RECVTOS),
    (IPPROTO_IP, libc::IP_RECVTTL),
    (IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT),
    (IPPROTO_IPV6, libc::IPV6_RECVTCLASS),
    (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO),
    // Go and MariaDB always set these. They only allow addresses that no node has, whose use fails with an error.
    (SOL_SOCKET, libc::SO_BROADCAST),
    (IPPROTO_IP, libc::IP_FREEBIND),
    // These only change speed, or save ports.
    (SOL_SOCKET, libc::SO_PRIORITY),
    (IPPROTO_IP, libc::IP_BIND_ADDRESS_NO_PORT),
    (IPPROTO_TCP, libc::TCP_CORK),
    (IPPROTO_TCP, libc::TCP_FASTOPEN),
    (IPPROTO_TCP, libc::TCP_FASTOPEN_CONNECT),
    (IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT),
];

/// From `asm-generic/socket.h`.
const SO_COOKIE: c_int = 57;
const SO_ZEROCOPY: c_int = 60;
const SO_NETNS_COOKIE: c_int = 71;
