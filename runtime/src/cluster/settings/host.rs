//! The name and the addresses of this host. Nothing here sends a packet, except the lookup of an advertised host name.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use regatta_proto::id::NodeName;

use crate::cluster::life::discovery::{Discovery as _, DnsSeeds};

/// An IP address or a host name, with a port. Port 0 stands for the one that the node is bound to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum HostPort {
    Address(SocketAddr),
    Name(String, u16),
}

impl HostPort {
    /// Reads `HOST:PORT`.
    pub(super) fn with_port(text: &str) -> Option<Self> {
        if let Ok(addr) = text.parse() {
            return Some(Self::Address(addr));
        }

        let (host, port) = text.rsplit_once(':')?;
        Some(Self::Name(host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
    }

    /// The addresses under which a node that is bound to `bound` advertises this.
    pub(super) async fn resolve(&self, bound: IpAddr) -> Result<Vec<SocketAddr>, String> {
        let (host, port) = match self {
            Self::Address(addr) => return Ok(vec![*addr]),
            Self::Name(host, port) => (host, *port),
        };
        let found = look_up(host, port).await;
        let found = found.map_err(|error| format!("the host name {host:?} cannot be resolved: {error}"))?;

        // Many hosts list their own name as 127.0.1.1, which leads every other node to itself.
        let wants_loopback = bound.is_loopback() || host == "localhost";
        let is_usable = |ip: IpAddr| serves(bound, ip) && (wants_loopback || !ip.is_loopback());
        let usable: Vec<SocketAddr> = found.iter().copied().filter(|addr| is_usable(addr.ip())).collect();
        if usable.is_empty() {
            let found = list(found.iter().map(SocketAddr::ip));
            return Err(format!(
                "the host name {host:?} has only {found}, where other nodes do not reach {bound}"
            ));
        }
        Ok(usable)
    }
}

/// The name of a container or a pod may appear a moment after its start.
async fn look_up(host: &str, port: u16) -> std::io::Result<Vec<SocketAddr>> {
    let seeds = DnsSeeds::new(host, port);
    for attempt in 1..LOOKUPS_MAX {
        match seeds.addresses().await {
            Ok(found) => return Ok(found),
            Err(error) if attempt == 1 => {
                tracing::warn!(host, %error, "waits for the name that the node advertises");
            }
            Err(_) => {}
        }
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    }
    seeds.addresses().await
}

const LOOKUPS_MAX: u32 = 30;

impl FromStr for HostPort {
    type Err = String;

    /// Reads `HOST` or `HOST:PORT`.
    fn from_str(text: &str) -> Result<Self, String> {
        if let Ok(ip) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
            return Ok(Self::Address((ip, 0).into()));
        }

        let is_name = !text.is_empty() && !text.contains(':');
        let read = if is_name { Some(Self::Name(text.to_owned(), 0)) } else { Self::with_port(text) };
        read.ok_or_else(|| format!("{text:?} is neither HOST nor HOST:PORT"))
    }
}

/// The first label of the host's name, in lowercase.
pub(super) fn node_name() -> Result<NodeName, String> {
    let host = hostname::get().map_err(|error| error.to_string())?.to_string_lossy().to_lowercase();
    NodeName::new(host.split('.').next().unwrap_or_default()).map_err(|error| error.to_string())
}

/// The addresses of a node that is bound to a wildcard address: for each family, the host's only one.
///
/// Among several, none is chosen. A wrong one would work at first, because the node's own dials succeed.
pub(super) fn only_addresses(bound: IpAddr) -> Result<Vec<SocketAddr>, String> {
    let interfaces = if_addrs::get_if_addrs()
        .map_err(|error| format!("the host's addresses cannot be listed: {error}"))?;
    let mut candidates: Vec<IpAddr> = interfaces
        .iter()
        .filter(|interface| interface.is_oper_up() && !interface.is_loopback() && !interface.is_link_local())
        .map(if_addrs::Interface::ip)
        .filter(|ip| serves(bound, *ip))
        .collect();
    candidates.sort_unstable();
    candidates.dedup();

    let families = candidates.chunk_by(|one, next| one.is_ipv4() == next.is_ipv4());
    let only: Vec<SocketAddr> =
        families.filter(|family| family.len() == 1).map(|family| (family[0], 0).into()).collect();
    if candidates.is_empty() {
        Err(format!("the node listens on {bound}, and this host has no address but loopback for that"))
    } else if only.is_empty() {
        Err(format!("the node listens on {bound}, and this host has several addresses: {}", list(candidates)))
    } else {
        Ok(only)
    }
}

/// Whether a socket that is bound to `bound` has the family of `ip`. The IPv6 wildcard has both.
fn serves(bound: IpAddr, ip: IpAddr) -> bool {
    bound.is_ipv4() == ip.is_ipv4() || bound.is_ipv6() && bound.is_unspecified()
}

fn list(ips: impl IntoIterator<Item = IpAddr>) -> String {
    ips.into_iter().map(|ip| ip.to_string()).collect::<Vec<_>>().join(", ")
}
