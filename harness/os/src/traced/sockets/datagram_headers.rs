//! What a program sets and learns of the header of a datagram, through options and ancillary data. See ip(7) and ipv6(7).

use std::ffi::c_int;
use std::mem::offset_of;
use std::net::{IpAddr, Ipv4Addr};

use libc::{IPPROTO_IP, IPPROTO_IPV6};
use rustix::io::Errno;

use super::ip::IpState;
use super::messages::Ancillary;
use crate::interface::{LOOPBACK_INDEX, NODE_INDEX};
use crate::sockets::{Marks, Sending, is_broadcast};

/// Ancillary data overrides the options of the socket. Only what is for the receiver's version of IP counts.
pub(super) fn chosen(state: &IpState, items: &[Ancillary], is_to_v6: bool) -> Result<Sending, Errno> {
    let (level, [hops, class]) = if is_to_v6 {
        (IPPROTO_IPV6, [libc::IPV6_UNICAST_HOPS, libc::IPV6_TCLASS])
    } else {
        (IPPROTO_IP, [libc::IP_TTL, libc::IP_TOS])
    };
    let option = |name| u8::try_from(number(state.options.get(&(level, name))?)?).ok();
    let usual = Marks::default();
    let marks =
        Marks { hops: option(hops).unwrap_or(usual.hops), class: option(class).unwrap_or(usual.class) };

    let mut sending = Sending { marks, ..Sending::default() };
    for Ancillary { kind, data } in items.iter().filter(|it| [level, libc::SOL_UDP].contains(&it.kind.0)) {
        match *kind {
            (IPPROTO_IP, libc::IP_PKTINFO) => {
                sending.source = Some(field::<4>(data, offset_of!(libc::in_pktinfo, ipi_spec_dst))?.into());
            }
            (IPPROTO_IPV6, libc::IPV6_PKTINFO) => sending.source = Some(field::<16>(data, 0)?.into()),
            (IPPROTO_IP, libc::IP_TTL) | (IPPROTO_IPV6, libc::IPV6_HOPLIMIT) => {
                sending.marks.hops = mark(data)?.unwrap_or(marks.hops);
            }
            (IPPROTO_IP, libc::IP_TOS) | (IPPROTO_IPV6, libc::IPV6_TCLASS) => {
                sending.marks.class = mark(data)?.unwrap_or(marks.class);
            }
            (libc::SOL_UDP, libc::UDP_SEGMENT) => {
                sending.segment_bytes = Some(u16::from_ne_bytes(field(data, 0)?).into()).filter(|it| *it > 0);
            }
            _ => {}
        }
    }
    // A socket of IPv6 also names the source of IPv4 in its own form.
    for item in items.iter().filter(|it| !is_to_v6 && it.kind == (IPPROTO_IPV6, libc::IPV6_PKTINFO)) {
        sending.source = Some(IpAddr::from(field::<16>(&item.data, 0)?).to_canonical());
    }
    Ok(sending)
}

/// What a socket has asked to learn about each datagram, in the order of Linux. Servers of DNS and QUIC ask.
pub(super) fn received(state: &IpState, to: IpAddr, Marks { hops, class }: Marks) -> Vec<Ancillary> {
    let index = if to.is_loopback() { LOOPBACK_INDEX } else { NODE_INDEX }.to_ne_bytes();
    let int = |mark: u8| c_int::from(mark).to_ne_bytes().to_vec();

    // The level, the option that asks for an item, the item's type and its data.
    let offered = match to {
        IpAddr::V6(to) => vec![
            (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO, libc::IPV6_PKTINFO, [&to.octets()[..], &index].concat()),
            (IPPROTO_IPV6, libc::IPV6_RECVHOPLIMIT, libc::IPV6_HOPLIMIT, int(hops)),
            (IPPROTO_IPV6, libc::IPV6_RECVTCLASS, libc::IPV6_TCLASS, int(class)),
        ],
        IpAddr::V4(to) => {
            let mapped = to.to_ipv6_mapped().octets();
            let answers_from = if is_broadcast(to.into()) { Ipv4Addr::LOCALHOST } else { to };
            vec![
                (IPPROTO_IPV6, libc::IPV6_RECVPKTINFO, libc::IPV6_PKTINFO, [&mapped[..], &index].concat()),
                (
                    IPPROTO_IP,
                    libc::IP_PKTINFO,
                    libc::IP_PKTINFO,
                    [index, answers_from.octets(), to.octets()].concat(),
                ),
                (IPPROTO_IP, libc::IP_RECVTTL, libc::IP_TTL, int(hops)),
                (IPPROTO_IP, libc::IP_RECVTOS, libc::IP_TOS, vec![class]),
            ]
        }
    };
    let is_on = |option| state.options.get(&option).is_some_and(|value| value.iter().any(|byte| *byte != 0));
    let asked = offered.into_iter().filter(|(level, option, ..)| is_on((*level, *option)));
    asked.map(|(level, _, kind, data)| Ancillary { kind: (level, kind), data }).collect()
}

/// `None` for -1, which stands for the socket's own value.
fn mark(data: &[u8]) -> Result<Option<u8>, Errno> {
    match number(data).ok_or(Errno::INVAL)? {
        -1 => Ok(None),
        value => u8::try_from(value).map(Some).map_err(|_| Errno::INVAL),
    }
}

/// IPv4 takes a byte in place of an `int`.
fn number(data: &[u8]) -> Option<c_int> {
    if let [byte] = data { Some((*byte).into()) } else { data.try_into().ok().map(c_int::from_ne_bytes) }
}

fn field<const BYTES: usize>(data: &[u8], offset: usize) -> Result<[u8; BYTES], Errno> {
    data.get(offset..).and_then(|rest| rest.first_chunk().copied()).ok_or(Errno::INVAL)
}
