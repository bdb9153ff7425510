//! Addresses as the C library takes and gives them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ptr;

use libc::{sockaddr, sockaddr_in, sockaddr_in6, sockaddr_storage, socklen_t};
use rustix::io::Errno;

/// An address that a caller has given, or none.
#[derive(Clone, Copy)]
pub(super) struct AddressIn(*const sockaddr, usize);

/// A place for an address that a caller has given, or none.
#[derive(Clone, Copy)]
pub(super) struct AddressOut(*mut sockaddr, *mut socklen_t);

impl AddressIn {
    pub(super) const NONE: Self = Self(ptr::null(), 0);

    /// # Safety
    /// The pointer is null, or has so many bytes for as long as the result is used.
    pub(super) const unsafe fn new(address: *const sockaddr, length: socklen_t) -> Self {
        Self(address, length as usize)
    }

    pub(super) const fn is_none(self) -> bool {
        self.0.is_null() || self.1 == 0
    }

    /// Whether its family is `AF_UNSPEC`, with which `connect` disconnects.
    pub(super) fn has_no_family(self) -> bool {
        if self.is_none() || self.1 < size_of::<libc::sa_family_t>() {
            return false;
        }
        // SAFETY: every form begins with its family.
        i32::from(unsafe { self.0.cast::<libc::sa_family_t>().read_unaligned() }) == libc::AF_UNSPEC
    }

    /// The bytes behind the family, if that is `AF_UNIX`.
    pub(super) fn unix_name(&self) -> Option<&[u8]> {
        // SAFETY: it has so many bytes, unless it is null.
        let (family, name) = unsafe { super::transfer::bytes(self.0.cast(), self.1) }.split_first_chunk()?;
        (i32::from(libc::sa_family_t::from_ne_bytes(*family)) == libc::AF_UNIX).then_some(name)
    }

    /// The address, which must have the length of the socket's own form. Only the peer of a UDP socket need not.
    pub(super) fn read_strictly(self, is_v6: bool) -> Result<SocketAddr, Errno> {
        if is_v6 && self.1 < size_of::<sockaddr_in6>() { Err(Errno::INVAL) } else { self.read(is_v6) }
    }

    /// The address, for a socket of IPv4 or IPv6. One of IPv4 in the form of IPv6 loses that form.
    pub(super) fn read(self, is_v6: bool) -> Result<SocketAddr, Errno> {
        if self.is_none() || self.1 < size_of::<sockaddr_in>() {
            return Err(Errno::INVAL);
        }
        // SAFETY: it has the bytes of the smaller form, whose family tells whether it is the larger one.
        let v4 = unsafe { self.0.cast::<sockaddr_in>().read_unaligned() };
        let ip = match i32::from(v4.sin_family) {
            libc::AF_INET => IpAddr::from(Ipv4Addr::from_bits(u32::from_be(v4.sin_addr.s_addr))),
            libc::AF_INET6 if is_v6 && self.1 >= size_of::<sockaddr_in6>() => {
                // SAFETY: it has these bytes too.
                let v6 = unsafe { self.0.cast::<sockaddr_in6>().read_unaligned() };
                Ipv6Addr::from(v6.sin6_addr.s6_addr).to_canonical()
            }
            _ => return Err(Errno::AFNOSUPPORT),
        };
        // Both forms have the port in the same place.
        Ok(SocketAddr::new(ip, u16::from_be(v4.sin_port)))
    }
}

impl AddressOut {
    pub(super) const NONE: Self = Self(ptr::null_mut(), ptr::null_mut());

    /// # Safety
    /// The first pointer is null, or has as many bytes as the second one says, for as long as the result is used.
    pub(super) const unsafe fn new(address: *mut sockaddr, length: *mut socklen_t) -> Self {
        Self(address, length)
    }

    pub(super) const fn pointers(self) -> (*mut sockaddr, *mut socklen_t) {
        (self.0, self.1)
    }

    /// Writes as much as fits, and the whole length.
    pub(super) fn write(self, address: Option<SocketAddr>, is_v6: bool) {
        if self.0.is_null() || self.1.is_null() {
            return;
        }
        let (storage, length) = encode(address.unwrap_or(SocketAddr::from(([0; 4], 0))), is_v6);
        let length = if address.is_some() { length } else { 0 };
        // SAFETY: no more bytes are written than the place has.
        unsafe {
            let fits = length.min(*self.1) as usize;
            ptr::copy_nonoverlapping((&raw const storage).cast::<u8>(), self.0.cast(), fits);
            *self.1 = length;
        }
    }
}

/// An address for a socket of IPv4 or IPv6, and its length.
pub(super) fn encode(address: SocketAddr, is_v6: bool) -> (sockaddr_storage, socklen_t) {
    // SAFETY: all three types consist of integers, and the storage has room and alignment for both forms.
    unsafe {
        let mut storage: sockaddr_storage = std::mem::zeroed();
        let ip = match address.ip() {
            IpAddr::V4(ip) if is_v6 => ip.to_ipv6_mapped(),
            IpAddr::V6(ip) => ip,
            IpAddr::V4(ip) => {
                let v4 = &mut *(&raw mut storage).cast::<sockaddr_in>();
                v4.sin_family = libc::AF_INET as _;
                v4.sin_port = address.port().to_be();
                v4.sin_addr.s_addr = ip.to_bits().to_be();
                return (storage, size_of::<sockaddr_in>() as socklen_t);
            }
        };
        let v6 = &mut *(&raw mut storage).cast::<sockaddr_in6>();
        v6.sin6_family = libc::AF_INET6 as _;
        v6.sin6_port = address.port().to_be();
        v6.sin6_addr.s6_addr = ip.octets();
        (storage, size_of::<sockaddr_in6>() as socklen_t)
    }
}
