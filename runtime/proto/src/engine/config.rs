//! What an engine is configured with, and what it reports about itself.

use std::any::Any;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use quinn_proto::crypto::{self, Session};
use quinn_proto::{ClientConfig, EndpointConfig, ServerConfig, Side};

use crate::access::Principal;
use crate::cluster::members::{AddressFamilies, MembershipConfig};
use crate::connection::close::CloseReason;
use crate::host::PeerConnectionId;
use crate::id::{ClusterName, NodeId};
use crate::limits::Limits;
use crate::wire::control::Renewal;

/// The TLS part of a [`ClientConfig`].
pub type ClientTls = Arc<dyn crypto::ClientConfig>;

/// The node's TLS configuration, and its judgement of peers' certificates.
pub trait Credentials: Send {
    /// TLS configuration and token key for accepted connections. The engine sets the transport parameters.
    fn server(&self) -> ServerConfig;
    /// TLS configuration for dialled connections. The engine sets the transport parameters.
    fn client(&self) -> ClientConfig;
    /// [`client`](Self::client), with its TLS passed through `wrap`. The default ignores `wrap`, so that dialled connections
    /// cannot tell their peers which packets were reordered rather than lost.
    fn wrapped_client(&self, _wrap: &dyn Fn(ClientTls) -> ClientTls) -> ClientConfig {
        self.client()
    }
    /// The server name that the certificates of all nodes of the cluster carry.
    fn server_name(&self) -> String;
    /// Reads a peer's identity from its verified certificate chain, as rustls provides it.
    ///
    /// # Errors
    /// A message for operators if the certificate does not name a node of this cluster.
    fn peer(&self, identity: Option<Box<dyn Any>>) -> Result<Principal, String>;
    /// Checks the certificate of the peer at `side` of an established session: `renewal`, or else that of the
    /// handshake. Returns when it expires, in milliseconds since 1970, and its serial number.
    ///
    /// # Errors
    /// The certificate is revoked, expired or not trusted, or the renewal is not the peer's.
    fn check(
        &self,
        session: &dyn Session,
        side: Side,
        renewal: Option<&Renewal>,
    ) -> Result<(u64, Arc<str>), CloseReason>;
    /// The certificate of this node, which is at `side` of an established session, and the proof of its key.
    fn renewal(&self, session: &dyn Session, side: Side) -> Renewal;
}

/// Configuration of an [`Engine`](crate::engine::Engine).
pub struct EngineConfig {
    /// This node.
    pub id: NodeId,
    /// Its cluster.
    pub cluster: ClusterName,
    /// How it takes part in the cluster.
    pub membership: MembershipConfig,
    /// The address families that its socket can send to.
    pub families: AddressFamilies,
    /// Its limits.
    pub limits: Limits,
    /// Reset key, connection ids and random seed. The engine sets everything else.
    pub endpoint: EndpointConfig,
    /// Its certificates.
    pub credentials: Box<dyn Credentials>,
    /// Enables path MTU discovery. Requires a socket that never fragments.
    pub may_discover_mtu: bool,
}

/// Counters of a node since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeStats {
    /// Connections refused before they were established: untrusted certificate, wrong name or version,
    /// timeout, or too many.
    pub handshakes_refused: u64,
    /// Requests of peers that were refused, for lack of a right or because of a limit in the ACL.
    pub requests_denied: u64,
    /// Connections established.
    pub connections_up: u64,
    /// Connections ended.
    pub connections_down: u64,
    /// Times that a connection followed its peer to another address or port.
    pub paths_changed: u64,
    /// Signals that were queued for a connection when it was lost.
    pub signals_dropped: u64,
    /// Messages dropped because the connection's datagram buffer was full.
    pub datagrams_dropped: u64,
    /// Signals delivered to the host.
    pub signals_received: u64,
    /// Replies, `Down`s and withdrawals of names that were ignored because only another node could send them.
    pub forgeries: u64,
    /// Frames, control messages and datagrams that were skipped, and queries that were refused, because this node does
    /// not know their kind or form. Their sender probably runs another release.
    pub unknown_received: u64,
    /// Streams of large bodies that were reset after `reassembly_timeout`.
    pub streams_reset: u64,
    /// Datagrams sent so far, on any path.
    pub datagrams_sent: u64,
    /// Datagrams received.
    pub datagrams_received: u64,
    /// Times that a silent peer became suspect.
    pub suspicions: u64,
    /// Suspicions that ended because the peer was heard again.
    pub false_suspicions: u64,
    /// Connections given up although a third node still heard the peer.
    pub connections_cut: u64,
    /// Nodes declared down.
    pub nodes_down: u64,
    /// Confirmed names that processes of this node lost because no majority renewed their lease.
    pub leases_lost: u64,
    /// Votes that this node has refused to peers for a lasting reason: their `lease` is longer, their clock is far ahead, or
    /// this node has reached `confirmed_names_max`.
    pub votes_refused: u64,
    /// Group memberships that peers do not know of, because this node has reached their limit.
    pub memberships_unannounced: u64,
    /// Times that a fallback thread took over the network because processes blocked every worker. Counted by
    /// the host.
    pub takeovers: u64,
    /// Times that a separate thread started to spin in place of the network loop. Counted by the host.
    pub spins: u64,
    /// UDP datagrams that the system dropped because the socket's receive buffer was full. QUIC sends their content
    /// again. Counted by the host, on Linux only.
    pub socket_drops: u64,
    /// TCP streams that were closed because their peer had proven nothing within the limits, or did not follow the format.
    pub tcp_refused: u64,
    /// Times that a connection went on over a new TCP stream, because its last one had ended or fallen behind.
    pub tcp_reopened: u64,
    /// Datagrams that this node has passed between clients and other nodes.
    pub datagrams_relayed: u64,
    /// Relayed datagrams that were dropped for lack of room, or refused for lack of a circuit.
    pub relayed_dropped: u64,
}

/// A live connection.
#[derive(Debug, Clone, PartialEq)]
pub struct ConnectionInfo {
    /// The peer.
    pub peer: NodeId,
    /// The connection's id.
    pub id: PeerConnectionId,
    /// The peer's address.
    pub addr: SocketAddr,
    /// Whether this node dialled.
    pub dialed: bool,
    /// Smoothed round-trip time.
    pub rtt: Duration,
    /// Bytes sent so far.
    pub sent_bytes: u64,
    /// Bytes received so far.
    pub received_bytes: u64,
    /// Packets sent so far.
    pub sent_packets: u64,
    /// Packets declared lost.
    pub lost_packets: u64,
    /// Bytes waiting to be sent.
    pub queued_bytes: usize,
    /// Lanes that local senders currently share.
    pub lanes: usize,
}
