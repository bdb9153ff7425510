//! The tables and the statements of the outbox.

use tokio_postgres::types::Type;

use super::horizon::HORIZON;
use super::sql::{self, BY_KEY, Query, Writes};
use crate::store::Table;
use crate::store::sql::PROJECTION_ROWS;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OutboxQuery {
    Format,
    Migrate,
    Enable,
    Enabled,
    Commit { puts: Tables, deletes: Tables },
    Locked(Tables),
    Read(Tables),
    LastEvents,
    Backlog,
    Horizon,
    ProjectionRows,
}

/// A set of tables. Each table in a statement costs time even without a row, so there is a statement for each set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Tables(u8);

impl Tables {
    pub(super) fn of(tables: impl Iterator<Item = Table>) -> Self {
        Self(tables.fold(0, |set, table| set | 1 << table as u8))
    }

    pub(super) fn iter(self) -> impl Iterator<Item = Table> {
        let all = Table::OF_OUTBOX.iter().copied().chain([Table::Entities]);
        all.filter(move |table| self.0 & 1 << *table as u8 != 0)
    }
}

impl OutboxQuery {
    pub(super) fn types(self) -> Vec<Type> {
        const NUMBERS: Type = Type::INT4_ARRAY;
        const BYTES: Type = Type::BYTEA_ARRAY;
        match self {
            Self::Format | Self::Migrate | Self::Enabled | Self::Horizon => Vec::new(),
            Self::Locked(_) => vec![NUMBERS, Type::TEXT_ARRAY, NUMBERS, BYTES],
            Self::Enable | Self::ProjectionRows => vec![Type::TEXT],
            Self::Commit { .. } => [
                &*Query::Commit.types(),
                &[NUMBERS, NUMBERS, Type::TEXT_ARRAY, NUMBERS, BYTES, BYTES, Type::BOOL_ARRAY],
            ]
            .concat(),
            Self::Read(_) => {
                vec![
                    Type::TEXT,
                    NUMBERS,
                    NUMBERS,
                    BYTES,
                    BYTES,
                    Type::INT8_ARRAY,
                    Type::INT8,
                    Type::INT4,
                    Type::INT8,
                    Type::TEXT,
                ]
            }
            Self::LastEvents => vec![Type::TEXT, Type::INT4, Type::INT4],
            Self::Backlog => vec![Type::INT8],
        }
    }

    pub(super) fn text(self) -> String {
        match self {
            Self::Format => "SELECT format FROM regatta_store".to_owned(),
            Self::Migrate => migrate(),
            Self::Enable => {
                "INSERT INTO regatta_outboxes VALUES ($1) ON CONFLICT DO NOTHING RETURNING kind".to_owned()
            }
            Self::Enabled => ENABLED.to_owned(),
            Self::Commit { puts, deletes } => sql::commit(&writes(puts, deletes)),
            Self::Locked(tables) => locked(tables),
            Self::Read(tables) => read(tables),
            Self::LastEvents => LAST_EVENTS.to_owned(),
            Self::Backlog => BACKLOG.to_owned(),
            Self::Horizon => HORIZON.to_owned(),
            Self::ProjectionRows => PROJECTION_ROWS.to_owned(),
        }
    }
}

/// The lock on the row is for nodes that start at the same time. A vacuum that truncates a queue would lock it.
fn migrate() -> String {
    let create = |table: &Table| {
        let name = table.name();
        format!(
            r#"CREATE TABLE {name} (
                kind text COLLATE "C", shard int, key bytea, value bytea NOT NULL, PRIMARY KEY (kind, shard, key)
            ) WITH (vacuum_truncate = off);"#
        )
    };
    let tables: String = Table::OF_OUTBOX.iter().map(create).collect();
    format!(
        r#"IF EXISTS (SELECT FROM regatta_store WHERE format = 1) THEN
            {IDENTITY};
            UPDATE regatta_store SET format = 2 WHERE format = 1;
            IF FOUND THEN
                {tables}
                CREATE TABLE regatta_outboxes (kind text COLLATE "C" PRIMARY KEY);
                {PROJECTIONS};
            END IF;
        END IF"#
    )
}

fn writes(puts: Tables, deletes: Tables) -> Writes {
    let mut parts = WRITES.to_owned();
    let mut names = Vec::new();
    for statement in puts.iter().map(put).chain(deletes.iter().map(delete)) {
        let name = format!("write_{}", names.len());
        parts += &format!(", {name} AS ({statement} RETURNING true)");
        names.push(name);
    }

    let or_exists = |table: Table| {
        format!(" OR target = {} AND (SELECT true FROM {} WHERE {BY_KEY})", table as i32, table.name())
    };
    let or_exists: String = deletes.iter().map(or_exists).collect();
    Writes {
        parts,
        names,
        plus_rows: format!(
            "+ (SELECT count(*) FROM writes WHERE new_value IS NOT NULL OR must_exist{or_exists})"
        ),
    }
}

fn put(table: Table) -> String {
    let name = table.name();
    let number = table as i32;
    format!(
        "INSERT INTO {name} SELECT of_kind, home, wanted, new_value FROM writes WHERE target = {number} AND new_value IS NOT NULL
         ON CONFLICT (kind, shard, key) DO UPDATE SET value = excluded.value"
    )
}

fn delete(table: Table) -> String {
    let name = table.name();
    let number = table as i32;
    format!("DELETE FROM {name} USING writes WHERE target = {number} AND new_value IS NULL AND {BY_KEY}")
}

/// Returns the places of the rows that exist and cannot be locked, from 0.
fn locked(tables: Tables) -> String {
    let is_locked = |table: Table| {
        let name = table.name();
        let number = table as i32;
        let row = format!(
            "SELECT true FROM {name} WHERE kind = wanted.kind AND shard = wanted.shard AND key = wanted.key"
        );
        format!("WHEN {number} THEN ({row}) AND ({row} FOR UPDATE SKIP LOCKED) IS NULL ")
    };
    let cases: String = tables.iter().map(is_locked).collect();
    format!(
        "SELECT place - 1 FROM unnest($1, $2, $3, $4) WITH ORDINALITY AS wanted (target, kind, shard, key, place)
         WHERE CASE target {cases}END"
    )
}

/// Returns each row with the place of its span, from 1. A row with the place 0 says that the server lacks the mark.
fn read(tables: Tables) -> String {
    let select = |table: Table| {
        let name = table.name();
        let value = table.value_column();
        let number = table as i32;
        format!(
            "(SELECT key, {value} AS value FROM {name}
              WHERE source = {number} AND kind = $1 AND shard = home AND key >= low AND key < high ORDER BY key LIMIT most)"
        )
    };
    let selects = tables.iter().map(select).collect::<Vec<_>>().join(" UNION ALL ");
    format!(
        "SELECT place, key, value FROM (
             SELECT place, key, value,
                 sum(length(key) + length(value)) OVER (ORDER BY place, key ROWS UNBOUNDED PRECEDING) AS total
             FROM unnest($2, $3, $4, $5, $6) WITH ORDINALITY AS span (source, home, low, high, most, place),
                 LATERAL ({selects}) AS found
         ) AS summed WHERE total - length(key) - length(value) < $7
         UNION ALL
         SELECT 0, NULL, NULL WHERE $9 > coalesce((SELECT epoch FROM regatta_shards WHERE kind = $10 AND shard = $8), 0)"
    )
}

/// A table without a key can be updated only with this setting while it is published for logical replication. Changing it needs the
/// table's owner, so it is left alone otherwise.
const IDENTITY: &str = "IF EXISTS (SELECT FROM pg_publication_tables WHERE tablename = 'regatta_store') THEN
    ALTER TABLE regatta_store REPLICA IDENTITY FULL;
END IF";
/// A replay creates this table too.
pub(super) const PROJECTIONS: &str =
    "CREATE TABLE regatta_projections (name text PRIMARY KEY, checkpoint bytea NOT NULL)";
const WRITES: &str = ", writes AS (
    SELECT * FROM unnest($11, $12, $13, $14, $15, $16, $17) AS asked (fence, target, of_kind, home, wanted, new_value, must_exist)
    WHERE fence IN (SELECT shard FROM owned)
)";
const ENABLED: &str =
    "SELECT kind, shards FROM regatta_outboxes JOIN regatta_kinds USING (kind) ORDER BY kind";
const LAST_EVENTS: &str = "
    SELECT (SELECT key FROM regatta_events WHERE kind = $1 AND shard = wanted ORDER BY key DESC LIMIT 1)
    FROM generate_series($2, $3 - 1) AS wanted ORDER BY wanted";
const BACKLOG: &str = "SELECT count(*) FROM (SELECT FROM regatta_messages UNION ALL SELECT FROM regatta_effects LIMIT $1) AS waiting";
