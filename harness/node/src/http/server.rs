//! What a pool knows of one server: its idle connections, and how long to wait for a new connection.
//!
//! A machine that has crashed refuses nothing, so at first it looks like a machine that is far away. The pool passes over both,
//! but keeps one attempt to connect going. If that attempt succeeds, the server is only slow, and later requests wait for it.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep_until};

use super::connection::Connection;
use super::endpoint::Endpoint;

#[derive(Debug)]
pub(super) struct Server {
    pub(super) address: SocketAddr,
    endpoint: Endpoint,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    idle: Vec<Connection>,
    /// An attempt that its request no longer waits for.
    late: Option<Attempt>,
    /// The time that the last connection took to open, or a shorter response time since. Zero if it is unknown.
    round_trip: Duration,
    /// Whether it was passed over since its last answer.
    is_passed_over: bool,
    /// For how long it says that it keeps an idle connection open.
    keeps_for: Option<Duration>,
    /// The longest that a connection was idle before the server answered on it.
    longest_kept: Duration,
    /// Whether it has closed a connection that was idle.
    closes_idle: bool,
}

/// A connection that is being opened.
pub(super) struct Attempt {
    pub(super) begun: Instant,
    pub(super) opening: BoxFuture<'static, io::Result<Connection>>,
}

impl Server {
    pub(super) fn new(endpoint: Endpoint) -> Self {
        Self { address: endpoint.address, endpoint, state: Mutex::default() }
    }

    pub(super) fn take_idle(&self) -> Option<Connection> {
        let mut state = self.state.lock();
        state.check_late_attempt();
        // A request that cannot be repeated must not meet the close.
        let idle_max = state.keeps_for.map(|time| time - (time / 2).min(CLOSE_MARGIN));
        let is_fresh = |connection: &Connection| {
            idle_max.zip(connection.idle_since).is_none_or(|(most, since)| since.elapsed() < most)
        };

        let State { idle, closes_idle, .. } = &mut *state;
        std::iter::from_fn(|| idle.pop()).filter(is_fresh).find_map(|mut connection| {
            let is_open = connection.is_reusable();
            *closes_idle |= !is_open;
            is_open.then_some(connection)
        })
    }

    pub(super) fn attempt(&self) -> Attempt {
        Attempt { begun: Instant::now(), opening: Box::pin(Connection::open(self.endpoint.clone())) }
    }

    /// Completes when an attempt that began at this time has taken longer than this server should need.
    pub(super) async fn overdue(&self, begun: Instant) {
        // Another attempt may show during the wait that the server is slow.
        loop {
            let due = begun + self.state.lock().patience();
            if Instant::now() >= due {
                return;
            }
            sleep_until(due).await;
        }
    }

    pub(super) fn handle_connected(&self, attempt: &Attempt) {
        let mut state = self.state.lock();
        state.round_trip = attempt.begun.elapsed();
        state.late = None;
    }

    /// Keeps an attempt going, unless the server has such an attempt already.
    pub(super) fn handle_abandoned(&self, attempt: Attempt) {
        self.state.lock().late.get_or_insert(attempt);
    }

    pub(super) fn handle_passed_over(&self, why: &str) {
        let mut state = self.state.lock();
        // A slow server may have crashed, and then its requests must not go on waiting long.
        state.round_trip = Duration::ZERO;
        if !std::mem::replace(&mut state.is_passed_over, true) {
            tracing::warn!(server = %self.address, why, "a server takes no connection, so its requests go to the next");
        }
    }

    /// Notes an answer on a connection that had been idle for so long.
    pub(super) fn handle_kept_open(&self, idle: Duration) {
        let mut state = self.state.lock();
        state.longest_kept = state.longest_kept.max(idle);
    }

    /// Whether a request may have failed because the server was closing the connection, which had been `idle`. A server that
    /// drops requests at any time must not pass for that.
    pub(super) fn may_have_closed(&self, idle: Duration, failed_after: Duration) -> bool {
        let mut state = self.state.lock();
        // The timer of a server that is known to close may be coarse, so it may have kept another connection longer.
        let is_long = idle > if state.closes_idle { state.longest_kept / 2 } else { state.longest_kept };
        is_long && failed_after <= state.patience()
    }

    /// Takes a connection back, on which a request and its response took this long. The response may say for how long the
    /// server `keeps` it.
    pub(super) fn handle_answered(
        &self,
        mut connection: Connection,
        took: Duration,
        keeps: Option<Duration>,
    ) {
        connection.idle_since = Some(Instant::now());
        let reusable = connection.has_stayed_open().then_some(connection);
        let mut state = self.state.lock();
        state.idle.extend(reusable);
        // An attempt that has outlasted an outage took far longer than a round trip.
        state.round_trip = state.round_trip.min(took);
        state.is_passed_over = false;
        state.keeps_for = keeps;
    }
}

impl State {
    fn patience(&mut self) -> Duration {
        self.check_late_attempt();
        // The factor leaves room for jitter.
        PATIENCE_MIN.max(self.round_trip * 2)
    }

    /// The operating system completes the handshake, so no task needs to wait for it.
    fn check_late_attempt(&mut self) {
        let Some(mut late) = self.late.take() else { return };
        match unconstrained(&mut late.opening).now_or_never() {
            Some(Ok(connection)) => {
                self.round_trip = late.begun.elapsed();
                self.idle.push(connection);
            }
            // Its request has gone to another server.
            Some(Err(_)) => {}
            None => self.late = (late.begun.elapsed() < LATE_MAX).then_some(late),
        }
    }
}

impl fmt::Debug for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attempt").field("begun", &self.begun).finish_non_exhaustive()
    }
}

/// RFC 8305, section 5, waits as long before it also tries the next address.
const PATIENCE_MIN: Duration = Duration::from_millis(250);
/// TCP repeats an older attempt so rarely that a new attempt finds the server sooner.
const LATE_MAX: Duration = Duration::from_secs(10);
/// A connection is given up this long before the server says that it closes it. That covers a round trip and a coarse timer.
const CLOSE_MARGIN: Duration = Duration::from_secs(1);
