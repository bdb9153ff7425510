//! The statements of a program, in an SQLite database in memory.

use std::time::Duration;

use rusqlite::Connection;

use super::cost::Cost;
use super::{Simulated, Tables};
use crate::store::sqlite::statements::{PROJECTIONS, query, transact};
use crate::store::{Sql, SqlRow, SqlStore, StoreError, StoreFuture};

impl SqlStore for Simulated {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        self.transact_within(guard, statements, Duration::MAX)
    }

    fn transact_within(&self, guard: Sql, statements: Vec<Sql>, limit: Duration) -> StoreFuture<'_, bool> {
        Box::pin(self.exchange_at(Cost::of_transaction(statements.len(), limit), move |tables| {
            // Only the simulated time counts, so that a run does not depend on the machine.
            transact(tables.database()?.transaction()?, &guard, &statements, |_| Ok(()))
        }))
    }

    fn query(&self, sql: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(self.exchange(move |tables| query(tables.database()?, &sql, max)))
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
