//! How much the sending half may write to QUIC now.
//!
//! What QUIC has taken can no longer be reordered, and what follows on the same stream waits for it. So QUIC gets only
//! what it can send at once.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::observer::PathObserver;
use crate::limits::{BULK_BYTES_MIN, SMALL_QUEUE_BYTES};
use crate::route::PathKind;

/// The signals of a connection that QUIC has taken and the peer has not acknowledged.
#[derive(Debug)]
pub(crate) struct Flight {
    path: Arc<PathObserver>,
    /// Bytes that were written and not sent. Headers and other frames count as sent too, so this errs on the low side, which
    /// the next acknowledgement corrects.
    unsent: usize,
    /// The first packet after the last write.
    awaited: u64,
    /// Bytes that were written since the flight was last below its limit.
    overdrawn: usize,
}

/// What may be written before the next transmit, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    /// For backlogs.
    pub(crate) backlogs: usize,
    /// For senders with little queued; at least as much.
    pub(crate) small: usize,
    /// What a backlog sends before the next has its turn: about a millisecond of the path.
    pub(crate) turn: usize,
    /// Whether the limit on bytes in flight has set these, and not the size of a transmit.
    pub(crate) is_limited: bool,
}

impl Flight {
    pub(crate) fn new(path: Arc<PathObserver>) -> Self {
        Self { path, unsent: 0, awaited: 0, overdrawn: 0 }
    }

    /// Whether `bytes` would leave so soon that their order does not matter.
    #[inline]
    pub(crate) fn takes_at_once(&self, bytes: usize) -> bool {
        let unsent = self.unsent + bytes;
        let burst = 2 * self.path.bytes_per_ms.load(Relaxed).max(SMALL_QUEUE_BYTES);

        unsent <= burst && self.path.in_flight.load(Relaxed) + unsent <= self.path.limit.load(Relaxed)
    }

    pub(crate) fn outgrows_lane(&self) -> bool {
        self.path.outgrows_lane()
    }

    pub(crate) fn room(&self) -> Room {
        if planted!(BacklogInLanes) {
            return Room { backlogs: usize::MAX, small: usize::MAX, turn: BULK_BYTES_MIN, is_limited: false };
        }

        let limit = self.path.limit.load(Relaxed);
        let turn = self.path.bytes_per_ms.load(Relaxed).clamp(SMALL_QUEUE_BYTES, BULK_BYTES_MIN);
        let outstanding = self.outstanding();

        // Room comes back packet by packet. Filling each gap would leave most datagrams half empty.
        let least = turn.min(limit / 8).max(1);
        let free = match limit.saturating_sub(outstanding) {
            free if free >= least => free,
            // QUIC does not report every loss, so the count may be too high. No acknowledgement would come to correct it.
            _ if self.path.acknowledged.load(Relaxed) > self.awaited => least,
            _ => 0,
        };

        let transmit = self.transmit_bytes(turn).saturating_sub(self.unsent);
        let backlogs = free.min(transmit);
        // A backlog may have exceeded its room by a frame of two turns.
        let margin = 3 * turn;
        let above_limit = (limit + margin).saturating_sub(outstanding);
        // When the limit falls, the flight takes a round trip to follow. Small senders keep their margin in that time.
        let below_ceiling = self.path.ceiling.load(Relaxed).saturating_sub(outstanding);
        let after_fall = margin.saturating_sub(self.overdrawn).min(below_ceiling);
        let beyond = above_limit.max(after_fall).min((5 * turn).saturating_sub(self.unsent));

        Room { backlogs, small: backlogs.max(beyond), turn, is_limited: free <= transmit }
    }

    #[inline]
    fn outstanding(&self) -> usize {
        self.path.in_flight.load(Relaxed) + self.unsent
    }

    /// What backlogs may add to one transmit.
    fn transmit_bytes(&self, turn: usize) -> usize {
        // Over TCP, a transmit is one large datagram, and the acknowledgements in it count only once all of it has arrived. On a
        // narrow path, the peer would take that delay for a queue, and slow down.
        if self.path.kind == PathKind::Tcp && turn < BULK_BYTES_MIN {
            return turn / 4;
        }
        (2 * turn).min(BULK_BYTES_MIN)
    }

    /// Notes that QUIC has taken bytes of signals.
    #[inline]
    pub(crate) fn written(&mut self, bytes: usize) {
        let is_beyond_limit = self.outstanding() >= self.path.limit.load(Relaxed);
        self.overdrawn = if is_beyond_limit { self.overdrawn.saturating_add(bytes) } else { 0 };
        self.unsent += bytes;
        self.awaited = self.path.sent.load(Relaxed) + 1;
    }

    /// Notes that QUIC has sent datagrams.
    #[inline]
    pub(crate) fn transmitted(&mut self, bytes: usize) {
        let sent = bytes.min(self.unsent);
        self.unsent -= sent;
        self.path.in_flight.store(self.path.in_flight.load(Relaxed) + sent, Relaxed);
    }

    /// Tells the congestion controller whether signals wait because of its limit, which only then grows.
    pub(crate) fn set_limited(&self, is_limited: bool) {
        self.path.is_limited.store(is_limited, Relaxed);
    }
}

impl Room {
    /// The longest frame that goes on a lane, where it delays the other senders of that lane.
    pub(crate) fn frame_bytes_max(&self) -> usize {
        2 * self.turn
    }
}
