//! The statement of a joint commit.
//!
//! Each way to change a table is a *clause*, with an array for each of its columns. A clause costs time even without a row, so
//! there is a statement for each set of clauses. Most rows are known to be new or to exist, and their clauses need no
//! `ON CONFLICT`, which would look each row up twice and lock it.

use std::fmt::Write;

use tokio_postgres::types::Type;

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
    pub(super) has_conditions: bool,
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

    /// The rows to update or delete are looked up one by one: a join that is planned while the table is small reads all rows.
    fn text(self, first_parameter: usize) -> String {
        let table = self.table.name();
        let names = ["of_kind", "home", "wanted", "new_value", "new_due"].into_iter().take(self.columns());
        let columns: Vec<_> =
            (first_parameter..).zip(names).map(|(at, name)| format!("unnest(${at}) AS {name}")).collect();
        let rows = format!("SELECT {} WHERE (SELECT may_write FROM verdict)", columns.join(", "));
        let place =
            format!("(SELECT ctid FROM {table} WHERE kind = of_kind AND shard = home AND key = wanted)");

        match (self.action, self.table) {
            (Action::Insert, _) => format!("INSERT INTO {table} {rows}"),
            (Action::Update, _) => format!(
                "UPDATE {table} SET record = new_value, due_us = new_due
                 FROM (SELECT {place} AS place, new_value, new_due FROM ({rows}) AS asked OFFSET 0) AS found
                 WHERE ctid = place RETURNING true"
            ),
            (Action::Upsert, Table::Entities) => format!(
                "INSERT INTO {table} {rows}
                 ON CONFLICT (kind, shard, key) DO UPDATE SET record = excluded.record, due_us = excluded.due_us"
            ),
            (Action::Upsert, _) => {
                format!("INSERT INTO {table} {rows} ON CONFLICT (kind, shard, key) DO UPDATE SET value = excluded.value")
            }
            (Action::Delete, _) => {
                format!("DELETE FROM {table} WHERE ctid = ANY (ARRAY(SELECT {place} FROM ({rows}) AS asked))")
            }
        }
    }
}

impl JointQuery {
    /// A statement that has at least the clauses with these indices.
    ///
    /// A session keeps the plan of each statement. So large sets and sets with a rare clause are rounded up, which leaves fewer than 400.
    pub(super) fn with(indices: impl Iterator<Item = usize>, has_conditions: bool) -> Self {
        let exact = Self { clauses: indices.fold(0, |set, index| set | 1 << index), has_conditions };
        let common = (1 << COMMON_CLAUSES) - 1;

        // Without an outbox, the other tables may not exist.
        if !has_conditions && exact.clauses().all(|clause| clause.table == Table::Entities) {
            exact
        } else if exact.clauses & !common != 0 {
            Self { clauses: (1 << CLAUSES.len()) - 1, has_conditions: true }
        } else if exact.clauses.count_ones() > EXACT_CLAUSES_MAX {
            Self { clauses: common, has_conditions: true }
        } else {
            exact
        }
    }

    pub(super) fn clauses(self) -> impl Iterator<Item = Clause> {
        (0..CLAUSES.len()).filter(move |index| self.clauses & 1 << index != 0).map(|index| CLAUSES[index])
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

        let mut types = vec![TEXTS, INTS, LONGS, TEXTS, INTS, LONGS, INTS];
        if self.has_conditions {
            types.extend([INTS, TEXTS, INTS, BYTES, BYTES, BYTES]);
        }
        for clause in self.clauses() {
            types.extend([TEXTS, INTS, BYTES, BYTES, LONGS].into_iter().take(clause.columns()));
        }
        types
    }

    /// Its parameters are the fences (`$1` to `$3`); for each kind its mark and a shard for the next mark (`$4` to `$7`); the
    /// conditions, if it has any; and the columns of its clauses.
    ///
    /// It returns whether the server has the marks, whether all epochs are current, the places of the unmet conditions from 0,
    /// whether the server syncs commits, and the kinds and counts of the new marks.
    pub(super) fn text(self) -> String {
        // The lock keeps a claim from passing between the check and the end of the transaction.
        let lock = if self.is_check() { "OFFSET 0" } else { "FOR SHARE" };
        let unmet = if self.has_conditions { unmet() } else { "'{}'::int8[]".to_owned() };
        let mut text = format!(
            "WITH facts AS MATERIALIZED (
                 SELECT NOT EXISTS (
                     SELECT FROM (SELECT unnest($4) AS of_kind, unnest($5) AS home, unnest($6) AS known) AS marks
                     WHERE known > coalesce((SELECT epoch FROM regatta_shards WHERE kind = of_kind AND shard = home), 0)
                 ) AS is_whole, cardinality($1) = (
                     SELECT count(*) FROM (SELECT unnest($1) AS of_kind, unnest($2) AS home, unnest($3) AS claimed) AS fences,
                     LATERAL (SELECT FROM regatta_shards WHERE kind = of_kind AND shard = home AND epoch = claimed {lock}) AS owned
                 ) AS is_owned, {unmet} AS unmet
             ), verdict AS MATERIALIZED (
                 SELECT is_whole AND is_owned AND cardinality(unmet) = 0 AS may_write FROM facts
             )"
        );
        if self.is_check() {
            return format!("{text} SELECT {RESULT} FROM facts");
        }

        let mut parameter = 1 + Self { clauses: 0, ..self }.types().len();
        let mut all_updated = String::new();
        for clause in self.clauses() {
            let name = format!("clause_{}", clause.index());
            write!(text, ", {name} AS ({})", clause.text(parameter)).expect("a string takes any text");
            if clause.action == Action::Update {
                // Plain SQL cannot raise an error, but a cast can.
                all_updated = format!(
                    ", CASE WHEN (SELECT count(*) FROM {name}) = cardinality(${parameter}) OR NOT (SELECT may_write FROM verdict)
                       THEN '0' ELSE 'a record to update is missing' END::int4"
                );
            }
            parameter += clause.columns();
        }
        format!(
            "{text}, marks AS (
                 INSERT INTO regatta_shards SELECT unnest($4), -1 - unnest($7), 1 WHERE (SELECT may_write FROM verdict)
                 ON CONFLICT (kind, shard) DO UPDATE SET epoch = regatta_shards.epoch + 1 RETURNING kind, epoch
             )
             SELECT {RESULT}, ARRAY(SELECT kind FROM marks), ARRAY(SELECT epoch FROM marks){all_updated} FROM facts"
        )
    }
}

fn unmet() -> String {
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
    let cases = [Table::Messages, Table::Entities].map(holds).concat();
    format!(
        "ARRAY(
             SELECT place - 1
             FROM unnest($8, $9, $10, $11, $12, $13) WITH ORDINALITY AS asked (source, of_kind, home, low, high, expected, place)
             WHERE NOT coalesce(CASE source {cases}END, expected IS NULL)
         )"
    )
}

const fn clause(action: Action, table: Table) -> Clause {
    Clause { table, action }
}

/// Those of ordinary calls, messages and effects come first.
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
const COMMON_CLAUSES: usize = 8;
/// A statement with more has most of the common ones anyway.
const EXACT_CLAUSES_MAX: u32 = 4;
const RESULT: &str = "is_whole, is_owned, unmet, current_setting('synchronous_commit') <> 'off'";
