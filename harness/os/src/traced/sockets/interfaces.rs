//! Gives a machine a loopback interface with the address of its node.
//!
//! No packet uses that interface. It lets the kernel answer `getifaddrs`, netlink and `SIOCGIFCONF`, with which programs find
//! their own address, and with which `getaddrinfo` chooses between IPv4 and IPv6.

use std::io;
use std::net::Ipv4Addr;

use crate::sockets::abi::addresses::encode;
use crate::traced::{Kernel, MachineId, Puppet};

pub(crate) fn boot(kernel: &Kernel, machine: MachineId, init: &mut Puppet) -> io::Result<()> {
    let host = kernel.spec(machine).host;
    kernel.system.sockets().stack.hosts.isolate(host);
    let subnet = kernel.system.sockets().stack.hosts.subnet;

    let address = |ip: Ipv4Addr| encode((ip, 0).into(), false);
    let requests = [
        (libc::SIOCSIFFLAGS, "lo", (libc::IFF_UP as libc::c_short).to_ne_bytes().to_vec()),
        // The label makes it a second address, beside 127.0.0.1.
        (libc::SIOCSIFADDR, "lo:node", address(subnet.address_of(host))),
    ];
    let socket = init.call(libc::SYS_socket, &[libc::AF_INET.into(), libc::SOCK_DGRAM.into(), 0.into()])?;
    for (request, name, value) in requests {
        let mut bytes = [0; size_of::<libc::ifreq>()];
        bytes[..name.len()].copy_from_slice(name.as_bytes());
        bytes[libc::IFNAMSIZ..][..value.len()].copy_from_slice(&value);
        let place = init.place(&bytes)?;
        init.call(libc::SYS_ioctl, &[socket.into(), request.into(), place.into()])?;
    }
    init.call(libc::SYS_close, &[socket.into()])?;
    Ok(())
}
