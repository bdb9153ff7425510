//! Joint commits in memory.

use regatta::{fault_point, sometimes};

use super::cost::Cost;
use super::{Late, Simulated, Tables};
use crate::store::{Condition, JointCommit, JointStore, Part, Sharing, StoreFuture, Verdict};

impl JointStore for Simulated {
    fn commit_jointly(&self, commit: JointCommit) -> StoreFuture<'_, Verdict> {
        let rows_of =
            |part: &Part| part.writes.len() + part.commits.iter().map(|it| it.changes.len()).sum::<usize>();
        let cost = Cost::of_commit(commit.parts.iter().map(rows_of).sum());
        Box::pin(self.exchange_at(cost, move |tables| {
            if fault_point!("a commit reaches the store late") {
                return Err(tables.delay(Late::Joint(commit)));
            }
            if fault_point!("the store refuses a joint commit") {
                return Ok(Verdict::Refused);
            }
            Ok(tables.commit_jointly(commit))
        }))
    }

    fn sharing(&self) -> &Sharing {
        &self.sharing
    }
}

impl Tables {
    pub(super) fn commit_jointly(&mut self, JointCommit { parts, conditions }: JointCommit) -> Verdict {
        let is_owned = |part: &Part| part.commits.iter().all(|commit| self.has_epoch(part.kind, commit));
        if !parts.iter().all(is_owned) {
            return Verdict::Refused;
        }

        let holds = |it: &Condition| it.holds(self.rows_in(it.kind, &it.span()).next().as_ref());
        let unmet: Vec<_> = (0..conditions.len()).filter(|index| !holds(&conditions[*index])).collect();
        sometimes!(!unmet.is_empty(), "a condition of a commit does not hold");
        if !unmet.is_empty() {
            return Verdict::Unmet(unmet);
        }
        if !parts.iter().all(|part| self.is_as_known(part)) {
            return Verdict::Refused;
        }

        for Part { kind, commits, writes, .. } in parts {
            self.commit(kind, commits, writes);
        }
        Verdict::Applied
    }

    /// Whether the owner is right about which rows exist. PostgreSQL relies on that.
    fn is_as_known(&self, part: &Part) -> bool {
        let are_records_known = part.commits.iter().all(|commit| {
            let records = &self.shards[&(part.kind, commit.shard)].records;
            let mut keys = commit.changes.iter().map(|change| &change.key);
            keys.all(|key| part.has_record.get(key).is_none_or(|has| *has == records.contains_key(key)))
        });
        let are_rows_new = part.writes.iter().filter(|write| write.is_new).all(|write| {
            let rows = self.rows.get(&(write.table, write.kind.clone(), write.shard));
            rows.is_none_or(|rows| !rows.contains_key(&write.key))
        });
        are_records_known && are_rows_new
    }
}
