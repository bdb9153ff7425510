//! Engines with real certificates, and helpers to inspect them.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use regatta::cluster::{NodeCredentials, TlsConfigs, endpoint_config};
use regatta::{ClusterCa, Identity, Incarnation, Limits, NodeId, NodeName, Pid, Reference};
use regatta_proto::connection::close::DisconnectReason;
use regatta_proto::engine::{AddressFamilies, EngineConfig, MembershipConfig};
use regatta_proto::host::{ConnectError, Event};
use regatta_proto::registry::{ClaimError, Owner};
use regatta_proto::signal::Signal;
use regatta_proto::testing::{Mesh, Node};
use rustls::pki_types::UnixTime;
use rustls::time_provider::TimeProvider;

/// Longer than any dial takes on a path without loss.
pub(crate) const SOON: Duration = Duration::from_secs(5);
/// Longer than anything takes on a path with some loss.
pub(crate) const EVENTUALLY: Duration = Duration::from_secs(120);

/// A clock that stands still, so that certificates do not expire while virtual time passes.
#[derive(Debug)]
struct Stopped(UnixTime);

impl TimeProvider for Stopped {
    fn current_time(&self) -> Option<UnixTime> {
        Some(self.0)
    }
}

pub(crate) fn credentials(identity: &Identity) -> NodeCredentials {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("after 1970");
    let time = Arc::new(Stopped(UnixTime::since_unix_epoch(now)));
    let tls = TlsConfigs::new(identity, time).expect("TLS takes the identity");
    NodeCredentials::new(tls, None)
}

pub(crate) fn issue(ca: &ClusterCa, name: &str) -> Identity {
    ca.issue(name).expect("a certificate")
}

pub(crate) fn ca() -> ClusterCa {
    ClusterCa::generate().expect("a CA")
}

/// An engine that announces itself as `name`, whatever its identity contains.
pub(crate) fn engine(name: &str, incarnation: u64, identity: &Identity, limits: Limits) -> EngineConfig {
    let node = NodeName::new(name).expect("a node name");
    let mut endpoint = endpoint_config(identity, &node, None);
    endpoint.rng_seed(Some([u8::try_from(incarnation % 251).expect("below 251"); 32]));
    EngineConfig {
        id: NodeId { name: node, incarnation: Incarnation::from_raw(incarnation) },
        cluster: identity.cluster().clone(),
        membership: MembershipConfig::default(),
        families: AddressFamilies { v4: true, v6: true },
        limits,
        endpoint,
        credentials: Box::new(credentials(identity)),
        may_discover_mtu: true,
    }
}

/// An empty mesh.
pub(crate) fn mesh(seed: u64) -> Mesh {
    Mesh::new(Instant::now(), seed)
}

/// Nodes with certificates of one CA. The node at index `i` has incarnation `i + 1`.
pub(crate) fn certified(seed: u64, names: &[&str], limits: &Limits) -> Mesh {
    let (ca, mut mesh) = (ca(), mesh(seed));
    for (index, name) in names.iter().enumerate() {
        mesh.add(engine(name, index as u64 + 1, &issue(&ca, name), limits.clone()));
    }
    mesh
}

/// Two connected nodes, `a` and `b`.
pub(crate) fn connected_pair(seed: u64) -> Mesh {
    let mut mesh = certified(seed, &["a", "b"], &Limits::default());
    connect(&mut mesh, 0, 1);
    mesh
}

/// Dials, and waits until both ends have the connection.
pub(crate) fn connect(mesh: &mut Mesh, from: usize, to: usize) {
    let (here, there) = (name(mesh, from), name(mesh, to));
    assert_eq!(dial(mesh, from, to).map(|id| id.name.to_string()), Ok(there.clone()));
    let both = |mesh: &Mesh| {
        mesh.nodes[from].connection(&there).is_some() && mesh.nodes[to].connection(&here).is_some()
    };
    assert!(mesh.run_until(SOON, both), "both ends have the connection of {here} with {there}");
}

/// Dials, and returns the result.
pub(crate) fn dial(mesh: &mut Mesh, from: usize, to: usize) -> Result<NodeId, ConnectError> {
    let token = mesh.connect(from, to);
    mesh.run_until(EVENTUALLY, |mesh| mesh.nodes[from].dialed(token).is_some());
    mesh.nodes[from].dialed(token).cloned().expect("every dial ends")
}

pub(crate) fn name(mesh: &Mesh, node: usize) -> String {
    mesh.nodes[node].engine.id().name.to_string()
}

/// A process of a node.
pub(crate) fn pid(mesh: &Mesh, node: usize, serial: u64) -> Pid {
    Pid::new(mesh.nodes[node].engine.id().incarnation, serial)
}

pub(crate) fn reference(raw: u64) -> Reference {
    Reference::from_raw(raw)
}

/// Why the connections of a node ended, in order.
pub(crate) fn ends(node: &Node) -> Vec<&DisconnectReason> {
    let ends = node.host.events.iter().filter_map(|event| match event {
        Event::Disconnected { cause, .. } => Some(cause),
        _ => None,
    });
    ends.collect()
}

/// How many incoming connections a node rejected.
pub(crate) fn rejected(node: &Node) -> usize {
    node.host.events.iter().filter(|event| matches!(event, Event::PeerRejected { .. })).count()
}

/// Every delivered signal other than messages, with its receiver's serial.
pub(crate) fn signals(node: &Node) -> Vec<(Pid, u64, Signal)> {
    use regatta_proto::signal::Target;
    let signals = node.host.delivered.iter().filter_map(|(from, to, signal)| match (to, signal) {
        (_, Signal::Message(_)) | (Target::Name(_) | Target::Group(_), _) => None,
        (Target::Serial(serial), signal) => Some((*from, *serial, signal.clone())),
    });
    signals.collect()
}

/// The owner of a global name as a node sees it: node and serial.
pub(crate) fn owner(mesh: &Mesh, node: usize, name: &str) -> Option<(String, u64)> {
    let owner = mesh.nodes[node].engine.owner(name);
    owner.map(|Owner { node, pid, .. }| (node.to_string(), pid.serial()))
}

/// Claims a global name for a process.
pub(crate) fn claim(mesh: &mut Mesh, node: usize, name: &str, serial: u64) -> Result<(), Owner> {
    claim_as(mesh, node, name, serial).map_err(|error| match error {
        ClaimError::Taken(owner) => owner,
        error @ ClaimError::TooMany { .. } => panic!("{error}"),
    })
}

pub(crate) fn claim_as(mesh: &mut Mesh, node: usize, name: &str, serial: u64) -> Result<(), ClaimError> {
    let name = name.parse().expect("a name");
    mesh.act(node, |now, engine, host| engine.register(now, name, serial, host))
}
