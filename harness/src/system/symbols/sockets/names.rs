//! The name of a node is its host name.

use std::ffi::{CStr, CString, c_char};
use std::net::{IpAddr, Ipv4Addr};

use rustix::io::Errno;

use super::{Answer, Call};
use crate::sockets::address_of;
use crate::system::Escape;

impl Call<'_> {
    /// The address of a name as text, unless the real resolver has to find it.
    pub(super) fn resolve(&self, name: &CStr) -> Option<CString> {
        self.system.node()?;
        let name = name.to_string_lossy();
        let address = match self.sockets.stack.hosts.named(&name) {
            Some(node) => address_of(node),
            // The hosts file of a machine may list two addresses for it, in either order.
            None if name == "localhost" => Ipv4Addr::LOCALHOST,
            None if name.parse::<IpAddr>().is_ok() => return None,
            None => {
                self.system.escapes(Escape::Lookup(name.into_owned()));
                return None;
            }
        };
        CString::new(address.to_string()).ok()
    }

    /// # Safety
    /// The place has so many bytes.
    pub(super) unsafe fn host_name(&self, place: *mut c_char, length: usize) -> Answer {
        let name = CString::new(&*self.system.node()?).ok()?;
        let bytes = name.as_bytes_with_nul();
        if bytes.len() > length {
            return Some(Err(Errno::NAMETOOLONG));
        }
        // SAFETY: the bytes fit.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), place.cast(), bytes.len()) };
        Some(Ok(0))
    }
}
