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

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quinn_proto::Connection;

use super::congestion::PathObserver;
use crate::limits::{ACK_DELAY_MAX, PACKET_THRESHOLD};

/// How long a path counts as lossy after a loss.
const LOSSY_FOR: Duration = Duration::from_secs(10);
/// Minimum time to wait for an acknowledgement.
const ACK_TIMEOUT_MIN: Duration = Duration::from_micros(200);

/// How long to wait for an acknowledgement before pings are sent.
fn ack_timeout(rtt: Duration) -> Duration {
    // On a short path the peer's acknowledgement delay is many round trips, and not waiting for it costs only
    // a few pings. On a long path it hardly matters.
    (2 * rtt).min(rtt + rtt / 4 + ACK_DELAY_MAX).max(ACK_TIMEOUT_MIN)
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
        if self.observer.last_loss().is_none_or(|lost| now.saturating_duration_since(lost) >= LOSSY_FOR) {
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
            self.ping_now();
        }
        missing
    }

    /// Sends the pings with the next transmits.
    pub(crate) fn ping_now(&mut self) {
        self.pings = PACKET_THRESHOLD;
        self.observer.probing.store(true, Ordering::Relaxed);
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
