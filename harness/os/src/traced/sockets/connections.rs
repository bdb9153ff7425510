//! Opens, binds, connects and accepts.

use std::ffi::c_int;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::sync::Arc;

use libc::{AF_INET, AF_INET6, SOCK_DGRAM, SOCK_STREAM};
use rustix::io::Errno;

use super::ip::{IpSocket, IpState};
use super::messages::{name_argument, place_for_name, write_name};
use super::{netlink, unix};
use crate::sockets::abi::addresses::{decode, decode_strictly, encode};
use crate::sockets::abi::connections::OPEN_FLAGS;
use crate::sockets::{Options, Protocol, SocketKind};
use crate::traced::descriptors::{Class, Description, Descriptors, Direction, Kind};
use crate::traced::{Call, Next, Outcome, Parts};

/// Any other socket is refused as by a Linux without it, because programs try such sockets and then fall back.
pub(super) fn open(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    let domain = call.int(0);
    let flags = call.int(1);
    let protocol = match (domain, flags & !OPEN_FLAGS, call.int(2)) {
        (AF_INET | AF_INET6, SOCK_STREAM, 0 | libc::IPPROTO_TCP) => Protocol::Tcp,
        (AF_INET | AF_INET6, SOCK_DGRAM, 0 | libc::IPPROTO_UDP) => Protocol::Udp,
        (libc::AF_UNIX, ..) | (libc::AF_NETLINK, _, libc::NETLINK_ROUTE) => {
            let number = call.perform()?;
            let class = if domain == libc::AF_UNIX { unix::class(flags) } else { Class::Netlink };
            descriptors.adopt(call, number as RawFd, class, flags)?;
            return Ok(Next::Done(number));
        }
        // Go tries it for every listener, and TCP does the same job.
        (AF_INET | AF_INET6, _, libc::IPPROTO_MPTCP) => return Err(Errno::PROTONOSUPPORT),
        (_, style, protocol) => {
            match (domain, protocol) {
                (AF_INET | AF_INET6, libc::IPPROTO_ICMP | libc::IPPROTO_ICMPV6) => {
                    call.note_refusal("IPPROTO_ICMP");
                }
                (AF_INET | AF_INET6, libc::IPPROTO_SCTP) => call.note_refusal("IPPROTO_SCTP"),
                _ => {}
            }
            note(
                call,
                &format!(
                    "was refused a socket of family {domain}, type {style} and protocol {protocol}; \
                 `sim` has TCP, UDP and Unix sockets"
                ),
            );
            return Err(match (domain, style) {
                (AF_INET | AF_INET6, libc::SOCK_RAW) | (libc::AF_PACKET, _) => Errno::PERM,
                (AF_INET | AF_INET6 | libc::AF_NETLINK, _) => Errno::PROTONOSUPPORT,
                _ => Errno::AFNOSUPPORT,
            });
        }
    };

    let kind = SocketKind { host: call.host(), protocol, is_v6: domain == AF_INET6 };
    let id = descriptors.with_sockets(|it| it.stack.open(kind, Options::default()))?;
    let number = call.perform().inspect_err(|_| descriptors.with_sockets(|it| it.stack.close(id)))?;
    descriptors.insert(
        call,
        number as RawFd,
        Kind::Ip(IpSocket { id, kind, state: IpState::default().into() }),
        flags,
    );
    Ok(Next::Done(number))
}

pub(super) fn handle(call: &mut Call<'_>, Parts { descriptors, .. }: &mut Parts) -> Outcome {
    // The kernel names what is wrong with a descriptor that is no socket.
    let Some(description) = descriptors.subject(call) else { return Ok(Next::Pass) };
    let socket = match &description.kind {
        Kind::Ip(socket) => socket,
        Kind::Channel(channel) if channel.class.is_unix() => {
            return unix::handle(call, descriptors, &description, channel);
        }
        Kind::Channel(channel) if channel.class == Class::Netlink => return netlink::handle(call, channel),
        _ => return Ok(Next::Pass),
    };

    let id = socket.id;
    match call.number {
        libc::SYS_connect => return connect(call, descriptors, &description, socket),
        libc::SYS_accept | libc::SYS_accept4 => return accept(call, descriptors, &description, socket),
        libc::SYS_bind => {
            let address = decode_strictly(&name_argument(call)?, socket.kind.is_v6)?;
            call.record(address.to_string().as_bytes());
            descriptors.with_sockets(|it| it.stack.bind(id, address))?;
        }
        libc::SYS_listen => descriptors.with_sockets(|it| it.stack.listen(id, call.int(1)))?,
        libc::SYS_shutdown => descriptors.with_sockets(|it| it.stack.shutdown_call(id, call.int(1)))?,
        libc::SYS_getsockname => {
            tell(call, socket, descriptors.with_sockets(|it| it.stack.local_address(id))?)?;
        }
        libc::SYS_getpeername => {
            tell(call, socket, descriptors.with_sockets(|it| it.stack.peer_address(id))?)?;
        }
        number => unreachable!("no rule leads call {number} here"),
    }
    Ok(Next::Done(0))
}

fn connect(
    call: &mut Call<'_>,
    descriptors: &Descriptors,
    description: &Arc<Description>,
    socket: &IpSocket,
) -> Outcome {
    let name = name_argument(call)?;
    if let Ok(peer) = decode(&name, socket.kind.is_v6) {
        call.record(peer.to_string().as_bytes());
    }

    let attempt = || descriptors.with_sockets(|it| it.stack.connect_call(socket.id, &name));
    let result = match attempt() {
        // Within a machine, the handshake is over by now.
        Err(Errno::INPROGRESS) if description.blocks() => attempt(),
        result => result,
    };
    match result {
        Err(Errno::ALREADY) if description.blocks() => {
            descriptors.wait(call, description, Direction::Out).map_err(|_| Errno::INPROGRESS)
        }
        result => result.map(|()| Next::Done(0)),
    }
}

fn accept(
    call: &mut Call<'_>,
    descriptors: &mut Descriptors,
    description: &Arc<Description>,
    listener: &IpSocket,
) -> Outcome {
    let flags = accept_flags(call);
    match descriptors.with_sockets(|it| it.stack.check_accept(listener.id, flags)) {
        Err(Errno::AGAIN) if description.blocks() => {
            return descriptors.wait(call, description, Direction::In);
        }
        checked => checked?,
    }

    // First, so that the connection goes on waiting if there is no number for it.
    let domain = if listener.kind.is_v6 { AF_INET6 } else { AF_INET };
    let number = call.perform_as(libc::SYS_socket, &[domain as u64, (SOCK_STREAM | flags) as u64, 0])?;
    let (id, peer) = descriptors.with_sockets(|it| it.stack.accept(listener.id))?;
    if call.arguments[1] != 0
        && let Err(error) = tell(call, listener, peer)
    {
        descriptors.with_sockets(|it| it.stack.close(id));
        call.perform_as(libc::SYS_close, &[number])?;
        return Err(error);
    }

    let state = IpState { options: listener.state.lock().options.clone(), has_unset_options: true };
    descriptors.insert(
        call,
        number as RawFd,
        Kind::Ip(IpSocket { id, kind: listener.kind, state: state.into() }),
        flags,
    );
    Ok(Next::Done(number))
}

/// Writes an address to the place that the second and third argument name.
fn tell(call: &Call<'_>, socket: &IpSocket, address: SocketAddr) -> Result<(), Errno> {
    let [_, name_at, length_at, ..] = call.arguments;
    write_name(
        call,
        place_for_name(call, name_at, length_at)?,
        length_at,
        &encode(address, socket.kind.is_v6),
    )
}

pub(super) fn accept_flags(call: &Call<'_>) -> c_int {
    if call.number == libc::SYS_accept4 { call.int(3) } else { 0 }
}

/// Adds a sentence about the caller's node to the report.
pub(super) fn note(call: &mut Call<'_>, rest: &str) {
    let sentence = format!("`{}` {rest}", call.spec(call.machine).name);
    call.note(sentence);
}
