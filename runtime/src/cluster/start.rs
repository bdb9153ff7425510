//! Starts the node that a builder describes: checks its settings, makes its engine, and spawns its tasks.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use regatta_proto::engine::{AddressFamilies, Engine, EngineConfig, MembershipConfig};
use regatta_proto::id::{NodeId, NodeName};
use regatta_proto::limits::{Limits, MESSAGE_BYTES_CEILING};
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;
use tokio::runtime::Handle;
use tracing::{Instrument as _, Span};

use super::access::read_acl;
use super::builder::ClusterNodeBuilder;
use super::core::{Addresses, Core, DrivenNode, RemoteNodes};
use super::error::BindError;
use super::life::search::Search;
use super::life::{audit, reload};
use super::node::ClusterNode;
use super::state::guard::Guard;
use super::trust::{self, FolderWatch, Identity, NodeCredentials, Role, TlsConfigs};
use super::{roster, work};
use crate::actor::Runtime;
use crate::clock::{Clock, Timer};
use crate::net::{Driver, DualSocket, NoTokio, Socket, TcpMode, UdpSocket};

impl ClusterNodeBuilder {
    /// Starts a client of the cluster, under a generated name. It dials over TCP where UDP gets no answer.
    pub(super) fn client(
        runtime: Runtime,
        identity: Identity,
        addr: SocketAddr,
    ) -> Result<ClusterNode, BindError> {
        let id = NodeId::client(runtime.incarnation());
        let socket =
            UdpSocket::bind(addr).and_then(DualSocket::without_listener).map_err(bind_error(addr))?;
        // A client binds the wildcard address only to dial from it.
        let builder = Self::new(id.name.to_string(), runtime, identity).development(true);
        builder.hidden(true).tcp(TcpMode::Fallback).start(socket)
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
            let is_on_system = is_on_system(runtime, &socket);
            let own_spin = if has_one_worker { spin.unwrap_or(SPIN) } else { Duration::ZERO };
            let driver =
                Driver::new(DrivenNode(core.clone()), socket, own_spin, runtime.clock().clone(), timer);
            let mut driver = driver.goodbye(goodbye);
            if !has_one_worker && runtime.is_on_tokio() {
                driver = match spin {
                    None if is_on_system => driver.with_default_spinner(span.clone()),
                    None | Some(Duration::ZERO) => driver,
                    Some(spin) => driver.with_spinner(spin, span.clone()).map_err(BindError::Thread)?,
                };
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
        let unknown = SocketAddr::from(([0, 0, 0, 0], 0));
        let addr = addr.map_err(|source| BindError::Address { addr: unknown, source })?;
        if self.identity.is_development && !self.development && !addr.ip().to_canonical().is_loopback() {
            return Err(BindError::DevelopmentIdentity { addr });
        }
        let mut folder = FolderWatch::of(&self.identity);
        if let Some(folder) = &mut folder {
            self.identity = folder.start();
        }
        let acl = self.acl_file.as_ref().map(read_acl).transpose()?.or(self.acl.take());
        let name = self.node_name()?;
        self.identity
            .check(SystemTime::UNIX_EPOCH + Duration::from_micros(self.runtime.clock().unix_us()))?;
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
        engine.announce_version(&self.version);
        let addresses = Addresses { bound: addr, advertised };
        let guard = Guard::new(credentials, self.audit);
        let core = Core::new(id, runtime.clone(), engine, addresses, guard, work::perform);
        let rounds = self.roster.map(|roster| roster::Rounds::new(&core, roster));
        core.life.first_searches.store(self.discoveries.0.len(), Ordering::Relaxed);
        let has_peers = !self.discoveries.0.is_empty() || rounds.is_some() || self.expected_nodes > Some(1);
        core.life.has_joined.advance(|_| !has_peers);
        core.life.awaits_serving.store(self.expects_serving, Ordering::Relaxed);
        if !runtime.attach_remote(Arc::new(RemoteNodes {
            node: Arc::downgrade(&core),
            register_server: super::names::register_server,
        })) {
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
        if has_peers {
            runtime.run(super::life::readiness::join(Arc::downgrade(&core)));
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
    if is_on_system(runtime, socket)
        && let Some(timer) = crate::net::platform::kernel_timer()
    {
        return timer;
    }
    runtime.clock().timer()
}

/// Whether a node has the system's clock and a socket of the system.
fn is_on_system(runtime: &Runtime, socket: &impl Socket) -> bool {
    // Only a `UdpSocket` has a receive buffer. Another socket may run on a tokio runtime without I/O.
    runtime.inner.has_default_clock && socket.receive_buffer().is_some()
}

/// Default of [`ClusterNodeBuilder::spin`] on a runtime with one worker.
const SPIN: Duration = Duration::from_micros(100);
