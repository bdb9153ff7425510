//! What the simulated network has done that a service sees only as an error or a delay, or does not see at all.

use std::net::SocketAddr;

use litemap::LiteMap;

use super::hosts::{EPHEMERAL_PORTS, Hosts};
use super::options::Protocol;
use super::packet::{BUFFER_BYTES, SEGMENT_BYTES};
use crate::NodeIndex;

/// Something on a node's network that may explain a failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remark {
    /// An address such as 127.0.0.1 has led to another host.
    ForeignLoopback,
    /// No socket had the port of such an address. This counts only if no host binds it in the whole run.
    Unbound(Protocol),
    /// Another host has asked for a port that this host has bound only at such an address.
    OnlyLoopback,
    /// No host has the address.
    Unreachable,
    /// No port was free.
    NoPort,
    /// A listener's backlog was full.
    FullBacklog,
    /// A connection's send buffer was full.
    FullStream,
    /// A UDP socket had no room for a datagram.
    Overflow,
    /// The fault `mtu` allows less than a TCP segment has.
    SmallMtu,
}

/// The first cases of each remark: the host, and the address that was concerned.
#[derive(Default)]
pub struct Remarks(LiteMap<Remark, Vec<(NodeIndex, SocketAddr)>>);

impl Remarks {
    pub fn add(&mut self, remark: Remark, host: NodeIndex, address: SocketAddr) {
        let cases = self.0.entry(remark).or_default();
        if cases.len() < CASES_MAX && cases.iter().all(|(_, known)| *known != address) {
            cases.push((host, address));
        }
    }

    /// A sentence for each remark, about its first case.
    pub fn notes(&self, hosts: &Hosts) -> Vec<String> {
        let notes = self.0.iter().filter_map(|(&remark, cases)| {
            // A server may start after its clients, or be down for a while.
            let counts =
                |address| !matches!(remark, Remark::Unbound(protocol) if hosts.was_bound(protocol, address));
            let &(host, address) = cases.iter().find(|(_, address)| counts(*address))?;
            Some(format!("`{}` {}", hosts.name(host)?, remark.describe(address)))
        });
        notes.collect()
    }
}

impl Remark {
    /// What has happened to a host, as the rest of a sentence.
    fn describe(self, address: SocketAddr) -> String {
        match self {
            Self::ForeignLoopback => format!(
                "has used {address} for another node, which works only while the nodes share a machine; \
                 `Setup::hosts` has the addresses of the nodes"
            ),
            Self::Unbound(protocol) => format!(
                "has tried to reach {address}, which no node has bound for {}; the simulated network leads to no other program",
                if protocol == Protocol::Tcp { "TCP" } else { "UDP" }
            ),
            Self::OnlyLoopback => format!(
                "has refused a connection to {address}, because it listens on that port only at a loopback address; \
                 listen at 0.0.0.0, or at the address of `Setup::host`"
            ),
            Self::Unreachable => {
                format!("has tried to reach {address}, which is outside of the simulated network")
            }
            Self::NoPort => format!(
                "has used all {} ports for outgoing connections; in `sim`, no two of them share a port",
                EPHEMERAL_PORTS.len()
            ),
            Self::FullBacklog => {
                format!("has let connections to {address} wait, because the backlog of the listener was full")
            }
            Self::FullStream => format!(
                "has filled the send buffer of a connection to {address}; \
                 it holds {} KiB, and its growth on Linux is not simulated",
                BUFFER_BYTES >> 10
            ),
            Self::Overflow => {
                format!("has dropped datagrams for {address}, because the buffer of the socket was full")
            }
            Self::SmallMtu => format!(
                "has lost TCP segments for {address} to the fault `mtu`; \
                 they have up to {SEGMENT_BYTES} bytes, and the discovery of a smaller MTU is not simulated"
            ),
        }
    }
}

/// Enough for the addresses of a large cluster on 127.0.0.1, which are unbound until their nodes start.
const CASES_MAX: usize = 128;
