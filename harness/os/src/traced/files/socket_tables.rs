//! The tables of TCP and UDP in `/proc/net`, from which `ss`, `netstat` and `lsof` learn who listens. See proc_net(5).

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use rustix::fs::fstat;

use super::wall_time;
use crate::files::Inode;
use crate::sockets::{Listed, Protocol, SocketId, SocketKind};
use crate::traced::descriptors::Kind;
use crate::traced::{Call, Parts, USER};

/// `None` if no table has this name.
pub(super) fn named(call: &Call<'_>, parts: &mut Parts, name: &str) -> Option<String> {
    let (protocol, is_v6) = match name {
        "tcp" => (Protocol::Tcp, false),
        "tcp6" => (Protocol::Tcp, true),
        "udp" => (Protocol::Udp, false),
        "udp6" => (Protocol::Udp, true),
        _ => return None,
    };
    let kind = SocketKind { host: call.host(), protocol, is_v6 };
    let sockets = parts.descriptors.with_sockets(|it| it.stack.list(kind));
    let inodes = inodes(call, parts);

    let peer =
        if is_v6 { "                        remote_address                       " } else { "rem_address  " };
    let head = format!(
        "  sl  local_address {peer} st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode\n"
    );
    // The count of references and an address in the kernel, and then the figures of congestion or the count of drops.
    let rest =
        if protocol == Protocol::Tcp { "1 0000000000000000 100 0 0 10 0" } else { "2 0000000000000000 0" };
    let lines = sockets.into_iter().enumerate().map(|(slot, socket)| {
        let Listed { id, local, peer, state, unacknowledged, unread } = socket;
        format!(
            "{slot:4}: {} {} {:02X} {unacknowledged:08X}:{unread:08X} 00:00000000 00000000 {USER:5}        0 {} {rest}\n",
            address(local, is_v6),
            address(peer.unwrap_or_else(|| kind.any_address()), is_v6),
            state as u8,
            inodes.get(&id).unwrap_or(&0)
        )
    });
    Some(std::iter::once(head).chain(lines).collect())
}

/// The numbers by which a tool finds the process of a socket, as `stat` shows them.
fn inodes(call: &Call<'_>, parts: &mut Parts) -> BTreeMap<SocketId, u64> {
    let mut inodes = BTreeMap::new();
    for process in call.processes_of(call.machine) {
        for (number, description) in parts.descriptors.table(process).iter() {
            if let Kind::Ip(socket) = &description.kind
                && let Ok(status) = call.duplicate_of(process, *number).and_then(fstat)
            {
                let inode = Inode { device: status.st_dev, number: status.st_ino };
                let shown =
                    parts.files.files.show(|it| it.file(inode, status.st_nlink, wall_time(call)).number);
                inodes.insert(socket.id, shown);
            }
        }
    }
    inodes
}

/// Linux prints each four bytes of an address as a number of the processor.
fn address(address: SocketAddr, is_v6: bool) -> String {
    let bytes = match address.ip() {
        IpAddr::V4(ip) if is_v6 => ip.to_ipv6_mapped().octets().to_vec(),
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    let words = bytes.as_chunks().0.iter().map(|word| format!("{:08X}", u32::from_ne_bytes(*word)));
    format!("{}:{:04X}", Vec::from_iter(words).concat(), address.port())
}
