//! Notices that a restore has taken a checkpoint and its tables to different times.
//!
//! A backup of the tables `regatta_*` has the checkpoint of a projection, but lacks its tables if the program names them. So each
//! transaction of such a projection also writes its checkpoint to `_regatta_projections`, which that backup lacks too. The copy
//! then tells how far the tables really are.

use crate::entity::AnyProjection;
use crate::host::Host;
use crate::outbox::{Checkpoint, TableSet, TableSetId};
use crate::store::{Sql, SqlValue, StoreError};

pub(crate) struct CheckpointCopy<'a> {
    host: &'a Host,
    /// Whether a copy is kept. `None` until the store has shown whether it can be.
    is_kept: Option<bool>,
    /// The last checkpoint that is known to fit the tables, as it is stored.
    trusted: Vec<u8>,
}

impl<'a> CheckpointCopy<'a> {
    pub(crate) fn new(host: &'a Host, projection: &AnyProjection) -> Self {
        Self { host, is_kept: projection.has_sets().then_some(false), trusted: Vec::new() }
    }

    /// Whether the tables are elsewhere than this checkpoint says. That is also so if another host has just advanced them.
    pub(crate) async fn contradicts(&mut self, set: &TableSet) -> Result<bool, StoreError> {
        let Ok(own) = &set.checkpoint else { return Ok(false) };
        if set.stored == self.trusted || !self.is_kept().await? {
            return Ok(false);
        }

        let read = Sql::new(READ).bind(set.id.row_name(self.host.kind));
        let rows = self.host.sql_store().query_for_host(read, 1).await.inspect_err(|_| self.doubt())?;
        let copy = match rows.first().and_then(|row| row.get("checkpoint")) {
            Some(SqlValue::Bytes(stored)) => Checkpoint::decode(stored).ok(),
            _ => None,
        };

        let is_ahead = copy.as_ref().is_some_and(|copy| copy.is_ahead_of(own));
        // Earlier releases write no copy, so they leave it behind without any harm.
        let is_behind = own.notes.has_copy && copy.is_none_or(|copy| own.is_ahead_of(&copy));
        if !is_ahead && !is_behind {
            self.trust(set);
        }
        Ok(is_ahead || is_behind)
    }

    /// Makes the row of a checkpoint, and adds its copy to the statements that lead to it.
    pub(crate) async fn row(
        &mut self,
        id: TableSetId,
        mut checkpoint: Checkpoint,
        statements: &mut Vec<Sql>,
    ) -> Result<TableSet, StoreError> {
        let is_kept = self.is_kept().await?;
        checkpoint.notes.has_copy = is_kept;
        let set = TableSet::new(id, checkpoint);
        if is_kept {
            statements.push(Sql::new(WRITE).bind(set.id.row_name(self.host.kind)).bind(&set.stored[..]));
        }
        Ok(set)
    }

    /// Notes a checkpoint that this host has committed, which need not be compared.
    pub(crate) fn trust(&mut self, set: &TableSet) {
        if self.is_kept == Some(true) {
            self.trusted.clone_from(&set.stored);
        }
    }

    /// Has the table checked again after a failure, because it may have been dropped.
    pub(crate) fn doubt(&mut self) {
        self.is_kept.take_if(|is_kept| *is_kept);
    }

    async fn is_kept(&mut self) -> Result<bool, StoreError> {
        if let Some(is_kept) = self.is_kept {
            return Ok(is_kept);
        }

        // A role that may not create tables can still use one that exists.
        let result = match self.run(&[CREATE, PROBE]).await {
            Ok(()) => Ok(()),
            Err(error) => self.run(&[PROBE]).await.map_err(|_| error),
        };
        if let Err(error) = &result {
            // If this fails too, the cause is the store and not the table.
            self.run(&[]).await?;
            tracing::warn!(
                kind = self.host.kind,
                "a projection without `TABLES` will not notice a restore that leaves its tables out: {error}; \
                 run `{CREATE}`, let this role read and write that table, and restart the node"
            );
        }
        Ok(*self.is_kept.insert(result.is_ok()))
    }

    /// Runs statements in one transaction. Its guard inserts a row that it deletes again, so hosts create the table in turn.
    async fn run(&self, statements: &[&'static str]) -> Result<(), StoreError> {
        let statements = statements.iter().copied().chain([UNLOCK]).map(Sql::new).collect();
        self.host.sql_store().transact(Sql::new(LOCK).bind(&[0_u8][..]), statements).await.map(drop)
    }
}

const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS _regatta_projections (name text PRIMARY KEY, checkpoint bytea NOT NULL)";
/// It changes nothing, and needs the privileges of `READ` and `WRITE`.
const PROBE: &str = "INSERT INTO _regatta_projections SELECT * FROM _regatta_projections WHERE false
    ON CONFLICT (name) DO UPDATE SET checkpoint = excluded.checkpoint";
const READ: &str = "SELECT checkpoint FROM _regatta_projections WHERE name = $1";
const WRITE: &str =
    "INSERT INTO _regatta_projections VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET checkpoint = $2";
const LOCK: &str = "INSERT INTO regatta_projections VALUES ('', $1)";
const UNLOCK: &str = "DELETE FROM regatta_projections WHERE name = ''";
