//! The tables and the statements.

/// A statement that each connection prepares.
#[derive(Debug, Clone, Copy)]
pub(super) enum Query {
    Open,
    Claim,
    EndStalled,
    Load,
    Check,
    Commit,
    Due,
}

impl Query {
    pub(super) const ALL: [Self; 7] =
        [Self::Open, Self::Claim, Self::EndStalled, Self::Load, Self::Check, Self::Commit, Self::Due];

    pub(super) const fn text(self) -> &'static str {
        match self {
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
                "SELECT (SELECT record FROM regatta_entities WHERE kind = $1 AND shard = $2 AND key = $3),
                        (SELECT epoch FROM regatta_shards WHERE kind = $1 AND shard = $2)"
            }
            Self::Check => {
                "SELECT shard FROM regatta_shards JOIN unnest($2::int[], $3::bigint[]) AS claimed (shard, epoch)
                 USING (shard, epoch) WHERE kind = $1"
            }
            // The lock keeps a claim from passing between the check and the end of the transaction.
            Self::Commit => {
                "WITH owned AS (
                     SELECT shard FROM regatta_shards JOIN unnest($2::int[], $3::bigint[]) AS claimed (shard, epoch)
                     USING (shard, epoch) WHERE kind = $1 FOR SHARE OF regatta_shards
                 ), changes AS (
                     SELECT * FROM unnest($4::int[], $5::bytea[], $6::bytea[], $7::bigint[])
                         AS change (shard, key, record, due_us)
                     WHERE shard IN (SELECT shard FROM owned)
                 ), put AS (
                     INSERT INTO regatta_entities SELECT $1, shard, key, record, due_us FROM changes WHERE record IS NOT NULL
                     ON CONFLICT (kind, shard, key) DO UPDATE SET record = excluded.record, due_us = excluded.due_us
                 ), deleted AS (
                     DELETE FROM regatta_entities AS old USING changes
                     WHERE changes.record IS NULL AND (old.kind, old.shard, old.key) = ($1, changes.shard, changes.key)
                 )
                 SELECT shard FROM owned"
            }
            Self::Due => {
                "SELECT key FROM regatta_entities WHERE kind = $1 AND shard = ANY ($2) AND due_us <= $3
                 ORDER BY due_us LIMIT $4"
            }
        }
    }
}

/// Unless it waits for a replica, the server gives a statement up before its client does. Plans are made once, while the tables may still be small, so they
/// must not depend on that.
pub(super) const SETTINGS: &str = "
    SET application_name = 'regatta-entities';
    SET default_transaction_isolation = 'read committed';
    SET statement_timeout = '4s';
    SET lock_timeout = '1s';
    SET enable_seqscan = off;
    SET plan_cache_mode = force_generic_plan;
    SET jit = off";

/// Only the first node needs the right to create tables. The advisory lock is for nodes that start at the same time.
pub(super) const TABLES: &str = "
    DO $$ BEGIN
        IF to_regclass('regatta_store') IS NULL THEN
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
