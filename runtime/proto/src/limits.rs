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
///
/// # Long paths
/// With the default windows, a connection carries 6 MiB of large messages per round trip, or 1 MiB of one sender's small
/// messages. When a backlog needs more and a round trip takes at least 4 ms, the connection becomes *wide* until it ends.
/// It then carries 12 MiB of ordered messages of any size. Small unordered messages stay at about 1 MiB.
///
/// The two windows of a wide connection have grown by 16 MiB together. A node widens a connection only within half of
/// [`Limits::held_bytes_max`], so the default has room for about 30 wide connections.
///
/// Over TCP, a small message waits for all that is in flight. If the path of a wide connection suddenly narrows, that can
/// take seconds.
// The comments of the fields are the table in `docs/reference/SETTINGS.md`. Each ends with the default.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The largest message body between two nodes. The lower value of the two applies, and the sender of a larger
    /// body gets `TooLarge`. A node does not start with more than 16 MiB. Default 1 MiB.
    pub message_bytes_max: usize,
    /// Memory for one peer's partly received large messages and the messages behind them, plus 4.5 KiB for each
    /// sender that waits. A peer that needs more is disconnected. Default 40 MiB.
    pub reassembly_bytes_max: usize,
    /// How long a peer may send no message data while a large message is incomplete. The stream is then reset, or the
    /// peer is disconnected if a message would be lost. Default 30 s.
    pub reassembly_timeout: Duration,
    /// Memory for all peers together: partly received messages, links and monitors, names of clients, unsent control
    /// messages, the growth of windows, and send queues above [`Limits::queue_bytes_high`]. Above it, the certificate
    /// that holds the most, apart from windows, loses its largest connection. Default 1 GiB.
    pub held_bytes_max: usize,
    /// The size at which a connection's send queue is full. Senders with a backlog then wait, and other senders use a
    /// reserve of the same size. Default 4 MiB.
    pub queue_bytes_high: usize,
    /// The size to which a full send queue must drain before waiting senders continue. Default 1 MiB.
    pub queue_bytes_low: usize,
    /// The receive window of a stream. Do not raise it for speed: only with the default can one sender use several
    /// streams on a long path. Above about 2 MiB, a burst of losses can also make QUIC close the connection.
    /// Default 1 MiB.
    pub stream_window_bytes: u32,
    /// The receive window of a connection. The default doubles when a long path needs it, and any other value is
    /// fixed. Default 8 MiB.
    pub connection_window_bytes: u32,
    /// The unacknowledged bytes that a node may have sent on a connection. The default doubles when a long path needs
    /// it, and any other value is fixed. Default 8 MiB.
    pub send_window_bytes: u64,
    /// A path with a shorter round trip is near. Its senders share fewer streams, which saves frames, and a lost
    /// packet delays them only briefly. The path stops being near after five seconds at four times this value. Zero
    /// turns this off. Default 1 ms.
    pub near_rtt: Duration,
    /// The silence after which QUIC ends a connection. The failure detector normally ends it first. Default 10 s.
    pub idle_timeout: Duration,
    /// The silence after which each side sends a keep-alive. Default 2 s.
    pub keep_alive: Duration,
    /// The time between heartbeats to each peer. Default 500 ms.
    pub heartbeat_interval: Duration,
    /// The silence after which a node suspects a peer, and asks other nodes about it. This timeout and the next two
    /// grow up to eightfold when the node itself runs late. Above 100 nodes, they also grow with the logarithm of the
    /// cluster's size. Default 2 s.
    pub suspect_after: Duration,
    /// The silence after which a suspect is down, if the nodes that were asked have not heard from it either.
    /// Default 3 s.
    pub down_denied_after: Duration,
    /// The silence after which a suspect is down, if some nodes do not answer or there is no node to ask.
    /// Default 4 s.
    pub down_unanswered_after: Duration,
    /// The time from the first packet after which an unfinished handshake fails. Default 3 s.
    pub handshake_timeout: Duration,
    /// How long a node waits for a first answer when it dials a member automatically. After that answer,
    /// [`Limits::handshake_timeout`] applies. Default 1 s.
    pub redial_timeout: Duration,
    /// How long a node that shuts down waits for its peers to acknowledge what it has sent. Default 80 ms.
    pub leave_timeout: Duration,
    /// How long a lost node is dialled and counts as a voter, and how long a node that left is remembered. A lost
    /// voter is forgotten only while most voters are connected. With a roster, it is at most 5 min. Default 24 h.
    pub forget_after: Duration,
    /// The deadline of attach queries, and of remote spawns and claims of confirmed names that set none. It does not
    /// apply to calls to servers. Default 5 s.
    pub call_timeout: Duration,
    /// The number of handshakes in progress above which a new peer over UDP must prove its address (QUIC Retry).
    /// Default 64.
    pub half_open_retry: usize,
    /// The number of handshakes in progress above which a new handshake replaces one that is older than 250 ms, or
    /// else is refused. Default 512.
    pub half_open_max: usize,
    /// As [`Limits::half_open_retry`], for the handshakes from one IP address. Default 16.
    pub half_open_retry_per_address: usize,
    /// The number of handshakes in progress from one IP address above which new peers at that address are refused. It
    /// does not apply to TCP. Default 128.
    pub half_open_max_per_address: usize,
    /// Links and monitors across one connection, plus unlinks and expired spawns that the peer has not answered.
    /// Above it, the peer is disconnected. Default 262,144.
    pub watches_per_connection_max: usize,
    /// The number of known members above which a node ignores reports of further nodes. For a report of a node of the
    /// mesh, only the reported members that await their first handshake count. A node that connects is always
    /// accepted, and replaces a lost node if that is safe. Default 4,096.
    pub members_max: usize,
    /// Connected clients with the same certificate. Further clients are refused. Default 1,024.
    pub clients_max: usize,
    /// Global names and group memberships of one node, where each join counts. Registering a further name fails with
    /// `TooMany`, and a peer that announces more is disconnected. Default 262,144.
    pub names_per_peer_max: usize,
    /// How long a confirmed name stays valid without renewal. It must be the same on all nodes. A name is renewed
    /// four times per lease, and a node does not vote for one lease after its start. With the default, the names of a
    /// crashed node are free by the time it is found to be down. Default 3 s.
    pub lease: Duration,
    /// Confirmed names that a voter remembers, or that a roster lists. At the limit, the node votes on no further
    /// names, or adds none to the roster. Default 65,536.
    pub confirmed_names_max: usize,
    /// Attach queries, remote spawns and `send_acked` calls that wait for a reply. Further queries and spawns fail
    /// with `TooManyCalls`, and `send_acked` fails with `Busy`. Default 65,536.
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
