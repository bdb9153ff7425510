//! A store in PostgreSQL.
//!
//! A commit is one statement, so the server finishes it without its client. `line` has the connections, `sql` the statements.

mod line;
mod sql;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_postgres::config::TargetSessionAttrs;
use tokio_postgres::error::SqlState;
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres::types::FromSql;
use tokio_postgres::{Config, NoTls, Row, Socket};

use self::line::{Line, Trouble};
use self::sql::Query;
use super::contract::{Commit, Epoch, Opened, Store, StoreError, StoreId};

/// A store in a PostgreSQL database, version 13 or later.
///
/// It connects when it is first used and after each failure, and creates its tables if they do not exist. It uses three
/// connections, which clones share. They need a session of their own: no pooler in transaction mode.
///
/// ```
/// use regatta_entities::store::Postgres;
///
/// let store = Postgres::new("postgres://shop@localhost/shop")?;
/// # Ok::<(), regatta_entities::store::StoreError>(())
/// ```
#[derive(Clone)]
pub struct Postgres {
    /// Claims can wait for a lock, and commits for the disk. Reads wait for neither.
    claims: Arc<Line>,
    commits: Arc<Line>,
    reads: Arc<Line>,
    /// The latest epoch of each shard that was claimed here. After a fail-over, the lines may lead to different servers.
    claimed: Arc<Mutex<BTreeMap<(&'static str, u32), Epoch>>>,
}

impl Postgres {
    /// A store at a URL, or at settings such as `host=db user=shop`, without TLS.
    ///
    /// # Errors
    /// The text is neither.
    pub fn new(url: &str) -> Result<Self, StoreError> {
        Ok(Self::with_tls(url.parse().map_err(|error| StoreError::of(&error))?, NoTls))
    }

    /// A store that uses TLS, for example that of the crate `tokio-postgres-rustls`.
    pub fn with_tls<T>(mut config: Config, tls: T) -> Self
    where
        T: MakeTlsConnect<Socket, Stream: Send, TlsConnect: Send + TlsConnect<Socket, Future: Send>>,
        T: Clone + Send + Sync + 'static,
    {
        config.target_session_attrs(TargetSessionAttrs::ReadWrite);
        let dial = line::dial(config, tls);
        let line = || Arc::new(Line::new(&dial));
        Self { claims: line(), commits: line(), reads: line(), claimed: Arc::default() }
    }
}

impl Store for Postgres {
    async fn open(&self, kind: &'static str, shards: u32) -> Result<Opened, StoreError> {
        let rows = self.claims.query(Query::Open, &[&kind, &shards.cast_signed()]).await?;
        let id: i64 = only(&rows, 0)?;
        Ok(Opened { id: StoreId(id.cast_unsigned()), shards: only::<i32>(&rows, 1)?.cast_unsigned() })
    }

    async fn claim(&self, kind: &'static str, shard: u32) -> Result<Epoch, StoreError> {
        let number = shard.cast_signed();
        let claim = async || self.claims.query(Query::Claim, &[&kind, &number]).await;

        let rows = match claim().await {
            // The last bytes of the previous owner's commit have not arrived, so the server holds its locks.
            Err(Trouble::Server(error)) if error.code() == Some(&SqlState::LOCK_NOT_AVAILABLE) => {
                self.reads.query(Query::EndStalled, &[]).await?;
                claim().await?
            }
            result => result?,
        };

        let epoch = Epoch(only::<i64>(&rows, 0)?.cast_unsigned());
        self.claimed
            .lock()
            .entry((kind, shard))
            .and_modify(|latest| *latest = epoch.max(*latest))
            .or_insert(epoch);
        Ok(epoch)
    }

    async fn load(&self, kind: &'static str, shard: u32, key: &str) -> Result<Option<Vec<u8>>, StoreError> {
        let claimed = self.claimed.lock().get(&(kind, shard)).copied();
        let rows = self.reads.query(Query::Load, &[&kind, &shard.cast_signed(), &key.as_bytes()]).await?;

        if only::<Option<i64>>(&rows, 1)?.map(|epoch| Epoch(epoch.cast_unsigned())) < claimed {
            self.reads.reset().await;
            return Err(StoreError::new(
                "the server lacks a claim that was committed: it is no longer the primary, or has lost data",
            ));
        }
        only(&rows, 0)
    }

    async fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Result<Vec<u32>, StoreError> {
        let shards: Vec<i32> = commits.iter().map(|commit| commit.shard.cast_signed()).collect();
        let epochs: Vec<i64> = commits.iter().map(|commit| commit.epoch.0.cast_signed()).collect();

        let mut columns = Columns::default();
        for commit in &commits {
            columns.add(commit);
        }
        let Columns { homes, keys, records, dues } = columns;

        let rows = if keys.is_empty() {
            self.commits.query(Query::Check, &[&kind, &shards, &epochs]).await?
        } else {
            self.commits
                .query(Query::Commit, &[&kind, &shards, &epochs, &homes, &keys, &records, &dues])
                .await?
        };
        // The refusal may be that of a server which is no longer the primary.
        if rows.len() < shards.len() {
            self.commits.reset().await;
        }
        rows.iter().map(|row| value(row, 0).map(i32::cast_unsigned)).collect()
    }

    async fn due(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        now_us: u64,
        max: u32,
    ) -> Result<Vec<String>, StoreError> {
        let shards: Vec<i32> = shards.into_iter().map(u32::cast_signed).collect();
        let rows =
            self.reads.query(Query::Due, &[&kind, &shards, &now_us.cast_signed(), &i64::from(max)]).await?;
        rows.iter().map(|row| Ok(String::from_utf8_lossy(value(row, 0)?).into_owned())).collect()
    }
}

impl fmt::Debug for Postgres {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Postgres").finish_non_exhaustive()
    }
}

/// The changes of all commits, as one array for each column.
#[derive(Default)]
struct Columns<'a> {
    homes: Vec<i32>,
    keys: Vec<&'a [u8]>,
    records: Vec<Option<&'a [u8]>>,
    dues: Vec<Option<i64>>,
}

impl<'a> Columns<'a> {
    fn add(&mut self, commit: &'a Commit) {
        for change in &commit.changes {
            self.homes.push(commit.shard.cast_signed());
            self.keys.push(change.key.as_bytes());
            self.records.push(change.record.as_deref());
            self.dues.push(change.due_us.map(u64::cast_signed));
        }
    }
}

fn only<'a, T: FromSql<'a>>(rows: &'a [Row], column: usize) -> Result<T, StoreError> {
    value(rows.first().ok_or_else(|| StoreError::new("the server has returned no row"))?, column)
}

fn value<'a, T: FromSql<'a>>(row: &'a Row, column: usize) -> Result<T, StoreError> {
    row.try_get(column).map_err(|error| StoreError::of(&error))
}
