//! What the congestion controller of a connection shares with its sending half and its tail loss probe.
//!
//! QUIC owns the controller, and replaces it when the path changes. All access happens under the engine's exclusive
//! borrow: the values are atomic only because a controller must be `Sync`.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::time::{Duration, Instant};

use crate::route::PathKind;

/// The state of a connection's path.
#[derive(Debug)]
pub(crate) struct PathObserver {
    began: Instant,
    pub(super) kind: PathKind,
    /// The highest packet number sent.
    pub(crate) sent: AtomicU64,
    /// The highest packet number acknowledged, plus 1; 0 if there is none.
    pub(crate) acknowledged: AtomicU64,
    /// Time of the last loss in microseconds since `began`, plus 1; 0 if there was none.
    lost_us: AtomicU64,
    /// Whether pings are waiting to be sent.
    pub(crate) probing: AtomicBool,
    /// Whether the connection was closed.
    pub(crate) closed: AtomicBool,
    /// Bytes in flight at the last acknowledgement, and the signals that were sent since.
    pub(super) in_flight: AtomicUsize,
    /// Bytes in flight up to which backlogs are sent.
    pub(super) limit: AtomicUsize,
    /// About what the path carries in a millisecond.
    pub(super) bytes_per_ms: AtomicUsize,
    /// Whether signals wait because of `limit`.
    pub(super) is_limited: AtomicBool,
}

impl PathObserver {
    pub(crate) fn new(now: Instant, kind: PathKind) -> Arc<Self> {
        Arc::new(Self {
            began: now,
            kind,
            sent: AtomicU64::new(0),
            acknowledged: AtomicU64::new(0),
            lost_us: AtomicU64::new(0),
            probing: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            in_flight: AtomicUsize::new(0),
            limit: AtomicUsize::new(0),
            bytes_per_ms: AtomicUsize::new(0),
            is_limited: AtomicBool::new(false),
        })
    }

    /// When a packet was last found to be lost.
    pub(crate) fn last_loss(&self) -> Option<Instant> {
        let us = self.lost_us.load(Relaxed).checked_sub(1)?;
        Some(self.began + Duration::from_micros(us))
    }

    pub(super) fn lost(&self, now: Instant) {
        let us = now.saturating_duration_since(self.began).as_micros();
        self.lost_us.store(u64::try_from(us).unwrap_or(u64::MAX - 1) + 1, Relaxed);
    }
}
