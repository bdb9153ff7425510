//! Every limit of the engine, with its default. Sizes are in bytes.

use std::time::Duration;

/// 100 years: longer timeouts never expire. Every timeout is cut to this before it is added to the current
/// time, because a clock cannot represent the time after [`Duration::MAX`].
pub const NEVER: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);

/// Lanes per connection and direction. A process sends all its signals to a node over one lane at a time.
pub const LANES: usize = 16;
/// Lanes in use on a near path ([`Limits::near_rtt`]). A power of two, like [`LANES`].
pub const LANES_NEAR: usize = 4;
/// Unidirectional streams that a peer may have open besides its lanes: large bodies and unordered messages.
pub const UNI_STREAMS: u32 = 1_024;
/// Bidirectional streams that a peer may have open: the control stream and its queries.
pub const BIDI_STREAMS: u32 = 32;
/// Larger bodies are sent on a stream of their own, so that they do not delay other senders. So are smaller ones that would occupy
/// a slow path for milliseconds.
pub const BULK_BYTES_MIN: usize = 64 * 1024;
/// A sender with at most this much queued for a node is sent before the backlogs of others.
pub const SMALL_QUEUE_BYTES: usize = 4 * 1024;
/// Senders that have a queue of their own on one connection at a time. Further ones share 256 queues.
pub const FLOWS_MAX: usize = 4_096;
/// Datagrams of one sender that wait for one connection. More are dropped.
pub const DATAGRAMS_QUEUED_BYTES_MAX: usize = 48 * 1024;
/// Largest datagram: the 1,200 bytes that every path carries, minus QUIC's overhead.
pub const DATAGRAM_BYTES_MAX: usize = 1_150;
/// Unordered messages share a stream up to this size, which fits into one packet.
pub const UNORDERED_BYTES_MAX: usize = 1_100;
/// Bytes that a sender may send behind its large body that has not arrived yet. The receiver has to hold them. All senders of a
/// connection together may send [`LANES`] times as much.
pub const BEHIND_BULK_BYTES_MAX: usize = 1024 * 1024;
/// Large bodies that a connection may always send at the same time; a larger one is sent alone. It sends more if the windows of
/// both ends and the peer's [`Limits::reassembly_bytes_max`] have room: 6 MiB with the defaults, and 12 MiB on a long path.
pub const BULK_IN_FLIGHT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Buffers of large bodies that a node keeps for the next ones. They are freed after one or two heartbeats without any.
pub const SPARE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Requested acknowledgements per peer whose messages have not arrived yet; mostly for large bodies.
pub const PENDING_ACKS_MAX: usize = 65_536;
/// Largest frame on a control stream or in a query.
pub const CONTROL_FRAME_BYTES_MAX: usize = 64 * 1024;
/// Bytes queued on a control stream. A peer that reads more slowly is disconnected.
pub const CONTROL_QUEUE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Upper limit of [`Limits::message_bytes_max`].
pub const MESSAGE_BYTES_CEILING: usize = 16 * 1024 * 1024;
/// Maximum size of a frame without its body: kind, serials, a name, a reason.
pub const FRAME_OVERHEAD_BYTES_MAX: usize = 8 * 1024;

/// Queued answers to a peer above which exit reasons are cut to [`SHORT_REASON_BYTES`]. Answers are the frames
/// that a peer can cause at will: `Down`s, exits over links, acknowledgements and refusals.
pub const LONG_ANSWERS_BYTES_MAX: usize = 8 * 1024 * 1024;
/// What is left of the text or payload of an exit reason above [`LONG_ANSWERS_BYTES_MAX`].
pub const SHORT_REASON_BYTES: usize = 32;
/// The longest `Down` with a short reason.
const SHORT_ANSWER_BYTES: usize = 32 + SHORT_REASON_BYTES;

/// How many times a process is a member of one group, as other nodes see it.
pub const GROUP_JOINS_MAX: u32 = 1_024;
/// Forgeries at which a connection is closed: replies to other peers' calls, and withdrawals of their names.
pub const FORGERIES_MAX: u32 = 3;
/// Bytes of skipped frames that a peer may send beyond [`SKIPPED_BYTES_PER_SIGNAL`]. More are padding, and close the
/// connection.
pub const SKIPPED_BYTES_MAX: u64 = 1024 * 1024;
/// Bytes of skipped frames that each signal makes up for. They cannot be saved for later.
pub const SKIPPED_BYTES_PER_SIGNAL: u64 = 256;

/// Members of the full mesh that only one peer's gossip stands for. A peer that reports more is disconnected.
pub const UNVERIFIED_PER_PEER_MAX: usize = 1_024;
/// Cut pairs that the view of the cluster lists.
pub const CUTS_MAX: usize = 16_384;
/// Entries of all lists of connections that this node has from other nodes than their owners.
pub const RELAYED_CONNECTIONS_MAX: usize = 1 << 18;

/// How long a handshake keeps its place when [`Limits::half_open_max`] is reached.
pub const HALF_OPEN_GRACE: Duration = Duration::from_millis(250);
/// Queued datagrams that belong to no connection, such as refusals. More are dropped.
pub const STATELESS_DATAGRAMS_MAX: usize = 1_024;

/// How long a dial waits for an answer on one path before it tries the next one as well (RFC 8305, section 5).
pub const NEXT_PATH_AFTER: Duration = Duration::from_millis(250);
/// Pairs of a client and a member that one node relays for.
pub const CIRCUITS_MAX: usize = 4_096;
/// The same for the clients of one certificate.
pub const CIRCUITS_PER_PRINCIPAL_MAX: usize = 1_024;

/// The configurable limits. A time may have any length; [`Duration::MAX`] stands for "never".
#[derive(Debug, Clone)]
pub struct Limits {
    /// Largest message body. Default 1 MiB. A node configured with more than [`MESSAGE_BYTES_CEILING`] does
    /// not start.
    pub message_bytes_max: usize,
    /// Unfinished large bodies and the frames held behind them, per peer. Default 40 MiB.
    pub reassembly_bytes_max: usize,
    /// How long a peer with unfinished large bodies may send no signal data at all. Then their streams are reset,
    /// or the connection is closed if a message would be lost. Default 30 s.
    pub reassembly_timeout: Duration,
    /// Memory for all peers together: reassembly, links and monitors, control streams, names of clients, the windows
    /// of long paths, and queues above their high-water marks. Above it, the certificate that holds the most loses its largest
    /// connection. Default 1 GiB.
    pub held_bytes_max: usize,
    /// High-water mark of a connection's queue: above it, senders wait. Senders with little queued are then admitted from a reserve
    /// of the same size. Default 4 MiB.
    pub queue_bytes_high: usize,
    /// Low-water mark of a connection's queue: below it, waiting senders continue. Default 1 MiB.
    pub queue_bytes_low: usize,
    /// Receive window of a stream. Default 1 MiB. With the default, a sender on a long path may use several streams.
    pub stream_window_bytes: u32,
    /// Receive window of a connection. Default 8 MiB, which doubles when a long path needs that. Any other value is fixed.
    pub connection_window_bytes: u32,
    /// Unacknowledged bytes that a connection may have sent. Default 8 MiB, which doubles like the receive window.
    pub send_window_bytes: u64,
    /// A path with a shorter round trip is near: its senders share few lanes, which saves frames, and a lost
    /// packet delays them only for this long. A path is no longer near once its round trip has been at least
    /// four times as long for five seconds. Default 1 ms; zero turns this off.
    pub near_rtt: Duration,
    /// Silence after which QUIC ends a connection. Default 10 s. The failure detector normally ends it first, after 3
    /// to 4 s.
    pub idle_timeout: Duration,
    /// Silence after which each side sends a keep-alive. Default 2 s.
    pub keep_alive: Duration,
    /// Interval between heartbeats to each peer. Default 500 ms.
    pub heartbeat_interval: Duration,
    /// Silence after which a node is suspected and other nodes are asked about it. Default 2 s. This and the
    /// next two timeouts are multiplied by up to eight when this node itself runs late, and grow with the
    /// logarithm of the cluster's size above 100 nodes.
    pub suspect_after: Duration,
    /// Silence after which a suspect is down if every node that was asked reports no recent sign of life.
    /// Default 3 s.
    pub down_denied_after: Duration,
    /// Silence after which a suspect is down if answers are missing. Default 4 s.
    pub down_unanswered_after: Duration,
    /// Time from the first packet to the end of the handshake. Default 3 s.
    pub handshake_timeout: Duration,
    /// Time that a peer has to answer the first packet when the engine dials it on its own; from then on
    /// [`handshake_timeout`] applies. Default 1 s.
    ///
    /// [`handshake_timeout`]: Self::handshake_timeout
    pub redial_timeout: Duration,
    /// How long a node that shuts down waits for its peers to acknowledge what it has sent. Default 80 ms.
    pub leave_timeout: Duration,
    /// How long a lost node is dialled, and a node that left is remembered. A lost voter is forgotten only
    /// while most voters are connected. Default 24 h.
    pub forget_after: Duration,
    /// Default deadline of queries and remote spawns. Default 5 s.
    pub call_timeout: Duration,
    /// Half-open connections above which a dialer must prove its address (QUIC Retry). Default 64.
    pub half_open_retry: usize,
    /// Half-open connections above which a new one replaces one that is older than [`HALF_OPEN_GRACE`], or is
    /// refused. Default 512.
    pub half_open_max: usize,
    /// Half-open connections from one address above which that address must be proven. Default 16.
    pub half_open_retry_per_address: usize,
    /// Half-open connections from one address above which new ones from there are refused. Default 128.
    pub half_open_max_per_address: usize,
    /// Links and monitors across one connection, plus unlinks and expired spawns that the peer has not
    /// answered. Default 262,144.
    pub watches_per_connection_max: usize,
    /// Members above which reports of further nodes are ignored. For a node that is dialled only on demand, all known
    /// members count. For a node of the mesh, only the reported members that await their first handshake count. A node
    /// that connects is always accepted. Default 4,096.
    pub members_max: usize,
    /// Connected clients that use the same certificate. Default 1,024.
    pub clients_max: usize,
    /// Global names and group memberships of one peer, together; each join counts. Default 262,144.
    pub names_per_peer_max: usize,
    /// How long a confirmed name stays valid after the last successful request to the voters; it is renewed
    /// four times per lease. Must be the same on all nodes. A node does not vote for this long after its
    /// start. Default 3 s: by the time a crashed node is found to be down, its confirmed names are free.
    pub lease: Duration,
    /// Confirmed names whose votes this node remembers as a voter, or that it lets its roster list. Default 65,536.
    pub confirmed_names_max: usize,
    /// Queries and remote spawns that wait for a reply. Default 65,536.
    pub calls_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            message_bytes_max: 1024 * 1024,
            reassembly_bytes_max: 40 * 1024 * 1024,
            reassembly_timeout: Duration::from_secs(30),
            held_bytes_max: 1024 * 1024 * 1024,
            queue_bytes_high: 4 * 1024 * 1024,
            queue_bytes_low: 1024 * 1024,
            stream_window_bytes: STREAM_WINDOW_BYTES,
            connection_window_bytes: WINDOW_BYTES,
            send_window_bytes: WINDOW_BYTES.into(),
            near_rtt: Duration::from_millis(1),
            idle_timeout: Duration::from_secs(10),
            keep_alive: Duration::from_secs(2),
            heartbeat_interval: Duration::from_millis(500),
            suspect_after: Duration::from_secs(2),
            down_denied_after: Duration::from_secs(3),
            down_unanswered_after: Duration::from_secs(4),
            handshake_timeout: Duration::from_secs(3),
            redial_timeout: Duration::from_secs(1),
            leave_timeout: Duration::from_millis(80),
            forget_after: Duration::from_secs(24 * 3_600),
            call_timeout: Duration::from_secs(5),
            half_open_retry: 64,
            half_open_max: 512,
            half_open_retry_per_address: 16,
            half_open_max_per_address: 128,
            watches_per_connection_max: 1 << 18,
            members_max: 4_096,
            clients_max: 1_024,
            names_per_peer_max: 1 << 18,
            lease: Duration::from_secs(3),
            confirmed_names_max: 1 << 16,
            calls_max: 1 << 16,
        }
    }
}

impl Limits {
    /// Queued answers above which a peer is disconnected. There is room for all its links and monitors to fire
    /// at once.
    pub(crate) fn answer_bytes_max(&self) -> usize {
        self.watches_per_connection_max
            .saturating_mul(SHORT_ANSWER_BYTES)
            .saturating_add(LONG_ANSWERS_BYTES_MAX)
    }

    /// The limits of a connection that is wide.
    pub(crate) fn wide(&self) -> Self {
        let mut wide = self.clone();
        if self.connection_window_bytes == WINDOW_BYTES {
            wide.connection_window_bytes *= 2;
        }
        if self.send_window_bytes == u64::from(WINDOW_BYTES) {
            wide.send_window_bytes *= 2;
        }
        wide
    }

    /// What a wide connection counts towards [`Limits::held_bytes_max`]: the growth of its two windows.
    pub(crate) fn window_growth_bytes(&self) -> usize {
        let wide = self.wide();
        let receiving = wide.connection_window_bytes - self.connection_window_bytes;
        let sending = wide.send_window_bytes - self.send_window_bytes;
        receiving as usize + sending as usize
    }

    /// Whether a wide connection takes batches. They must neither bypass a window that the user has chosen, nor make the node
    /// hold more than it has room for.
    pub(crate) fn takes_batches(&self) -> bool {
        self.stream_window_bytes == STREAM_WINDOW_BYTES
            && self.bodies_received_bytes_max() >= BULK_IN_FLIGHT_BYTES_MAX as u64
    }

    /// What backlogs may have in flight. The rest of the windows is left for control messages and small senders.
    pub(crate) fn flight_bytes_max(&self) -> u64 {
        self.send_window_bytes.min(self.connection_window_bytes.into()) / 8 * 7
    }

    /// The large bodies that this node sends at a time. A quarter of the window is left for the lanes and the control stream.
    pub(crate) fn bodies_sent_bytes_max(&self) -> u64 {
        self.send_window_bytes / 4 * 3
    }

    /// The large bodies that this node takes at a time. They need room beside the frames that wait behind them,
    /// and as much again for complete bodies that wait for a lost packet.
    pub(crate) fn bodies_received_bytes_max(&self) -> u64 {
        let room = self.reassembly_bytes_max.saturating_sub(LANES * BEHIND_BULK_BYTES_MAX) as u64;
        (u64::from(self.connection_window_bytes) / 4 * 3).min(room / 2)
    }

    /// The same limits with times that can be added to the current time.
    pub(crate) fn bounded(self) -> Self {
        Self {
            near_rtt: self.near_rtt.min(NEVER),
            idle_timeout: self.idle_timeout.min(NEVER),
            keep_alive: self.keep_alive.min(NEVER),
            heartbeat_interval: self.heartbeat_interval.min(NEVER),
            suspect_after: self.suspect_after.min(NEVER),
            down_denied_after: self.down_denied_after.min(NEVER),
            down_unanswered_after: self.down_unanswered_after.min(NEVER),
            handshake_timeout: self.handshake_timeout.min(NEVER),
            redial_timeout: self.redial_timeout.min(NEVER),
            leave_timeout: self.leave_timeout.min(NEVER),
            forget_after: self.forget_after.min(NEVER),
            call_timeout: self.call_timeout.min(NEVER),
            lease: self.lease.min(NEVER),
            ..self
        }
    }
}

/// The body is larger than the peer accepts. Nothing was queued.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooLarge {
    /// Length of the body, in bytes.
    pub len: usize,
    /// What the peer accepts, in bytes.
    pub max: usize,
}

/// Largest datagram that path MTU discovery tries: what a jumbo frame of 9,000 bytes carries over IPv6. Larger ones
/// are no faster on loopback.
pub const MTU_MAX: u16 = 8_952;
/// Largest datagram in a TCP stream. Four fill a transmit. A small message that waits keeps its whole datagram in memory.
pub const TCP_DATAGRAM_BYTES_MAX: u16 = 16_000;

/// The default window of a stream. It holds fewer full packets than the 1,024 gaps that quinn-proto allows in a stream.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 1024 * 1024;
/// The default windows of a connection. Doubled, they are enough for 1 Gbit/s at a round trip of 100 ms, and the receive window
/// and reassembly together stay below 64 MiB.
const WINDOW_BYTES: u32 = 8 * 1024 * 1024;
/// The largest batch. A batch ends with the frame that takes it to [`BULK_BYTES_MIN`].
pub(crate) const BATCH_BYTES_MAX: usize = 2 * BULK_BYTES_MIN + FRAME_OVERHEAD_BYTES_MAX;

/// Longest acknowledgement delay of the peer: the minimum that QUIC allows. It bounds how late the loss of a
/// last packet is noticed.
pub(crate) const ACK_DELAY_MAX: Duration = Duration::from_millis(1);

/// Packets that the peer may receive before it must acknowledge.
pub(crate) const ACK_ELICITING_THRESHOLD: u32 = 10;

/// A packet is lost once this many later ones were acknowledged (RFC 9002, section 6.1.1). The peer
/// acknowledges at once when this many packets follow a gap; an earlier acknowledgement would not reveal the
/// loss.
pub(crate) const PACKET_THRESHOLD: u32 = 3;
