//! Detects the loss of the last packets of a batch early.
//!
//! QUIC detects a loss from acknowledgements of later packets. If the last packets of a batch are lost there
//! are none, and the loss shows only at the probe timeout: after the round trip, at least a millisecond for
//! its variation, and the peer's acknowledgement delay (RFC 9002, section 6.2). All senders with messages in
//! the batch wait for that.
//!
//! So on a path with recent losses, data that is not acknowledged in time is followed by a few small packets
//! (pings). This is the idea of the tail loss probe (RACK-TLP, RFC 8985, section 7). The pings are as many as
//! QUIC's packet threshold, so they reveal a loss, and the peer acknowledges at once when it sees that many
//! packets behind a gap. Like QUIC's own probes, they are exempt from the congestion window (RFC 9002,
//! section 7.5). A path without losses gets none.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use quinn_proto::congestion::{Controller, ControllerFactory, ControllerMetrics};
use quinn_proto::{Connection, RttEstimator};

use crate::limits::{ACK_DELAY_MAX, MTU_MAX, PACKET_THRESHOLD};

/// How long a path counts as lossy after a loss.
const LOSSY_FOR: Duration = Duration::from_secs(10);
/// Congestion window of a closed connection: larger than any flight, and large enough that QUIC does not
/// pace.
const CLOSED_WINDOW: u64 = 1 << 40;
/// The smallest congestion window, as in BBR. It also has room for a datagram beside a probe of the MTU, which is at most halfway to
/// [`MTU_MAX`]. Otherwise a probe that the path drops holds up heartbeats until the probe timeout, which takes seconds after a time
/// of long delays.
const WINDOW_DATAGRAMS_MIN: u64 = 4;
/// How much the pings may exceed the congestion window.
const PROBE_BYTES: u64 = PACKET_THRESHOLD as u64 * MTU_MAX as u64;
/// Minimum time to wait for an acknowledgement.
const ACK_TIMEOUT_MIN: Duration = Duration::from_micros(200);

/// How long to wait for an acknowledgement before pings are sent.
fn ack_timeout(rtt: Duration) -> Duration {
    // On a short path the peer's acknowledgement delay is many round trips, and not waiting for it costs only
    // a few pings. On a long path it hardly matters.
    (2 * rtt).min(rtt + rtt / 4 + ACK_DELAY_MAX).max(ACK_TIMEOUT_MIN)
}

/// What the congestion controller of a connection observes, shared with the probe.
#[derive(Debug)]
pub(crate) struct PathObserver {
    began: Instant,
    /// The highest packet number sent.
    sent: AtomicU64,
    /// The highest packet number acknowledged, plus 1; 0 if there is none.
    acknowledged: AtomicU64,
    /// Time of the last loss in microseconds since `began`, plus 1; 0 if there was none.
    lost_us: AtomicU64,
    /// Whether pings are waiting to be sent.
    probing: AtomicBool,
    /// Whether the connection was closed.
    closed: AtomicBool,
}

impl PathObserver {
    pub(crate) fn new(now: Instant) -> Arc<Self> {
        let [sent, acknowledged, lost_us] = [0, 0, 0].map(AtomicU64::new);
        let [probing, closed] = [false, false].map(AtomicBool::new);
        Arc::new(Self { began: now, sent, acknowledged, lost_us, probing, closed })
    }

    fn lossy(&self, now: Instant) -> bool {
        match self.lost_us.load(Ordering::Relaxed) {
            0 => false,
            us => now.saturating_duration_since(self.began + Duration::from_micros(us - 1)) < LOSSY_FOR,
        }
    }
}

/// Decides when to send pings.
#[derive(Debug)]
pub(crate) struct TailLossProbe {
    observer: Arc<PathObserver>,
    /// The packet that should be acknowledged, and the time limit.
    open: Option<(u64, Instant)>,
    /// Stream frames sent by the time of the last check.
    frames: u64,
    /// Pings to send now.
    pings: u32,
}

impl TailLossProbe {
    pub(crate) fn new(observer: Arc<PathObserver>) -> Self {
        Self { observer, open: None, frames: 0, pings: 0 }
    }

    /// Notes that everything written so far was sent.
    pub(crate) fn sent(&mut self, now: Instant, quic: &Connection) {
        if !self.observer.lossy(now) {
            return;
        }
        let stats = quic.stats();
        if std::mem::replace(&mut self.frames, stats.frame_tx.stream) != stats.frame_tx.stream {
            let timeout = ack_timeout(stats.path.rtt);
            self.open = Some((self.observer.sent.load(Ordering::Relaxed), now + timeout));
        }
    }

    /// When to call [`expired`](Self::expired).
    pub(crate) fn due(&self) -> Option<Instant> {
        let (packet, by) = self.open?;
        (self.observer.acknowledged.load(Ordering::Relaxed) <= packet).then_some(by)
    }

    /// Handles the time limit. Returns whether there are pings to send.
    pub(crate) fn expired(&mut self) -> bool {
        let missing = self.due().is_some();
        self.open = None;
        if missing {
            self.pings = PACKET_THRESHOLD;
            self.observer.probing.store(true, Ordering::Relaxed);
        }
        missing
    }

    /// Notes that the connection is being closed. The close frame that remains to be sent is not subject to
    /// congestion control (RFC 9002, sections 2 and 7), but quinn-proto delays it while other data waits for
    /// the window. This lifts the window.
    pub(crate) fn closed(&self) {
        self.observer.closed.store(true, Ordering::Relaxed);
    }

    /// Adds a ping to the next packet if one is due. Call it before each transmit.
    pub(crate) fn ping(&self, quic: &mut Connection) {
        if self.pings > 0 {
            quic.ping();
        }
    }

    /// Notes that a packet was sent.
    pub(crate) fn pinged(&mut self) {
        if self.pings > 0 {
            self.pings -= 1;
            self.observer.probing.store(self.pings > 0, Ordering::Relaxed);
        }
    }
}

/// Creates controllers that report to an observer.
pub(crate) struct ObservedControllerFactory {
    pub(crate) inner: Arc<dyn ControllerFactory + Send + Sync>,
    pub(crate) observer: Arc<PathObserver>,
}

impl ControllerFactory for ObservedControllerFactory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        let inner = self.inner.clone().build(now, current_mtu);
        Box::new(ObservedController { inner, observer: self.observer.clone(), mtu: current_mtu })
    }
}

/// A congestion controller that reports to an observer.
struct ObservedController {
    inner: Box<dyn Controller>,
    observer: Arc<PathObserver>,
    mtu: u16,
}

impl Controller for ObservedController {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.observer.sent.store(last_packet_number, Ordering::Relaxed);
        self.inner.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        self.inner.on_ack(now, sent, bytes, app_limited, rtt);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        app_limited: bool,
        largest_packet_num_acked: Option<u64>,
    ) {
        if let Some(largest) = largest_packet_num_acked {
            self.observer.acknowledged.fetch_max(largest + 1, Ordering::Relaxed);
        }
        self.inner.on_end_acks(now, in_flight, app_limited, largest_packet_num_acked);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        if lost_bytes > 0 {
            let us = now.saturating_duration_since(self.observer.began).as_micros();
            self.observer.lost_us.store(u64::try_from(us).unwrap_or(u64::MAX - 1) + 1, Ordering::Relaxed);
        }
        self.inner.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.mtu = new_mtu;
        self.inner.on_mtu_update(new_mtu);
    }

    fn window(&self) -> u64 {
        if self.observer.closed.load(Ordering::Relaxed) {
            return CLOSED_WINDOW;
        }
        let more = if self.observer.probing.load(Ordering::Relaxed) { PROBE_BYTES } else { 0 };
        let mtu = u64::from(self.mtu);
        let min = (WINDOW_DATAGRAMS_MIN * mtu).max(u64::from(MTU_MAX) / 2 + 2 * mtu);
        self.inner.window().max(min) + more
    }

    fn metrics(&self) -> ControllerMetrics {
        self.inner.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self { inner: self.inner.clone_box(), observer: self.observer.clone(), mtu: self.mtu })
    }

    fn initial_window(&self) -> u64 {
        self.inner.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
