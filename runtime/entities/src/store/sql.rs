//! Statements for a program's own tables, in the database of a store.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::contract::{Store, StoreError};
use super::outbox::StoreFuture;
use super::upsert::UpsertMark;
use super::values::decode;
use super::values::value::SqlValue;

/// One SQL statement with its parameters, which are `$1`, `$2` and so on in every store.
///
/// ```
/// use regatta_entities::store::{Simulated, Sql};
///
/// #[derive(serde::Deserialize)]
/// struct Line {
///     item: String,
///     cents: u64,
/// }
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), regatta_entities::store::StoreError> {
/// # let store = Simulated::default();
/// let query = Sql::new("SELECT $1 AS item, 100 * $2 AS cents").bind("tea").bind(3);
/// let lines: Vec<Line> = query.fetch(&store).await?;
/// assert_eq!((lines[0].item.as_str(), lines[0].cents), ("tea", 300));
/// # Ok(()) }
/// ```
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
#[must_use = "a statement does nothing by itself"]
pub struct Sql {
    /// The statement.
    pub text: Cow<'static, str>,
    /// Its parameters.
    pub values: Vec<SqlValue>,
    pub(super) upsert: Option<UpsertMark>,
}

impl Sql {
    /// A statement. Never put a user's text into it: [`bind`](Self::bind) that.
    pub fn new(text: impl Into<Cow<'static, str>>) -> Self {
        Self { text: text.into(), values: Vec::new(), upsert: None }
    }

    /// Adds the next parameter. [`SqlValue`] lists the types, which need no cast.
    ///
    /// It accepts `bool`, `i32`, `u32`, `i64`, `f64`, strings, bytes and `SystemTime`, and an `Option` of any of them.
    pub fn bind(mut self, value: impl Into<SqlValue>) -> Self {
        self.values.push(value.into());
        self
    }

    /// Runs a query that only reads, and returns its rows. The names of its columns are those of the fields of `T`.
    ///
    /// # Errors
    /// The store or the query has failed, it has more than 10,000 rows, or a row is no `T`. Nothing was changed.
    pub async fn fetch<T: DeserializeOwned>(self, store: &impl Store) -> Result<Vec<T>, StoreError> {
        let rows = store.sql().ok_or_else(StoreError::no_sql)?.query(self, ROWS_MAX + 1).await?;
        if rows.len() > ROWS_MAX {
            return Err(StoreError::new(format!("the query has more than {ROWS_MAX} rows; give it a LIMIT")));
        }

        rows.into_iter().map(decode::row).collect::<Result<_, _>>().map_err(|error| {
            StoreError::new(format!("a row is no `{}`: {error}", std::any::type_name::<T>()))
        })
    }
}

/// The values of a row, by the names of its columns.
pub type SqlRow = BTreeMap<String, SqlValue>;

/// Runs the statements of [projections](crate::Projection). A [`Store`] returns it from [`sql`](Store::sql).
///
/// Once its outbox is enabled, it has the table `regatta_projections`, with the text `name` as the primary key and the bytes
/// `checkpoint`.
pub trait SqlStore: Send + Sync {
    /// In one transaction, runs `guard`, and the statements in order if that has changed a row. Returns whether it has.
    fn transact(&self, guard: Sql, statements: Vec<Sql>) -> StoreFuture<'_, bool>;

    /// Does what [`transact`](Self::transact) does, but may fail without an effect once it has taken `limit`. A projection uses
    /// it for a step that it can split. Implement it if a transaction keeps entities from committing. The default has no limit.
    fn transact_within(&self, guard: Sql, statements: Vec<Sql>, limit: Duration) -> StoreFuture<'_, bool> {
        let _ = limit;
        self.transact(guard, statements)
    }

    /// The first `max` rows of a query. It refuses one that writes.
    fn query(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>>;

    /// Does what [`query`](Self::query) does, for a short query of a host. Implement it if the queries of the program can keep
    /// another query waiting. The default calls `query`.
    fn query_for_host(&self, query: Sql, max: usize) -> StoreFuture<'_, Vec<SqlRow>> {
        self.query(query, max)
    }

    /// The rows of `regatta_projections` whose names begin with `prefix`, in any order.
    ///
    /// Hosts poll these rows, and each query of a projection begins with them. Implement this method if you can read them faster
    /// than the default, which calls [`query_for_host`](Self::query_for_host).
    fn projection_rows(&self, prefix: String) -> StoreFuture<'_, Vec<SqlRow>> {
        self.query_for_host(Sql::new(PROJECTION_ROWS).bind(prefix), usize::MAX)
    }
}

pub(super) const PROJECTION_ROWS: &str =
    "SELECT name, checkpoint FROM regatta_projections WHERE substr(name, 1, length($1)) = $1";
const ROWS_MAX: usize = 10_000;
