//! What the congestion controller of a connection shares with the rest of the connection.
//!
//! QUIC owns the controller, and replaces it when the path changes. All access happens under the engine's exclusive
//! borrow: the values are atomic or locked only because a controller must be `Sync`.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::connection::reordering::{Arrivals, Departures};
use crate::route::PathKind;
use crate::wire::heartbeat::{PacketRun, RUNS_PER_HEARTBEAT_MAX};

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
    /// The most that `limit` can be, by the congestion window and flow control.
    pub(super) ceiling: AtomicUsize,
    /// About what the path carries in a millisecond.
    pub(super) bytes_per_ms: AtomicUsize,
    /// Whether signals wait because of `limit`.
    pub(super) is_limited: AtomicBool,
    /// The most that flow control lets backlogs have in flight.
    pub(super) flight_bytes_max: AtomicU64,
    /// Whether the path is long, and `limit` is more than a lane can have in flight.
    pub(super) outgrows_lane: AtomicBool,
    /// The peer's packets.
    arrivals: Mutex<Arrivals>,
    /// This node's packets.
    departures: Mutex<Departures>,
    /// What the peer has reported of this node's packets, until the controller takes it at the next acknowledgement.
    reported: Mutex<Vec<PacketRun>>,
    has_report: AtomicBool,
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
            ceiling: AtomicUsize::new(0),
            bytes_per_ms: AtomicUsize::new(0),
            is_limited: AtomicBool::new(false),
            flight_bytes_max: AtomicU64::new(0),
            outgrows_lane: AtomicBool::new(false),
            arrivals: Mutex::default(),
            departures: Mutex::default(),
            reported: Mutex::default(),
            has_report: AtomicBool::new(false),
        })
    }

    pub(crate) fn set_flight_bytes_max(&self, bytes: u64) {
        self.flight_bytes_max.store(bytes, Relaxed);
    }

    #[inline]
    pub(crate) fn outgrows_lane(&self) -> bool {
        self.outgrows_lane.load(Relaxed)
    }

    #[inline]
    pub(crate) fn arrivals(&self) -> MutexGuard<'_, Arrivals> {
        lock(&self.arrivals)
    }

    #[inline]
    pub(crate) fn departures(&self) -> MutexGuard<'_, Departures> {
        lock(&self.departures)
    }

    /// Keeps the peer's report on late packets for the controller.
    pub(crate) fn handle_report(&self, runs: &[PacketRun]) {
        let mut reported = lock(&self.reported);
        let room = REPORTED_RUNS_MAX - reported.len();
        reported.extend(runs.iter().take(room));
        self.has_report.store(!reported.is_empty(), Relaxed);
    }

    #[inline]
    pub(super) fn take_report(&self) -> Option<Vec<PacketRun>> {
        self.has_report.load(Relaxed).then(|| {
            self.has_report.store(false, Relaxed);
            std::mem::take(&mut *lock(&self.reported))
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

/// A panic ends the engine, so nothing reads what it has left half changed.
#[inline]
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Further runs are dropped. An honest peer acknowledges at least as often as it reports.
const REPORTED_RUNS_MAX: usize = 4 * RUNS_PER_HEARTBEAT_MAX;
