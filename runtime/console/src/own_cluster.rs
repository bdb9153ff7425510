//! The cluster whose secret is in the variables of this program, as it is inside the container of a node.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use regatta::cluster::{ClusterSecret, IdentityError, IssueOptions, Role};
use regatta::{Identity, NodeSettings};

use crate::program::with_own_name;

/// A cluster whose secret this program has.
#[derive(Debug)]
#[non_exhaustive]
pub struct OwnCluster {
    /// The secret.
    pub secret: ClusterSecret,
    /// Where a node with the same settings listens on this machine. `None` if they leave the port to the system.
    pub node: Option<SocketAddr>,
}

impl OwnCluster {
    /// `None` unless `REGATTA_SECRET` or `REGATTA_SECRET_FILE` is set. The error is a message for the user.
    #[must_use]
    pub fn of_variables() -> Option<Result<Self, String>> {
        let is_set = |name| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        (is_set("REGATTA_SECRET") || is_set("REGATTA_SECRET_FILE")).then(Self::read)
    }

    fn read() -> Result<Self, String> {
        // The others may be settings that this build refuses, and the file may have a node's processes.
        let variables = std::env::vars_os().filter(|(name, _)| VARIABLES.iter().any(|wanted| name == wanted));
        let settings = NodeSettings::from_sources(None, variables).map_err(with_own_name)?;
        let secret = settings.secret().map_err(with_own_name)?.ok_or("REGATTA_SECRET is blank")?;

        let bound = settings.address();
        let ip = match bound.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
            ip => ip,
        };
        Ok(Self { secret, node: (bound.port() != 0).then(|| SocketAddr::new(ip, bound.port())) })
    }

    /// An identity in memory. Its name proves nothing, so audit logs get one that says so.
    pub(crate) fn operator(&self) -> Result<Identity, IdentityError> {
        self.secret.issue_as(Role::Operator, "holder-of-the-secret", &IssueOptions::default())
    }
}

const VARIABLES: [&str; 3] = ["REGATTA_SECRET", "REGATTA_SECRET_FILE", "REGATTA_ADDRESS"];
