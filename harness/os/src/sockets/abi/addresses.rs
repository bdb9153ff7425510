//! `sockaddr_in` and `sockaddr_in6`: see ip(7) and ipv6(7). Both begin with the family and the port.

use std::ffi::c_int;
use std::mem::offset_of;
use std::net::{IpAddr, SocketAddr};

use libc::{sa_family_t, sockaddr_in, sockaddr_in6};
use rustix::io::Errno;

pub(crate) fn family(bytes: &[u8]) -> Option<c_int> {
    Some(sa_family_t::from_ne_bytes(*bytes.first_chunk()?).into())
}

/// The address, which must have the length of the socket's own form. Only the peer of a UDP socket need not.
pub(crate) fn decode_strictly(bytes: &[u8], is_v6: bool) -> Result<SocketAddr, Errno> {
    if is_v6 && bytes.len() < size_of::<sockaddr_in6>() { Err(Errno::INVAL) } else { decode(bytes, is_v6) }
}

/// The address, for a socket of IPv4 or IPv6. One of IPv4 in the form of IPv6 loses that form.
pub(crate) fn decode(bytes: &[u8], is_v6: bool) -> Result<SocketAddr, Errno> {
    if !(size_of::<sockaddr_in>()..=size_of::<libc::sockaddr_storage>()).contains(&bytes.len()) {
        return Err(Errno::INVAL);
    }
    let ip = match family(bytes) {
        Some(libc::AF_INET) => IpAddr::from(field::<4>(bytes, offset_of!(sockaddr_in, sin_addr))),
        Some(libc::AF_INET6) if is_v6 && bytes.len() >= size_of::<sockaddr_in6>() => {
            IpAddr::from(field::<16>(bytes, offset_of!(sockaddr_in6, sin6_addr))).to_canonical()
        }
        _ => return Err(Errno::AFNOSUPPORT),
    };
    Ok(SocketAddr::new(ip, u16::from_be_bytes(field(bytes, size_of::<sa_family_t>()))))
}

/// An address for a socket of IPv4 or IPv6.
pub(crate) fn encode(address: SocketAddr, is_v6: bool) -> Vec<u8> {
    let family = |family: c_int| (family as sa_family_t).to_ne_bytes();
    let port = address.port().to_be_bytes();
    let ip = match address.ip() {
        IpAddr::V4(ip) if is_v6 => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
        IpAddr::V4(ip) => return [&family(libc::AF_INET)[..], &port, &ip.octets(), &[0; 8]].concat(),
    };
    // It has neither a flow label nor a scope.
    [&family(libc::AF_INET6)[..], &port, &[0; 4], &ip.octets(), &[0; 4]].concat()
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    *bytes[offset..].first_chunk().expect("the length of the address was checked")
}
