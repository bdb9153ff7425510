//! A statement that sets one row.

use std::fmt::Write;

use super::sql::Sql;
use super::values::value::SqlValue;

/// Inserts a row, or changes the row that has its key. It converts into [`Sql`].
///
/// `Postgres` merges consecutive upserts of the same columns into one statement, which writes each key once. That is several times
/// cheaper than a statement for each event. It runs them one by one where that could change the result: on a view, on a
/// partitioned table, and on a table with a trigger, a rule, a policy, a foreign key, a check, a domain, a generated column or a
/// second unique index.
///
/// A merged statement leaves other gaps in a sequence. The database never sees a value that a later upsert replaces, so such a
/// value causes no error even if it does not fit its column or an index.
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
#[derive(Debug, Clone, PartialEq)]
pub(super) struct UpsertMark {
    pub(super) text: String,
    pub(super) values: usize,
    pub(super) key_values: usize,
}

impl From<Upsert> for Sql {
    fn from(Upsert { table, columns, values, key_columns }: Upsert) -> Self {
        let (key, others) = columns.split_at(key_columns);
        let mut text = format!("{INSERT}{table} ({}){VALUES}", columns.join(", "));
        push_rows(&mut text, 1, columns.len());

        text.extend([ON_CONFLICT, &key.join(", "), ") DO "]);
        text.push_str(if others.is_empty() { "NOTHING" } else { "UPDATE SET " });
        for (index, column) in others.iter().enumerate() {
            text.extend([if index == 0 { "" } else { ", " }, column, " = excluded.", column]);
        }
        let mark = UpsertMark { text: text.clone(), values: values.len(), key_values: key_columns };
        Self { text: text.into(), values, upsert: Some(mark) }
    }
}

impl Sql {
    /// Replaces a name in the statement. An upsert stays one.
    pub(crate) fn rename(&mut self, name: &str, new_name: &str) {
        let text = self.text.replace(name, new_name);
        if let Some(mark) = self.upsert.as_mut().filter(|mark| mark.text == self.text) {
            mark.text.clone_from(&text);
        }
        self.text = text.into();
    }
}

/// Such as `($1, $2), ($3, $4)`.
pub(super) fn push_rows(text: &mut String, rows: usize, columns: usize) {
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

pub(super) const INSERT: &str = "INSERT INTO ";
pub(super) const VALUES: &str = " VALUES ";
pub(super) const ON_CONFLICT: &str = " ON CONFLICT (";
