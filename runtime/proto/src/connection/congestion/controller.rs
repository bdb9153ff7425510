//! The congestion controller of a connection: CUBIC, which also feeds the delay limit and reports to an observer.

use std::any::Any;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use quinn_proto::RttEstimator;
use quinn_proto::congestion::{Controller, ControllerFactory, ControllerMetrics};

use super::delay::{Ack, DelayLimit};
use super::observer::PathObserver;
use crate::connection::reordering::{Loss, Losses};
use crate::limits::{MTU_MAX, PACKET_THRESHOLD, STREAM_WINDOW_BYTES};

/// Creates controllers that report to an observer.
pub(crate) struct ObservedControllerFactory {
    pub(crate) inner: Arc<dyn ControllerFactory + Send + Sync>,
    pub(crate) observer: Arc<PathObserver>,
}

impl ControllerFactory for ObservedControllerFactory {
    fn build(self: Arc<Self>, now: Instant, current_mtu: u16) -> Box<dyn Controller> {
        let inner = self.inner.clone().build(now, current_mtu);
        let controller = ObservedController {
            delay: DelayLimit::new(now, inner.initial_window(), current_mtu, self.observer.kind),
            inner,
            observer: self.observer.clone(),
            mtu: current_mtu,
            losses: Losses::default(),
            largest_acked: 0,
            largest_acked_before: 0,
            ack: None,
        };

        controller.publish();
        Box::new(controller)
    }
}

struct ObservedController {
    inner: Box<dyn Controller>,
    delay: DelayLimit,
    observer: Arc<PathObserver>,
    mtu: u16,
    losses: Losses,
    /// The highest packet number that the last acknowledgement has covered, and the one before it.
    largest_acked: u64,
    largest_acked_before: u64,
    /// The packets of the acknowledgement that QUIC is handling.
    ack: Option<Ack>,
}

impl ObservedController {
    fn congestion_window(&self) -> u64 {
        let mtu = u64::from(self.mtu);
        let min = (WINDOW_DATAGRAMS_MIN * mtu).max(u64::from(MTU_MAX) / 2 + 2 * mtu);
        self.inner.window().max(min)
    }

    /// The most that backlogs may have in flight, whatever the round trip.
    ///
    /// It stays within the congestion window, because quinn-proto does not even acknowledge while data waits for that. Two
    /// nodes that flood each other would stand still until a probe timeout.
    fn ceiling(&self) -> u64 {
        // QUIC starts a datagram only if a full one fits.
        let mtu = u64::from(self.mtu);
        let datagrams = (self.congestion_window() - 1) / mtu;
        (datagrams * mtu - HEADERS_BYTES).min(self.observer.flight_bytes_max.load(Relaxed))
    }

    fn limit(&self) -> u64 {
        if planted!(PathQueueFilled) { self.ceiling() } else { self.delay.bytes().min(self.ceiling()) }
    }

    fn publish(&self) {
        self.observer.departures().mtu = self.mtu;
        let limit = self.limit();
        self.observer.limit.store(limit as usize, Relaxed);
        self.observer.ceiling.store(self.ceiling() as usize, Relaxed);
        self.observer.bytes_per_ms.store(self.delay.bytes_per_ms(limit) as usize, Relaxed);
        let outgrows_lane = limit >= LANE_FLIGHT_BYTES && self.delay.is_long_path();
        self.observer.outgrows_lane.store(outgrows_lane, Relaxed);
    }

    /// Forgives the losses that the peer has disproved, and applies those that it has not in time.
    fn review_losses(&mut self, now: Instant) {
        if let Some(runs) = self.observer.take_report() {
            self.losses.handle_report(now, &runs, &mut self.inner);
            self.publish();
        }
        if self.losses.is_waiting() {
            self.losses.apply_overdue(now, &mut self.inner);
            self.publish();
        }
    }
}

impl Controller for ObservedController {
    fn on_sent(&mut self, now: Instant, bytes: u64, last_packet_number: u64) {
        self.observer.sent.store(last_packet_number, Relaxed);
        self.inner.on_sent(now, bytes, last_packet_number);
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, app_limited: bool, rtt: &RttEstimator) {
        let is_limited = self.observer.is_limited.load(Relaxed);
        let ack = self.ack.get_or_insert(Ack { sent, bytes: 0, is_limited });
        // QUIC reports packets in the order in which they were sent.
        ack.sent = sent;
        ack.bytes += bytes;

        // QUIC does not see the backlog, and so believes that there is nothing to send. Its window grows to twice the
        // limit, which leaves room for control messages, and keeps pacing out of the way.
        let wants_more = is_limited && self.inner.window() < 2 * self.limit();
        self.inner.on_ack(now, sent, bytes, app_limited && !wants_more, rtt);
    }

    fn on_end_acks(
        &mut self,
        now: Instant,
        in_flight: u64,
        app_limited: bool,
        largest_packet_num_acked: Option<u64>,
    ) {
        if let Some(largest) = largest_packet_num_acked {
            self.observer.acknowledged.fetch_max(largest + 1, Relaxed);
            self.largest_acked_before = std::mem::replace(&mut self.largest_acked, largest);
        }
        self.observer.in_flight.store(in_flight as usize, Relaxed);
        self.inner.on_end_acks(now, in_flight, app_limited, largest_packet_num_acked);
        self.review_losses(now);

        if let Some(ack) = self.ack.take()
            && self.delay.handle_ack(now, &ack, self.ceiling(), || self.observer.arrivals().full_bytes())
        {
            self.publish();
        }
        if in_flight == 0 {
            self.observer.is_limited.store(false, Relaxed);
        }
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        if lost_bytes > 0 {
            self.observer.lost(now);
        }
        if is_persistent {
            self.losses.handle_outage(now);
        }

        // Without lost bytes, a router has marked a packet (ECN).
        if is_persistent || lost_bytes == 0 {
            self.losses.handle_certain_congestion();
            self.inner.on_congestion_event(now, sent, is_persistent, lost_bytes);
        } else {
            // QUIC does not name the packets, but it would have found earlier ones at the acknowledgement before.
            let first = (self.largest_acked_before + 1).saturating_sub(PACKET_THRESHOLD.into());
            let among = first..self.largest_acked;
            let exempt = self.observer.departures().exempt_among(&among);
            let loss = Loss { among, exempt, bytes: lost_bytes, sent, found: now };
            self.losses.handle_loss(loss, &mut self.inner);
        }
        self.publish();
    }

    fn on_mtu_update(&mut self, new_mtu: u16) {
        self.mtu = new_mtu;
        self.inner.on_mtu_update(new_mtu);
        self.losses.set_mtu(new_mtu);
        self.delay.set_mtu(new_mtu);
        self.publish();
    }

    fn window(&self) -> u64 {
        if self.observer.closed.load(Relaxed) {
            return CLOSED_WINDOW;
        }
        let more = if self.observer.probing.load(Relaxed) { PROBE_BYTES } else { 0 };
        self.congestion_window() + more
    }

    fn metrics(&self) -> ControllerMetrics {
        self.inner.metrics()
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self {
            inner: self.inner.clone_box(),
            delay: self.delay.clone(),
            observer: self.observer.clone(),
            losses: Losses::default(),
            ack: None,
            ..*self
        })
    }

    fn initial_window(&self) -> u64 {
        self.inner.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

/// About what a lane can have in flight, since the peer extends its window only by an eighth at a time.
const LANE_FLIGHT_BYTES: u64 = STREAM_WINDOW_BYTES as u64 / 4 * 3;
/// Room for the headers of the few datagrams that are written at a time while the window is small.
const HEADERS_BYTES: u64 = 200;
/// Congestion window of a closed connection: larger than any flight, and large enough that QUIC does not
/// pace.
const CLOSED_WINDOW: u64 = 1 << 40;
/// The smallest congestion window, as in BBR. It also has room for a datagram beside a probe of the MTU, which is at most halfway to
/// [`MTU_MAX`]. Otherwise a probe that the path drops holds up heartbeats until the probe timeout, which takes seconds after a time
/// of long delays.
const WINDOW_DATAGRAMS_MIN: u64 = 4;
/// How much the pings of a tail loss probe may exceed the congestion window.
const PROBE_BYTES: u64 = PACKET_THRESHOLD as u64 * MTU_MAX as u64;
