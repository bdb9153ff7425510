//! Joint commits in SQLite.

use rusqlite::Connection;

use super::{Access, Sqlite, has_epoch, outbox, rows};
use crate::store::{JointCommit, JointStore, Part, Sharing, StoreError, StoreFuture, Verdict};

impl JointStore for Sqlite {
    fn commit_jointly(&self, commit: JointCommit) -> StoreFuture<'_, Verdict> {
        let is_check =
            |part: &Part| part.writes.is_empty() && part.commits.iter().all(|it| it.changes.is_empty());
        let access = if commit.parts.iter().all(is_check) { Access::Read } else { Access::Write };
        Box::pin(self.run(access, move |db| apply(db, &commit)))
    }

    fn sharing(&self) -> &Sharing {
        &self.sharing
    }
}

fn apply(db: &Connection, JointCommit { parts, conditions }: &JointCommit) -> Result<Verdict, StoreError> {
    for part in parts {
        for commit in &part.commits {
            if !has_epoch(db, part.kind, commit)? {
                return Ok(Verdict::Refused);
            }
        }
    }

    let mut unmet = Vec::new();
    for (index, condition) in conditions.iter().enumerate() {
        let mut bytes_left = usize::MAX;
        let rows = outbox::read(db, condition.kind, &condition.span(), &mut bytes_left)?;
        if !condition.holds(rows.first()) {
            unmet.push(index);
        }
    }
    if !unmet.is_empty() {
        return Ok(Verdict::Unmet(unmet));
    }

    for part in parts {
        for commit in &part.commits {
            rows::apply_changes(db, part.kind, commit)?;
        }
        for write in &part.writes {
            rows::apply_write(db, write)?;
        }
    }
    Ok(Verdict::Applied)
}
