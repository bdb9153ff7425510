//! Gives a machine its interface `eth0`, in `namespace` and in `sim`: one end of a veth pair.
//!
//! The other end lies in another network, so the machine does not see it. The messages are those of rtnetlink(7). There are
//! few kinds of them, which is less code than calling a library for netlink.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd};
use std::path::Path;

use rustix::net::{RecvFlags, SendFlags, recv, send};

/// The index of `lo`, in every network.
pub(crate) const LOOPBACK_INDEX: i32 = 1;
/// The index of `eth0`. The kernel may have given low indexes to the devices of tunnels.
pub(crate) const NODE_INDEX: i32 = 100;
/// The index of the other end.
pub const HIDDEN_INDEX: i32 = 101;

/// The two networks of a machine, each by a netlink socket that was opened in it.
pub struct Networks<'a> {
    /// The network that the machine sees.
    pub own: BorrowedFd<'a>,
    /// The network of the other end.
    pub hidden: BorrowedFd<'a>,
}

impl Networks<'_> {
    /// Returns when `lo` and `eth0` are up. The network of the address has a prefix of 16 bits.
    pub fn set_up(&self, address: Ipv4Addr) -> io::Result<()> {
        let own = namespace_of(self.own)?;
        let node_end = [
            link(NODE_INDEX, 0),
            attribute(libc::IFLA_IFNAME, b"eth0\0"),
            attribute(libc::IFLA_ADDRESS, &hardware_address(address)),
            attribute(libc::IFLA_NET_NS_FD, &own.as_raw_fd().to_ne_bytes()),
            one_queue(),
        ];
        let peer = attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &node_end.concat()));
        let kind = [attribute(libc::IFLA_INFO_KIND, b"veth\0"), peer].concat();
        let pair = [link(HIDDEN_INDEX, 0), one_queue(), attribute(libc::IFLA_LINKINFO, &kind)];
        request(self.hidden, libc::RTM_NEWLINK, libc::NLM_F_CREATE, &pair.concat())?;

        // An end that comes up without its peer drops frames for up to a second. The hidden end does not need its queue.
        for (network, index) in [(self.hidden, HIDDEN_INDEX), (self.own, NODE_INDEX)] {
            let _kernel_has_no_ipv6 = request(network, libc::RTM_NEWLINK, 0, &without_ipv6(index));
            request(network, libc::RTM_NEWLINK, 0, &link(index, libc::IFF_UP | libc::IFF_NOARP))?;
        }
        request(self.own, libc::RTM_NEWLINK, 0, &link(LOOPBACK_INDEX, libc::IFF_UP))?;

        let header = [[libc::AF_INET as u8, 16, 0, 0], NODE_INDEX.to_ne_bytes()].concat();
        let broadcast = address | Ipv4Addr::new(0, 0, 255, 255);
        let addresses = [
            attribute(libc::IFA_LOCAL, &address.octets()),
            attribute(libc::IFA_BROADCAST, &broadcast.octets()),
        ];
        request(self.own, libc::RTM_NEWADDR, libc::NLM_F_CREATE, &[header, addresses.concat()].concat())?;
        self.await_carrier()
    }

    /// Lets multicast and broadcast leave through `eth0`. A default route would cover both, but a connection to the outside would
    /// then hang rather than fail at once.
    pub fn route_groups(&self) -> io::Result<()> {
        for (destination, bits) in [(Ipv4Addr::new(224, 0, 0, 0), 4), (Ipv4Addr::BROADCAST, 32)] {
            request(self.own, libc::RTM_NEWROUTE, libc::NLM_F_CREATE, &route(destination, bits))?;
        }
        Ok(())
    }

    /// The kernel marks an interface as running in the background, and libuv lists no other.
    fn await_carrier(&self) -> io::Result<()> {
        /// The place of `ifi_flags` in the reply.
        const FLAGS: usize = HEADER_BYTES + 8;

        for _ in 0..CARRIER_LOOKS_MAX {
            let reply: [u8; FLAGS + 4] = exchange(self.own, libc::RTM_GETLINK, 0, &link(NODE_INDEX, 0))?;
            if last_number(&reply) & libc::IFF_RUNNING != 0 {
                return Ok(());
            }
            std::thread::sleep(std::time::Duration::from_millis(1));
        }
        Err(io::Error::other("`eth0` gets no carrier"))
    }
}

/// The hardware address that goes with an address. Programs derive ids from it. The first byte marks it as locally administered.
pub const fn hardware_address(address: Ipv4Addr) -> [u8; 6] {
    let [first, second, high, low] = address.octets();
    [2, 0, first, second, high, low]
}

/// Writes what a machine with this address sees in `/sys/class/net`. The host's own folder shows the host's interfaces.
pub fn write_descriptions(folder: &Path, address: Ipv4Addr) -> io::Result<()> {
    let own = hardware_address(address).map(|byte| format!("{byte:02x}")).join(":");
    let names = ["address", "carrier", "flags", "ifindex", "mtu", "operstate", "type"];
    let interfaces = [
        ("lo", ["00:00:00:00:00:00", "1", "0x9", &LOOPBACK_INDEX.to_string(), "65536", "unknown", "772"]),
        ("eth0", [&own, "1", "0x1083", &NODE_INDEX.to_string(), "1500", "up", "1"]),
    ];
    for (interface, values) in interfaces {
        let folder = folder.join(interface);
        std::fs::create_dir_all(&folder)?;
        for (name, value) in names.into_iter().zip(values) {
            std::fs::write(folder.join(name), format!("{value}\n"))?;
        }
    }
    Ok(())
}

/// The network in which a socket was opened. It may have no process any more.
fn namespace_of(socket: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    // SAFETY: the request takes no pointer, and returns a new descriptor.
    unsafe {
        match libc::ioctl(socket.as_raw_fd(), libc::SIOCGSKNS as _) {
            -1 => Err(io::Error::last_os_error()),
            number => Ok(OwnedFd::from_raw_fd(number)),
        }
    }
}

/// Sends a message, and waits for its acknowledgement.
fn request(netlink: BorrowedFd<'_>, kind: u16, flags: libc::c_int, body: &[u8]) -> io::Result<()> {
    // The header is followed by 0, or by a negative error number.
    let reply: [u8; HEADER_BYTES + 4] = exchange(netlink, kind, flags | libc::NLM_F_ACK, body)?;
    match last_number(&reply) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}

/// Sends a message, and returns the start of the reply.
fn exchange<const BYTES: usize>(
    netlink: BorrowedFd<'_>,
    kind: u16,
    flags: libc::c_int,
    body: &[u8],
) -> io::Result<[u8; BYTES]> {
    let length = (HEADER_BYTES + body.len()) as u32;
    let flags = (flags | libc::NLM_F_REQUEST) as u16;
    let sequence_and_port = [0; 8];
    let message =
        [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &sequence_and_port, body];
    send(netlink, &message.concat(), SendFlags::empty())?;

    let mut reply = [0; BYTES];
    recv(netlink, &mut reply, RecvFlags::empty())?;
    Ok(reply)
}

fn last_number(bytes: &[u8]) -> i32 {
    bytes.last_chunk().copied().map_or(0, i32::from_ne_bytes)
}

/// By default, an end has a queue for each processor of the host.
fn one_queue() -> Vec<u8> {
    [libc::IFLA_NUM_TX_QUEUES, libc::IFLA_NUM_RX_QUEUES]
        .map(|kind| attribute(kind, &1_u32.to_ne_bytes()))
        .concat()
}

/// Keeps an interface from giving itself an IPv6 address, which no other node could reach.
fn without_ipv6(index: i32) -> Vec<u8> {
    let mode = attribute(IFLA_INET6_ADDR_GEN_MODE, &[IN6_ADDR_GEN_MODE_NONE]);
    [link(index, 0), attribute(libc::IFLA_AF_SPEC, &attribute(libc::AF_INET6 as u16, &mode))].concat()
}

/// An `ifinfomsg` that sets these flags.
fn link(index: i32, flags: libc::c_int) -> Vec<u8> {
    let family_and_type = 0;
    let changed = flags;
    [family_and_type, index, flags, changed].map(i32::to_ne_bytes).concat()
}

/// An `rtmsg` with its attributes, for a route through `eth0`.
fn route(destination: Ipv4Addr, bits: u8) -> Vec<u8> {
    let family_and_prefix = [libc::AF_INET as u8, bits, 0, 0];
    let kind = [libc::RT_TABLE_MAIN, libc::RTPROT_BOOT, libc::RT_SCOPE_LINK, libc::RTN_UNICAST];
    let flags = [0; 4];
    let header = [family_and_prefix, kind, flags].concat();
    [
        header,
        attribute(libc::RTA_DST, &destination.octets()),
        attribute(libc::RTA_OIF, &NODE_INDEX.to_ne_bytes()),
    ]
    .concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = 4 + value.len();
    let mut bytes = [&(length as u16).to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    bytes.resize(length.next_multiple_of(4), 0);
    bytes
}

const HEADER_BYTES: usize = size_of::<libc::nlmsghdr>();
/// The kernel may put that work off for a second.
const CARRIER_LOOKS_MAX: u32 = 5_000;

/// From `linux/veth.h` and `linux/if_link.h`.
const VETH_INFO_PEER: u16 = 1;
const IFLA_INET6_ADDR_GEN_MODE: u16 = 8;
const IN6_ADDR_GEN_MODE_NONE: u8 = 1;
