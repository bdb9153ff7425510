//! The statement of a joint commit.
//!
//! Each way to change a table is a *clause*, with an array for each of its columns. A clause costs time and locks its table even
//! without a row, so there is a statement for each set of clauses. Most rows are known to be new or to exist, and their clauses
//! need no `ON CONFLICT`, which would look each row up twice and lock it.

use tokio_postgres::types::Type;

use super::outbox_sql::Tables;
use super::sql::{BY_KEY, all_changed};
use crate::store::Table;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Clause {
    pub(super) table: Table,
    pub(super) action: Action,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Insert,
    /// Only for [`Table::Entities`].
    Update,
    Upsert,
    Delete,
}

/// The clauses of one statement.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct JointQuery {
    /// A bit for each of [`CLAUSES`].
    clauses: u32,
    /// The tables that its conditions look at.
    conditions: Tables,
}

impl Clause {
    /// Its place in [`CLAUSES`].
    pub(super) fn index(self) -> usize {
        CLAUSES.iter().position(|clause| *clause == self).expect("all clauses are listed")
    }

    /// How many of these it has: the kind, the shard, the key, the value and the due time.
    pub(super) const fn columns(self) -> usize {
        match (self.action, self.table) {
            (Action::Delete, _) => 3,
            (_, Table::Entities) => 5,
            _ => 4,
        }
    }

    /// A query of its rows, which has none unless the commit may write.
    fn rows(self, first_parameter: usize) -> String {
        let names = ["of_kind", "home", "wanted", "new_value", "new_due"].into_iter().take(self.columns());
        let columns: Vec<_> =
            (first_parameter..).zip(names).map(|(at, name)| format!("unnest(${at}) AS {name}")).collect();
        format!("SELECT {} FROM facts WHERE may_write", columns.join(", "))
    }

    /// An expression for the number of rows that it must change.
    fn count(self, first_parameter: usize) -> String {
        // A message or an effect is deleted only after it was found, but an operator can delete any key.
        if self.action != Action::Delete || matches!(self.table, Table::Messages | Table::Effects) {
            return format!("cardinality(${first_parameter})");
        }
        let rows = self.rows(first_parameter);
        format!(
            "(SELECT count(*) FROM ({rows}) AS asked WHERE (SELECT true FROM {} WHERE {BY_KEY}))",
            self.table.name()
        )
    }

    fn text(self, first_parameter: usize) -> String {
        let table = self.table.name();
        let rows = self.rows(first_parameter);
        match (self.action, self.table) {
            (Action::Insert, _) => format!("INSERT INTO {table} {rows}"),
            (Action::Update, _) => {
                format!("UPDATE {table} SET record = new_value, due_us = new_due FROM ({rows}) AS asked WHERE {BY_KEY}")
            }
            (Action::Upsert, Table::Entities) => format!(
                "INSERT INTO {table} {rows}
                 ON CONFLICT (kind, shard, key) DO UPDATE SET record = excluded.record, due_us = excluded.due_us"
            ),
            (Action::Upsert, _) => {
                format!("INSERT INTO {table} {rows} ON CONFLICT (kind, shard, key) DO UPDATE SET value = excluded.value")
            }
            (Action::Delete, _) => {
                format!("DELETE FROM {table} USING ({rows}) AS asked WHERE {BY_KEY}")
            }
        }
    }
}

impl JointQuery {
    /// The statement that has the clauses with these indices.
    pub(super) fn with(indices: impl Iterator<Item = usize>, conditions: Tables) -> Self {
        Self { clauses: indices.fold(0, |set, index| set | 1 << index), conditions }
    }

    pub(super) fn clauses(self) -> impl Iterator<Item = Clause> {
        (0..CLAUSES.len()).filter(move |index| self.clauses & 1 << index != 0).map(|index| CLAUSES[index])
    }

    pub(super) fn has_conditions(self) -> bool {
        self.conditions != Tables::default()
    }

    /// Whether it only checks epochs and conditions.
    pub(super) const fn is_check(self) -> bool {
        self.clauses == 0
    }

    pub(super) fn types(self) -> Vec<Type> {
        const TEXTS: Type = Type::TEXT_ARRAY;
        const INTS: Type = Type::INT4_ARRAY;
        const LONGS: Type = Type::INT8_ARRAY;
        const BYTES: Type = Type::BYTEA_ARRAY;

        let mut types = vec![TEXTS, INTS, LONGS, TEXTS, INTS, LONGS];
        if self.has_conditions() {
            types.extend([INTS, TEXTS, INTS, BYTES, BYTES, BYTES]);
        }
        for clause in self.clauses() {
            types.extend([TEXTS, INTS, BYTES, BYTES, LONGS].into_iter().take(clause.columns()));
        }
        types
    }

    /// Its parameters are the fences (`$1` to `$3`), the marks of their kinds (`$4` to `$6`), the conditions if it has any, and the
    /// columns of its clauses.
    ///
    /// It returns whether the server has the marks, whether all epochs are current, the places of the unmet conditions from 0,
    /// and the count of the new mark.
    pub(super) fn text(self) -> String {
        // The lock keeps a claim from passing between the check and the end of the transaction.
        let lock = if self.is_check() { "OFFSET 0" } else { "FOR SHARE" };
        let unmet = if self.has_conditions() { unmet(self.conditions) } else { "'{}'::int8[]".to_owned() };
        // The offset has each fact computed once.
        let facts = format!(
            "(SELECT NOT EXISTS (
                 SELECT FROM (SELECT unnest($4) AS of_kind, unnest($5) AS home, unnest($6) AS known) AS marks
                 WHERE known > coalesce((SELECT epoch FROM regatta_shards WHERE kind = of_kind AND shard = home), 0)
             ) AS is_whole, cardinality($1) = (
                 SELECT count(*) FROM (SELECT unnest($1) AS of_kind, unnest($2) AS home, unnest($3) AS claimed) AS fences,
                 LATERAL (SELECT FROM regatta_shards WHERE kind = of_kind AND shard = home AND epoch = claimed {lock}) AS owned
             ) AS is_owned, {unmet} AS unmet OFFSET 0) AS found"
        );
        if self.is_check() {
            return format!("SELECT {RESULT} FROM {facts}");
        }

        let mut parameter = 1 + Self { clauses: 0, ..self }.types().len();
        let mut clauses = String::new();
        let mut names = Vec::new();
        let mut counts = Vec::new();
        for clause in self.clauses() {
            let name = format!("clause_{}", clause.index());
            clauses += &format!(", {name} AS ({} RETURNING true)", clause.text(parameter));
            names.push(name);
            counts.push(clause.count(parameter));
            parameter += clause.columns();
        }
        let all_changed = all_changed(
            names.iter().map(String::as_str).chain(["mark"]),
            &format!("CASE WHEN may_write THEN 1 + {} ELSE 0 END", counts.join(" + ")),
        );
        format!(
            "WITH facts AS MATERIALIZED (
                 SELECT *, is_whole AND is_owned AND cardinality(unmet) = 0 AS may_write FROM {facts}
             ){clauses}, mark AS (
                 INSERT INTO regatta_shards SELECT $1[1], -1 - $2[1], 1 FROM facts WHERE may_write
                 ON CONFLICT (kind, shard) DO UPDATE SET epoch = regatta_shards.epoch + 1 RETURNING epoch
             )
             SELECT {RESULT}, (TABLE mark), {all_changed} FROM facts"
        )
    }
}

fn unmet(tables: Tables) -> String {
    let holds = |table: Table| {
        let name = table.name();
        let value = table.value_column();
        let number = table as i32;
        format!(
            "WHEN {number} THEN (
                 SELECT coalesce(key = high AND {value} = expected, false) FROM {name}
                 WHERE kind = of_kind AND shard = home AND key >= low AND key <= high ORDER BY key LIMIT 1
             ) "
        )
    };
    let cases: String = tables.iter().map(holds).collect();
    format!(
        "ARRAY(
             SELECT place::int8 - 1 FROM (
                 SELECT unnest($7), unnest($8), unnest($9), unnest($10), unnest($11), unnest($12), generate_subscripts($7, 1)
             ) AS asked (source, of_kind, home, low, high, expected, place)
             WHERE NOT coalesce(CASE source {cases}END, expected IS NULL)
         )"
    )
}

const fn clause(action: Action, table: Table) -> Clause {
    Clause { table, action }
}

pub(super) const CLAUSES: [Clause; 16] = [
    clause(Action::Insert, Table::Entities),
    clause(Action::Update, Table::Entities),
    clause(Action::Insert, Table::Messages),
    clause(Action::Delete, Table::Messages),
    clause(Action::Insert, Table::Effects),
    clause(Action::Delete, Table::Effects),
    clause(Action::Insert, Table::Events),
    clause(Action::Insert, Table::Requests),
    clause(Action::Upsert, Table::Entities),
    clause(Action::Delete, Table::Entities),
    clause(Action::Upsert, Table::Messages),
    clause(Action::Upsert, Table::Effects),
    clause(Action::Upsert, Table::Events),
    clause(Action::Delete, Table::Events),
    clause(Action::Upsert, Table::Requests),
    clause(Action::Delete, Table::Requests),
];
const RESULT: &str = "is_whole, is_owned, unmet";
