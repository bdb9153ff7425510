//! Replaces the TCP stream of a dialled connection when a heartbeat is not acknowledged in time.
//!
//! TCP doubles its pauses after a cut, and insists on old data when the path narrows. On a new stream, QUIC repeats the urgent data
//! first. A lease leaves about two seconds for that. But a path that has only become longer should keep its stream, because the
//! next one would take too long to open. At first, the two look alike. So a stream with little in flight, which cannot block a
//! narrow path for long, gets more time while the next one is being opened.
//!
//! The replacement can come too late for a lease if the round trip is 100 ms or more, if less than 1 Mbit/s remains, or if a cut
//! follows the drop. It can also come too late if the round trip jumps to half a second on a path that holds more
//! than about 120 kB.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use super::connection::Phase;
use super::state::Engine;
use super::tcp::TcpState;
use crate::cluster::peers::ConnectionIndex;
use crate::connection::congestion::PathObserver;
use crate::route::{PathKind, StreamCommand};

/// How well the stream of a connection keeps up.
#[derive(Debug)]
pub(super) struct StreamWatch {
    path: Arc<PathObserver>,
    awaited: Option<Awaited>,
    /// Whether this stream has ever been in time. If a new one is late too, the peer or the path is, and another would not help.
    was_timely: bool,
    /// The bytes that were sent and received as of the last heartbeat.
    carried_bytes: u64,
    /// Their rate in the interval before that heartbeat, in bytes per second.
    earlier_rate: f64,
    /// The round trip when the packet before `awaited` was sent.
    earlier_rtt: Duration,
    reset: Option<Reset>,
    /// When to repeat the attempt at the next stream, if that cannot wait for a heartbeat.
    retry_at: Option<Instant>,
}

/// The last reset of a busy stream.
#[derive(Debug, Clone, Copy)]
struct Reset {
    at: Instant,
    /// The round trip before that stream began to fall behind.
    rtt: Duration,
}

/// The first packet after an earlier heartbeat.
#[derive(Debug)]
struct Awaited {
    packet: u64,
    /// What is left of its time. Counted in heartbeats, so that a stall of this node does not use it up.
    patience: Duration,
    /// What is left of the time after that, until a busy stream is reset.
    grace: Duration,
    /// The round trip before the stream began to fall behind.
    rtt: Duration,
    /// The bytes that had been carried one heartbeat before it.
    carried_before: u64,
}

impl StreamWatch {
    pub(super) fn new(path: Arc<PathObserver>) -> Self {
        Self {
            path,
            awaited: None,
            was_timely: true,
            carried_bytes: 0,
            earlier_rate: 0.0,
            earlier_rtt: Duration::MAX,
            reset: None,
            retry_at: None,
        }
    }

    /// Notes that another stream has taken the place of the last.
    pub(super) fn start_anew(&mut self) {
        self.awaited = None;
        self.retry_at = None;
        self.was_timely = false;
    }

    /// Counts a heartbeat against the awaited packet. If that has arrived, awaits the packet of this heartbeat.
    fn count_heartbeat(&mut self, now: Instant, heartbeat: Duration, rtt: Duration, carried_bytes: u64) {
        let carried_before = std::mem::replace(&mut self.carried_bytes, carried_bytes);
        let last_rate = (carried_bytes - carried_before) as f64 / heartbeat.as_secs_f64();
        // The path may have narrowed during the last interval.
        let rate = last_rate.max(std::mem::replace(&mut self.earlier_rate, last_rate));

        let has_arrived = self.has_arrived();
        if let Some(Awaited { patience, grace, .. }) = &mut self.awaited {
            if !has_arrived {
                let left = if patience.is_zero() { grace } else { patience };
                *left = left.saturating_sub(heartbeat);
                return;
            }
            let is_repeating = self.reset.is_some_and(|reset| reset.is_repeating(now, rtt));
            self.was_timely |= !patience.is_zero() && !is_repeating;
        }

        // The backlog of a path that has just narrowed lengthens the round trip, and must not excuse itself with all of that.
        let calm_rtt = rtt.min(std::mem::replace(&mut self.earlier_rtt, rtt));
        let patience = PATIENCE_MIN.max(4 * calm_rtt).max(3 * rtt);
        let flight_bytes = rate * calm_rtt.as_secs_f64();
        let grace = if flight_bytes < SMALL_FLIGHT_BYTES { GRACE } else { Duration::ZERO };
        let packet = self.path.sent.load(Relaxed) + 1;
        self.awaited = Some(Awaited { packet, patience, grace, rtt: calm_rtt, carried_before });
    }

    /// Whether the awaited packet has used up its time.
    fn is_overdue(&self) -> bool {
        self.awaited.as_ref().is_some_and(|awaited| awaited.patience.is_zero())
    }

    /// Whether the peer has acknowledged the awaited packet.
    fn has_arrived(&self) -> bool {
        self.awaited.as_ref().is_some_and(|awaited| self.path.acknowledged.load(Relaxed) > awaited.packet)
    }

    /// Whether it is too early to reset the stream, even if it is overdue.
    fn has_grace(&self) -> bool {
        self.awaited.as_ref().is_some_and(|awaited| !awaited.grace.is_zero())
    }

    /// Whether the stream has carried much. One that waits for a lost segment carries nothing, so the time before counts too.
    fn has_carried_much(&self) -> bool {
        let carried = self.awaited.as_ref().map_or(0, |awaited| self.carried_bytes - awaited.carried_before);
        carried >= BUSY_BYTES
    }
}

impl Reset {
    /// Whether QUIC may still be repeating all that was in flight, on a path that has narrowed. That makes the next stream late
    /// too, and another reset would only add its pause.
    fn is_repeating(self, now: Instant, rtt: Duration) -> bool {
        now < self.at + REPEATS_TAKE && rtt > self.rtt + REPEATS_DELAY
    }
}

impl TcpState {
    /// Whether the stream has much to deliver.
    fn is_busy(&self) -> bool {
        self.is_blocked || self.watch.has_carried_much()
    }
}

impl Engine {
    /// At each heartbeat: sees whether the stream of a dialled connection keeps up.
    pub(super) fn watch_stream(&mut self, now: Instant, index: ConnectionIndex) {
        self.keep_recovered_stream(index);
        let Some(connection) = self.connections[index as usize].as_deref_mut() else { return };
        if connection.route.kind() != PathKind::Tcp || !connection.is_dialed() {
            return;
        }

        let stats = connection.quic.stats();
        let carried_bytes = stats.udp_tx.bytes + stats.udp_rx.bytes;
        let heartbeat = self.limits.heartbeat_interval;
        connection.tcp.watch.count_heartbeat(now, heartbeat, connection.quic.rtt(), carried_bytes);
        self.renew_stream(now, index);
    }

    /// Repeats the attempts at a stream that cannot wait for the next heartbeat.
    pub(super) fn retry_streams(&mut self, now: Instant) {
        if self.streams_due.take_if(|due| *due <= now).is_none() {
            return;
        }

        for index in 0..self.connections.len() as ConnectionIndex {
            let Some(connection) = self.connections[index as usize].as_deref_mut() else { continue };
            let watch = &mut connection.tcp.watch;
            let is_due = watch.retry_at.take_if(|at| *at <= now).is_some();
            self.streams_due = self.streams_due.into_iter().chain(watch.retry_at).min();
            if is_due && connection.phase == Phase::Live {
                self.keep_recovered_stream(index);
                self.renew_stream(now, index);
            }
        }
    }

    /// Gives up the attempts at another stream if the present one has caught up.
    fn keep_recovered_stream(&mut self, index: ConnectionIndex) {
        let Some(connection) = self.connections[index as usize].as_deref_mut() else { return };
        let tcp = &mut connection.tcp;
        if tcp.opened_at.is_some() && tcp.watch.is_overdue() && tcp.watch.has_arrived() {
            tcp.watch.awaited = None;
            self.stream_commands.push_back((connection.route, StreamCommand::Keep));
        }
    }

    /// Asks for another stream if the present one has ended or fallen behind.
    fn renew_stream(&mut self, now: Instant, index: ConnectionIndex) {
        let Some(connection) = self.connections[index as usize].as_deref_mut() else { return };
        let tcp = &mut connection.tcp;
        let is_late = tcp.watch.was_timely && tcp.watch.is_overdue();
        let rtt = tcp.watch.awaited.as_ref().map_or(connection.quic.rtt(), |awaited| awaited.rtt);
        let connect_time = rtt + rtt / 4;

        // A quiet stream stays until the next is open, in case it recovers. A busy one would crowd the next off the path.
        let may_crowd = is_late && tcp.is_busy();
        if may_crowd && !tcp.watch.has_grace() && tcp.opened_at.take().is_some() {
            tcp.is_blocked = true;
            tcp.has_ended = true;
            tcp.watch.reset = Some(Reset { at: now, rtt });
            self.stream_commands.push_back((connection.route, StreamCommand::Reset));
        }
        // What it has sent may still fill the queue of the path, which then drops the first attempts. TCP would wait a second.
        let is_just_reset = tcp.watch.reset.is_some_and(|reset| now < reset.at + PATIENCE_MIN);
        if may_crowd && tcp.watch.has_grace() || tcp.opened_at.is_none() && is_just_reset {
            let retry_at = *tcp.watch.retry_at.insert(now + connect_time.max(ATTEMPT_GAP_MIN));
            self.streams_due = self.streams_due.into_iter().chain([retry_at]).min();
        }

        // A stream that was never in time is slow if it carries something. Otherwise it may have met another cut.
        let silence = (2 * PATIENCE_MIN).max(SLOW_START_ROUNDS * connection.quic.rtt());
        let is_silent = tcp.opened_at.max(connection.arrived).is_some_and(|at| now >= at + silence);
        let wants_one = is_late || tcp.watch.is_overdue() && is_silent || tcp.opened_at.is_none();
        if wants_one && now >= tcp.asked_at + connect_time {
            tcp.asked_at = now;
            self.stream_commands.push_back((connection.route, StreamCommand::Open));
        }
    }
}

/// Longer than one timeout of TCP, and short enough to renew a lease on the next stream.
const PATIENCE_MIN: Duration = Duration::from_millis(500);
/// With the patience, enough for a round trip that jumps to over a second. A lease cannot be renewed on a much longer one.
const GRACE: Duration = Duration::from_secs(1);
/// The flight of both directions that gets the grace: about what 1 Mbit/s delivers until that ends.
const SMALL_FLIGHT_BYTES: f64 = 180_000.0;
/// The round trips that a new stream may need until its first full datagram is acknowledged.
const SLOW_START_ROUNDS: u32 = 4;
/// The least time between hurried attempts. On a short path, the queue takes far longer to drain than a round trip.
const ATTEMPT_GAP_MIN: Duration = Duration::from_millis(100);
/// The longest time for which repeats excuse a late stream. Half a minute saves no more leases in simulation.
const REPEATS_TAKE: Duration = Duration::from_secs(5);
/// What repeats add to the round trip at least. A large datagram alone takes longer at 1 Mbit/s.
const REPEATS_DELAY: Duration = Duration::from_millis(80);
/// More than heartbeats and probes make while a packet is awaited.
const BUSY_BYTES: u64 = 16_000;
