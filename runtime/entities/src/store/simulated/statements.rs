//! The statements of a program, in an SQLite database in memory.

use std::time::Duration;

use rusqlite::Connection;

use super::cost::Cost;
use super::{Simulated, Tables};
use crate::store::replay::log::Step;
use crate::store::sqlite::statements::{PROJECTIONS, query, transact};
use crate::store::{Recording, RecordingError, Sql, SqlRow, SqlStore, StoreError, StoreFuture};

impl Simulated {
    /// Makes it note its SQL for a [`Recording`], up to 64 MiB. Call this before the store runs any; further calls change
    /// nothing, so each host may make one. This needs the feature `sqlite`.
    pub fn record(&self) {
        self.tables.lock().log.begin();
    }

    /// What it has noted so far, with the present content of its tables. This takes no simulated time, and meets no fault.
    ///
    /// # Errors
    /// [`record`](Self::record) was not called in time, or the bound was passed.
    pub fn recording(&self) -> Result<Recording, RecordingError> {
        let mut tables = self.tables.lock();
        let content =
            tables.database().and_then(|database| content(database)).map_err(RecordingError::Tables)?;
        Recording::of(tables.log.bytes()?, content)
    }
}

impl SqlStore for Simulated {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        self.transact_within(guard, statements, Duration::MAX)
    }

    fn transact_within(&self, guard: Sql, statements: Vec<Sql>, limit: Duration) -> StoreFuture<'_, bool> {
        Box::pin(self.exchange_at(Cost::of_transaction(statements.len(), limit), move |tables| {
            // Only the simulated time counts, so that a run does not depend on the machine.
            let is_committed = transact(tables.database()?.transaction()?, &guard, &statements, |_| Ok(()))?;
            if is_committed {
                tables.log.note(|| {
                    Step::Transaction([guard].into_iter().chain(statements).map(Into::into).collect())
                });
            }
            Ok(is_committed)
        }))
    }

    fn query(&self, sql: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(self.exchange(move |tables| {
            let rows = query(tables.database()?, &sql, max)?;
            tables.log.note(|| Step::Query { query: sql.into(), max, rows: rows.clone().into() });
            Ok(rows)
        }))
    }
}

impl Tables {
    fn database(&mut self) -> Result<&mut Connection, StoreError> {
        match &mut self.database {
            Some(database) => Ok(database),
            unused => {
                let database = Connection::open_in_memory()?;
                database.execute_batch(PROJECTIONS)?;
                Ok(unused.insert(database))
            }
        }
    }
}

/// The rows of each table.
fn content(database: &Connection) -> Result<Vec<Step>, StoreError> {
    let mut names = database.prepare(TABLE_NAMES)?;
    let table = |name: rusqlite::Result<String>| {
        let name = name?;
        let all = Sql::new(format!(r#"SELECT * FROM "{}""#, name.replace('"', r#""""#)));
        Ok(Step::Table { name, rows: query(database, &all, usize::MAX)?.into() })
    };
    names.query_map([], |row| row.get(0))?.map(table).collect()
}

/// Without those that SQLite keeps for itself.
const TABLE_NAMES: &str =
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND name NOT GLOB 'sqlite_*' ORDER BY name";
