//! One end of a TCP connection (RFC 9293), with the timers and the errors of Linux.
//!
//! It acknowledges each segment at once, and sends small writes at once, as with `TCP_NODELAY`. It recovers from a loss as NewReno
//! does (RFC 6582). There is no `TIME_WAIT`: a repeated FIN gets a reset, which ends the other end without an error.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use regatta_types::random::Random;
use rustix::io::Errno;

use super::chunks::{Chunks, earliest};
use super::congestion::Congestion;
use super::options::Options;
use super::packet::{BUFFER_BYTES, SEGMENT_BYTES, Segment, TcpHeader};
use super::pollers::Readiness;

pub(super) struct Connection {
    pub(super) state: State,
    /// Reported once, by the next call that fails.
    pub(super) error: Option<Errno>,
    /// The segments that it has sent since they were last taken.
    pub(super) sent: Vec<Segment>,
    sender: Sender,
    receiver: Receiver,
    chunks: Chunks,
    /// When the program closed its socket.
    orphaned_ns: Option<u64>,
    /// The time of the call that it handles.
    now_ns: u64,
    heard_ns: u64,
    probed_ns: u64,
    /// Timeouts or probes since it has last heard of the other end.
    unanswered: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    SynSent,
    SynReceived,
    /// Also while only one direction is open.
    Established,
    Closed,
}

/// The state of a socket, with its number in `TCP_INFO`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LinuxState {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait1 = 4,
    FinWait2 = 5,
    Close = 7,
    CloseWait = 8,
    LastAck = 9,
    Listen = 10,
}

/// What `TCP_INFO` tells of a connection.
#[derive(Default)]
pub(super) struct Figures {
    pub(super) round_trip_ns: u64,
    pub(super) window_bytes: usize,
    pub(super) in_flight_bytes: usize,
    /// Timeouts or probes in a row.
    pub(super) unanswered: u32,
    pub(super) heard_ns: u64,
}

#[derive(Default)]
struct Sender {
    /// What was written and is not acknowledged.
    buffer: VecDeque<u8>,
    /// The number of its first byte, or that of the SYN.
    acknowledged: u64,
    /// The next number to send. A timeout sets it back.
    next: u64,
    highest: u64,
    is_shut: bool,
    is_fin_acknowledged: bool,
    peer_window: usize,
    congestion: Congestion,
    duplicate_acks: u32,
    /// When the gap that those report counts as a loss.
    lost_at_ns: Option<u64>,
    /// A recovery from a loss lasts until this number is acknowledged.
    recovers_until: u64,
    round_trip_ns: Option<u64>,
    /// How often the timeout has doubled.
    backoff: u32,
    timeout_ns: Option<u64>,
    /// Since when it waits for progress.
    waits_since_ns: u64,
}

#[derive(Default)]
struct Receiver {
    buffer: VecDeque<u8>,
    expected: u64,
    /// Segments behind a gap, by their numbers.
    early: BTreeMap<u64, Segment>,
    has_fin: bool,
    is_shut: bool,
    advertised: usize,
    /// When the latest segment was sent.
    echoed_ns: u64,
    /// The number of a segment that has arrived twice, until that is reported.
    duplicate: Option<u64>,
}

impl Connection {
    /// Sends a SYN, which answers `syn` if that is given. No two ends of a run have the same `number`.
    pub(super) fn open(now_ns: u64, number: u64, syn: Option<&Segment>) -> Self {
        let first = number << SEQUENCE_BITS;
        let sender = Sender { acknowledged: first, next: first + 1, highest: first + 1, ..Sender::default() };
        let mut connection = Self {
            state: if syn.is_some() { State::SynReceived } else { State::SynSent },
            error: None,
            sent: Vec::new(),
            sender,
            receiver: Receiver {
                expected: syn.map_or(0, Segment::end),
                echoed_ns: syn.map_or(0, |syn| syn.sent_ns),
                ..Receiver::default()
            },
            chunks: Chunks::whole(),
            orphaned_ns: None,
            now_ns,
            heard_ns: now_ns,
            probed_ns: now_ns,
            unanswered: 0,
        };
        connection.send_syn();
        connection.transmit(now_ns);
        connection
    }

    /// Lets `random` decide which reads and writes are short, if there is one.
    pub(super) fn chunked(mut self, random: Option<&mut Random>) -> Self {
        if let Some(random) = random {
            self.chunks = Chunks::seeded(random.next_u64());
        }
        self
    }

    /// Makes no further read or write short.
    pub(super) const fn end_chunks(&mut self) {
        self.chunks = Chunks::whole();
    }

    /// As `tcp_poll` of Linux reports it.
    pub(super) fn readiness(&self) -> Readiness {
        let is_closed = self.state == State::Closed;
        let is_read_closed = is_closed || self.receiver.has_fin || self.receiver.is_shut;
        let is_write_closed = is_closed || self.sender.is_shut;
        // Linux waits until a third of the buffer is free.
        let has_room = self.state == State::Established && self.sender.buffer.len() <= BUFFER_BYTES / 3 * 2;
        Readiness {
            is_readable: is_read_closed || self.unread() > 0,
            is_writable: is_write_closed || has_room && !self.chunks.is_full(),
            is_read_closed,
            is_closed: is_read_closed && is_write_closed,
            has_error: self.error.is_some(),
        }
    }

    pub(super) const fn linux_state(&self) -> LinuxState {
        match self.state {
            State::SynSent => LinuxState::SynSent,
            State::SynReceived => LinuxState::SynReceived,
            State::Closed => LinuxState::Close,
            State::Established => match (self.sender.is_shut, self.receiver.has_fin) {
                (false, false) => LinuxState::Established,
                (false, true) => LinuxState::CloseWait,
                (true, true) => LinuxState::LastAck,
                (true, false) if self.sender.is_fin_acknowledged => LinuxState::FinWait2,
                (true, false) => LinuxState::FinWait1,
            },
        }
    }

    pub(super) fn figures(&self) -> Figures {
        Figures {
            round_trip_ns: self.sender.round_trip_ns.unwrap_or(0),
            window_bytes: self.sender.congestion.window_bytes(),
            in_flight_bytes: self.sender.in_flight(),
            unanswered: self.unanswered,
            heard_ns: self.heard_ns,
        }
    }

    /// Whether a write would have to wait for room.
    pub(super) fn is_full(&self) -> bool {
        self.sender.buffer.len() == BUFFER_BYTES
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.sender.buffer.len()
    }

    pub(super) fn unread(&self) -> usize {
        self.receiver.buffer.len() - self.chunks.late_bytes()
    }

    /// Whether nothing can happen to it any more.
    pub(super) fn is_finished(&self) -> bool {
        self.state == State::Closed && self.orphaned_ns.is_some()
    }

    /// Takes as many bytes as there is room for.
    pub(super) fn write(&mut self, now_ns: u64, parts: &[&[u8]]) -> Result<usize, Errno> {
        if self.state == State::Closed || self.sender.is_shut {
            return Err(self.error.take().unwrap_or(Errno::PIPE));
        }
        let buffer = &mut self.sender.buffer;
        let before = buffer.len();
        if self.state != State::Established || before == BUFFER_BYTES || self.chunks.is_full() {
            return Err(Errno::AGAIN);
        }

        let offered: usize = parts.iter().map(|part| part.len()).sum();
        let written = self.chunks.handle_write(now_ns, offered.min(BUFFER_BYTES - before));
        for part in parts {
            buffer.extend(&part[..part.len().min(before + written - buffer.len())]);
        }
        self.transmit(now_ns);
        Ok(written)
    }

    /// Returns at most so many bytes, and none at the end of the stream. Bytes that came before a reset can still be read.
    pub(super) fn peek(&mut self, bytes_max: usize) -> Result<Bytes, Errno> {
        let receiver = &self.receiver;
        if self.unread() > 0 || receiver.has_fin {
            return Ok(copy(&receiver.buffer, 0, bytes_max.min(self.unread())));
        }
        match self.error.take() {
            Some(error) => Err(error),
            None if self.state == State::Closed || receiver.is_shut => Ok(Bytes::new()),
            None => Err(Errno::AGAIN),
        }
    }

    /// Removes bytes that were read.
    pub(super) fn consume(&mut self, now_ns: u64, bytes: usize) {
        self.now_ns = now_ns;
        self.receiver.buffer.drain(..bytes);
        // A sender that has stopped learns of the room once that is worth a segment.
        let has_doubled = self.receiver.window() >= 2 * self.receiver.advertised.max(SEGMENT_BYTES);
        if has_doubled && self.state == State::Established {
            self.send_ack();
        }
    }

    pub(super) fn shut_down(&mut self, now_ns: u64, reads: bool, writes: bool) -> Result<(), Errno> {
        // Programs end the `connect` of another thread that way.
        if self.state == State::SynSent {
            self.end(Some(Errno::CONNRESET));
            return Ok(());
        }
        if self.state != State::Established {
            return Err(Errno::NOTCONN);
        }
        self.receiver.is_shut |= reads;
        self.sender.is_shut |= writes;
        self.transmit(now_ns);
        Ok(())
    }

    /// The program closes its socket. Unread bytes make that a reset (RFC 2525, section 2.17).
    pub(super) fn close(&mut self, now_ns: u64, resets: bool) {
        self.orphaned_ns.get_or_insert(now_ns);
        match self.state {
            State::Closed => {}
            State::SynSent => self.end(None),
            State::Established if !resets && self.receiver.buffer.is_empty() => {
                self.sender.is_shut = true;
                self.transmit(now_ns);
            }
            State::Established | State::SynReceived => self.reset(None),
        }
    }

    /// Ends it at once, while the program keeps its socket.
    pub(super) fn abort(&mut self) {
        match self.state {
            State::Closed => {}
            State::SynSent => self.end(None),
            State::Established | State::SynReceived => self.reset(None),
        }
    }

    /// Whether a segment belongs to this connection, and not to an earlier one between the same ports.
    pub(super) fn owns(&self, header: &TcpHeader) -> bool {
        match header.acknowledged {
            Some(acknowledged) => acknowledged >> SEQUENCE_BITS == self.sender.next >> SEQUENCE_BITS,
            None => header.sequence >> SEQUENCE_BITS == self.receiver.expected >> SEQUENCE_BITS,
        }
    }

    pub(super) fn handle_segment(&mut self, now_ns: u64, segment: Segment) {
        self.now_ns = now_ns;
        self.receiver.echoed_ns = self.receiver.echoed_ns.max(segment.sent_ns);
        let header = segment.header;
        if header.is_reset {
            return self.handle_reset();
        }
        let Some(acknowledged) = header.acknowledged else {
            // The other end has repeated its SYN.
            return if self.state == State::SynReceived { self.send_syn() } else { self.send_ack() };
        };
        if self.state == State::SynSent {
            if !header.is_syn {
                return;
            }
            self.receiver.expected = segment.end();
        }
        // Linux still takes data if only the reading half is shut.
        let refuses_data = self.orphaned_ns.is_some() || self.receiver.is_shut && self.sender.is_shut;
        if refuses_data && !segment.data.is_empty() && segment.end() > self.receiver.expected {
            return self.reset(Some(Errno::CONNRESET));
        }

        self.heard_ns = now_ns;
        self.unanswered = 0;
        if segment.duplicate.is_some_and(|sequence| self.sender.congestion.handle_duplicate(sequence)) {
            self.sender.recovers_until = self.sender.acknowledged;
        }
        let is_bare = segment.end() == header.sequence;
        self.handle_ack(now_ns - segment.echoed_ns, acknowledged, header.window, is_bare);

        // A probe is a bare segment with an old number.
        let wants_ack = !is_bare || header.sequence < self.receiver.expected;
        if !is_bare {
            self.receive(segment);
        }
        let sent_before = self.sent.len();
        self.transmit(now_ns);
        if wants_ack && self.sent.len() == sent_before {
            self.send_ack();
        }

        if self.receiver.has_fin && self.sender.is_fin_acknowledged {
            self.end(None);
        }
    }

    fn receive(&mut self, segment: Segment) {
        let before = self.receiver.buffer.len();
        self.receiver.insert(segment);
        self.chunks.handle_arrival(self.now_ns, self.receiver.buffer.len() - before);
        // No byte comes after the end of the stream.
        if self.receiver.has_fin {
            self.chunks.release();
        }
    }

    pub(super) fn handle_reset(&mut self) {
        let error = match self.state {
            State::SynSent => Some(Errno::CONNREFUSED),
            _ if !self.receiver.has_fin => Some(Errno::CONNRESET),
            _ if self.sender.is_shut => None,
            _ => Some(Errno::PIPE),
        };
        self.end(error);
    }

    fn handle_ack(&mut self, round_trip_ns: u64, acknowledged: u64, window: usize, is_bare: bool) {
        let sender = &mut self.sender;
        let Some(newly) = acknowledged.checked_sub(sender.acknowledged) else { return };
        let window_before = std::mem::replace(&mut sender.peer_window, window);
        if window > window_before && sender.highest == sender.acknowledged {
            // The pauses between the probes of a full receiver say nothing about the path.
            sender.restart_timeout();
        }

        if newly == 0 {
            if is_bare && window == window_before && sender.next > acknowledged {
                sender.duplicate_acks += 1;
                if sender.duplicate_acks == DUPLICATE_ACKS && acknowledged >= sender.recovers_until {
                    sender.lost_at_ns = Some(self.now_ns + sender.congestion.reordering_ns(round_trip_ns));
                    self.repair_gap(self.now_ns);
                }
            }
            return;
        }

        if self.state == State::Established {
            let bytes = sender.buffer.len().min(newly as usize);
            sender.buffer.drain(..bytes);
            sender.is_fin_acknowledged = newly as usize > bytes;
            sender.congestion.handle_acknowledged(bytes);
        }
        self.state = State::Established;
        sender.advance(acknowledged, round_trip_ns);
        // Only a part of what was in flight at the loss has arrived, so the next segment is lost too.
        if acknowledged < sender.recovers_until && sender.next > acknowledged {
            self.repeat_first();
        }
    }

    /// Begins a recovery if a gap has lasted long enough.
    fn repair_gap(&mut self, now_ns: u64) {
        let sender = &mut self.sender;
        if sender.lost_at_ns.take_if(|at_ns| *at_ns <= now_ns).is_some() {
            sender.congestion.handle_gap(sender.acknowledged, sender.in_flight());
            sender.recovers_until = sender.highest;
            self.now_ns = now_ns;
            self.repeat_first();
        }
    }

    /// When [`handle_timeout`](Self::handle_timeout) has something to do.
    pub(super) fn poll_timeout(&self, options: &Options) -> Option<u64> {
        earliest(earliest(self.protocol_timeout(options), self.sender.lost_at_ns), self.chunks.poll_timeout())
    }

    /// When it has to repeat a segment, send a probe or give up.
    fn protocol_timeout(&self, options: &Options) -> Option<u64> {
        if self.state == State::Closed {
            return None;
        }
        match self.sender.timeout_ns {
            Some(timeout_ns) => Some(timeout_ns.min(self.gives_up_ns(options))),
            None if self.orphaned_ns.is_some() => self.orphaned_ns.map(|at_ns| at_ns + ORPHAN_NS),
            None if !options.keeps_alive => None,
            None if self.unanswered == 0 => Some(self.heard_ns + nanos(options.keepalive_idle)),
            None => Some(self.probed_ns + nanos(options.keepalive_interval)),
        }
    }

    pub(super) fn handle_timeout(&mut self, now_ns: u64, options: &Options) {
        self.chunks.handle_timeout(now_ns);
        self.repair_gap(now_ns);
        if self.protocol_timeout(options).is_none_or(|due_ns| due_ns > now_ns) {
            return;
        }
        self.now_ns = now_ns;
        if self.sender.timeout_ns.is_some() {
            return self.retransmit(now_ns, options);
        }
        if self.orphaned_ns.is_some() {
            return self.end(None);
        }

        let is_dead = match options.user_timeout {
            Some(timeout) => self.unanswered > 0 && now_ns - self.heard_ns >= nanos(timeout),
            None => self.unanswered >= options.keepalive_probes,
        };
        if is_dead {
            return self.reset(Some(Errno::TIMEDOUT));
        }
        self.unanswered += 1;
        self.probed_ns = now_ns;
        self.send_probe();
    }

    fn gives_up_ns(&self, options: &Options) -> u64 {
        options.user_timeout.map_or(u64::MAX, |timeout| self.sender.waits_since_ns + nanos(timeout))
    }

    fn retransmit(&mut self, now_ns: u64, options: &Options) {
        let retries = if self.state == State::Established { DATA_RETRIES } else { SYN_RETRIES };
        if self.unanswered >= retries || now_ns >= self.gives_up_ns(options) {
            return self.end(Some(Errno::TIMEDOUT));
        }
        self.unanswered += 1;

        let sender = &mut self.sender;
        sender.backoff = (sender.backoff + 1).min(DATA_RETRIES);
        sender.timeout_ns = Some(now_ns + sender.pause_ns());
        if self.state != State::Established {
            self.send_syn();
        } else if sender.highest == sender.acknowledged {
            // The receiver has no room, and its report of new room may have been lost.
            self.send_probe();
        } else {
            sender.congestion.handle_timeout(sender.in_flight());
            sender.recovers_until = sender.highest;
            sender.lost_at_ns = None;
            sender.next = sender.acknowledged;
            self.sender.next += self.repeat_first();
        }
    }

    /// Sends what both windows allow, and starts the timeout if anything is open.
    fn transmit(&mut self, now_ns: u64) {
        self.now_ns = now_ns;
        while self.state == State::Established {
            let sender = &mut self.sender;
            let in_flight = (sender.next - sender.acknowledged) as usize;
            let Some(unsent) = sender.buffer.len().checked_sub(in_flight) else { break };
            let room = sender.congestion.window_bytes().min(sender.peer_window).saturating_sub(in_flight);
            let bytes = unsent.min(SEGMENT_BYTES);
            let wants_fin = sender.is_shut && !sender.is_fin_acknowledged;
            if bytes > room || bytes == 0 && !wants_fin {
                break;
            }

            self.sender.next += self.send_data(in_flight, bytes);
            self.sender.highest = self.sender.highest.max(self.sender.next);
        }

        let sender = &mut self.sender;
        let is_waiting = sender.highest > sender.acknowledged || !sender.buffer.is_empty();
        if is_waiting && sender.timeout_ns.is_none() {
            sender.timeout_ns = Some(now_ns + sender.pause_ns());
            sender.waits_since_ns = now_ns;
        }
    }

    /// Returns how many numbers the segment takes.
    fn repeat_first(&mut self) -> u64 {
        let sender = &self.sender;
        let bytes = sender.in_flight().min(sender.buffer.len()).min(SEGMENT_BYTES);
        self.send_data(0, bytes)
    }

    /// Sends a part of the buffer, with a FIN if it is the last one. Returns how many numbers the segment takes.
    fn send_data(&mut self, offset: usize, bytes: usize) -> u64 {
        let sender = &self.sender;
        let is_fin = sender.is_shut && offset + bytes == sender.buffer.len();
        let data = copy(&sender.buffer, offset, bytes);
        let header = TcpHeader { is_fin, ..self.header(self.sender.acknowledged + offset as u64) };
        self.send(header, data);
        bytes as u64 + u64::from(is_fin)
    }

    fn send_syn(&mut self) {
        let header = TcpHeader { is_syn: true, ..self.header(self.sender.acknowledged) };
        self.send_bare(header);
    }

    fn send_ack(&mut self) {
        let header = self.header(self.sender.highest);
        self.send_bare(header);
    }

    fn send_probe(&mut self) {
        let header = self.header(self.sender.acknowledged - 1);
        self.send_bare(header);
    }

    fn reset(&mut self, error: Option<Errno>) {
        let header = TcpHeader { is_reset: true, ..self.header(self.sender.highest) };
        self.send_bare(header);
        self.end(error);
    }

    fn send_bare(&mut self, header: TcpHeader) {
        self.send(header, Bytes::new());
    }

    fn send(&mut self, header: TcpHeader, data: Bytes) {
        self.sent.push(Segment {
            header,
            data,
            sent_ns: self.now_ns,
            echoed_ns: self.receiver.echoed_ns,
            duplicate: self.receiver.duplicate.take(),
        });
    }

    fn header(&mut self, sequence: u64) -> TcpHeader {
        self.receiver.advertised = self.receiver.window();
        let acknowledged = (self.state != State::SynSent).then_some(self.receiver.expected);
        TcpHeader { sequence, acknowledged, window: self.receiver.advertised, ..TcpHeader::default() }
    }

    fn end(&mut self, error: Option<Errno>) {
        self.state = State::Closed;
        self.error = error;
        self.sender.buffer = VecDeque::new();
        self.sender.lost_at_ns = None;
        self.end_chunks();
    }
}

impl Sender {
    /// Notes progress up to this number.
    fn advance(&mut self, acknowledged: u64, round_trip_ns: u64) {
        self.acknowledged = acknowledged;
        self.next = self.next.max(acknowledged);
        self.highest = self.highest.max(acknowledged);
        self.duplicate_acks = 0;
        self.lost_at_ns = None;
        self.round_trip_ns = Some(round_trip_ns);
        self.restart_timeout();
    }

    fn restart_timeout(&mut self) {
        self.backoff = 0;
        self.timeout_ns = None;
    }

    const fn in_flight(&self) -> usize {
        (self.highest - self.acknowledged) as usize
    }

    fn pause_ns(&self) -> u64 {
        let first_ns = self.round_trip_ns.map_or(FIRST_TIMEOUT_NS, |round_trip| round_trip + TIMEOUT_NS_MIN);
        first_ns.saturating_mul(1 << self.backoff).min(TIMEOUT_NS_MAX)
    }
}

impl Receiver {
    /// It is zero unless a whole segment fits (RFC 9293, section 3.8.6.2.2).
    fn window(&self) -> usize {
        Some(BUFFER_BYTES.saturating_sub(self.buffer.len()))
            .filter(|room| *room >= SEGMENT_BYTES)
            .unwrap_or(0)
    }

    fn insert(&mut self, segment: Segment) {
        if segment.header.sequence < self.expected {
            self.duplicate = Some(segment.header.sequence);
        }

        // A repeated segment may be longer than the first one with its number.
        let known = self.early.entry(segment.header.sequence).or_default();
        if segment.end() > known.end() {
            *known = segment;
        }

        while let Some(first) = self.early.first_entry().filter(|first| *first.key() <= self.expected) {
            let segment = first.remove();
            if segment.end() > self.expected {
                self.buffer.extend(&segment.data[(self.expected - segment.header.sequence) as usize..]);
                self.expected = segment.end();
                self.has_fin = segment.header.is_fin;
            }
        }
    }
}

/// Copies a part of a ring buffer with two `memcpy`s, also in a build without optimisation.
fn copy(buffer: &VecDeque<u8>, offset: usize, bytes: usize) -> Bytes {
    let (front, back) = buffer.as_slices();
    let end = offset + bytes;
    let of_front = &front[offset.min(front.len())..end.min(front.len())];
    let of_back = &back[offset.saturating_sub(front.len())..end.saturating_sub(front.len())];
    [of_front, of_back].concat().into()
}

fn nanos(time: Duration) -> u64 {
    // Options hold 32 bits of seconds at most, which fit.
    time.as_nanos() as u64
}

/// So many repeated acknowledgements mean a loss (RFC 5681).
const DUPLICATE_ACKS: u32 = 3;
/// The bits above these tell connections apart, and leave each a terabyte.
const SEQUENCE_BITS: u32 = 40;

// The timers of Linux. A connection attempt fails after 127 s, and unacknowledged data after about 925 s.
const FIRST_TIMEOUT_NS: u64 = 1_000_000_000;
const TIMEOUT_NS_MIN: u64 = 200_000_000;
const TIMEOUT_NS_MAX: u64 = 120_000_000_000;
const SYN_RETRIES: u32 = 6;
const DATA_RETRIES: u32 = 15;
/// How long a closed socket waits for the FIN of the other end: `tcp_fin_timeout`.
const ORPHAN_NS: u64 = 60_000_000_000;

#[cfg(test)]
mod tests;
