//! The engine's state of one connection: the QUIC connection, its phase, and both directions of its lanes.

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use quinn_proto::{Connection, ConnectionError, StreamId};
use rustc_hash::FxHashMap;

use super::access::PeerAccess;
use super::names_exchange::NamesExchanges;
use super::path::PathChange;
use super::relay::Carrier;
use super::tcp::TcpState;
use super::windows::Width;
use crate::cluster::names::Key;
use crate::cluster::watch::Watches;
use crate::connection::budget::SendBudget;
use crate::connection::buffers::BodyBuffers;
use crate::connection::close::{CloseCode, CloseReason};
use crate::connection::congestion::PathObserver;
use crate::connection::handshake::VerifiedPeer;
use crate::connection::lane_count::LaneCount;
use crate::connection::loss_probe::TailLossProbe;
use crate::connection::receiver::{Receiver, Stream};
use crate::connection::sender::Sender;
use crate::connection::writer::Writer;
use crate::host::PeerConnectionId;
use crate::id::{NodeId, NodeName};
use crate::limits::{CONTROL_QUEUE_BYTES_MAX, Limits};
use crate::route::{PathKind, Route};
use crate::wire::codec::Deframer;
use crate::wire::control;

/// Phase of a connection. It only moves down this list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    /// The QUIC and TLS handshake is in progress.
    Handshaking,
    /// The dialer has sent its hello and waits for the welcome; the acceptor waits for the hello.
    Opening,
    /// The acceptor has sent its welcome and waits for the confirmation.
    Confirming,
    /// The connection carries signals.
    Live,
    /// Closed. QUIC still sends the close frame.
    Ended,
}

/// What a dial was started for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dial {
    /// The host. The result carries this number.
    Host(u64),
    /// The member in [`PeerConnection::wanted`].
    Member,
}

/// Which end of the connection this node is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Dialer { dial: Dial },
    Acceptor,
}

/// The state of both certificates of a connection.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    /// Replaces the certificate that the peer showed in the handshake.
    pub(super) accepted: Option<Box<control::Renewal>>,
    /// The peer's latest renewal, until it is accepted: this node may learn of a new CA later than the peer.
    /// It is verified once per heartbeat, however many the peer sends.
    pub(super) offered: Option<Box<control::Renewal>>,
    /// When to check the peer's certificate again, in milliseconds since 1970.
    pub(super) check_at_ms: u64,
    /// The peer has not seen this node's current certificate.
    pub(super) owes_renewal: bool,
}

/// A query in progress on its bidirectional stream.
#[derive(Debug)]
pub(crate) enum Exchange {
    /// This node sent a query, for the host's call with this number.
    Querying { call: u64, query: Writer, answer: Deframer },
    /// The peer's query is arriving.
    Receiving(Deframer),
    /// This node owes a reply, or is sending it.
    Replying(Writer),
}

/// What the peer has sent since this node's last heartbeat. Limits small messages that cause much work.
#[derive(Debug, Default)]
pub(crate) struct RecentMessages {
    /// Heartbeats whose digests were compared.
    pub(crate) heartbeats: u32,
    /// Whether it requested all names.
    pub(crate) names_request: bool,
    /// Unknown incarnations whose connections it listed.
    pub(crate) unknown_nodes: BTreeSet<u64>,
}

#[derive(Debug)]
pub(crate) struct PeerConnection {
    pub(crate) id: PeerConnectionId,
    pub(crate) quic: Connection,
    /// Where the connection was opened, or the latest address at which the peer has answered a challenge.
    pub(crate) addr: SocketAddr,
    /// The way to that address.
    pub(crate) route: Route,
    pub(crate) tcp: TcpState,
    /// The [race](super::race) that this dial is part of.
    pub(crate) race: Option<u64>,
    pub(crate) carrier: Carrier,
    pub(crate) path: PathChange,
    pub(crate) observer: Arc<PathObserver>,
    pub(crate) width: Width,
    pub(crate) side: Side,
    pub(crate) phase: Phase,
    /// The member that the engine dialled.
    pub(crate) wanted: Option<NodeName>,
    /// The peer, once its hello or welcome is verified.
    pub(crate) peer: Option<VerifiedPeer>,
    pub(crate) certificates: Certificates,
    pub(crate) access: PeerAccess,
    pub(crate) sender: Sender,
    pub(crate) receiver: Receiver,
    pub(crate) control: Deframer,
    pub(crate) streams: FxHashMap<StreamId, Stream>,
    pub(crate) exchanges: FxHashMap<StreamId, Exchange>,
    /// Query streams with bytes to write.
    pub(crate) writing: BTreeSet<StreamId>,
    /// Queries that wait for a stream: the call and the encoded query.
    pub(crate) queued_queries: VecDeque<(u64, Bytes)>,
    pub(crate) watches: Watches,
    /// Replies and withdrawals that the peer has sent in another node's place.
    pub(crate) forgeries: u32,
    /// Bytes of skipped frames beyond the allowance of the peer's signals.
    pub(crate) skipped_bytes: u64,
    /// What the connection counts towards [`Limits::held_bytes_max`].
    pub(crate) held_bytes: usize,
    /// The peer's names and memberships, if it is a client.
    pub(crate) client_claims: usize,
    /// Time since the last signal data. Counted in heartbeats, so that a stall of this node does not add to it.
    pub(crate) streams_idle: Duration,
    /// The peer's copy of the local names when it opened the connection.
    pub(crate) held: control::NamesVersion,
    /// The peer has sent its members, and then all its names.
    pub(crate) is_introduced: bool,
    /// A full transfer of the local names is in progress, and continues after this key.
    pub(crate) paging: Option<Option<Key>>,
    pub(super) names_exchanges: NamesExchanges,
    /// The peer has said that it is leaving.
    pub(crate) is_peer_leaving: bool,
    /// The number of lanes that local senders are spread over.
    pub(crate) lane_count: LaneCount,
    /// Senders that requested an acknowledgement for their next message, with the call's number.
    pub(crate) pending_acks: FxHashMap<u64, u64>,
    /// When the last datagram arrived, authenticated or not.
    pub(crate) arrived: Option<Instant>,
    /// When the peer was last heard, as of the last check.
    pub(crate) heard_at: Option<Instant>,
    /// QUIC frames received as of the last check for signs of life.
    pub(crate) frames_seen: u64,
    /// Heartbeats in a row that carried a different cluster view.
    pub(crate) views_differ: u32,
    pub(crate) recent: RecentMessages,
    /// Deadline of the opening.
    pub(crate) open_by: Option<Instant>,
    /// While the opening waits for a sign of life of another start of the peer.
    pub(crate) contest: Option<Contest>,
    /// Detects that the last packets written may be lost.
    pub(crate) loss_probe: TailLossProbe,
    /// The next timer of the QUIC connection.
    pub(crate) timeout: Option<Instant>,
    /// Whether it is in [`Engine::dirty`](crate::engine::Engine).
    pub(crate) dirty: bool,
    /// Whether it is in [`Engine::sending`](crate::engine::Engine).
    pub(crate) sending: bool,
    /// Whether it has been closed since its last turn to send. Its timers wait for that turn: after a stall of this node, they
    /// would end the connection before its close frame has left.
    pub(crate) owes_close_frame: bool,
}

impl PeerConnection {
    pub(crate) fn new(
        id: PeerConnectionId,
        (quic, observer): (Connection, Arc<PathObserver>),
        route: Route,
        side: Side,
        limits: &Limits,
        buffers: BodyBuffers,
        now: Instant,
    ) -> Self {
        let budget = Arc::new(SendBudget::new(limits.queue_bytes_high, limits.queue_bytes_low));
        Self {
            id,
            quic,
            addr: route.peer(),
            route,
            tcp: TcpState::new(route, side, observer.clone(), now),
            race: None,
            carrier: Carrier::default(),
            path: PathChange::default(),
            observer: observer.clone(),
            width: Width::default(),
            side,
            phase: Phase::Handshaking,
            wanted: None,
            peer: None,
            certificates: Certificates::default(),
            access: PeerAccess::default(),
            sender: Sender::new(budget, observer.clone()),
            receiver: Receiver::new(limits.message_bytes_max, limits.reassembly_bytes_max, buffers),
            control: Deframer::default(),
            streams: FxHashMap::default(),
            exchanges: FxHashMap::default(),
            writing: BTreeSet::new(),
            queued_queries: VecDeque::new(),
            watches: Watches::default(),
            forgeries: 0,
            skipped_bytes: 0,
            held_bytes: 0,
            client_claims: 0,
            streams_idle: Duration::ZERO,
            held: control::NamesVersion::default(),
            is_introduced: false,
            paging: None,
            names_exchanges: NamesExchanges::default(),
            is_peer_leaving: false,
            lane_count: LaneCount::new(limits.near_rtt),
            pending_acks: FxHashMap::default(),
            arrived: None,
            heard_at: None,
            frames_seen: 0,
            views_differ: 0,
            recent: RecentMessages::default(),
            open_by: Some(now + limits.handshake_timeout),
            contest: None,
            loss_probe: TailLossProbe::new(observer),
            timeout: None,
            dirty: false,
            sending: false,
            owes_close_frame: false,
        }
    }

    /// The peer of a connection that is or was live.
    pub(crate) fn peer_id(&self) -> &NodeId {
        &self.peer.as_ref().expect("a live connection has a peer").id
    }

    pub(crate) fn is_dialed(&self) -> bool {
        matches!(self.side, Side::Dialer { .. })
    }

    /// The address at which the peer could be dialled again. Its port is 0 if the peer listens on another one than it sends from.
    pub(crate) fn addr_to_dial(&self) -> SocketAddr {
        let mut addr = self.addr;
        if self.route.kind() != PathKind::Udp && !self.is_dialed() {
            addr.set_port(0);
        }
        addr
    }

    /// Queues a message on the control stream.
    ///
    /// # Errors
    /// The peer reads its control stream too slowly. This ends the connection.
    pub(crate) fn send_control(&mut self, body: control::ControlBody) -> Result<(), CloseReason> {
        self.send_encoded(encode(body))
    }

    /// Queues a message that [`encode`] has encoded on the control stream.
    ///
    /// # Errors
    /// As [`send_control`](Self::send_control).
    pub(crate) fn send_encoded(&mut self, message: Bytes) -> Result<(), CloseReason> {
        self.sender.control(message);
        if self.sender.control_waiting_bytes() > CONTROL_QUEUE_BYTES_MAX {
            let detail =
                format!("more than {CONTROL_QUEUE_BYTES_MAX} bytes are queued on the control stream");
            return Err(CloseReason::new(CloseCode::Limit, detail));
        }
        Ok(())
    }

    /// Checks the limit of links and monitors.
    pub(crate) fn check_watches(&self, limits: &Limits) -> Result<(), CloseReason> {
        let (count, max) = (self.watches.len(), limits.watches_per_connection_max);
        if count > max {
            let detail =
                format!("{count} links and monitors across one connection exceed the limit of {max}");
            return Err(CloseReason::new(CloseCode::Limit, detail));
        }
        Ok(())
    }

    /// Frees the buffers of a connection that has ended. QUIC lingers for a time that the peer can stretch.
    pub(crate) fn free_buffers(&mut self) {
        self.sender.clear();
        self.receiver = Receiver::new(0, 0, BodyBuffers::default());
        self.streams.clear();
        self.exchanges.clear();
    }

    /// Closes the QUIC connection. The caller handles the consequences.
    pub(crate) fn close(&mut self, now: Instant, code: CloseCode, detail: &str) {
        let reason = Bytes::copy_from_slice(&detail.as_bytes()[..detail.floor_char_boundary(200)]);
        self.loss_probe.closed();
        self.owes_close_frame = true;
        self.quic.close(now, (code as u32).into(), reason);
    }
}

/// Encodes a control message once, for any number of connections.
pub(crate) fn encode(body: control::ControlBody) -> Bytes {
    let required = matches!(
        body,
        control::ControlBody::Hello(_) | control::ControlBody::Welcome(_) | control::ControlBody::Confirm(_)
    );
    let mut out = BytesMut::new();
    control::put(&mut out, &control::Control { body: Some(body), required });
    out.freeze()
}

/// Why servicing a connection stopped.
pub(super) enum Stop {
    /// QUIC reports that it is closed.
    Lost(ConnectionError),
    /// The peer violated the protocol or a limit.
    Refused(CloseReason),
    /// Another connection to the same peer is kept.
    Duplicate,
    /// This node shuts down, and the peer has received everything.
    Flushed,
}

impl From<CloseReason> for Stop {
    fn from(refusal: CloseReason) -> Self {
        Self::Refused(refusal)
    }
}

/// The connection with this id, if it is live.
pub(super) fn live(
    connections: &mut [Option<Box<PeerConnection>>],
    id: PeerConnectionId,
) -> Option<&mut PeerConnection> {
    let connection = connections.get_mut(id.index as usize)?.as_deref_mut()?;
    (connection.id == id && connection.phase == Phase::Live).then_some(connection)
}

/// An opening that waits.
#[derive(Debug)]
pub(crate) struct Contest {
    pub(super) awaits: Awaited,
    pub(super) since: Instant,
    pub(super) check_at: Instant,
    /// The message that the peer has sent.
    pub(super) message: Option<control::ControlBody>,
}

/// What an opening waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// Proof that the peer is of this node's cluster.
    Admission,
    /// A sign of life of another start of the peer.
    Rival,
}
