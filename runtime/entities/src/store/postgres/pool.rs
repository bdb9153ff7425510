//! The connections for the statements of a program. Each transaction has a connection to itself.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use tokio::sync::{Mutex, MutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_postgres::Error;

use super::connection::{Connection, Need};
use super::database::Database;
use super::identity;
use super::session::{Session, Trouble};
use super::sql::{SYNC_COMMIT, Settings};
use crate::store::StoreError;

/// Connections that are made when they are needed.
pub(super) struct Pool {
    necessary: Mutex<Arc<Connection>>,
    optional: [Mutex<Arc<Connection>>; 2 * TURNS - 1],
    /// Neither the hosts nor the queries of the program can take all connections.
    hosts: Arc<Semaphore>,
    program: Arc<Semaphore>,
}

#[derive(Clone, Copy)]
pub(super) enum Access {
    ReadForProgram,
    ReadForHost,
    Write,
}

/// The right to run one transaction.
pub(super) struct Admission {
    mode: &'static str,
    _permit: OwnedSemaphorePermit,
}

/// How a transaction ends.
pub(super) enum End {
    Commit,
    RollBack,
    /// Closing the connection rolls it back.
    Close,
}

/// The use of a connection. Dropping this closes the connection while it is in a transaction.
struct Turn<'a> {
    connection: MutexGuard<'a, Arc<Connection>>,
    session: Arc<Session>,
    is_in_transaction: bool,
}

impl<'a> Turn<'a> {
    async fn on(connection: MutexGuard<'a, Arc<Connection>>) -> Result<Self, StoreError> {
        let session = connection.session().await?;
        Ok(Self { connection, session, is_in_transaction: false })
    }

    async fn end(mut self, end: End) -> Result<(), Trouble> {
        let statements = match end {
            // A restore may have begun in the meantime.
            End::Commit => &format!("SELECT {SYNC_COMMIT}, {}; COMMIT", self.session.guard),
            End::RollBack => "ROLLBACK",
            End::Close => return Ok(()),
        };
        self.session
            .client
            .batch_execute(statements)
            .await
            .map_err(|error| identity::explain(error.into()))?;
        self.is_in_transaction = false;
        Ok(())
    }

    /// Keeps the connection after an error of a row.
    async fn fail(self, trouble: Trouble) -> Trouble {
        if trouble.reveals_pooler() {
            self.connection.database.met_pooler();
        }
        if trouble.is_of_a_row() {
            let _closed_instead = self.end(End::RollBack).await;
        }
        trouble
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        if self.is_in_transaction {
            self.connection.reset();
        }
    }
}

impl Pool {
    pub(super) fn new(database: &Arc<Database>) -> Self {
        let connection = |need| Mutex::new(Connection::new(database, SETTINGS, need));
        Self {
            necessary: connection(Need::Necessary),
            optional: std::array::from_fn(|_| connection(Need::Optional)),
            hosts: Semaphore::new(TURNS).into(),
            program: Semaphore::new(TURNS).into(),
        }
    }

    pub(super) async fn admit(&self, access: Access) -> Result<Admission, Trouble> {
        let (mode, permits) = match access {
            Access::ReadForProgram => ("READ ONLY", &self.program),
            Access::ReadForHost => ("READ ONLY", &self.hosts),
            Access::Write => ("READ WRITE", &self.hosts),
        };
        let permit =
            timeout(PATIENCE, permits.clone().acquire_owned()).await.map_err(|_| too_late("got its turn"))?;
        Ok(Admission { mode, _permit: permit.expect("the semaphore is never closed") })
    }

    pub(super) async fn transact<T, F>(
        &self,
        admission: Admission,
        work: impl FnOnce(Arc<Session>) -> F,
    ) -> Result<T, Trouble>
    where
        F: Future<Output = Result<(End, T), Error>>,
    {
        let mode = admission.mode;
        let transaction = async {
            let turn = match self.begin(mode).await {
                // A new session finds out what has become of the store, and whether that is back.
                Err(trouble) if identity::is_changed(&trouble) => {
                    self.begin(mode).await.map_err(identity::explain)?
                }
                begun => begun?,
            };

            match work(turn.session.clone()).await.map_err(Trouble::Server) {
                Ok((end, result)) => turn.end(end).await.map(|()| result),
                Err(trouble) => Err(turn.fail(trouble).await),
            }
        };
        timeout(PATIENCE, transaction).await.map_err(|_| too_late("ended"))?
    }

    async fn begin(&self, mode: &str) -> Result<Turn<'_>, Trouble> {
        let mut turn = self.take_turn().await.map_err(Trouble::Other)?;
        turn.is_in_transaction = true;

        // A session of our own has had the settings from its start.
        let begin = if turn.session.is_own() { "BEGIN" } else { &SETTINGS.as_transaction() };
        // Going back to the savepoint releases the guard's lock, with which a long transaction would hold up a restore.
        let begin = format!(
            "{begin}; SET TRANSACTION {mode}; {USUAL_PLANS}; SAVEPOINT guard; SELECT {}; ROLLBACK TO guard; RELEASE guard",
            turn.session.guard
        );
        turn.session.client.batch_execute(&begin).await?;
        Ok(turn)
    }

    /// An optional connection is dialled only if the necessary one stays in use, and is not waited for once that is free.
    async fn take_turn(&self) -> Result<Turn<'_>, StoreError> {
        let optional = async {
            let (connection, ..) = select_all(self.optional.iter().map(|it| Box::pin(it.lock()))).await;
            if !connection.is_open() {
                sleep(DIAL_AFTER).await;
            }
            Turn::on(connection).await
        };
        tokio::select! {
            biased;
            connection = self.necessary.lock() => Turn::on(connection).await,
            Ok(turn) = optional => Ok(turn),
        }
    }
}

fn too_late(done: &str) -> Trouble {
    Trouble::Other(StoreError::new(format!("the transaction has not {done} within {} s", PATIENCE.as_secs())))
}

/// So many projections and so many queries run at once.
const TURNS: usize = 2;
/// Most transactions end sooner than a new session would begin.
const DIAL_AFTER: Duration = Duration::from_millis(20);
/// How long a transaction waits for its turn, and then may take.
const PATIENCE: Duration = Duration::from_secs(10);
pub(super) const SETTINGS: Settings = Settings { lock_timeout: "2s" };
/// Takes back what only the store's statements need.
pub(super) const USUAL_PLANS: &str =
    "SET LOCAL enable_seqscan = on; SET LOCAL enable_bitmapscan = on; SET LOCAL plan_cache_mode = auto";
