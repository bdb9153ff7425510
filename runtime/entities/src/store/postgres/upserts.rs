//! Merges the upserts of a transaction.
//!
//! A merged statement stands for consecutive upserts. It has each of their keys once, at the place of the key's first upsert and with
//! the values of its last. On a *plain* table, nothing looks at the values in between, so the statement has the same result or fails.
//! It fails if two keys are equal only for the database, as in a column of the type `citext`.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;
use std::time::Duration;

use indexmap::IndexMap;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::store::upsert::{INSERT, ON_CONFLICT, VALUES, push_rows};
use crate::store::{Sql, SqlValue};

#[derive(Default)]
pub(super) struct Merger {
    /// The tables whose upserts run one by one, each until when.
    excluded: Mutex<BTreeMap<String, Instant>>,
}

/// The statements of a transaction, after merging.
pub(super) struct Merged<'a> {
    pub(super) statements: Vec<Sql>,
    /// The tables that must be plain.
    pub(super) tables: Vec<&'a str>,
}

impl Merger {
    /// `None` if there is nothing to merge.
    pub(super) fn merge<'a>(&self, mut statements: &'a [Sql]) -> Option<Merged<'a>> {
        let mut excluded = self.excluded.lock();
        excluded.retain(|_, until| Instant::now() < *until);
        let shape_of = |sql| Shape::of(sql).filter(|shape| !excluded.contains_key(shape.table));
        statements.iter().find_map(shape_of)?;

        let mut merged = Vec::new();
        let mut tables = BTreeSet::new();
        while let [first, others @ ..] = statements {
            let Some(shape) = shape_of(first) else {
                merged.push(first.clone());
                statements = others;
                continue;
            };

            merged.push(shape.take(&mut statements));
            if statements.len() < others.len() {
                tables.insert(shape.table);
            }
        }
        (!tables.is_empty()).then(|| Merged { statements: merged, tables: Vec::from_iter(tables) })
    }

    pub(super) fn exclude(&self, tables: &[impl AsRef<str>]) {
        let until = Instant::now() + EXCLUDED_FOR;
        for table in tables.iter().map(AsRef::as_ref) {
            tracing::debug!(table, "runs the upserts of a table one by one");
            self.excluded.lock().insert(table.to_owned(), until);
        }
    }
}

/// What like upserts have in common.
struct Shape<'a> {
    text: &'a str,
    table: &'a str,
    before_rows: &'a str,
    after_rows: &'a str,
    columns: usize,
}

impl<'a> Shape<'a> {
    fn of(sql: &'a Sql) -> Option<Self> {
        key_of(sql)?;
        let (before_rows, rest) = sql.text.split_once(VALUES)?;
        let (table, _) = before_rows.strip_prefix(INSERT)?.split_once(" (")?;
        let (_, after_rows) = rest.split_once(ON_CONFLICT)?;
        Some(Self { text: &sql.text, table, before_rows, after_rows, columns: sql.values.len() })
    }

    /// Takes the leading statements that fit into one. The first must have this shape.
    fn take(&self, statements: &mut &[Sql]) -> Sql {
        let mut rows = IndexMap::<String, &[SqlValue]>::new();
        while let [next, others @ ..] = *statements
            && let Some(key) = key_of(next).filter(|_| next.text == self.text)
            && rows.len() * self.columns < VALUES_MAX
        {
            // A value may be a float, which has no hash.
            let row = rows.entry(format!("{key:?}")).or_insert(&next.values);
            // The column may refuse a NULL, or a value of another type.
            if !row.iter().map(discriminant).eq(next.values.iter().map(discriminant)) {
                break;
            }
            *row = &next.values;
            *statements = others;
        }

        let mut text = [self.before_rows, VALUES].concat();
        push_rows(&mut text, rows.len(), self.columns);
        text.extend([ON_CONFLICT, self.after_rows]);
        Sql { values: rows.into_values().flatten().cloned().collect(), ..Sql::new(text) }
    }
}

/// `None` unless the statement is an unchanged upsert with a whole key. A key with NULL conflicts with no row.
fn key_of(sql: &Sql) -> Option<&[SqlValue]> {
    let mark = sql.upsert.as_ref().filter(|mark| mark.text == sql.text && mark.values == sql.values.len())?;
    Some(&sql.values[..mark.key_values]).filter(|key| !key.is_empty() && !key.contains(&SqlValue::Null))
}

/// Returns those of the tables `$1` that are not plain. PostgreSQL implements foreign keys as triggers.
///
/// The subquery hides the number of tables, for which the server would plan each run anew.
pub(super) const NOT_PLAIN: &str = "
    SELECT name FROM unnest((SELECT $1)) AS name WHERE (
        SELECT relkind = 'r' AND relchecks = 0 AND NOT (relhastriggers OR relhasrules OR relrowsecurity)
            AND 1 = (SELECT count(*) FROM pg_index WHERE indrelid = pg_class.oid AND (indisunique OR indisexclusion))
            AND NOT EXISTS (
                SELECT FROM pg_attribute WHERE attrelid = pg_class.oid AND attnum > 0
                    AND (attgenerated <> '' OR (SELECT typtype FROM pg_type WHERE oid = atttypid) = 'd')
            )
        FROM pg_class WHERE oid = to_regclass(name)
    ) IS NOT TRUE";

/// Larger statements save PostgreSQL nothing.
const VALUES_MAX: usize = 384;
/// The next try may cost a transaction and an error in the server's log, so it is rare.
const EXCLUDED_FOR: Duration = Duration::from_secs(600);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Upsert;

    fn price(item: impl Into<SqlValue>, cents: i32) -> Sql {
        let mut sql: Sql = Upsert::new("{prices}").set("cents", cents).key("item", item).into();
        sql.rename("{prices}", "prices");
        sql
    }

    fn merged(statements: &[Sql]) -> Option<Vec<Sql>> {
        Merger::default().merge(statements).map(|merged| merged.statements)
    }

    #[test]
    fn like_upserts_become_one_statement_with_the_last_row_of_each_key() {
        let text = "INSERT INTO prices (item, cents) VALUES ($1, $2), ($3, $4) \
                    ON CONFLICT (item) DO UPDATE SET cents = excluded.cents";
        let expected = Sql::new(text).bind("tea").bind(3).bind("milk").bind(2);
        assert_eq!(merged(&[price("tea", 1), price("milk", 2), price("tea", 3)]), Some(vec![expected]));
    }

    #[test]
    fn no_upsert_passes_another_statement_and_none_that_lacks_a_key_or_was_changed_is_merged() {
        let mut conditional = price("tea", 6);
        conditional.text += " WHERE excluded.cents > {prices}.cents";
        conditional.rename("{prices}", "prices");
        let statements = [
            price("tea", 1),
            Sql::new("DELETE FROM prices"),
            price("tea", 2),
            price(SqlValue::Null, 3),
            price(SqlValue::Null, 4),
            price("tea", 5).bind("one value too many"),
            conditional.clone(),
            conditional,
        ];
        assert_eq!(merged(&statements), None);
    }

    #[test]
    fn a_statement_has_a_bounded_number_of_values() {
        let statements =
            merged(&Vec::from_iter((0..200).map(|item| price(item, 1)))).expect("they are alike");
        assert_eq!(
            Vec::from_iter(statements.iter().map(|sql| sql.values.len())),
            [VALUES_MAX, 400 - VALUES_MAX]
        );
    }
}
