//! Mistakes that the design of an outbox or of a roster could have, each switched on by a variable. `explore` must find them.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use regatta::cluster::RosterWrite;
use regatta_entities::store::{Commit, OutboxStore, RosterStore, Simulated, StoreError, Table, Write};

pub(super) struct Sabotage {
    /// No commit is fenced.
    ignores_epochs: bool,
    /// A message is deleted in a second commit, after that of its receiver's change.
    deletes_apart: bool,
    /// The events of the giro accounts draw their numbers from one sequence, and form one list.
    global_sequence: Option<AtomicU64>,
    /// A row of the roster is replaced even if another node has written it since it was read.
    ignores_stamps: bool,
    /// A node that does not reach the store believes that it has renewed its lease.
    pub(super) renews_in_vain: bool,
}

impl Default for Sabotage {
    fn default() -> Self {
        let is_set = |name| std::env::var_os(name).is_some();
        Self {
            ignores_epochs: is_set("IGNORE_EPOCHS"),
            deletes_apart: is_set("DELETE_APART"),
            global_sequence: is_set("GLOBAL_SEQUENCE").then(AtomicU64::default),
            ignores_stamps: is_set("IGNORE_STAMPS"),
            renews_in_vain: is_set("RENEW_IN_VAIN"),
        }
    }
}

impl Sabotage {
    pub(super) async fn write_to_roster(
        &self,
        store: &Simulated,
        mut write: RosterWrite,
    ) -> Result<bool, StoreError> {
        if let RosterWrite::Replace { expected, row } = &mut write
            && self.ignores_stamps
            && let Some(stored) = store.read_roster(0).await?.iter().find(|stored| stored.id == row.id)
        {
            *expected = stored.stamp;
        }
        store.write_roster(write).await
    }

    pub(super) async fn commit(
        &self,
        store: &Simulated,
        kind: &'static str,
        mut commits: Vec<Commit>,
        mut writes: Vec<Write>,
    ) -> Result<Vec<u32>, StoreError> {
        if self.ignores_epochs {
            store.ignore_epochs();
        }
        if let Some(sequence) = self.global_sequence.as_ref().filter(|_| kind == "giro") {
            for event in writes.iter_mut().filter(|write| write.table == Table::Events) {
                event.shard = 0;
                event.key = sequence.fetch_add(1, Relaxed).to_be_bytes().to_vec();
            }
        }
        if self.deletes_apart {
            let others = writes
                .extract_if(.., |write| write.table != Table::Messages || write.value.is_some())
                .collect();
            let accepted = store.commit_with(kind, commits.clone(), others).await?;
            commits.iter_mut().for_each(|commit| commit.changes.clear());
            return store.commit_with(kind, commits, writes).await.map(|_| accepted);
        }
        store.commit_with(kind, commits, writes).await
    }
}
