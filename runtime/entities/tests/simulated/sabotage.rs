//! Mistakes that the design of an outbox or of a roster could have, each switched on by a variable. `explore` must find them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta::cluster::RosterWrite;
use regatta_entities::store::{
    Commit, JointCommit, JointStore, OutboxStore, Part, RosterStore, Simulated, StoreError, Table, Verdict,
    Write,
};

pub(super) struct Sabotage {
    /// No commit is fenced.
    ignores_epochs: bool,
    /// A message is deleted in a second commit, after that of its receiver's change.
    deletes_apart: bool,
    /// The events of the giro accounts draw their numbers from one sequence, and form one list.
    global_sequence: Option<AtomicU64>,
    /// A pushed message is not verified.
    trusts_pushes: bool,
    /// Of a joint commit, only the last kind is committed before the replies and effects leave. The kinds that it may depend on
    /// wait here, by node, until that uses the store again.
    replies_early: Option<Mutex<BTreeMap<String, Vec<Part>>>>,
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
            trusts_pushes: is_set("TRUST_PUSHES"),
            replies_early: is_set("REPLY_EARLY").then(Mutex::default),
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
        self.spoil(store, kind, &mut writes);
        if self.deletes_apart {
            let others = writes.extract_if(.., |write| !deletes_message(write)).collect();
            let accepted = store.commit_with(kind, commits.clone(), others).await?;
            commits.iter_mut().for_each(|commit| commit.changes.clear());
            return store.commit_with(kind, commits, writes).await.map(|_| accepted);
        }
        store.commit_with(kind, commits, writes).await
    }

    pub(super) async fn commit_jointly(
        &self,
        store: &Simulated,
        node: &str,
        mut commit: JointCommit,
    ) -> Result<Verdict, StoreError> {
        commit.parts.iter_mut().for_each(|part| self.spoil(store, part.kind, &mut part.writes));
        if self.trusts_pushes {
            commit.conditions.retain(|condition| condition.value.is_none());
        }

        let mut later = Vec::new();
        if self.deletes_apart {
            for part in &mut commit.parts {
                let deletions = part.writes.extract_if(.., |write| deletes_message(write)).collect();
                let checks = part.commits.iter().map(|commit| Commit { changes: Vec::new(), ..*commit });
                later.push(Part::new(part.kind, checks.collect(), deletions));
            }
        } else if self.replies_early.is_some() {
            later.extend(commit.parts.drain(..commit.parts.len() - 1));
        }

        let verdict = store.commit_jointly(commit).await?;
        match &self.replies_early {
            _ if verdict != Verdict::Applied => {}
            Some(waiting) => waiting.lock().entry(node.to_owned()).or_default().extend(later),
            None => commit_each(store, later).await?,
        }
        Ok(verdict)
    }

    /// Commits what a node has put off. Its callers have their replies, so none learns of a failure.
    pub(super) async fn catch_up(&self, store: &Simulated, node: &str) {
        let parts = self.replies_early.as_ref().and_then(|waiting| waiting.lock().remove(node));
        let _lost = commit_each(store, parts.unwrap_or_default()).await;
    }

    fn spoil(&self, store: &Simulated, kind: &str, writes: &mut [Write]) {
        if self.ignores_epochs {
            store.ignore_epochs();
        }
        if let Some(sequence) = self.global_sequence.as_ref().filter(|_| kind == "giro") {
            for event in writes.iter_mut().filter(|write| write.table == Table::Events) {
                event.shard = 0;
                event.key = sequence.fetch_add(1, Relaxed).to_be_bytes().to_vec();
            }
        }
    }
}

fn deletes_message(write: &Write) -> bool {
    write.table == Table::Messages && write.value.is_none()
}

async fn commit_each(store: &Simulated, parts: Vec<Part>) -> Result<(), StoreError> {
    for part in parts {
        store.commit_with(part.kind, part.commits, part.writes).await?;
    }
    Ok(())
}
