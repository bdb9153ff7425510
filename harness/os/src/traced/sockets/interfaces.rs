//! Gives a machine the interfaces `lo` and `eth0`.
//!
//! No packet uses them. They let the kernel answer `getifaddrs`, netlink and `SIOCGIFCONF`, with which programs find their own
//! address, and with which `getaddrinfo` chooses between IPv4 and IPv6.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd, RawFd};

use crate::interface::Networks;
use crate::traced::{Kernel, MachineId, Puppet};

pub(crate) fn boot(kernel: &Kernel, machine: MachineId, init: &mut Puppet) -> io::Result<()> {
    kernel.system.sockets().stack.hosts.isolate(kernel.spec(machine).host);

    // `init` keeps both sockets, and with the first one the network that it leaves.
    let hidden = open_netlink(init)?;
    init.call(libc::SYS_unshare, &[libc::CLONE_NEWNET.into()])?;
    let own = open_netlink(init)?;

    let networks = Networks { own: own.as_fd(), hidden: hidden.as_fd() };
    networks.set_up(kernel.address_of(machine)).map_err(|error| {
        io::Error::new(
            error.kind(),
            format!("failed to create a veth pair, which needs the module `veth`: {error}"),
        )
    })
}

fn open_netlink(init: &mut Puppet) -> io::Result<OwnedFd> {
    let style = libc::SOCK_RAW | libc::SOCK_CLOEXEC;
    let number = init.call(libc::SYS_socket, &[libc::AF_NETLINK.into(), style.into(), 0.into()])?;
    Ok(init.duplicate(number as RawFd)?)
}
