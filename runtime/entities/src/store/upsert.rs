//! A statement that sets one row, and how a projection merges many of those.

use std::collections::HashSet;
use std::fmt::Write;

use super::sql::Sql;
use super::values::value::SqlValue;
use crate::placement::bytes_hash;

/// Inserts a row, or changes the row that has its key. It converts into [`Sql`].
///
/// A [projection](crate::Projection) merges consecutive upserts of the same columns into one statement, and writes only the last
/// one for each key. That is several times cheaper than a statement for each event, but a trigger does not see the other ones.
///
/// ```
/// use regatta_entities::store::{Sql, Upsert};
///
/// let sql: Sql = Upsert::new("{orders}").key("id", "17").set("cents", 250).into();
/// assert_eq!(
///     sql.text,
///     "INSERT INTO {orders} (id, cents) VALUES ($1, $2) ON CONFLICT (id) DO UPDATE SET cents = excluded.cents"
/// );
/// ```
#[derive(Debug, Clone)]
#[must_use = "a statement does nothing by itself"]
pub struct Upsert {
    table: &'static str,
    /// Those of the key come first.
    columns: Vec<&'static str>,
    values: Vec<SqlValue>,
    key_columns: usize,
}

impl Upsert {
    /// An upsert into this table. The names of the table and its columns become a part of the statement as they are.
    pub const fn new(table: &'static str) -> Self {
        Self { table, columns: Vec::new(), values: Vec::new(), key_columns: 0 }
    }

    /// Adds a column of the key, which must be the table's primary key or have a unique index. Without one, the statement fails.
    pub fn key(mut self, column: &'static str, value: impl Into<SqlValue>) -> Self {
        self.columns.insert(self.key_columns, column);
        self.values.insert(self.key_columns, value.into());
        self.key_columns += 1;
        self
    }

    /// Sets a column, in a new row as in an existing one.
    pub fn set(mut self, column: &'static str, value: impl Into<SqlValue>) -> Self {
        self.columns.push(column);
        self.values.push(value.into());
        self
    }
}

/// Marks a statement as an upsert. The fields of a statement are public, so it also tells whether they have been changed since.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct UpsertMark {
    text_hash: u64,
    values: usize,
    key_values: usize,
}

impl From<Upsert> for Sql {
    fn from(Upsert { table, columns, values, key_columns }: Upsert) -> Self {
        let (key, others) = columns.split_at(key_columns);
        let mut text = format!("INSERT INTO {table} ({}){VALUES}", columns.join(", "));
        push_rows(&mut text, 1, columns.len());

        text.extend([ON_CONFLICT, &key.join(", "), ") DO "]);
        text.push_str(if others.is_empty() { "NOTHING" } else { "UPDATE SET " });
        for (index, column) in others.iter().enumerate() {
            text.extend([if index == 0 { "" } else { ", " }, column, " = excluded.", column]);
        }
        let mark = UpsertMark {
            text_hash: bytes_hash(text.as_bytes()),
            values: values.len(),
            key_values: key_columns,
        };
        Self { text: text.into(), values, upsert: Some(mark) }
    }
}

/// Statements with the same effect, in which each run of like upserts has few statements.
pub(crate) fn merged(statements: Vec<Sql>) -> Vec<Sql> {
    let mut all = Vec::new();
    let mut statements = statements.into_iter().peekable();
    while let Some(first) = statements.next() {
        let Some(shape) = Shape::of(&first) else {
            all.push(first);
            continue;
        };

        let mut rows = vec![first.values.clone()];
        while let Some(next) = statements.next_if(|next| next.text == first.text && Shape::of(next).is_some())
        {
            rows.push(next.values);
        }
        let mut rows = last_of_each_key(rows, shape.key_values).into_iter().peekable();
        while rows.peek().is_some() {
            let rows_max = (VALUES_MAX / shape.values).max(1);
            all.push(shape.statement(rows.by_ref().take(rows_max).flatten().collect()));
        }
    }
    all
}

/// What like upserts have in common.
struct Shape<'a> {
    before_rows: &'a str,
    after_rows: &'a str,
    values: usize,
    key_values: usize,
}

impl<'a> Shape<'a> {
    /// `None` unless the statement is an unchanged upsert with a whole key.
    fn of(sql: &'a Sql) -> Option<Self> {
        let UpsertMark { text_hash, values, key_values } = sql.upsert?;
        let is_unchanged = text_hash == bytes_hash(sql.text.as_bytes()) && values == sql.values.len();
        // A key with NULL conflicts with no row.
        if !is_unchanged || key_values == 0 || sql.values[..key_values].contains(&SqlValue::Null) {
            return None;
        }

        let (before_rows, rest) = sql.text.split_once(VALUES)?;
        let (_, after_rows) = rest.split_once(ON_CONFLICT)?;
        Some(Self { before_rows, after_rows, values, key_values })
    }

    fn statement(&self, values: Vec<SqlValue>) -> Sql {
        let mut text = [self.before_rows, VALUES].concat();
        push_rows(&mut text, values.len() / self.values, self.values);
        text.extend([ON_CONFLICT, self.after_rows]);
        Sql { text: text.into(), values, upsert: None }
    }
}

/// PostgreSQL refuses a statement that changes a row twice.
fn last_of_each_key(mut rows: Vec<Vec<SqlValue>>, key_values: usize) -> Vec<Vec<SqlValue>> {
    // A value may be a float, which has no hash.
    let mut seen = HashSet::new();
    rows.reverse();
    rows.retain(|row| seen.insert(format!("{:?}", &row[..key_values])));
    rows.reverse();
    rows
}

/// Such as `($1, $2), ($3, $4)`.
fn push_rows(text: &mut String, rows: usize, columns: usize) {
    for index in 0..rows * columns {
        let before = match index {
            0 => "(",
            _ if index % columns == 0 => "), (",
            _ => ", ",
        };
        write!(text, "{before}${}", index + 1).expect("a string takes any text");
    }
    text.push(')');
}

const VALUES: &str = " VALUES ";
const ON_CONFLICT: &str = " ON CONFLICT (";
/// SQLite finds each parameter by a search through all names, and larger statements save PostgreSQL nothing.
const VALUES_MAX: usize = 384;

#[cfg(test)]
mod tests {
    use super::*;

    fn price(item: impl Into<SqlValue>, cents: i32) -> Sql {
        Upsert::new("prices").set("cents", cents).key("item", item).into()
    }

    #[test]
    fn like_upserts_become_one_statement_with_the_last_row_of_each_key() {
        let text = "INSERT INTO prices (item, cents) VALUES ($1, $2), ($3, $4) \
                    ON CONFLICT (item) DO UPDATE SET cents = excluded.cents";
        let expected = Sql::new(text).bind("milk").bind(2).bind("tea").bind(3);
        assert_eq!(merged(vec![price("tea", 1), price("milk", 2), price("tea", 3)]), [expected]);
    }

    #[test]
    fn no_upsert_passes_another_statement_and_none_that_lacks_a_key_or_was_changed_is_merged() {
        let mut conditional = price("tea", 6);
        conditional.text += " WHERE excluded.cents > prices.cents";
        let statements = vec![
            price("tea", 1),
            Sql::new("DELETE FROM prices"),
            price("tea", 2),
            price(SqlValue::Null, 3),
            price(SqlValue::Null, 4),
            price("tea", 5).bind("one value too many"),
            conditional.clone(),
            conditional,
        ];
        let parts = |all: Vec<Sql>| Vec::from_iter(all.into_iter().map(|sql| (sql.text, sql.values)));
        assert_eq!(parts(merged(statements.clone())), parts(statements));
    }

    #[test]
    fn a_statement_has_a_bounded_number_of_values() {
        let statements = merged((0..200).map(|item| price(item, 1)).collect());
        assert_eq!(
            Vec::from_iter(statements.iter().map(|sql| sql.values.len())),
            [VALUES_MAX, 400 - VALUES_MAX]
        );
    }
}
