//! The roster in SQLite: format 3.

use std::sync::atomic::Ordering::Relaxed;

use regatta::cluster::{RosterRow, RosterWrite};
use rusqlite::{Connection, params};

use super::outbox::{is_format_1, migrate};
use super::{Access, Sqlite};
use crate::store::{RosterStore, StoreError, StoreFuture, StoreMode};

impl RosterStore for Sqlite {
    fn mode(&self) -> StoreFuture<'_, StoreMode> {
        Box::pin(async {
            let look =
                |db: &Connection| db.query_row(MODE, [], |row| Ok(StoreMode::of(row.get(0)?, row.get(1)?)));
            let mode = self.look(look).await?;
            self.has_seen_mark.fetch_or(mode == StoreMode::Roster, Relaxed);
            Ok(mode)
        })
    }

    fn mark(&self) -> StoreFuture<'_, ()> {
        let mark = |db: &Connection| {
            if is_format_1(db)? {
                migrate(db)?;
            }
            if is_marked(db)? {
                return Ok(());
            }
            db.execute_batch(MARK)?;
            if is_marked(db)? && !db.prepare(UNFENCED)?.exists([])? {
                Ok(())
            } else {
                Err(StoreError::row_unchanged())
            }
        };
        Box::pin(async move {
            if self.has_seen_mark.load(Relaxed) {
                return StoreError::unless_still_marked(self.mode().await?);
            }

            self.run(Access::Write, mark).await?;
            self.has_seen_mark.store(true, Relaxed);
            Ok(())
        })
    }

    fn unmark(&self) -> StoreFuture<'_, ()> {
        let unmark = |db: &Connection| if is_marked(db)? { db.execute_batch(UNMARK) } else { Ok(()) };
        Box::pin(async move {
            self.change(unmark).await?;
            self.has_seen_mark.store(false, Relaxed);
            Ok(())
        })
    }

    fn read_roster(&self, known: u64) -> StoreFuture<'_, Vec<RosterRow>> {
        let roster_row = |row: &rusqlite::Row<'_>| {
            let number = |column| row.get(column).map(i64::cast_unsigned);
            Ok(RosterRow { id: number(0)?, stamp: number(1)?, value: row.get(2)? })
        };
        Box::pin(
            self.look(move |db| {
                db.prepare_cached(READ)?.query_map([known.cast_signed()], roster_row)?.collect()
            }),
        )
    }

    fn write_roster(&self, write: RosterWrite) -> StoreFuture<'_, bool> {
        Box::pin(self.change(move |db| Ok(apply(db, write)? == 1)))
    }
}

pub(super) fn is_marked(db: &Connection) -> rusqlite::Result<bool> {
    db.prepare_cached("SELECT format = 3 FROM regatta_store")?.query_row([], |row| row.get(0))
}

fn apply(db: &Connection, write: RosterWrite) -> rusqlite::Result<usize> {
    match write {
        RosterWrite::Insert(RosterRow { id, stamp, value }) => {
            db.prepare_cached(INSERT)?.execute(params![id.cast_signed(), stamp.cast_signed(), value])
        }
        RosterWrite::Replace { expected, row: RosterRow { id, stamp, value } } => db
            .prepare_cached(REPLACE)?
            .execute(params![stamp.cast_signed(), value, id.cast_signed(), expected.cast_signed()]),
        RosterWrite::Delete { expected, id } => {
            db.prepare_cached(DELETE)?.execute([id.cast_signed(), expected.cast_signed()])
        }
    }
}

const MODE: &str = "SELECT format = 3, EXISTS (SELECT 1 FROM regatta_shards) FROM regatta_store";
/// The further column makes the claims of earlier releases fail, which give three values. A negative epoch refuses all commits, and
/// leaves no gap that the next owner would take for an unknown one.
const MARK: &str = "
    CREATE TABLE regatta_roster (id INTEGER PRIMARY KEY, stamp INTEGER NOT NULL, value BLOB NOT NULL);
    ALTER TABLE regatta_shards ADD COLUMN by_roster INTEGER;
    UPDATE regatta_shards SET epoch = -epoch;
    UPDATE regatta_store SET format = 3";
const UNFENCED: &str = "SELECT 1 FROM regatta_shards WHERE epoch > 0";
const UNMARK: &str = "
    DROP TABLE regatta_roster;
    ALTER TABLE regatta_shards DROP COLUMN by_roster;
    UPDATE regatta_shards SET epoch = abs(epoch);
    UPDATE regatta_store SET format = 2";
pub(super) const CLAIM: &str = "INSERT INTO regatta_shards VALUES (?, ?, 1, true) ON CONFLICT DO UPDATE SET epoch = abs(epoch) + 1 RETURNING epoch";
const READ: &str = "SELECT id, stamp, iif(stamp = ?, x'', value) FROM regatta_roster";
const INSERT: &str = "INSERT OR IGNORE INTO regatta_roster VALUES (?, ?, ?)";
const REPLACE: &str = "UPDATE regatta_roster SET stamp = ?, value = ? WHERE id = ? AND stamp = ?";
const DELETE: &str = "DELETE FROM regatta_roster WHERE id = ? AND stamp = ?";
