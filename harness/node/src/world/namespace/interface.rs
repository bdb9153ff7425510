//! Gives a node its interface `eth0`: one end of a veth pair. The switch reads and writes the other end, which has no address.
//!
//! The messages are those of rtnetlink(7). There are three kinds of them, which is less code than calling a library for netlink.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, OwnedFd};

use regatta_os::NodeIndex;
use rustix::net::{RecvFlags, SendFlags, recv, send, sockopt};

/// The nodes' network, which is not connected to any other. Its prefix has 16 bits.
const NETWORK: [u8; 2] = [10, 77];
/// How many values the last byte of an address has.
const HOSTS: usize = 250;

const LOOPBACK: i32 = 1;
/// The indexes of the two ends. The kernel may have given low ones to the devices of tunnels.
const NODE_END: i32 = 100;
const SWITCH_END: i32 = 101;
/// The destinations beside the nodes' network that lead to `eth0`, with the bits of their prefixes: multicast and broadcast.
/// A default route would cover both, but a connection to the outside would then hang rather than fail at once.
const ROUTES: [(Ipv4Addr, u8); 2] = [(Ipv4Addr::new(224, 0, 0, 0), 4), (Ipv4Addr::BROADCAST, 32)];
/// The kernel lowers this to `net.core.rmem_max`.
const BUFFER_BYTES: usize = 8 << 20;

/// From linux/veth.h and linux/ethtool.h.
const VETH_INFO_PEER: u16 = 1;
const ETHTOOL_STXCSUM: u32 = 0x17;

/// The address of a node.
pub(super) const fn address_of(node: NodeIndex) -> Ipv4Addr {
    Ipv4Addr::new(NETWORK[0], NETWORK[1], (node / HOSTS) as u8, (node % HOSTS + 1) as u8)
}

/// The hardware address of a node. Programs derive ids from it. The first byte marks it as locally administered.
pub(super) const fn hardware_address_of(node: NodeIndex) -> [u8; 6] {
    let [first, second, high, low] = address_of(node).octets();
    [2, 0, first, second, high, low]
}

/// The node that would have this address.
pub(super) fn node_at(address: Ipv4Addr) -> Option<NodeIndex> {
    let [first, second, high, low] = address.octets();
    let is_of_node = [first, second] == NETWORK && (1..=HOSTS).contains(&usize::from(low));
    is_of_node.then(|| usize::from(high) * HOSTS + usize::from(low) - 1)
}

/// Whether a packet to this address is for all nodes.
pub(super) fn is_for_all(address: Ipv4Addr) -> bool {
    address.is_broadcast() || address.is_multicast() || address.octets() == [NETWORK[0], NETWORK[1], 255, 255]
}

/// Sets up the network in which the two sockets were made. `packets` then gets all that the node sends.
pub(super) fn set_up(netlink: &OwnedFd, packets: &OwnedFd, node: NodeIndex) -> io::Result<()> {
    let peer = [link(SWITCH_END, 0), attribute(libc::IFLA_IFNAME, b"switch\0")].concat();
    let peer = attribute(libc::IFLA_INFO_DATA, &attribute(VETH_INFO_PEER, &peer));
    let pair = [
        link(NODE_END, 0),
        attribute(libc::IFLA_IFNAME, b"eth0\0"),
        attribute(libc::IFLA_ADDRESS, &hardware_address_of(node)),
        attribute(libc::IFLA_LINKINFO, &[attribute(libc::IFLA_INFO_KIND, b"veth\0"), peer].concat()),
    ];
    request(netlink, libc::RTM_NEWLINK, libc::NLM_F_CREATE, &pair.concat())?;
    finish_frames_in_node(packets)?;

    // An end that comes up without its peer drops frames for up to a second. The switch does not need that end's queue.
    let up = libc::IFF_UP | libc::IFF_NOARP;
    for (index, flags) in [(LOOPBACK, libc::IFF_UP), (SWITCH_END, up), (NODE_END, up)] {
        request(netlink, libc::RTM_NEWLINK, 0, &link(index, flags))?;
    }
    let header = [[libc::AF_INET as u8, 16, 0, 0], NODE_END.to_ne_bytes()].concat();
    let message = [header, attribute(libc::IFA_LOCAL, &address_of(node).octets())].concat();
    request(netlink, libc::RTM_NEWADDR, libc::NLM_F_CREATE, &message)?;
    for (destination, bits) in ROUTES {
        request(netlink, libc::RTM_NEWROUTE, libc::NLM_F_CREATE, &route(destination, bits))?;
    }

    sockopt::set_socket_recv_buffer_size(packets, BUFFER_BYTES)?;
    bind_to_switch_end(packets)
}

/// The frames that the kernel has dropped since the last call, because the socket was full.
pub(super) fn overflowed(packets: &OwnedFd) -> u64 {
    let mut counts = libc::tpacket_stats { tp_packets: 0, tp_drops: 0 };
    let mut length = size_of_val(&counts) as libc::socklen_t;
    let (socket, value) = (packets.as_raw_fd(), (&raw mut counts).cast());
    // SAFETY: the value has this length.
    unsafe { libc::getsockopt(socket, libc::SOL_PACKET, libc::PACKET_STATISTICS, value, &raw mut length) };
    counts.tp_drops.into()
}

/// Switches the offload of checksums off. Frames then have their checksums, and are no larger than the MTU.
fn finish_frames_in_node(socket: &OwnedFd) -> io::Result<()> {
    let mut command = [ETHTOOL_STXCSUM, 0];
    // SAFETY: zeros are a valid request. It points to the command, which outlives the call.
    checked(unsafe {
        let mut request: libc::ifreq = std::mem::zeroed();
        request.ifr_name[..4].copy_from_slice(&b"eth0".map(|byte| byte as libc::c_char));
        request.ifr_ifru.ifru_data = command.as_mut_ptr().cast();
        libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut request)
    })
}

fn bind_to_switch_end(packets: &OwnedFd) -> io::Result<()> {
    let (socket, on): (_, libc::c_int) = (packets.as_raw_fd(), 1);
    // SAFETY: zeros are a valid address, and both values have the given lengths.
    unsafe {
        let (value, length) = ((&raw const on).cast(), size_of_val(&on) as libc::socklen_t);
        checked(libc::setsockopt(socket, libc::SOL_PACKET, libc::PACKET_QDISC_BYPASS, value, length))?;

        let mut end: libc::sockaddr_ll = std::mem::zeroed();
        end.sll_family = libc::AF_PACKET as u16;
        end.sll_protocol = (libc::ETH_P_IP as u16).to_be();
        end.sll_ifindex = SWITCH_END;
        checked(libc::bind(socket, (&raw const end).cast(), size_of_val(&end) as libc::socklen_t))
    }
}

fn checked(result: libc::c_int) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Sends a message, and waits for its acknowledgement.
fn request(netlink: &OwnedFd, kind: u16, flags: libc::c_int, body: &[u8]) -> io::Result<()> {
    const HEADER_BYTES: usize = size_of::<libc::nlmsghdr>();
    let length = (HEADER_BYTES + body.len()) as u32;
    let flags = (flags | libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
    let sequence_and_port = [0; 8];
    let message =
        [&length.to_ne_bytes()[..], &kind.to_ne_bytes(), &flags.to_ne_bytes(), &sequence_and_port, body];
    send(netlink, &message.concat(), SendFlags::empty())?;

    // The header is followed by 0, or by a negative error number.
    let mut reply = [0; HEADER_BYTES + 4];
    recv(netlink, &mut reply, RecvFlags::empty())?;
    match reply.last_chunk().copied().map_or(0, i32::from_ne_bytes) {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(-error)),
    }
}

/// An `ifinfomsg` that sets these flags.
fn link(index: i32, flags: libc::c_int) -> Vec<u8> {
    let (family_and_type, changed) = (0, flags);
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
        attribute(libc::RTA_OIF, &NODE_END.to_ne_bytes()),
    ]
    .concat()
}

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = 4 + value.len();
    let mut bytes = [&(length as u16).to_ne_bytes()[..], &kind.to_ne_bytes(), value].concat();
    bytes.resize(length.next_multiple_of(4), 0);
    bytes
}
