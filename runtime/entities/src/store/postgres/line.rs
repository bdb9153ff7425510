//! One connection to the server, which is made again after a failure.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::Mutex;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::ToSql;
use tokio_postgres::{Client, Config, Error, Row, Socket, Statement};

use super::sql::{self, Query};
use crate::store::contract::StoreError;

/// Connects to the server, with TLS of any type.
pub(super) type Dial = Arc<dyn Fn() -> BoxFuture<'static, Result<(Client, Driver), Error>> + Send + Sync>;

pub(super) fn dial<T>(config: Config, tls: T) -> Dial
where
    T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send + TlsConnect<Socket, Future: Send>>,
    T: Clone + Send + Sync + 'static,
{
    Arc::new(move || {
        let config = config.clone();
        let tls = tls.clone();
        Box::pin(async move {
            let (client, connection) = config.connect(tls).await?;
            Ok((client, Driver(tokio::spawn(connection))))
        })
    })
}

/// The task of a connection. Dropping this closes the socket, even if the server is silent.
pub(super) struct Driver(JoinHandle<Result<(), Error>>);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// A connection on which any number of queries are pipelined.
pub(super) struct Line {
    dial: Dial,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    session: Option<Arc<Session>>,
    /// Why the last dial has failed, and until when queries get that error without another one.
    refusal: Option<(StoreError, Instant)>,
}

struct Session {
    client: Client,
    /// In the order of [`Query::ALL`].
    statements: Vec<Statement>,
    _driver: Driver,
}

/// Why a query has no result.
pub(super) enum Trouble {
    Server(Error),
    Other(StoreError),
}

impl Line {
    pub(super) fn new(dial: &Dial) -> Self {
        Self { dial: dial.clone(), state: Mutex::default() }
    }

    pub(super) async fn query(
        &self,
        query: Query,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, Trouble> {
        let mut used = None;
        let exchange = async {
            let session = used.insert(self.session().await?);
            Ok(session.client.query(&session.statements[query as usize], values).await?)
        };
        let silent = |_| Err(Trouble::Other(StoreError::new("the server has not answered within 5 s")));
        let result = tokio::time::timeout(PATIENCE, exchange).await.unwrap_or_else(silent);

        // After a fail-over, the connection may lead to a server that is gone or only reads.
        if let (Err(_), Some(failed)) = (&result, used) {
            self.state.lock().await.session.take_if(|current| Arc::ptr_eq(current, &failed));
        }
        result
    }

    /// Makes the next query connect again.
    pub(super) async fn reset(&self) {
        self.state.lock().await.session = None;
    }

    async fn session(&self) -> Result<Arc<Session>, Trouble> {
        let mut state = self.state.lock().await;
        if let Some(session) = state.session.as_ref().filter(|session| !session.client.is_closed()) {
            return Ok(session.clone());
        }
        if let Some((error, _)) = state.refusal.as_ref().filter(|(_, until)| Instant::now() < *until) {
            return Err(Trouble::Other(error.clone()));
        }

        match self.connect().await.map_err(StoreError::from) {
            Ok(session) => Ok(state.session.insert(Arc::new(session)).clone()),
            Err(error) => {
                state.refusal = Some((error.clone(), Instant::now() + DIAL_PAUSE));
                Err(Trouble::Other(error))
            }
        }
    }

    async fn connect(&self) -> Result<Session, Trouble> {
        let (client, driver) = (self.dial)().await?;
        client.batch_execute(sql::SETTINGS).await?;
        client.batch_execute(sql::TABLES).await?;
        let format = client.query_one("SELECT format FROM regatta_store", &[]).await?.try_get(0)?;
        StoreError::unless_format_1(format).map_err(Trouble::Other)?;

        let mut statements = Vec::new();
        for query in Query::ALL {
            statements.push(client.prepare(query.text()).await?);
        }
        Ok(Session { client, statements, _driver: driver })
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        Self::Server(error)
    }
}

impl From<Trouble> for StoreError {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Server(error) => Self::of(&error),
            Trouble::Other(error) => error,
        }
    }
}

const PATIENCE: Duration = Duration::from_secs(5);
const DIAL_PAUSE: Duration = Duration::from_millis(200);
