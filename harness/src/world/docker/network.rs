//! The network of a run. The harness chooses the addresses in it, because a node that restarts takes its last one again.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use super::engine::{Engine, patiently};
use super::error::DockerError;
use super::leftovers::Labels;

/// That of Ethernet. An overlay network has Docker's default, which leaves room for its own headers.
const BRIDGE_MTU: &str = "--opt=com.docker.network.driver.mtu=1500";
/// The first addresses of a subnet are left to the engines: the gateway, and one for each host of an overlay network.
const RESERVED: u32 = 32;

/// A network without a route to the outside.
pub(super) struct Network {
    pub(super) name: String,
    first: Ipv4Addr,
    /// The number of addresses in its subnet.
    size: u32,
    /// How many addresses were given out. None is given out twice, because the rules of faults know nodes by them.
    used: AtomicU32,
}

impl Network {
    /// Creates a bridge, or an overlay network if there are several hosts.
    pub(super) fn create(engine: &Engine, hosts: usize, labels: &Labels) -> Result<Self, DockerError> {
        let name = labels.name();
        let [run, owner] = labels.options();
        let kind =
            if hosts > 1 { ["--driver=overlay", "--attachable"] } else { ["--driver=bridge", BRIDGE_MTU] };
        let create = ["network", "create", "--internal", kind[0], kind[1], &run, &owner, &name];

        // Docker gives containers the addresses that they ask for only in a subnet that was named. So the engine chooses one
        // first, which is clear of the host's routes. Another run may take it in between.
        let subnet = patiently(|| {
            engine.run(&create)?;
            let subnet = patiently(|| {
                engine.run(&["network", "inspect", "--format={{(index .IPAM.Config 0).Subnet}}", &name])
            });
            engine.run(&["network", "rm", &name])?;
            let subnet = subnet?;
            engine.run(&[&create[..], &["--subnet", &subnet]].concat())?;
            Ok(subnet)
        })?;
        Self::in_subnet(name, &subnet)
            .ok_or_else(|| DockerError::Unsupported(format!("`{subnet}` is no IPv4 subnet")))
    }

    fn in_subnet(name: String, subnet: &str) -> Option<Self> {
        let (first, prefix) = subnet.split_once('/')?;
        let size = 1_u32.checked_shl(32_u32.checked_sub(prefix.parse().ok()?)?)?;
        Some(Self { name, first: first.parse().ok()?, size, used: AtomicU32::new(0) })
    }

    /// An address that no container of the run has had.
    pub(super) fn fresh_address(&self) -> Result<Ipv4Addr, DockerError> {
        let available = self.size.saturating_sub(RESERVED + 1);
        let number = self.used.fetch_add(1, Relaxed);
        if number >= available {
            let advice = "give the engine or the swarm a pool of larger subnets";
            return Err(DockerError::Unsupported(format!(
                "the run has used all {available} addresses of its network; {advice}"
            )));
        }
        Ok(Ipv4Addr::from_bits(self.first.to_bits() + RESERVED + number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_given_out_once_and_never_that_for_broadcasts() {
        let network = Network::in_subnet(String::new(), "10.0.3.0/24").expect("a subnet");
        let all: Vec<Ipv4Addr> = std::iter::from_fn(|| network.fresh_address().ok()).collect();
        assert_eq!(all, (32..=254).map(|last| Ipv4Addr::new(10, 0, 3, last)).collect::<Vec<_>>());
        assert!(network.fresh_address().expect_err("none is left").to_string().contains("all 223 addresses"));
    }
}
