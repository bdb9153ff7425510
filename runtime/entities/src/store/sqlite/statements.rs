//! The statements of a program, in SQLite.

use std::time::{Duration, Instant};

use regatta_text::numbers::exact_float;
use rusqlite::types::{Value, ValueRef};
use rusqlite::{CachedStatement, Connection, Transaction, TransactionBehavior};

use super::{Access, Sqlite};
use crate::store::sql::PROJECTION_ROWS;
use crate::store::values::calendar::{time_text, unix_us};
use crate::store::values::value::uuid_text;
use crate::store::{Sql, SqlRow, SqlStore, SqlValue, StoreError, StoreFuture};

impl SqlStore for Sqlite {
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool> {
        self.transact_within(guard, statements, Duration::MAX)
    }

    fn transact_within(&self, guard: Sql, statements: Vec<Sql>, limit: Duration) -> StoreFuture<'_, bool> {
        let work = move |transaction: Transaction<'_>| {
            // The wait for another process does not count.
            let began = Instant::now();
            let may_go_on = |done| match began.elapsed() {
                taken if done > 0 && taken > limit => Err(too_slow(done, statements.len(), limit)),
                _ => Ok(()),
            };
            let result = transact(transaction, &guard, &statements, may_go_on);
            Ok((result, began.elapsed()))
        };
        Box::pin(async {
            self.pacer.run(self.begin(&self.writer, TransactionBehavior::Immediate, work)).await?
        })
    }

    fn query(&self, sql: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(self.begin(&self.queries, TransactionBehavior::Deferred, move |db| query(&db, &sql, max)))
    }

    fn query_for_host(&self, sql: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        Box::pin(self.run(Access::Read, move |db| query(db, &sql, max)))
    }

    fn projection_rows(&self, prefix: String) -> StoreFuture<'_, Vec<SqlRow>> {
        let read = self.query_for_host(Sql::new(PROJECTION_ROWS).bind(prefix.clone()), usize::MAX);
        Box::pin(async move { self.checkpoints.read(&prefix, read).await })
    }
}

/// Before each statement, `may_go_on` gets the number of those that have run. Any error rolls the transaction back.
pub(in crate::store) fn transact(
    transaction: Transaction<'_>,
    guard: &Sql,
    statements: &[Sql],
    may_go_on: impl Fn(usize) -> Result<(), StoreError>,
) -> Result<bool, StoreError> {
    if prepare(&transaction, guard)?.raw_execute()? == 0 {
        return Ok(false);
    }

    for (done, sql) in statements.iter().enumerate() {
        may_go_on(done)?;
        // As in PostgreSQL, it may return rows.
        prepare(&transaction, sql)?.raw_query().mapped(|_| Ok(())).collect::<Result<(), _>>()?;
    }
    transaction.commit()?;
    Ok(true)
}

pub(in crate::store) fn query(db: &Connection, sql: &Sql, max: usize) -> Result<Vec<SqlRow>, StoreError> {
    let mut statement = prepare(db, sql)?;
    // SQLite calls `BEGIN` and `ATTACH` read-only too.
    if !statement.readonly() || statement.column_count() == 0 {
        return Err(StoreError::new("a query must be read-only"));
    }

    let rows = statement.raw_query().mapped(|row| {
        let names = row.as_ref().column_names().enumerate();
        names.map(|(column, name)| Ok((name.to_owned(), from_sqlite(row.get_ref(column)?)))).collect()
    });
    Ok(rows.take(max).collect::<Result<_, _>>()?)
}

fn prepare<'a>(db: &'a Connection, sql: &Sql) -> Result<CachedStatement<'a>, StoreError> {
    let mut statement = db.prepare_cached(&sql.text)?;
    if statement.parameter_count() != sql.values.len() {
        return Err(
            rusqlite::Error::InvalidParameterCount(sql.values.len(), statement.parameter_count()).into()
        );
    }

    // For SQLite, `$2` is a name, and is the first parameter if it comes first.
    for (number, value) in (1..).zip(&sql.values) {
        bind(&mut statement, &format!("${number}"), value)?;
    }
    Ok(statement)
}

fn bind(statement: &mut CachedStatement<'_>, name: &str, value: &SqlValue) -> Result<(), StoreError> {
    Ok(match value {
        SqlValue::Null => statement.raw_bind_parameter(name, ValueRef::Null),
        SqlValue::Bool(truth) => statement.raw_bind_parameter(name, truth),
        SqlValue::Integer(number) => statement.raw_bind_parameter(name, number),
        SqlValue::Real(number) => statement.raw_bind_parameter(name, number),
        SqlValue::Decimal(digits) => {
            statement.raw_bind_parameter(name, exact_number(digits).ok_or_else(|| too_many_digits(name))?)
        }
        // A column of the type `jsonb` makes a number of any text that is one, and rounds it. It leaves bytes alone.
        SqlValue::Json(text) if is_long_number(text.trim()) => {
            statement.raw_bind_parameter(name, text.as_bytes())
        }
        SqlValue::Text(text) | SqlValue::Json(text) => statement.raw_bind_parameter(name, text),
        SqlValue::Bytes(bytes) => statement.raw_bind_parameter(name, bytes),
        SqlValue::Uuid(id) => statement.raw_bind_parameter(name, uuid_text(*id)),
        SqlValue::Timestamp(time) => statement.raw_bind_parameter(name, time_text(unix_us(*time))?),
    }?)
}

/// `None` if SQLite would round the number.
fn exact_number(digits: &str) -> Option<Value> {
    digits.parse().map(Value::Integer).ok().or_else(|| exact_float(digits).map(Value::Real))
}

fn is_long_number(json: &str) -> bool {
    json.starts_with(|first: char| first == '-' || first.is_ascii_digit()) && exact_number(json).is_none()
}

fn too_many_digits(parameter: &str) -> StoreError {
    StoreError::new(format!(
        "SQLite cannot hold the decimal in {parameter} exactly; round it, or bind it as a string for a `text` column"
    ))
}

fn too_slow(done: usize, all: usize, limit: Duration) -> StoreError {
    StoreError::new(format!(
        "the transaction was rolled back at its limit of {limit:?}, after {done} of {all} statements; \
         make them faster, as with an index"
    ))
}

fn from_sqlite(value: ValueRef<'_>) -> SqlValue {
    match value {
        ValueRef::Null => SqlValue::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) => number.into(),
        ValueRef::Text(text) => String::from_utf8_lossy(text).into_owned().into(),
        ValueRef::Blob(bytes) => bytes.into(),
    }
}

pub(in crate::store) const PROJECTIONS: &str =
    "CREATE TABLE regatta_projections (name TEXT PRIMARY KEY, checkpoint BLOB NOT NULL)";
