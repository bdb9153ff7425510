//! A connection to the server, which is made again after a failure.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::database::Database;
use super::session::{Session, Trouble};
use super::sql::{Query, Settings};
use crate::store::contract::StoreError;

/// A connection on which any number of queries are pipelined.
pub(super) struct Line {
    database: Arc<Database>,
    settings: Settings,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    session: Option<Arc<Session>>,
    /// Why the last dial has failed, and until when queries get that error without another one.
    refusal: Option<(StoreError, Instant)>,
}

impl Line {
    pub(super) fn new(database: &Arc<Database>, settings: Settings) -> Self {
        Self { database: database.clone(), settings, state: Mutex::default() }
    }

    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let mut silences = self.database.silences.subscribe();
        let mut used = None;
        let exchange = async {
            let session = self.session().await?;
            let (_, session) = used.insert((session.answers.load(Relaxed), session));
            let rows = session.run(query, values).await;
            session.answers.fetch_add(1, Relaxed);
            Ok(rows?)
        };

        let failed = |why| Err(Trouble::Other(StoreError::new(why)));
        let (result, is_late) = tokio::select! {
            biased;
            result = exchange => (result, false),
            _ = silences.changed() => (failed("the server has not answered another connection within 5 s"), false),
            () = sleep(PATIENCE) => (failed("the server has not answered within 5 s"), true),
        };

        // After a fail-over, the connection may lead to a server that is gone or only reads.
        if let (Err(trouble), Some((answers, session))) = (&result, used)
            && !trouble.is_lock_timeout()
        {
            // A pooler that passes settings on has still lost or mixed up the prepared statements.
            if matches!(trouble.code(), "26000" | "42P05") {
                self.database.met_pooler();
            }
            if is_late && answers == session.answers.load(Relaxed) {
                self.database.replace_all(&session);
            }
            self.state.lock().await.session.take_if(|current| Arc::ptr_eq(current, &session));
        }
        result
    }

    /// Makes the next query connect again.
    pub(super) async fn reset(&self) {
        self.state.lock().await.session = None;
    }

    /// Connects, unless it is connected.
    pub(super) async fn connect(&self) -> Result<(), Trouble> {
        self.session().await.map(drop)
    }

    async fn session(&self) -> Result<Arc<Session>, Trouble> {
        let mut state = self.state.lock().await;
        let silences = *self.database.silences.borrow();
        if let Some(session) = state.session.as_ref().filter(|it| !it.is_closed() && it.silences == silences)
        {
            return Ok(session.clone());
        }
        if let Some((error, _)) = state.refusal.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Err(Trouble::Other(error.clone()));
        }

        match self.database.connect(self.settings).await {
            Ok(session) => Ok(state.session.insert(Arc::new(session)).clone()),
            Err(error) => {
                state.refusal = Some((error.clone(), Instant::now() + DIAL_PAUSE));
                Err(Trouble::Other(error))
            }
        }
    }
}

pub(super) const PATIENCE: Duration = Duration::from_secs(5);
const DIAL_PAUSE: Duration = Duration::from_millis(200);
