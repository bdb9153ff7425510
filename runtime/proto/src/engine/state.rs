//! The engine's state.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

use quinn_proto::{Endpoint, ServerConfig, Transmit};

use super::access::Access;
use super::admission::Admission;
use super::config::{ConnectionInfo, Credentials, EngineConfig, NodeStats};
use super::connection::{PeerConnection, Phase, Side};
use super::race::Race;
use super::relay::Relay;
use crate::cluster::calls::PendingCalls;
use crate::cluster::confirmed::claimant::Claimant;
use crate::cluster::confirmed::voter::Voter;
use crate::cluster::detector::Detector;
use crate::cluster::health::LocalHealth;
use crate::cluster::members::{AddressFamilies, Members};
use crate::cluster::names::Names;
use crate::cluster::peers::{ConnectionIndex, PeerTable};
use crate::cluster::topology::Topology;
use crate::cluster::watch::PendingSpawns;
use crate::connection::buffers::BodyBuffers;
use crate::host::PeerConnectionId;
use crate::id::{ClusterName, NodeId, NodeName};
use crate::limits::{Limits, TCP_DATAGRAM_BYTES_MAX};
use crate::route::{PathKind, Route, StreamCommand, TcpMode};
use crate::wire::control;
use crate::wire::features::Features;

/// The network side of one node.
pub struct Engine {
    pub(super) me: NodeId,
    /// What its hellos announce.
    pub(super) features: Features,
    pub(super) application_version: String,
    pub(super) cluster: ClusterName,
    pub(super) limits: Limits,
    pub(super) credentials: Box<dyn Credentials>,
    pub(super) access: Access,
    /// Template for accepted connections.
    pub(super) server: ServerConfig,
    pub(super) endpoint: Endpoint,
    pub(super) connections: Vec<Option<Box<PeerConnection>>>,
    pub(super) dirty: VecDeque<ConnectionIndex>,
    /// Connections that may have datagrams to send.
    pub(super) sending: VecDeque<ConnectionIndex>,
    /// Datagrams that belong to no connection: refusals, retries, version negotiation and resets.
    pub(super) stateless: VecDeque<(Transmit, Vec<u8>)>,
    /// Whether the last transmit was one of those. They take turns with the connections.
    pub(super) sent_stateless: bool,
    /// Where in memory the last received datagram lies.
    pub(super) packet: Range<usize>,
    /// The sum of [`PeerConnection::held_bytes`].
    pub(super) held_bytes: usize,
    pub(super) buffers: BodyBuffers,
    pub(super) peers: PeerTable,
    pub(super) members: Members,
    pub(super) topology: Topology,
    pub(super) detector: Detector,
    pub(super) health: LocalHealth,
    /// Time of the next heartbeat, while there are peers.
    pub(super) heartbeat_due: Option<Instant>,
    /// Time of the next check of all peers, if there is a reason: silence, answers, or news from others.
    pub(super) check_due: Option<Instant>,
    /// When to announce this node's connections to its peers.
    pub(super) connections_due: Option<Instant>,
    pub(super) names: Names,
    /// When to announce name changes, and the earliest time of the next announcement after that.
    pub(super) names_due: Option<Instant>,
    pub(super) names_again: Option<Instant>,
    /// How often this node has looked for witnesses to ask.
    pub(super) witness_round: usize,
    /// The claimant's half of confirmed names; `voter` is the other.
    pub(super) claimant: Claimant,
    pub(super) voter: Voter,
    pub(super) admission: Admission,
    /// How many voters the cluster is to have; 0 if that is not known.
    pub(super) expected_voters: usize,
    /// Ballots that the voters have not been sent yet.
    pub(super) ballots: control::Ballots,
    pub(super) calls: PendingCalls,
    pub(super) pending_spawns: PendingSpawns,
    /// Dials that ended in favour of another connection to the same peer, which is about to be live.
    pub(super) superseded_dials: BTreeMap<u64, SupersededDial>,
    /// Dials that have several paths, by the generation of their first attempt.
    pub(super) races: BTreeMap<u64, Race>,
    /// The address families that the socket can send to.
    pub(super) families: AddressFamilies,
    pub(super) tcp: TcpMode,
    pub(super) stream_commands: VecDeque<(Route, StreamCommand)>,
    pub(super) relay: Relay,
    pub(super) next_generation: u64,
    pub(super) stats: NodeStats,
    pub(super) shut_down: bool,
    /// During shutdown: when connections are closed even if they still have data to send.
    pub(super) shutdown_deadline: Option<Instant>,
    /// During shutdown: the TCP streams that may still hold a goodbye, and until when each stays open.
    pub(super) lingering: BTreeMap<Route, Instant>,
    /// When the next attempt at a TCP stream is repeated between heartbeats.
    pub(super) streams_due: Option<Instant>,
    /// When a transmit has left work for [`process`](Self::process).
    pub(super) process_due: Option<Instant>,
}

/// A dial that ended in favour of another connection to the same peer.
#[derive(Debug)]
pub(super) struct SupersededDial {
    /// The peer. With a shared identity, it is known only if it introduced itself before the connection was closed.
    pub(super) peer: Option<NodeName>,
    pub(super) addr: SocketAddr,
    /// Deadline for the other connection.
    pub(super) by: Instant,
}

impl SupersededDial {
    /// Whether the dial was to this peer.
    pub(super) fn is_to(&self, peer: &NodeName, addr: SocketAddr) -> bool {
        self.peer.as_ref().map_or(self.addr == addr, |dialled| dialled == peer)
    }
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine").field("me", &self.me).field("stats", &self.stats).finish_non_exhaustive()
    }
}

impl Engine {
    /// An engine without connections.
    #[must_use]
    pub fn new(config: EngineConfig) -> Self {
        let EngineConfig {
            id,
            cluster,
            membership,
            families,
            limits,
            mut endpoint,
            credentials,
            may_discover_mtu,
        } = config;
        let limits = limits.bounded();
        endpoint.supported_versions(vec![QUIC_V1]);
        endpoint.max_udp_payload_size(TCP_DATAGRAM_BYTES_MAX).expect("QUIC takes datagrams of this size");
        let mut server = credentials.server();
        server.migration(true).max_incoming(limits.half_open_max);
        let endpoint =
            Endpoint::new(Arc::new(endpoint), Some(Arc::new(server.clone())), may_discover_mtu, None);
        Self {
            peers: PeerTable::new(id.name.clone()),
            topology: Topology::new(
                id.clone(),
                !membership.connect_all,
                membership.hidden,
                limits.members_max,
            ),
            members: Members::new(id.clone(), membership, families, limits.members_max, limits.forget_after),
            detector: Detector::new(id.seed()),
            health: LocalHealth::default(),
            heartbeat_due: None,
            check_due: None,
            connections_due: None,
            names: Names::new(id.clone(), limits.names_per_peer_max),
            names_due: None,
            witness_round: 0,
            names_again: None,
            claimant: Claimant::new(limits.lease, id.seed()),
            voter: Voter::new(limits.lease, limits.confirmed_names_max),
            admission: Admission::default(),
            expected_voters: 0,
            ballots: control::Ballots::default(),
            me: id,
            features: Features::ALL,
            application_version: String::new(),
            cluster,
            limits,
            credentials,
            access: Access::default(),
            server,
            endpoint,
            connections: Vec::new(),
            dirty: VecDeque::new(),
            sending: VecDeque::new(),
            stateless: VecDeque::new(),
            sent_stateless: false,
            packet: 0..0,
            held_bytes: 0,
            buffers: BodyBuffers::default(),
            calls: PendingCalls::default(),
            pending_spawns: PendingSpawns::default(),
            superseded_dials: BTreeMap::new(),
            races: BTreeMap::new(),
            families,
            tcp: TcpMode::Off,
            stream_commands: VecDeque::new(),
            relay: Relay::default(),
            next_generation: 1,
            stats: NodeStats::default(),
            shut_down: false,
            shutdown_deadline: None,
            lingering: BTreeMap::new(),
            streams_due: None,
            process_due: None,
        }
    }

    /// This node.
    #[must_use]
    pub fn id(&self) -> &NodeId {
        &self.me
    }

    /// The node's limits.
    #[must_use]
    pub fn limits(&self) -> &Limits {
        &self.limits
    }

    /// The buffers of large bodies, which the host may use for those that it sends.
    #[must_use]
    pub fn body_buffers(&self) -> BodyBuffers {
        self.buffers.clone()
    }

    /// Counters since the engine was created.
    #[must_use]
    pub fn stats(&self) -> NodeStats {
        NodeStats { requests_denied: self.access.denied, ..self.stats }
    }

    /// The live connections, ordered by peer name.
    pub fn connections(&self) -> impl Iterator<Item = ConnectionInfo> {
        self.peers.live_connections().filter_map(|index| {
            let connection = self.connections[index as usize].as_deref()?;
            let stats = connection.quic.stats();
            Some(ConnectionInfo {
                peer: connection.peer.as_ref()?.id.clone(),
                id: connection.id,
                addr: connection.addr,
                dialed: matches!(connection.side, Side::Dialer { .. }),
                rtt: connection.quic.rtt(),
                sent_bytes: stats.udp_tx.bytes,
                received_bytes: stats.udp_rx.bytes,
                sent_packets: stats.path.sent_packets,
                lost_packets: stats.path.lost_packets,
                queued_bytes: connection.sender.budget.queued_bytes(),
                lanes: connection.lane_count.lanes(),
            })
        })
    }

    /// Whether a connection has ended, or its peer has said that it is leaving.
    #[must_use]
    pub fn is_lost_or_leaving(&self, id: PeerConnectionId) -> bool {
        let connection = self.connections.get(id.index as usize).and_then(Option::as_deref);
        connection.is_none_or(|it| it.id != id || it.phase != Phase::Live || it.is_peer_leaving)
    }

    /// What carries the live connection to a peer.
    #[must_use]
    pub fn path_to(&self, peer: &str) -> Option<PathKind> {
        Some(self.connections[self.peers.live(peer)? as usize].as_deref()?.route.kind())
    }

    /// Whether nothing is waiting to be sent.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.stateless.is_empty() && self.sending.is_empty() && self.dirty.is_empty()
    }

    /// Whether all connections are closed and removed.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.connections.iter().all(Option::is_none)
    }

    /// Marks a connection as dirty, so that it is serviced.
    pub(super) fn mark_dirty(&mut self, index: ConnectionIndex) {
        if let Some(Some(connection)) = self.connections.get_mut(index as usize)
            && !std::mem::replace(&mut connection.dirty, true)
        {
            self.dirty.push_back(index);
        }
    }

    /// Marks a connection as one that may have datagrams.
    pub(super) fn resume_sending(&mut self, index: ConnectionIndex) {
        if let Some(Some(connection)) = self.connections.get_mut(index as usize)
            && !std::mem::replace(&mut connection.sending, true)
        {
            self.sending.push_back(index);
        }
    }
}

/// The only supported QUIC version (RFC 9000).
const QUIC_V1: u32 = 1;
