//! Notices a transaction that keeps the server from removing the dead rows of messages and effects.
//!
//! The *horizon* is the oldest transaction id that something in the server may still need. Rows that were deleted after it
//! stay, and each read of an inbox steps over them. It is a concern once the horizon is old and many such rows have gathered.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tokio_postgres::Row;

use super::outbox_sql::OutboxQuery;
use super::read_lines::ReadLines;
use super::sql::Query;
use super::value;
use crate::store::StoreError;

#[derive(Default)]
pub(super) struct Horizon(Mutex<Known>);

#[derive(Default)]
struct Known {
    asked_at: Option<Instant>,
    /// The server's count of rows that have died, at the last look.
    died: i64,
    standing: Option<Standing>,
    /// With the time of the look that has found it.
    concern: Option<(String, Instant)>,
}

/// A horizon that has not moved since it was first seen.
struct Standing {
    id: String,
    since: Instant,
    died_before: i64,
}

impl Horizon {
    /// Asks the server, unless that was done a moment ago. A failure is not the caller's.
    pub(super) async fn look(&self, lines: &ReadLines) {
        if !self.take_turn() {
            return;
        }
        let looked = async {
            let rows = lines.query(Query::Outbox(OutboxQuery::Horizon), &[]).await?;
            rows.first().map_or(Ok(()), |row| self.note(row))
        };
        if let Err(error) = looked.await {
            tracing::debug!(%error, "cannot look for long transactions in PostgreSQL");
        }
    }

    pub(super) fn concern(&self) -> Option<String> {
        let concern = self.0.lock().concern.clone();
        concern.filter(|(_, at)| at.elapsed() < REPORTED_FOR).map(|(text, _)| text)
    }

    fn take_turn(&self) -> bool {
        let mut known = self.0.lock();
        let is_due = known.asked_at.is_none_or(|at| at.elapsed() >= LOOK_EVERY);
        if is_due {
            known.asked_at = Some(Instant::now());
        }
        is_due
    }

    fn note(&self, row: &Row) -> Result<(), StoreError> {
        let died: i64 = value(row, 0)?;
        let dead: i64 = value(row, 1)?;
        let mut known = self.0.lock();
        let died_before = std::mem::replace(&mut known.died, died);
        let before = known.standing.take();
        known.concern = None;
        let Some(id) = value::<Option<String>>(row, 2)? else { return Ok(()) };

        let now = Instant::now();
        let standing = before.filter(|it| it.id == id).unwrap_or(Standing { id, since: now, died_before });
        // The server tells the start of a transaction only to its own role, and to those that may monitor.
        let told = Duration::from_secs(value::<Option<i64>>(row, 3)?.unwrap_or(0).max(0).cast_unsigned());
        let age = told.max(now - standing.since);
        let kept = dead.min(died - standing.died_before);

        if age >= AGE_MIN && kept >= KEPT_ROWS_MIN {
            known.concern = Some((Holder::of(value(row, 4)?).concern(value(row, 5)?), now));
        }
        known.standing = Some(standing);
        Ok(())
    }
}

/// What holds the horizon.
enum Holder {
    Prepared,
    Slot,
    Standby,
    Session,
}

impl Holder {
    /// By its rank in [`HORIZON`].
    const fn of(rank: i32) -> Self {
        match rank {
            1 => Self::Prepared,
            3 => Self::Slot,
            4 => Self::Standby,
            _ => Self::Session,
        }
    }

    /// The text has no figure that changes, so it stays one finding.
    fn concern(self, name: &str) -> String {
        let name = name.replace(char::is_control, " ");
        let (cause, remedy) = match self {
            Self::Prepared => (
                format!("the prepared transaction {name}"),
                format!("end it with `COMMIT PREPARED {name}` or `ROLLBACK PREPARED {name}`"),
            ),
            Self::Slot => (
                format!("an old transaction that the replication slot {name} holds"),
                format!(
                    "end it on the standby, or drop an unused slot with `SELECT pg_drop_replication_slot({name})`"
                ),
            ),
            Self::Standby => (
                format!("a long transaction on the standby that pid {name} serves"),
                "end it there, or turn `hot_standby_feedback` off".to_owned(),
            ),
            Self::Session => (
                format!("a long transaction of the session with pid {name}"),
                format!("let it finish, or end it with `SELECT pg_terminate_backend({name})`"),
            ),
        };
        format!(
            "{cause} keeps PostgreSQL from removing dead rows of the outbox, which slows messages; {remedy}"
        )
    }
}

/// The rows that have died and those that are still there. Then, unless no transaction has begun since the horizon: its id, its
/// age in seconds, and the rank and the name of its holder. Every role may read these columns, but for `xact_start`.
///
/// A transaction that has written counts in any database, because it holds back every new snapshot. For the same reason it
/// ranks before snapshots of its age. A snapshot counts only in this database, or for a standby. That of a vacuum does not.
pub(super) const HORIZON: &str = "
    SELECT died, dead, id::text, extract(epoch FROM now() - began)::int8, rank, name FROM (
        SELECT sum(pg_stat_get_tuples_deleted(queue) + pg_stat_get_tuples_updated(queue))::int8 AS died,
            sum(pg_stat_get_dead_tuples(queue))::int8 AS dead
        FROM unnest(ARRAY['regatta_messages', 'regatta_effects']::regclass[]) AS queue
    ) AS counts LEFT JOIN (
        SELECT * FROM (
            SELECT transaction AS id, prepared AS began, 1 AS rank, quote_literal(gid) AS name FROM pg_prepared_xacts
            UNION ALL SELECT backend_xid, xact_start, 2, pid::text FROM pg_stat_activity
            UNION ALL SELECT xmin, NULL, 3, quote_literal(slot_name) FROM pg_replication_slots
            UNION ALL SELECT backend_xmin, NULL, 4, pid::text FROM pg_stat_activity
                WHERE datid IS NULL AND pid IN (SELECT pid FROM pg_stat_replication)
            UNION ALL SELECT backend_xmin, xact_start, 5, pid::text FROM pg_stat_activity
                WHERE datname = current_database() AND pid <> pg_backend_pid()
                    AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum)
        ) AS holders WHERE age(id) > 0 ORDER BY age(id) DESC, rank, began, name LIMIT 1
    ) AS oldest ON true";

/// The query reads the state of every session, and all kinds of a node count the backlog.
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The store's own transactions end before this.
const AGE_MIN: Duration = Duration::from_secs(10);
/// With this many in its inbox, an entity gets its messages several times more slowly.
const KEPT_ROWS_MIN: i64 = 10_000;
/// Several times the longest pause between two counts of the backlog. Without a look, nothing is known.
const REPORTED_FOR: Duration = Duration::from_secs(60);
