//! Configures and starts a node.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use regatta_proto::engine::{AddressFamilies, Engine, EngineConfig, MembershipConfig};
use regatta_proto::id::{NodeId, NodeName};
use regatta_proto::limits::{Limits, MESSAGE_BYTES_CEILING};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;
use rustls::{KeyLog, NoKeyLog};
use tokio::runtime::Handle;
use tracing::{Instrument as _, Span};

use super::access::{Acl, AuditLog, read_acl};
use super::core::{Addresses, Core, DrivenNode, RemoteNodes};
use super::error::BindError;
use super::life::discovery::Discovery;
use super::life::search::Search;
use super::life::{audit, reload};
use super::node::ClusterNode;
use super::roster::{self, AnyRoster, Roster};
use super::state::guard::Guard;
use super::trust::{self, FolderWatch, Identity, NodeCredentials, Role, TlsConfigs};
use super::work;
use crate::actor::Runtime;
use crate::clock::{Clock, Timer};
use crate::net::{Driver, DualSocket, NoTokio, Socket, TcpMode, UdpSocket};

/// Default of [`ClusterNodeBuilder::spin`] on a runtime with one worker.
const SPIN: Duration = Duration::from_micros(100);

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
    name: String,
    runtime: Runtime,
    identity: Identity,
    acl: Option<Acl>,
    acl_file: Option<PathBuf>,
    audit: Option<AuditLog>,
    limits: Limits,
    forget_after: Option<Duration>,
    membership: MembershipConfig,
    expected_nodes: Option<usize>,
    roster: Option<AnyRoster>,
    tcp: TcpMode,
    spin: Option<Duration>,
    fallback_driver: Option<bool>,
    goodbye: bool,
    version: String,
    /// The name that the node announces, if not its own.
    announced: Option<String>,
    entropy: Option<[u8; 32]>,
    key_log: Arc<dyn KeyLog>,
    discoveries: Discoveries,
    cryptography: CryptoProvider,
}

impl ClusterNodeBuilder {
    pub(crate) fn new(name: String, runtime: Runtime, identity: Identity) -> Self {
        Self {
            name,
            runtime,
            identity,
            acl: None,
            acl_file: None,
            audit: None,
            limits: Limits::default(),
            forget_after: None,
            membership: MembershipConfig::default(),
            expected_nodes: None,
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

    /// Starts a client of the cluster, under a generated name. It dials over TCP where UDP gets no answer.
    pub(super) fn client(
        runtime: Runtime,
        identity: Identity,
        addr: SocketAddr,
    ) -> Result<ClusterNode, BindError> {
        let id = NodeId::client(runtime.incarnation());
        let socket =
            UdpSocket::bind(addr).and_then(DualSocket::without_listener).map_err(bind_error(addr))?;
        Self::new(id.name.to_string(), runtime, identity).hidden(true).tcp(TcpMode::Fallback).start(socket)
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
    /// [client](super::ClusterClient) that connects over TCP can also reach the other members through this node, if it has the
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
    /// [`connect_all`](Self::connect_all). Set it on every node of a cluster that uses confirmed names or unique processes.
    ///
    /// A name then needs the votes of more than half of so many nodes, or of the nodes that this one knows if they are
    /// more. Without it, nodes that start before they find each other each confirm the name alone. The node is also
    /// [ready](ClusterNode::ready) only while it is connected to more than half of them.
    ///
    /// Change it by one at a time, on all nodes before the next change: `docs/DEPLOY.md` has the steps. 0 means that the
    /// number is not known, which is the default.
    #[must_use]
    pub fn expect_nodes(mut self, count: usize) -> Self {
        self.expected_nodes = Some(count);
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
    /// tokio runtime with one worker, zero on one with several.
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

    /// Binds UDP to `addr`, and TCP if that is [set](Self::tcp), and starts the node. Port 0 lets the system choose a port;
    /// [`ClusterNode::local_addr`] returns it.
    ///
    /// # Errors
    /// [`BindError`]. The node was not started, and the address is free.
    pub fn bind(self, addr: SocketAddr) -> Result<ClusterNode, BindError> {
        if self.tcp == TcpMode::Off {
            return self.start(UdpSocket::bind(addr).map_err(bind_error(addr))?);
        }
        let socket = DualSocket::bind(addr).map_err(bind_error(addr))?;
        let timeout = self.limits.handshake_timeout;
        self.start(socket.handshake_timeout(timeout))
    }

    /// Starts the node on a socket of your own. For [`tcp`](Self::tcp), it must have [streams](Socket::streams).
    ///
    /// # Errors
    /// [`BindError`]. The node was not started.
    pub fn start(self, mut socket: impl Socket + Unpin) -> Result<ClusterNode, BindError> {
        let (spin, goodbye, fallback_driver) = (self.spin, self.goodbye, self.fallback_driver);
        let (addr, may_fragment) = (socket.local_addr(), socket.may_fragment());
        if let Ok(addr) = addr
            && self.tcp != TcpMode::Off
            && socket.streams().is_none()
        {
            let source = io::Error::new(
                io::ErrorKind::InvalidInput,
                "`tcp` is set, but the socket has no streams; use a `DualSocket`",
            );
            return Err(BindError::Address { addr, source });
        }
        let timer =
            NoTokio::catch(|| loop_timer(&self.runtime, &socket)).map_err(|NoTokio| BindError::NoTokio)?;
        let start_driver = move |core: &Arc<Core>, tokio: &Handle, span: &Span| {
            let runtime = &core.runtime;
            if let Some(buffer) = socket.receive_buffer() {
                super::life::socket::watch_buffer(core, buffer);
            }
            let has_one_worker = tokio.metrics().num_workers() == 1;
            let spin = spin.unwrap_or(if has_one_worker { SPIN } else { Duration::ZERO });
            let own_spin = if has_one_worker { spin } else { Duration::ZERO };
            let driver = Driver::with_timer(
                DrivenNode(core.clone()),
                socket,
                own_spin,
                runtime.clock().clone(),
                timer,
            );
            let mut driver = driver.goodbye(goodbye);
            if !has_one_worker && !spin.is_zero() && runtime.is_on_tokio() {
                driver = driver.with_spinner(spin, span.clone()).map_err(BindError::Thread)?;
            }
            if fallback_driver.unwrap_or(runtime.is_on_tokio()) {
                driver = driver.with_fallback().map_err(BindError::Thread)?;
            }
            runtime.run(driver.instrument(span.clone()));
            Ok(())
        };
        self.start_node(addr, may_fragment, Box::new(start_driver))
    }

    /// The part of [`start`](Self::start) that does not depend on the socket's type, and is compiled only once.
    fn start_node(
        mut self,
        addr: io::Result<SocketAddr>,
        may_fragment: bool,
        start_driver: StartDriver,
    ) -> Result<ClusterNode, BindError> {
        let (asked, max) = (self.limits.message_bytes_max, MESSAGE_BYTES_CEILING);
        if asked > max {
            return Err(BindError::MessageBytes { asked, max });
        }
        if self.roster.is_some() {
            self.adapt_to_roster()?;
        }
        let tokio = Handle::try_current().map_err(|_| BindError::NoTokio)?;
        let mut folder = FolderWatch::of(&self.identity);
        if let Some(current) = folder.as_mut().and_then(FolderWatch::start) {
            self.identity = current;
        }
        let acl = self.acl_file.as_ref().map(read_acl).transpose()?.or(self.acl.take());
        let name = self.node_name()?;
        self.identity
            .check(SystemTime::UNIX_EPOCH + Duration::from_micros(self.runtime.clock().unix_us()))?;
        let unknown = SocketAddr::from(([0, 0, 0, 0], 0));
        let addr = addr.map_err(|source| BindError::Address { addr: unknown, source })?;
        self.complete_addresses(addr)?;

        let Self { runtime, identity, entropy, .. } = self;
        let advertised = self.membership.addrs.clone();
        let time = Arc::new(NodeTime(runtime.clock().clone()));
        let tls = TlsConfigs::with(&identity, time, self.key_log, self.cryptography)
            .map_err(|error| BindError::Tls(error.to_string()))?;
        let id = NodeId { name, incarnation: runtime.incarnation() };
        let credentials = NodeCredentials::new(tls, entropy);
        let mut engine = Engine::new(EngineConfig {
            id: id.clone(),
            cluster: identity.cluster().clone(),
            membership: self.membership,
            families: AddressFamilies::of(addr),
            limits: Limits {
                // A node that has left must stay a voter for a little more than two leases, which a program may lengthen.
                forget_after: self
                    .forget_after
                    .map_or(self.limits.forget_after, |time| time.max(self.limits.lease.saturating_mul(3))),
                ..self.limits
            },
            endpoint: trust::endpoint_config(&identity, &id.name, entropy),
            credentials: Box::new(credentials.clone()),
            may_discover_mtu: !may_fragment,
        });
        engine.expect_voters(self.expected_nodes.unwrap_or(0));
        if self.roster.is_some() {
            engine.use_roster();
        }
        engine.set_tcp(self.tcp);
        engine.announce_encodings();
        engine.announce_trace_contexts();
        engine.announce_version(&self.version);
        let addresses = Addresses { bound: addr, advertised };
        let guard = Guard::new(credentials, self.audit);
        let core = Core::new(id, runtime.clone(), engine, addresses, guard, work::perform);
        let rounds = self.roster.map(|roster| roster::Rounds::new(&core, roster));
        core.life.has_discovery.store(!self.discoveries.0.is_empty(), Ordering::Relaxed);
        if !runtime.attach_remote(Arc::new(RemoteNodes(Arc::downgrade(&core)))) {
            return Err(BindError::RuntimeInUse);
        }
        tracing::info!(node = %core.id.name, incarnation = %core.id.incarnation, %addr, "node started");
        core.check_certificate(runtime.clock().now());
        if let Some(acl) = &acl {
            core.set_acl(acl.clone());
        } else if !core.id.is_client() {
            tracing::info!(node = %core.id.name, "no ACL: every member may use all processes and factories of this node");
        }
        if identity.is_shared() {
            tracing::warn!(
                node = %core.id.name,
                "shared identity: certificates do not prove the names of nodes, and any peer may use any free name"
            );
        }

        // A parent would stay open for as long as the node runs.
        let span = tracing::debug_span!(parent: None, "node", name = %core.id.name, incarnation = %core.id.incarnation);
        start_driver(&core, &tokio, &span)?;
        if let Some(folder) = folder {
            runtime.run(reload::watch_identity(&core, folder).instrument(span.clone()));
        }
        if let Some(log) = &core.guard.audit {
            runtime.run(audit::watch(&core, log).instrument(span.clone()));
        }
        if let Some(path) = self.acl_file {
            runtime.run(reload::watch_acl(&core, path, acl).instrument(span.clone()));
        }
        for search in Search::all(&core, self.discoveries.0) {
            runtime.run(search.run().instrument(span.clone()));
        }
        if let Some(rounds) = rounds {
            runtime.run(rounds.run().instrument(span));
        }
        Ok(ClusterNode::new(core))
    }

    fn adapt_to_roster(&mut self) -> Result<(), BindError> {
        if self.membership.hidden || !self.membership.connect_all {
            return Err(BindError::PartialMember);
        }
        if self.expected_nodes.take().is_some_and(|count| count > 0) {
            tracing::warn!(node = self.name, "`expect_nodes` is ignored, because the node has a roster");
        }
        self.forget_after.get_or_insert(self.limits.forget_after.min(roster::FORGET_AFTER));
        Ok(())
    }

    /// The name that the node announces.
    fn node_name(&self) -> Result<NodeName, BindError> {
        let name = NodeName::new(&self.name)?;
        let id = NodeId { name, incarnation: self.runtime.incarnation() };
        let (is_client, name) = (id.is_client(), id.name);
        let certificate = self.identity.certificate();
        if certificate.role == Role::Operator && !is_client {
            return Err(BindError::Role { name: name.to_string(), issued: certificate.spiffe_id() });
        }
        if let Some(issued) = self.identity.node_name()
            && *issued != name
            && !is_client
        {
            return Err(BindError::Identity { name: name.to_string(), issued: issued.to_string() });
        }
        Ok(self.announced.as_ref().map(NodeName::new).transpose()?.unwrap_or(name))
    }

    /// Fills in the advertised addresses of a node that is bound to `addr`. Other nodes must be able to dial
    /// them.
    fn complete_addresses(&mut self, addr: SocketAddr) -> Result<(), BindError> {
        let MembershipConfig { addrs, connect_all, hidden, .. } = &mut self.membership;
        if addrs.is_empty() && !addr.ip().is_unspecified() {
            addrs.push(addr);
        }
        for advertised in addrs.iter_mut().filter(|advertised| advertised.port() == 0) {
            advertised.set_port(addr.port());
        }
        if let Some(addr) = addrs.iter().copied().find(|advertised| advertised.ip().is_unspecified()) {
            return Err(BindError::Advertised { addr });
        }
        if addrs.is_empty() && *connect_all && !*hidden {
            return Err(BindError::Advertised { addr });
        }
        Ok(())
    }
}

fn bind_error(addr: SocketAddr) -> impl FnOnce(io::Error) -> BindError {
    move |source| {
        if NoTokio::caused(&source) { BindError::NoTokio } else { BindError::Address { addr, source } }
    }
}

/// Starts the network loop of a node.
type StartDriver = Box<dyn FnOnce(&Arc<Core>, &Handle, &Span) -> Result<(), BindError>>;

/// Discoveries with a `Debug`, for the builder.
#[derive(Clone)]
struct Discoveries(Vec<Arc<dyn Discovery>>);

impl std::fmt::Debug for Discoveries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.iter().map(|discovery| discovery.describe())).finish()
    }
}

/// The node's clock, for checking when certificates expire.
#[derive(Clone)]
struct NodeTime(Arc<dyn Clock>);

impl std::fmt::Debug for NodeTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NodeTime")
    }
}

impl TimeProvider for NodeTime {
    fn current_time(&self) -> Option<UnixTime> {
        Some(UnixTime::since_unix_epoch(Duration::from_micros(self.0.unix_us())))
    }
}

/// The timer of a node's network loop: the kernel's if the node runs on the system's time, or else the clock's.
fn loop_timer(runtime: &Runtime, socket: &impl Socket) -> Box<dyn Timer> {
    // Only a `UdpSocket` has a receive buffer. Another socket may run on a tokio runtime without I/O.
    if runtime.inner.has_default_clock
        && socket.receive_buffer().is_some()
        && let Some(timer) = crate::net::platform::kernel_timer()
    {
        return timer;
    }
    runtime.clock().timer()
}
