//! The roster in PostgreSQL: format 3.

use std::sync::atomic::Ordering::Relaxed;

use regatta::cluster::{RosterRow, RosterWrite};
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use super::outbox_sql::OutboxQuery;
use super::session::Trouble;
use super::sql::Query;
use super::{Postgres, only, value};
use crate::store::{RosterStore, StoreError, StoreFuture, StoreMode};

impl RosterStore for Postgres {
    fn mode(&self) -> StoreFuture<'_, StoreMode> {
        Box::pin(async {
            // Every node asks this, and one without a roster needs no connection for that.
            let rows = self.claims.query(Query::Roster(RosterQuery::Mode), &[]).await?;
            let mode = StoreMode::of(only(&rows, 0)?, only(&rows, 1)?);
            self.shared.has_seen_mark.fetch_or(mode == StoreMode::Roster, Relaxed);
            Ok(mode)
        })
    }

    fn mark(&self) -> StoreFuture<'_, ()> {
        Box::pin(async {
            if self.shared.has_seen_mark.load(Relaxed) {
                return StoreError::unless_still_marked(self.mode().await?);
            }

            self.roster.query(Query::Outbox(OutboxQuery::Migrate), &[]).await?;
            self.on_roster(RosterQuery::Mark, &[]).await?;
            self.shared.has_seen_mark.store(true, Relaxed);
            Ok(())
        })
    }

    fn unmark(&self) -> StoreFuture<'_, ()> {
        Box::pin(async {
            self.on_roster(RosterQuery::Unmark, &[]).await?;
            self.shared.has_seen_mark.store(false, Relaxed);
            Ok(())
        })
    }

    fn read_roster(&self, known: u64) -> StoreFuture<'_, Vec<RosterRow>> {
        let roster_row = |row: &Row| {
            let number = |column| value(row, column).map(i64::cast_unsigned);
            Ok(RosterRow { id: number(0)?, stamp: number(1)?, value: value(row, 2)? })
        };
        Box::pin(async move {
            self.on_roster(RosterQuery::Read, &[&known.cast_signed()]).await?.iter().map(roster_row).collect()
        })
    }

    fn write_roster(&self, write: RosterWrite) -> StoreFuture<'_, bool> {
        Box::pin(async move {
            let changed = match write {
                RosterWrite::Insert(RosterRow { id, stamp, value }) => {
                    self.on_roster(RosterQuery::Insert, &[&id.cast_signed(), &stamp.cast_signed(), &value])
                        .await?
                }
                RosterWrite::Replace { expected, row: RosterRow { id, stamp, value } } => {
                    let expected = expected.cast_signed();
                    self.on_roster(
                        RosterQuery::Replace,
                        &[&id.cast_signed(), &stamp.cast_signed(), &value, &expected],
                    )
                    .await?
                }
                RosterWrite::Delete { expected, id } => {
                    self.on_roster(RosterQuery::Delete, &[&id.cast_signed(), &expected.cast_signed()]).await?
                }
            };
            Ok(!changed.is_empty())
        })
    }
}

impl Postgres {
    async fn on_roster(
        &self,
        query: RosterQuery,
        values: &[&(dyn ToSql + Sync)],
    ) -> Result<Vec<Row>, StoreError> {
        Ok(self.past_stalled(|| self.roster.query(Query::Roster(query), values)).await?)
    }
}

/// Whether a claim has failed because the table of epochs has the column of the mark, or lacks it.
pub(super) fn is_of_other_mode(trouble: &Trouble) -> bool {
    // A check is violated; a statement has more values than the table has columns.
    matches!(trouble.code(), "23514" | "42601")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RosterQuery {
    Mode,
    Mark,
    Unmark,
    Claim,
    Read,
    Insert,
    Replace,
    Delete,
}

impl RosterQuery {
    pub(super) const fn types(self) -> &'static [Type] {
        match self {
            Self::Mode | Self::Mark | Self::Unmark => &[],
            Self::Claim => const { &[Type::TEXT, Type::INT4] },
            Self::Read => const { &[Type::INT8] },
            Self::Insert => const { &[Type::INT8, Type::INT8, Type::BYTEA] },
            Self::Replace => const { &[Type::INT8, Type::INT8, Type::BYTEA, Type::INT8] },
            Self::Delete => const { &[Type::INT8, Type::INT8] },
        }
    }

    pub(super) const fn text(self) -> &'static str {
        match self {
            Self::Mode => "SELECT format = 3, EXISTS (SELECT FROM regatta_shards) FROM regatta_store",
            Self::Mark => MARK,
            Self::Unmark => UNMARK,
            Self::Claim => {
                "INSERT INTO regatta_shards VALUES ($1, $2, 1, true)
                 ON CONFLICT (kind, shard) DO UPDATE SET epoch = abs(regatta_shards.epoch) + 1 RETURNING epoch"
            }
            Self::Read => "SELECT id, stamp, CASE stamp WHEN $1 THEN '' ELSE value END FROM regatta_roster",
            Self::Insert => "INSERT INTO regatta_roster VALUES ($1, $2, $3) ON CONFLICT DO NOTHING RETURNING id",
            Self::Replace => "UPDATE regatta_roster SET stamp = $2, value = $3 WHERE id = $1 AND stamp = $4 RETURNING id",
            Self::Delete => "DELETE FROM regatta_roster WHERE id = $1 AND stamp = $2 RETURNING id",
        }
    }
}

/// The first statement lets nodes that start at the same time take turns, and lets a table without a key be updated while it is published.
///
/// The check refuses a claim that leaves the new column empty, as those of nodes with majorities do. Rows with a negative shard count
/// commits. A negative epoch refuses all commits, and leaves no gap that the next owner would take for an unknown one.
const MARK: &str = "
    ALTER TABLE regatta_store REPLICA IDENTITY FULL;
    UPDATE regatta_store SET format = 3 WHERE format = 2;
    IF FOUND THEN
        CREATE TABLE regatta_roster (id bigint PRIMARY KEY, stamp bigint NOT NULL, value bytea NOT NULL)
            WITH (fillfactor = 20, vacuum_truncate = off);
        ALTER TABLE regatta_shards ADD COLUMN by_roster boolean;
        UPDATE regatta_shards SET epoch = -epoch, by_roster = true WHERE shard >= 0;
        ALTER TABLE regatta_shards ADD CONSTRAINT only_nodes_with_a_roster CHECK (shard < 0 OR by_roster IS TRUE);
    END IF";
const UNMARK: &str = "
    UPDATE regatta_store SET format = 2 WHERE format = 3;
    IF FOUND THEN
        DROP TABLE regatta_roster;
        ALTER TABLE regatta_shards DROP COLUMN by_roster;
        UPDATE regatta_shards SET epoch = -epoch WHERE epoch < 0;
    END IF";
