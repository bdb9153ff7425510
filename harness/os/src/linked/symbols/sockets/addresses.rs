//! Addresses as the C library takes and gives them.

use std::net::SocketAddr;
use std::ptr;

use libc::{sockaddr, socklen_t};
use rustix::io::Errno;

use crate::sockets::abi::addresses::{decode, decode_strictly, encode, family};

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
        family(self.bytes()) == Some(libc::AF_UNSPEC)
    }

    /// The bytes behind the family, if that is `AF_UNIX`.
    pub(super) fn unix_name(&self) -> Option<&[u8]> {
        (family(self.bytes())? == libc::AF_UNIX).then(|| &self.bytes()[size_of::<libc::sa_family_t>()..])
    }

    pub(super) fn read_strictly(self, is_v6: bool) -> Result<SocketAddr, Errno> {
        decode_strictly(self.bytes(), is_v6)
    }

    pub(super) fn read(self, is_v6: bool) -> Result<SocketAddr, Errno> {
        decode(self.bytes(), is_v6)
    }

    pub(super) fn bytes(&self) -> &[u8] {
        // SAFETY: it has so many bytes, unless it is null.
        unsafe { super::transfer::bytes(self.0.cast(), self.1) }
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
        let bytes = address.map(|address| encode(address, is_v6)).unwrap_or_default();
        let length = bytes.len() as socklen_t;
        // SAFETY: no more bytes are written than the place has.
        unsafe {
            let fits = length.min(*self.1) as usize;
            ptr::copy_nonoverlapping(bytes.as_ptr(), self.0.cast(), fits);
            *self.1 = length;
        }
    }
}
