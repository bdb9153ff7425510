//! Finds other nodes by address or by name.

use regatta::NodeName;
use regatta::attach::LocalNode;
use regatta::cluster::{Discovery, Found};
use serde::Deserialize;

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "String")]
enum Seed {
    Address(String, u16),
    /// A node of the same user on this machine.
    Local(NodeName),
}

impl TryFrom<String> for Seed {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let address = || {
            let (host, port) = text.rsplit_once(':')?;
            Some(Self::Address(host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
        };
        let seed = text.parse().ok().map(Self::Local).or_else(address);
        seed.ok_or_else(|| format!("{text:?} is neither HOST:PORT nor the name of a node"))
    }
}

#[derive(Debug, Clone, Deserialize)]
pub(super) struct Seeds(Vec<Seed>);

impl Discovery for Seeds {
    fn addresses(&self) -> Found<'_> {
        Box::pin(async {
            let (mut addrs, mut error) = (Vec::new(), None);
            for seed in &self.0 {
                let found = match seed {
                    Seed::Address(host, port) => {
                        tokio::net::lookup_host((host.as_str(), *port)).await.map(|all| addrs.extend(all))
                    }
                    Seed::Local(name) => LocalNode::all().map(|all| {
                        addrs.extend(all.iter().filter(|node| node.name == *name).map(|node| node.addr));
                    }),
                };
                error = error.or(found.err());
            }
            error.filter(|_| addrs.is_empty()).map_or(Ok(addrs), Err)
        })
    }
}
