//! Other nodes, by address, host name or local name. Each name is a discovery of its own, so that none waits for another.
//!
//! A lookup that fails or takes more than 2 s is logged.

use std::io;
use std::str::FromStr;

use regatta_proto::id::NodeName;

use super::host::HostPort;
use crate::attach::LocalNode;
use crate::cluster::ClusterNodeBuilder;
use crate::cluster::life::discovery::{Discovery, DnsSeeds, Found, StaticSeeds};
use crate::cluster::life::lookup::Lookup;

/// An entry of the setting `seeds`.
#[derive(Debug, Clone)]
pub(super) enum Seed {
    Host(HostPort),
    /// A node of the same user on this machine.
    Local(NodeName),
}

impl FromStr for Seed {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let seed = text.parse().ok().map(Self::Local).or_else(|| HostPort::with_port(text).map(Self::Host));
        seed.ok_or_else(|| format!("{text:?} is neither HOST:PORT nor the name of a node"))
    }
}

pub(super) fn add(seeds: &[Seed], mut builder: ClusterNodeBuilder) -> ClusterNodeBuilder {
    let mut addrs = Vec::new();
    for seed in seeds {
        match seed {
            Seed::Host(HostPort::Address(addr)) => addrs.push(*addr),
            Seed::Host(HostPort::Name(host, port)) => {
                builder = builder.add_discovery(DnsSeeds::new(host, *port));
            }
            Seed::Local(name) => {
                builder = builder.add_discovery(LocalSeed { name: name.clone(), lookup: Lookup::default() });
            }
        }
    }

    if addrs.is_empty() { builder } else { builder.add_discovery(StaticSeeds(addrs)) }
}

struct LocalSeed {
    name: NodeName,
    lookup: Lookup,
}

impl Discovery for LocalSeed {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async {
            let nodes = self.lookup.run(LocalNode::all).await?;
            let addrs: Vec<_> =
                nodes.iter().filter(|node| node.name == self.name).map(|node| node.addr).collect();
            if addrs.is_empty() {
                return Err(io::Error::other(
                    "you run no such node on this machine; for a host, write HOST:PORT",
                ));
            }
            Ok(addrs)
        })
    }

    fn describe(&self) -> String {
        self.name.to_string()
    }
}
