//! Joint commits in PostgreSQL. An unusual one is refused, and the commits of single kinds then find the cause.

use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::history::Mark;
use super::joint_sql::{Action, CLAUSES, Clause, JointQuery};
use super::outbox::column;
use super::outbox_sql::Tables;
use super::session::Trouble;
use super::sql::Query;
use super::{Columns, Postgres, only};
use crate::store::{
    Change, Commit, JointCommit, JointStore, Part, Sharing, StoreError, StoreFuture, Table, Verdict, Write,
};

impl JointStore for Postgres {
    fn commit_jointly(&self, commit: JointCommit) -> StoreFuture<'_, Verdict> {
        Box::pin(async move {
            if commit.parts.iter().any(|part| self.has_known_trouble(part)) {
                return Ok(Verdict::Refused);
            }

            match self.run_jointly(&commit).await {
                Ok(rows) => self.verdict(&commit.parts, &rows),
                Err(trouble) if trouble.is_lock_timeout() => {
                    // This notes the locked rows, so that the next commit does not wait for them again.
                    for Part { kind, commits, writes, .. } in &commit.parts {
                        let _noted = Box::pin(self.refuse_locked(kind, &Columns::of(commits), writes)).await;
                    }
                    Ok(Verdict::Refused)
                }
                Err(trouble) if trouble.is_of_the_statement() => Ok(Verdict::Refused),
                Err(trouble) => Err(trouble.into()),
            }
        })
    }

    fn sharing(&self) -> &Sharing {
        &self.shared.sharing
    }
}

impl Postgres {
    fn has_known_trouble(&self, part: &Part) -> bool {
        let locked = &self.shared.locked;
        part.commits.iter().any(|commit| self.shared.history.is_void(part.kind, commit.shard))
            || !locked.is_empty() && locked.has_any(part.kind, &Columns::of(&part.commits), &part.writes)
    }

    async fn run_jointly(
        &self,
        JointCommit { parts, conditions }: &JointCommit,
    ) -> Result<Vec<Row>, Trouble> {
        let fences = Vec::from_iter(fences(parts));
        let mut marks = column(parts, |part| self.shared.history.mark(part.kind));
        marks.dedup();
        let of_fences: [&(dyn ToSql + Sync); 6] = [
            &column(&fences, |(kind, _)| *kind),
            &column(&fences, |(_, commit)| commit.shard.cast_signed()),
            &column(&fences, |(_, commit)| commit.epoch.0.cast_signed()),
            &column(&marks, |mark| mark.kind),
            &column(&marks, |mark| mark.row),
            &column(&marks, |mark| mark.count),
        ];
        let of_conditions: [&(dyn ToSql + Sync); 6] = [
            &column(conditions, |it| it.table as i32),
            &column(conditions, |it| it.kind),
            &column(conditions, |it| it.shard.cast_signed()),
            &column(conditions, |it| &it.first[..]),
            &column(conditions, |it| &it.key[..]),
            &column(conditions, |it| it.value.as_deref()),
        ];
        let clauses = Clauses::of(parts);

        let used = (0..CLAUSES.len()).filter(|index| !clauses.0[*index].keys.is_empty());
        let query = JointQuery::with(used, Tables::of(conditions.iter().map(|it| it.table)));
        let mut values = of_fences.to_vec();
        if query.has_conditions() {
            values.extend(of_conditions);
        }
        for clause in query.clauses() {
            values.extend(&clauses.0[clause.index()].columns()[..clause.columns()]);
        }
        self.commits.query(Query::Joint(query), &values).await
    }

    fn verdict(&self, parts: &[Part], rows: &[Row]) -> Result<Verdict, StoreError> {
        let history = &self.shared.history;
        if !only::<bool>(rows, 0)? {
            history.lost();
            return Ok(Verdict::Refused);
        }
        if !only::<bool>(rows, 1)? {
            return Ok(Verdict::Refused);
        }
        let unmet: Vec<i64> = only(rows, 2)?;
        if !unmet.is_empty() {
            return Ok(Verdict::Unmet(unmet.into_iter().map(|place| place as usize).collect()));
        }

        // A check raises no mark, and lacks its column.
        if rows[0].len() > 3
            && let Some((kind, first)) = fences(parts).next()
        {
            let mark = Mark { kind, row: -1 - first.shard.cast_signed(), count: only(rows, 3)? };
            parts.iter().for_each(|part| history.committed(part.kind, mark));
        }
        Ok(Verdict::Applied)
    }
}

/// Each shard with its kind. A commit raises the mark of the first.
fn fences(parts: &[Part]) -> impl Iterator<Item = (&'static str, &Commit)> {
    parts.iter().flat_map(|part| part.commits.iter().map(|commit| (part.kind, commit)))
}

/// The rows of each of [`CLAUSES`].
#[derive(Default)]
struct Clauses<'a>([Rows<'a>; CLAUSES.len()]);

/// An array for each column.
#[derive(Default)]
struct Rows<'a> {
    kinds: Vec<&'a str>,
    shards: Vec<i32>,
    keys: Vec<&'a [u8]>,
    values: Vec<Option<&'a [u8]>>,
    dues: Vec<Option<i64>>,
}

impl<'a> Clauses<'a> {
    fn of(parts: &'a [Part]) -> Self {
        let mut clauses = Self::default();
        for part in parts {
            for commit in &part.commits {
                commit.changes.iter().for_each(|change| clauses.add_change(part, commit.shard, change));
            }
            part.writes.iter().for_each(|write| clauses.add_write(write));
        }
        clauses
    }

    fn add_change(&mut self, part: &Part, shard: u32, change: &'a Change) {
        let action = match part.has_record.get(&change.key) {
            _ if change.record.is_none() => Action::Delete,
            Some(true) => Action::Update,
            Some(false) => Action::Insert,
            None => Action::Upsert,
        };
        let rows = &mut self.0[Clause { table: Table::Entities, action }.index()];
        rows.push(part.kind, shard, change.key.as_bytes(), change.record.as_deref());
        rows.dues.push(change.due_us.map(u64::cast_signed));
    }

    fn add_write(&mut self, write: &'a Write) {
        let action = match write.value {
            None => Action::Delete,
            Some(_) if write.is_new => Action::Insert,
            Some(_) => Action::Upsert,
        };
        let rows = &mut self.0[Clause { table: write.table, action }.index()];
        rows.push(&write.kind, write.shard, &write.key, write.value.as_deref());
    }
}

impl<'a> Rows<'a> {
    fn push(&mut self, kind: &'a str, shard: u32, key: &'a [u8], value: Option<&'a [u8]>) {
        self.kinds.push(kind);
        self.shards.push(shard.cast_signed());
        self.keys.push(key);
        self.values.push(value);
    }

    fn columns(&self) -> [&(dyn ToSql + Sync); 5] {
        [&self.kinds, &self.shards, &self.keys, &self.values, &self.dues]
    }
}
