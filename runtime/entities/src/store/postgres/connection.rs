//! A connection to the server, which is made again after a failure.
//!
//! A dial is a task of its own, which all callers share. So it ends however soon they give up, and the next caller finds its session.

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::AbortHandle;
use tokio::task::coop::unconstrained;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::instrument::WithSubscriber;

use super::database::Database;
use super::session::{Session, Trouble};
use super::sql::Settings;
use crate::store::contract::StoreError;

pub(super) struct Connection {
    pub(super) database: Arc<Database>,
    settings: Settings,
    need: Need,
    state: Mutex<State>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Some operations fail without the connection.
    Necessary,
    /// It only adds speed, and is given up when it is idle or the server is short of connections.
    Optional,
}

#[derive(Default)]
struct State {
    phase: Phase,
    /// The dials that have failed in a row.
    failures: u32,
    /// Set if a statement has failed on the last session.
    no_dial_before: Option<Instant>,
}

#[derive(Default)]
enum Phase {
    #[default]
    Closed,
    Dialling {
        dial: Dial,
        _task: Task,
    },
    Open {
        session: Arc<Session>,
        made_at: Instant,
        used_at: Instant,
    },
    /// Until then, callers get the error of the last dial without another dial.
    Refused {
        error: StoreError,
        until: Instant,
    },
}

type Dial = Shared<BoxFuture<'static, Outcome>>;

#[derive(Clone)]
struct Outcome {
    result: Result<Arc<Session>, StoreError>,
    at: Instant,
}

/// Dropping this ends a dial.
struct Task(AbortHandle);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Connection {
    pub(super) fn new(database: &Arc<Database>, settings: Settings, need: Need) -> Arc<Self> {
        let connection =
            Arc::new(Self { database: database.clone(), settings, need, state: Mutex::default() });
        if need == Need::Optional {
            database.shortage.may_close(&connection);
        }
        connection
    }

    /// The session, for which it dials if need be. Dropping the future does not end the dial.
    pub(super) async fn session(&self) -> Result<Arc<Session>, StoreError> {
        let dial = {
            let mut state = self.state();
            if let Some(session) = self.use_session(&mut state) {
                return Ok(session);
            }
            match &state.phase {
                Phase::Dialling { dial, .. } => dial.clone(),
                Phase::Refused { error, until } if Instant::now() < *until => return Err(error.clone()),
                _ if self.need == Need::Optional && self.database.shortage.is_recent() => {
                    return Err(StoreError::new("the server is short of connections"));
                }
                _ => self.begin_dial(&mut state),
            }
        };
        dial.await.result
    }

    /// The session, if that needs no dial.
    pub(super) fn current(&self) -> Option<Arc<Session>> {
        self.use_session(&mut self.state())
    }

    /// Makes the next caller connect again.
    pub(super) fn reset(&self) {
        let mut state = self.state();
        if matches!(state.phase, Phase::Open { .. }) {
            state.phase = Phase::Closed;
        }
    }

    /// The same for a session on which a statement has failed, unless it was replaced already.
    pub(super) fn discard(&self, failed: &Arc<Session>) {
        let mut state = self.state();
        if let Phase::Open { session, made_at, .. } = &state.phase
            && Arc::ptr_eq(session, failed)
        {
            // If every statement fails, as on a full disk, each would cost a dial.
            state.no_dial_before = Some(*made_at + PAUSE_MIN);
            state.phase = Phase::Closed;
        }
    }

    /// Gives up the session or the dial, and returns whether there was one.
    pub(super) fn close(&self) -> bool {
        let mut state = self.state();
        let is_in_use = matches!(state.phase, Phase::Open { .. } | Phase::Dialling { .. });
        if is_in_use {
            state.phase = Phase::Closed;
        }
        is_in_use
    }

    /// Gives up a session that has not been used for a while. A query that still runs on it goes on.
    pub(super) fn close_if_idle(&self) {
        let mut state = self.state();
        if matches!(state.phase, Phase::Open { used_at, .. } if used_at.elapsed() > IDLE_MAX) {
            state.phase = Phase::Closed;
        }
    }

    /// Whether it has a session, which may have ended.
    pub(super) fn is_open(&self) -> bool {
        matches!(self.state().phase, Phase::Open { .. })
    }

    /// The state, with the outcome of a dial that has ended.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if let Phase::Dialling { dial, .. } = &state.phase
            && let Some(Outcome { result, at }) = unconstrained(dial.clone()).now_or_never()
        {
            state.failures = if result.is_ok() { 0 } else { state.failures.saturating_add(1) };
            state.phase = match result {
                Ok(session) => Phase::Open { session, made_at: at, used_at: at },
                Err(error) => Phase::Refused { error, until: at + self.pause(state.failures) },
            };
        }
        state
    }

    fn use_session(&self, state: &mut State) -> Option<Arc<Session>> {
        let Phase::Open { session, used_at, .. } = &mut state.phase else { return None };
        let is_stale = self.need == Need::Optional && {
            let now = Instant::now();
            now > std::mem::replace(used_at, now) + IDLE_MAX
        };
        if is_stale || session.is_closed() || session.silences != *self.database.silences.borrow() {
            state.phase = Phase::Closed;
            return None;
        }
        Some(session.clone())
    }

    fn begin_dial(&self, state: &mut State) -> Dial {
        let database = self.database.clone();
        let settings = self.settings;
        let need = self.need;
        let not_before = state.no_dial_before.take();
        let dialling = async move {
            if let Some(time) = not_before {
                sleep_until(time).await;
            }
            let result = match need {
                Need::Necessary => dial_necessary(&database, settings).await,
                Need::Optional => dial_optional(&database, settings).await,
            };
            Outcome { result: result.map(Arc::new), at: Instant::now() }
        };

        let task = tokio::spawn(dialling.with_current_subscriber());
        let abort = Task(task.abort_handle());
        let ended = |error| Outcome { result: Err(StoreError::of(&error)), at: Instant::now() };
        let dial = task.map(move |outcome| outcome.unwrap_or_else(ended)).boxed().shared();
        state.phase = Phase::Dialling { dial: dial.clone(), _task: abort };
        dial
    }

    /// How long there is no dial after this many have failed.
    fn pause(&self, failures: u32) -> Duration {
        match self.need {
            Need::Necessary => PAUSE_MAX.min(PAUSE_MIN.saturating_mul(failures)),
            Need::Optional => OPTIONAL_PAUSE,
        }
    }
}

async fn dial_necessary(database: &Database, settings: Settings) -> Result<Session, StoreError> {
    loop {
        match database.connect(settings).await {
            Err(Trouble::Shortage(_)) if database.shortage.make_room() => sleep(PAUSE_MIN).await,
            result => return Ok(result?),
        }
    }
}

async fn dial_optional(database: &Database, settings: Settings) -> Result<Session, StoreError> {
    database.connect(settings).await.map_err(StoreError::from).inspect_err(|error| {
        tracing::warn!(%error, "PostgreSQL gives no optional connection, so the store shares another for a minute");
    })
}

/// The pause after a failed dial grows in steps of the first of these up to the second. So a server that is back is soon noticed, and
/// one that refuses gets about one dial a second for each connection.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// The store works without an optional connection, so it leaves a server in trouble alone.
pub(super) const OPTIONAL_PAUSE: Duration = Duration::from_secs(60);
/// An optional connection that is unused for longer is closed, which leaves the server's room to other nodes.
const IDLE_MAX: Duration = Duration::from_secs(10);
