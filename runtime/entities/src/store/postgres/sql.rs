//! The tables and the statements.

use std::borrow::Cow;

use tokio_postgres::types::Type;

use super::identity::Guard;
use super::joint_sql::JointQuery;
use super::outbox_sql::OutboxQuery;
use super::roster::RosterQuery;
use super::upserts::NOT_PLAIN;

/// A statement of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Query {
    Open,
    Claim,
    EndStalled,
    Load,
    Check,
    Commit,
    Locked,
    Due,
    Keys,
    Kinds,
    NotPlain,
    Joint(JointQuery),
    Outbox(OutboxQuery),
    Roster(RosterQuery),
}

impl Query {
    /// Those of its parameters.
    pub(super) fn types(self) -> Cow<'static, [Type]> {
        Cow::Borrowed(match self {
            Self::Joint(query) => return query.types().into(),
            Self::Outbox(query) => return query.types().into(),
            Self::Roster(query) => query.types(),
            Self::EndStalled | Self::Kinds => &[],
            Self::NotPlain => const { &[Type::TEXT_ARRAY] },
            Self::Open | Self::Claim => const { &[Type::TEXT, Type::INT4] },
            Self::Load => const { &[Type::TEXT_ARRAY, Type::INT4_ARRAY, Type::BYTEA_ARRAY] },
            Self::Check => {
                const { &[Type::TEXT, Type::INT4_ARRAY, Type::INT8_ARRAY, Type::INT4, Type::INT8, Type::TEXT] }
            }
            Self::Commit => {
                const {
                    &[
                        Type::TEXT,
                        Type::INT4_ARRAY,
                        Type::INT8_ARRAY,
                        Type::INT4,
                        Type::INT8,
                        Type::TEXT,
                        Type::INT4_ARRAY,
                        Type::BYTEA_ARRAY,
                        Type::BYTEA_ARRAY,
                        Type::INT8_ARRAY,
                    ]
                }
            }
            Self::Locked => const { &[Type::TEXT, Type::INT4_ARRAY, Type::BYTEA_ARRAY] },
            Self::Due => const { &[Type::TEXT, Type::INT4_ARRAY, Type::INT8, Type::INT8, Type::INT8] },
            Self::Keys => const { &[Type::TEXT, Type::INT4, Type::INT4, Type::BYTEA, Type::INT8] },
        })
    }

    /// The statement, which fails without an effect if its `guard` does. The server computes an offset even if there is no row.
    ///
    /// Each statement also has [`SYNC_COMMIT`], so that no statement that writes can lack it.
    pub(super) fn text(self, guard: Guard) -> String {
        let text = self.unguarded();
        let guard = format!("{SYNC_COMMIT} + {guard}");
        match self {
            Self::Outbox(OutboxQuery::Migrate) | Self::Roster(RosterQuery::Mark | RosterQuery::Unmark) => {
                format!("DO $$ BEGIN {text}; PERFORM {guard}; END $$")
            }
            Self::Open
            | Self::Claim
            | Self::Outbox(OutboxQuery::Enable)
            | Self::Roster(
                RosterQuery::Claim | RosterQuery::Insert | RosterQuery::Replace | RosterQuery::Delete,
            ) => {
                format!("WITH changed AS ({text}) SELECT * FROM changed OFFSET {guard}")
            }
            // Its transaction has the guard.
            Self::NotPlain => text.into_owned(),
            _ => format!("{text} OFFSET {guard}"),
        }
    }

    /// A query, a change that returns rows, or statements of PL/pgSQL.
    fn unguarded(self) -> Cow<'static, str> {
        Cow::Borrowed(match self {
            // The update changes nothing, but returns the row that a concurrent insert has made.
            Self::Open => {
                "INSERT INTO regatta_kinds VALUES ($1, $2) ON CONFLICT (kind) DO UPDATE SET kind = excluded.kind
                 RETURNING (SELECT id FROM regatta_store), shards"
            }
            Self::Claim => {
                "INSERT INTO regatta_shards VALUES ($1, $2, 1)
                 ON CONFLICT (kind, shard) DO UPDATE SET epoch = regatta_shards.epoch + 1 RETURNING epoch"
            }
            Self::EndStalled => {
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity
                 WHERE datname = current_database() AND usename = current_user AND application_name = 'regatta-entities'
                   AND wait_event = 'ClientRead' AND backend_xid IS NOT NULL AND xact_start < now() - interval '900 ms'"
            }
            Self::Load => {
                "SELECT (SELECT record FROM regatta_entities WHERE kind = of_kind AND shard = home AND key = wanted),
                        (SELECT epoch FROM regatta_shards WHERE kind = of_kind AND shard = home)
                 FROM unnest($1, $2, $3) WITH ORDINALITY AS load (of_kind, home, wanted, place) ORDER BY place"
            }
            // This and a commit return the shards that have their epoch, and whether the server has the mark (`$4` to `$6`).
            Self::Check => {
                "SELECT ARRAY(
                     SELECT shard FROM regatta_shards JOIN unnest($2, $3) AS claimed (shard, epoch)
                     USING (shard, epoch) WHERE kind = $1
                 ), $5 <= coalesce((SELECT epoch FROM regatta_shards WHERE kind = $6 AND shard = $4), 0)"
            }
            Self::Commit => return commit(&Writes::default()).into(),
            Self::Joint(query) => return query.text().into(),
            Self::Outbox(query) => return query.text().into(),
            Self::Roster(query) => query.text(),
            Self::Locked => {
                "SELECT key FROM unnest($2, $3) AS wanted (shard, key)
                 WHERE (SELECT true FROM regatta_entities WHERE kind = $1 AND shard = wanted.shard AND key = wanted.key)
                   AND (SELECT true FROM regatta_entities WHERE kind = $1 AND shard = wanted.shard AND key = wanted.key
                        FOR UPDATE SKIP LOCKED) IS NULL"
            }
            Self::Due => {
                "SELECT key, due_us FROM regatta_entities WHERE kind = $1 AND shard = ANY ($2) AND due_us >= $3 AND due_us < $4
                 ORDER BY due_us LIMIT $5"
            }
            Self::Keys => {
                "SELECT key FROM generate_series($2, $3 - 1) AS wanted, LATERAL (
                     SELECT key FROM regatta_entities WHERE kind = $1 AND shard = wanted AND key >= $4 ORDER BY key LIMIT $5
                 ) AS page ORDER BY key LIMIT $5"
            }
            Self::Kinds => "SELECT kind, shards FROM regatta_kinds ORDER BY kind",
            Self::NotPlain => NOT_PLAIN,
        })
    }
}

/// What the writes to the outbox add to the statement of a commit.
#[derive(Default)]
pub(super) struct Writes {
    /// Further parts of its `WITH`.
    pub(super) parts: String,
    /// The names of those parts that change rows.
    pub(super) names: Vec<String>,
    /// Adds the number of rows that they must change, such as `+ 2`.
    pub(super) plus_rows: String,
}

/// The statement of a commit. A row to delete counts only if it must exist, or if the statement has found it.
///
/// The lock keeps a claim from passing between the check and the end of the transaction. The shards are looked up one by one, for
/// the reason of [`BY_KEY`].
pub(super) fn commit(Writes { parts, names, plus_rows }: &Writes) -> String {
    let all_changed = all_changed(
        ["mark", "put", "deleted"].into_iter().chain(names.iter().map(String::as_str)),
        &format!(
            "(SELECT count(*) FROM changes WHERE new_value IS NOT NULL OR (SELECT true FROM regatta_entities WHERE {BY_KEY}))
             + EXISTS (TABLE owned)::int4 {plus_rows}"
        ),
    );
    format!(
        "WITH history AS (
             SELECT $5 <= coalesce((SELECT epoch FROM regatta_shards WHERE kind = $6 AND shard = $4), 0) AS is_whole
         ), owned AS (
             SELECT shard FROM unnest($2, $3) AS claimed (shard, epoch), LATERAL (
                 SELECT FROM regatta_shards WHERE kind = $1 AND shard = claimed.shard AND epoch = claimed.epoch FOR SHARE
             ) AS locked WHERE (SELECT is_whole FROM history)
         ), mark AS (
             INSERT INTO regatta_shards SELECT $1, -1 - shard, 1 FROM owned LIMIT 1
             ON CONFLICT (kind, shard) DO UPDATE SET epoch = regatta_shards.epoch + 1 RETURNING shard, epoch
         ), changes AS (
             SELECT $1 AS of_kind, * FROM unnest($7, $8, $9, $10) AS change (home, wanted, new_value, new_due)
             WHERE home IN (SELECT shard FROM owned)
         ), put AS (
             INSERT INTO regatta_entities SELECT * FROM changes WHERE new_value IS NOT NULL
             ON CONFLICT (kind, shard, key) DO UPDATE SET record = excluded.record, due_us = excluded.due_us RETURNING true
         ), deleted AS (
             DELETE FROM regatta_entities USING changes WHERE new_value IS NULL AND {BY_KEY} RETURNING true
         ){parts}
         SELECT ARRAY(SELECT shard FROM owned), (SELECT is_whole FROM history),
             (SELECT shard FROM mark), (SELECT epoch FROM mark), {all_changed}"
    )
}

/// An expression that fails its statement unless these parts of its `WITH` have changed so many rows in all.
///
/// No part can change more rows than it was given, so the sum is enough. Plain SQL cannot raise an error, but a cast can.
pub(super) fn all_changed<'a>(parts: impl Iterator<Item = &'a str>, rows: &str) -> String {
    let parts = Vec::from_iter(parts.map(|name| format!("SELECT FROM {name}"))).join(" UNION ALL ");
    format!(
        "CASE WHEN (SELECT count(*) FROM ({parts}) AS changed) = {rows} THEN '0' ELSE '{ROW_UNCHANGED}' END::int4"
    )
}

/// What the statements of one line run with.
#[derive(Debug, Clone, Copy)]
pub(super) struct Settings {
    pub(super) lock_timeout: &'static str,
}

impl Settings {
    /// Unless it waits for a replica, the server gives a statement up before its client does. Plans are made once, while the
    /// tables may still be small, so they must not depend on that.
    const fn all(self) -> [(&'static str, &'static str); 7] {
        [
            ("statement_timeout", "4s"),
            ("lock_timeout", self.lock_timeout),
            ("idle_in_transaction_session_timeout", "4s"),
            ("enable_seqscan", "off"),
            ("enable_bitmapscan", "off"),
            ("plan_cache_mode", "force_generic_plan"),
            ("jit", "off"),
        ]
    }

    /// For the start of a session.
    pub(super) fn as_options(self) -> String {
        let options = self.all().map(|(name, value)| format!("-c {name}={value}")).join(" ");
        format!(r"{options} -c default_transaction_isolation=read\ committed")
    }

    /// Begins a transaction, after which the session is as it was.
    pub(super) fn as_transaction(self) -> String {
        let locals = self.all().map(|(name, value)| format!("SET LOCAL {name} = '{value}'")).join("; ");
        format!("BEGIN ISOLATION LEVEL READ COMMITTED; {locals}")
    }
}

/// An expression that is 0, and makes the commit of its transaction wait for the disk. Only `off` does not, so other values stay.
///
/// It is a part of the statement, because a session's setting would not survive a pooler, and would hide a stronger value that the
/// server gets later. It sets an unchanged value too: the server can reload its settings between a statement and its commit.
pub(super) const SYNC_COMMIT: &str = "0 * length(set_config(
    'synchronous_commit', coalesce(nullif(current_setting('synchronous_commit'), 'off'), 'on'), true
))";
pub(super) const APPLICATION: &str = "regatta-entities";
/// The server's error repeats this text.
pub(super) const ROW_UNCHANGED: &str = "a row of the commit has stayed unchanged";
/// Joins the rows of a table to the keys that a statement was given. Unlike a `ctid`, a key still finds a row that another session
/// has just updated.
///
/// With `kind = of_kind`, a plan that is made while the table is small would read the whole index, for a merge join or a hash join.
/// Neither can use `ANY`, so the only plan left looks the rows up one by one.
pub(super) const BY_KEY: &str = "kind = ANY (ARRAY[of_kind]) AND shard = home AND key = wanted";

/// Only the first node needs the right to create tables. The advisory lock is for nodes that start at the same time.
pub(super) const TABLES: &str = "
    DO $$ BEGIN
        IF to_regclass('regatta_store') IS NULL THEN
            SET LOCAL lock_timeout = '2s';
            PERFORM pg_advisory_xact_lock(hashtext('regatta-entities'));
            CREATE TABLE regatta_store (format int NOT NULL, id bigint NOT NULL);
            INSERT INTO regatta_store VALUES (1, hashtextextended(gen_random_uuid()::text, 0));
            CREATE TABLE regatta_kinds (kind text COLLATE \"C\" PRIMARY KEY, shards int NOT NULL);
            CREATE TABLE regatta_shards (
                kind text COLLATE \"C\" REFERENCES regatta_kinds, shard int, epoch bigint NOT NULL, PRIMARY KEY (kind, shard)
            );
            CREATE TABLE regatta_entities (
                kind text COLLATE \"C\", shard int, key bytea, record bytea NOT NULL, due_us bigint,
                PRIMARY KEY (kind, shard, key)
            ) WITH (fillfactor = 80);
            CREATE INDEX regatta_entities_due ON regatta_entities (kind, due_us) WHERE due_us IS NOT NULL;
        END IF;
    EXCEPTION WHEN duplicate_table THEN NULL;
    END $$";
