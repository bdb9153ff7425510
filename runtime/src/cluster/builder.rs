//! Configures a node. `start` then starts it.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use regatta_proto::engine::MembershipConfig;
use regatta_proto::limits::Limits;
use rustls::crypto::CryptoProvider;
use rustls::{KeyLog, NoKeyLog};

use super::access::{Acl, AuditLog};
use super::error::BindError;
use super::life::discovery::Discovery;
use super::node::ClusterNode;
use super::roster::{AnyRoster, Roster};
use super::trust::{self, Identity};
use crate::actor::Runtime;
use crate::net::TcpMode;

impl ClusterNode {
    /// Starts a node on a UDP socket that is bound to `addr`. Port 0 lets the system choose a port.
    ///
    /// Must be called inside a tokio runtime with I/O and time enabled, which runs the node's network loop.
    ///
    /// # Errors
    /// [`BindError`]: for example, the name is invalid or is not the identity's, the address cannot be bound,
    /// or `runtime` already belongs to another node.
    pub fn bind(
        name: impl Into<String>,
        runtime: Runtime,
        addr: SocketAddr,
        identity: &Identity,
    ) -> Result<Self, BindError> {
        Self::builder(name, runtime, identity).bind(addr)
    }

    /// Configures a node before it starts: limits, discovery, a socket of your own.
    #[must_use]
    pub fn builder(name: impl Into<String>, runtime: Runtime, identity: &Identity) -> ClusterNodeBuilder {
        ClusterNodeBuilder::new(name.into(), runtime, identity.clone())
    }
}

/// Configures a [`ClusterNode`]. Created by [`ClusterNode::builder`].
///
/// ```
/// # use regatta::prelude::*;
/// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let builder = ClusterNode::builder("london", Runtime::new(), &Identity::generate()?);
/// let london = builder.expect_nodes(3).version("1.4.0").bind("127.0.0.1:0".parse()?)?;
/// assert!(!london.readiness().is_ready());
/// # Ok(()) }
/// ```
#[derive(Debug, Clone)]
pub struct ClusterNodeBuilder {
    pub(super) name: String,
    pub(super) runtime: Runtime,
    pub(super) identity: Identity,
    pub(super) development: bool,
    pub(super) acl: Option<Acl>,
    pub(super) acl_file: Option<PathBuf>,
    pub(super) audit: Option<AuditLog>,
    pub(super) limits: Limits,
    pub(super) forget_after: Option<Duration>,
    pub(super) membership: MembershipConfig,
    pub(super) expected_nodes: Option<usize>,
    pub(super) expects_serving: bool,
    pub(super) roster: Option<AnyRoster>,
    pub(super) tcp: TcpMode,
    pub(super) spin: Option<Duration>,
    pub(super) fallback_driver: Option<bool>,
    pub(super) goodbye: bool,
    pub(super) version: String,
    /// The name that the node announces, if not its own.
    pub(super) announced: Option<String>,
    pub(super) entropy: Option<[u8; 32]>,
    pub(super) key_log: Arc<dyn KeyLog>,
    pub(super) discoveries: Discoveries,
    pub(super) cryptography: CryptoProvider,
}

impl ClusterNodeBuilder {
    pub(crate) fn new(name: String, runtime: Runtime, identity: Identity) -> Self {
        Self {
            name,
            runtime,
            identity,
            development: false,
            acl: None,
            acl_file: None,
            audit: None,
            limits: Limits::default(),
            forget_after: None,
            membership: MembershipConfig::default(),
            expected_nodes: None,
            expects_serving: false,
            roster: None,
            tcp: TcpMode::Off,
            spin: None,
            fallback_driver: None,
            goodbye: true,
            version: String::new(),
            announced: None,
            entropy: None,
            key_log: Arc::new(NoKeyLog),
            discoveries: Discoveries(Vec::new()),
            cryptography: trust::provider(),
        }
    }

    /// Sets limits and timeouts.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = limits;
        self
    }

    /// Sets [`Limits::forget_after`] apart from the other limits, so that a program's own do not undo the setting.
    pub(super) fn forget_after(mut self, time: Duration) -> Self {
        self.forget_after = Some(time);
        self
    }

    /// Whether the node may use the development identity (`Identity::development`) on an address that other hosts can
    /// reach. Default `false`: it then starts only on a loopback address.
    #[must_use]
    pub fn development(mut self, development: bool) -> Self {
        self.development = development;
        self
    }

    /// Sets what peers may do on this node; everything else is denied. Without an ACL, they may do all that their
    /// kind of certificate allows. [`ClusterNode::set_acl`] replaces it later.
    #[must_use]
    pub fn acl(mut self, acl: Acl) -> Self {
        (self.acl, self.acl_file) = (Some(acl), None);
        self
    }

    /// Reads the [`acl`](Self::acl) from a file, and again within a second of each change.
    ///
    /// The node does not start if the file is missing or invalid. If that happens later, the node logs it and keeps
    /// the ACL that it has.
    #[must_use]
    pub fn acl_file(mut self, path: impl Into<PathBuf>) -> Self {
        let path = path.into();
        self.acl_file = Some(std::path::absolute(&path).unwrap_or(path));
        self
    }

    /// Writes the requests and handshakes that the node refuses, and what operators do, to an audit log.
    #[must_use]
    pub fn audit(mut self, log: AuditLog) -> Self {
        self.audit = Some(log);
        self
    }

    /// Adds an address at which other nodes can dial this one. Default: the address that it is bound to.
    ///
    /// Needed behind port forwarding, and for a node that is bound to a wildcard address. Port 0 stands for
    /// the port that the node is bound to. Call it once per address, the preferred one first, for example for
    /// IPv4 and for IPv6.
    #[must_use]
    pub fn advertise(mut self, addr: SocketAddr) -> Self {
        self.membership.addrs.push(addr);
        self
    }

    /// Lets the node accept and dial TCP on its port, besides UDP. Default [`TcpMode::Off`].
    ///
    /// A stream carries the same QUIC datagrams, so certificates, rights and guarantees are the same on both paths. A
    /// [client](crate::ClusterClient) that connects over TCP can also reach the other members through this node, if it has the
    /// right `attach:observe` here. `docs/TCP.md` tells when to choose which mode.
    ///
    /// ```
    /// use regatta::net::{PathKind, TcpMode};
    /// # use regatta::prelude::*;
    ///
    /// # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let identity = Identity::generate()?;
    /// # let anywhere = "127.0.0.1:0".parse()?;
    /// let london = ClusterNode::builder("london", Runtime::new(), &identity).tcp(TcpMode::Fallback).bind(anywhere)?;
    /// let tokyo = ClusterNode::builder("tokyo", Runtime::new(), &identity).tcp(TcpMode::Prefer).bind(anywhere)?;
    ///
    /// tokyo.connect(london.local_addr()?).await?;
    /// assert_eq!(tokyo.path_to("london"), Some(PathKind::Tcp));
    /// # Ok(()) }
    /// ```
    #[must_use]
    pub fn tcp(mut self, mode: TcpMode) -> Self {
        self.tcp = mode;
        self
    }

    /// Sets how to find other nodes of the cluster: a list ([`StaticSeeds`](super::StaticSeeds)), a DNS name
    /// ([`DnsSeeds`](super::DnsSeeds)), a file ([`SeedFile`](super::SeedFile)), or your own [`Discovery`].
    ///
    /// One running node is enough, because it knows the others. The node searches at least every 5 s while it
    /// has no connection, and every 30 s afterwards; sooner after a member has gone.
    #[must_use]
    pub fn discovery(mut self, discovery: impl Discovery) -> Self {
        self.discoveries.0.clear();
        self.add_discovery(discovery)
    }

    /// Adds a [`discovery`](Self::discovery) to those that are set. The node searches with each on its own, so one
    /// that is slow or fails delays no other.
    #[must_use]
    pub fn add_discovery(mut self, discovery: impl Discovery) -> Self {
        self.discoveries.0.push(Arc::new(discovery));
        self
    }

    /// Sets how many nodes the cluster has, not counting [hidden](Self::hidden) ones, clients, and those without
    /// [`connect_all`](Self::connect_all). Confirmed names, unique processes and entities need this or a
    /// [`roster`](Self::roster).
    ///
    /// A name then needs the votes of more than half of so many nodes, or of the nodes that this one knows if they are
    /// more. The node is also [ready](ClusterNode::ready) only while it is connected to more than half of them.
    ///
    /// Change it by one at a time, on all nodes before the next change: `docs/DEPLOY.md` has the steps. 0 means that the
    /// number is not known, which is the default.
    #[must_use]
    pub fn expect_nodes(mut self, count: usize) -> Self {
        self.expected_nodes = Some(count);
        self
    }

    /// Makes the HTTP path `/ready` answer 503 until the program calls [`ClusterNode::mark_serving`].
    ///
    /// A program usually opens its own port only after the node is [ready](ClusterNode::ready). Without this setting, a load
    /// balancer that probes `/ready` sends requests to the closed port in between.
    #[must_use]
    pub fn expect_serving(mut self) -> Self {
        self.expects_serving = true;
        self
    }

    /// Lets the node register in a database, find the other nodes there, and have its confirmed names decided there. It then needs
    /// no [`discovery`](Self::discovery) and no stable name, and ignores [`expect_nodes`](Self::expect_nodes).
    ///
    /// Give all nodes of the cluster the same roster. The stores of `regatta-entities` can hold one. A node with a roster cannot
    /// be [`hidden`](Self::hidden), and must [`connect_all`](Self::connect_all).
    #[must_use]
    pub fn roster(mut self, roster: impl Roster) -> Self {
        self.roster = Some(AnyRoster::new(roster));
        self
    }

    /// Whether the node connects to all members of the cluster. Default `true`: the cluster is a full mesh.
    ///
    /// With `false`, the node connects to a member when it first sends it a message, a call, a spawn or an
    /// attach. Linking or monitoring a remote process does not connect: without a connection, the link or
    /// monitor fires at once.
    #[must_use]
    pub fn connect_all(mut self, connect_all: bool) -> Self {
        self.membership.connect_all = connect_all;
        self
    }

    /// Whether the node is hidden, for tools and observers. Default `false`.
    ///
    /// Members do not hear of a hidden node, and it does not hear of them. It is connected only to nodes that
    /// it dials or that dial it.
    #[must_use]
    pub fn hidden(mut self, hidden: bool) -> Self {
        self.membership.hidden = hidden;
        self
    }

    /// How long the network loop polls the socket before it sleeps. Zero disables this. Default: 100 µs on a
    /// tokio runtime with one worker. For several workers, see the last paragraph.
    ///
    /// Waking a sleeping core takes longer than a round trip. So while at least two in three gaps between
    /// messages are shorter than `spin`, the loop spins instead of sleeping. Where gaps are longer it does
    /// not spin, and an idle node costs nothing. The price is CPU time: from about 1 / `spin` messages per
    /// second, one core looks busy that would otherwise sleep in between. The loop yields to ready tasks and
    /// to other threads that want the core.
    ///
    /// On a runtime with several workers, a separate thread spins and runs the processes that it wakes, so
    /// provide one core more than the workers need. For a timer that is due soon, it spins for up to twice as
    /// long. It gives the work back when gaps get longer, or when there is more to do than one thread should
    /// handle; [`NodeStats::spins`] counts how often it took over. A process that blocks this thread holds up
    /// the network, like processes that block all workers ([`fallback_driver`](Self::fallback_driver)). A
    /// runtime with its own spawner has no such thread.
    ///
    /// Without this setting, a node with several workers on Linux tries that thread after 64 messages with gaps
    /// of at most 300 µs. It goes on spinning only while that shortens the gaps by 10 %, and so steps back on a
    /// busy machine. It never spins on a single core, or under a CPU quota of less than all its cores. The
    /// thread is not one of tokio's: set zero if your processes rely on `on_thread_start`. The end of the tokio
    /// runtime waits at most 5 s for a process that blocks this thread.
    ///
    /// [`NodeStats::spins`]: super::NodeStats::spins
    #[must_use]
    pub fn spin(mut self, spin: Duration) -> Self {
        self.spin = Some(spin);
        self
    }

    /// Whether a separate thread drives the network while processes block every worker of the tokio runtime,
    /// so that peers do not take this node for dead. Default `true`, or `false` if the runtime was built with
    /// its own spawner.
    ///
    /// The thread takes over within about 200 ms;
    /// [`NodeStats::takeovers`] counts how often. It runs no processes: messages wait in their mailboxes.
    ///
    /// [`NodeStats::takeovers`]: super::NodeStats::takeovers
    #[must_use]
    pub fn fallback_driver(mut self, fallback_driver: bool) -> Self {
        self.fallback_driver = Some(fallback_driver);
        self
    }

    /// Whether the node says goodbye to its peers when its tokio runtime ends first, for example at the end
    /// of `main` or in a panic. Default `true`: peers learn at once that it has left.
    ///
    /// Messages sent shortly before may be lost. To deliver them, call [`shutdown`](ClusterNode::shutdown)
    /// and wait for [`ended`](ClusterNode::ended). `false` simulates a killed process in tests.
    #[must_use]
    pub fn goodbye(mut self, goodbye: bool) -> Self {
        self.goodbye = goodbye;
        self
    }

    /// The version of your application, such as `env!("CARGO_PKG_VERSION")`. The node announces its first 64 bytes:
    /// `nodes` in `regatta attach` shows them, and peers read them with [`ClusterNode::version_of`].
    #[must_use]
    pub fn version(mut self, version: impl Into<String>) -> Self {
        self.version = version.into();
        self
    }

    /// Announces another name than the identity's, which peers refuse. For tests of that refusal.
    #[doc(hidden)]
    #[must_use]
    pub fn announce(mut self, name: impl Into<String>) -> Self {
        self.announced = Some(name.into());
        self
    }

    /// Derives connection ids and QUIC's other random choices from this seed, so that a simulation is
    /// reproducible. Never use it for a node that strangers can reach: its ids are predictable.
    #[doc(hidden)]
    #[must_use]
    pub fn entropy(mut self, seed: [u8; 32]) -> Self {
        self.entropy = Some(seed);
        self
    }

    /// Logs the secrets of each connection, for decrypting captured packets.
    #[doc(hidden)]
    #[must_use]
    pub fn key_log(mut self, key_log: Arc<dyn KeyLog>) -> Self {
        self.key_log = key_log;
        self
    }

    /// Changes the cryptography of handshakes, so that random numbers and key exchanges of a simulation
    /// follow from a seed.
    #[doc(hidden)]
    #[must_use]
    pub fn cryptography(mut self, change: impl FnOnce(&mut CryptoProvider)) -> Self {
        change(&mut self.cryptography);
        self
    }
}

/// Discoveries with a `Debug`, for the builder.
#[derive(Clone)]
pub(super) struct Discoveries(pub(super) Vec<Arc<dyn Discovery>>);

impl std::fmt::Debug for Discoveries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|discovery| discovery.describe())).finish()
    }
}
