//! The name of a node is its host name.

use std::ffi::{CStr, CString, c_char};
use std::net::{IpAddr, Ipv4Addr};

use rustix::io::Errno;

use super::{Answer, Call, simulated};
use crate::linked::{Escape, Simulated, WATCHER};

/// The address of a name as text, unless the real resolver has to find it. Nodes know each other's names in every world.
pub(super) fn resolve(name: &CStr) -> Option<CString> {
    let name = name.to_str().ok().filter(|name| name.parse::<IpAddr>().is_err())?;
    // Resolvers ignore case, and the dot that ends an absolute name.
    let name = name.strip_suffix('.').unwrap_or(name);
    let find = WATCHER.get()?.resolve;
    let of_node = find(name).or_else(|| find(&name.to_ascii_lowercase()));
    let address = of_node.or_else(|| simulated(|system| resolve_other(system, name))?)?;
    CString::new(address.to_string()).ok()
}

fn resolve_other(system: &dyn Simulated, name: &str) -> Option<IpAddr> {
    // The hosts file of a machine may list two addresses for it, in either order.
    if name.eq_ignore_ascii_case("localhost") {
        return Some(Ipv4Addr::LOCALHOST.into());
    }
    system.escapes(Escape::Lookup(name.to_owned()));
    None
}

impl Call<'_> {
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
