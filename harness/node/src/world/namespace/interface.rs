//! The addresses of the nodes, and the socket through which the switch reads and writes the hidden end of a node's `eth0`.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};

use regatta_os::NodeIndex;
use regatta_os::interface::{HIDDEN_INDEX, Networks, hardware_address};
use rustix::net::sockopt;

/// The nodes' network, which is not connected to any other. Its prefix has 16 bits.
const NETWORK: [u8; 2] = [10, 77];
/// How many values the last byte of an address has.
const HOSTS: usize = 250;

/// The kernel lowers this to `net.core.rmem_max`.
const BUFFER_BYTES: usize = 8 << 20;

/// From linux/ethtool.h.
const ETHTOOL_STXCSUM: u32 = 0x17;

/// The address of a node.
pub(super) const fn address_of(node: NodeIndex) -> Ipv4Addr {
    Ipv4Addr::new(NETWORK[0], NETWORK[1], (node / HOSTS) as u8, (node % HOSTS + 1) as u8)
}

pub(super) const fn hardware_address_of(node: NodeIndex) -> [u8; 6] {
    hardware_address(address_of(node))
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

/// Sets up the networks of a node. `packets`, a socket of the hidden network, then gets all that the node sends.
pub(super) fn set_up(networks: &Networks<'_>, packets: &OwnedFd, node: NodeIndex) -> io::Result<()> {
    networks.set_up(address_of(node))?;
    networks.route_groups()?;
    finish_frames_in_node(networks.own)?;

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
fn finish_frames_in_node(socket: BorrowedFd<'_>) -> io::Result<()> {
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
        end.sll_ifindex = HIDDEN_INDEX;
        checked(libc::bind(socket, (&raw const end).cast(), size_of_val(&end) as libc::socklen_t))
    }
}

fn checked(result: libc::c_int) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
