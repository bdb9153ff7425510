//! Changes the rows of a shard beside its entities and effects.
//!
//! The owner of the shard commits through its term. For a kind that no node hosts, any host of the store claims the shard.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::error::Cause;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::{RowScan, StoredKind};
use crate::host::shards::opener::claim_in_store;
use crate::host::shards::shard::{Hold, KeyRequest, Shard};
use crate::host::terms::job::ActiveEntity;
use crate::host::terms::term::{Claimed, Term};
use crate::operation::OperationError;
use crate::outbox::StoredEvent;
use crate::record::{Record, ShardNotes};
use crate::store::{Change, Commit, Row, StoreError, Table, Write};
use crate::time::sleep;

pub(crate) type Edited<T> = Result<T, OperationError>;

pub(crate) struct Editor<'a> {
    pub(crate) host: &'a Host,
    pub(crate) kind: StoredKind,
    pub(crate) shard: u32,
    fence: Fence,
}

enum Fence {
    Term(Arc<Term>),
    Claim { claimed: Box<Mutex<Claimed>>, sent: AtomicU64 },
}

/// Keeps jobs from an entity until it is dropped.
pub(crate) struct Held<'a> {
    host: &'a Host,
    key: &'a str,
    holder: Arc<()>,
}

/// What becomes of a handler that keeps an entity busy.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum IfBusy {
    Fail,
    Kill,
}

/// Ends a term unless it is told that the commit has an outcome: nothing else would know which rows have changed.
struct Unfinished<'a>(Option<&'a Term>);

impl<'a> Editor<'a> {
    pub(crate) fn of_term(host: &'a Host, term: Arc<Term>) -> Self {
        Self { host, kind: host.own_kind(), shard: term.shard, fence: Fence::Term(term) }
    }

    /// For a kind that no node hosts. If one begins to, its claim ends this one.
    pub(crate) async fn claim(host: &'a Host, kind: StoredKind, shard: u32) -> Edited<Self> {
        let mut claimed = claim_in_store(host, kind.name, shard).await?;
        // The next owner must not take this claim for that of an earlier release.
        if let Some(owner) = &mut claimed.record.notes.owner {
            owner.epoch += 1;
        }
        let editor = Self {
            host,
            kind,
            shard,
            fence: Fence::Claim { claimed: Box::new(claimed.into()), sent: 0.into() },
        };
        editor.change_notes(|_| {}).await?;
        Ok(editor)
    }

    pub(crate) fn has_store(&self) -> bool {
        self.host.store().is_some()
    }

    /// Whether the owner of the shard handles its messages and effects.
    pub(crate) const fn is_handled(&self) -> bool {
        matches!(self.fence, Fence::Term(_))
    }

    /// Whether an attempt runs for the effect in this row.
    pub(crate) fn is_running(&self, row: &Row) -> bool {
        matches!(&self.fence, Fence::Term(term) if term.attempts.lock().contains_key(&row.key))
    }

    /// Waits until the entity has no jobs, and stops it. Its calls wait until the hold is dropped.
    pub(crate) async fn hold(&self, key: &'a str, if_busy: IfBusy) -> Edited<Held<'a>> {
        let held = Held { host: self.host, key, holder: Arc::default() };
        let Fence::Term(term) = &self.fence else { return Ok(held) };

        let begun = self.host.now();
        loop {
            let waited = self.host.now() - begun;
            let (is_held, answer) = oneshot::channel();
            let kills = if_busy == IfBusy::Kill && waited >= KILL_AFTER;
            Shard::send(
                self.host,
                KeyRequest::Hold(
                    key.to_owned(),
                    Hold { holder: Arc::downgrade(&held.holder), kills, is_held },
                ),
            )
            .await;

            match answer.await {
                Ok(true) if !term.is_over() => return Ok(held),
                Ok(false) if waited < BUSY_MAX => sleep(&self.host.runtime, HOLD_LOOK_EVERY).await,
                Ok(false) => {
                    let remedy =
                        format!("its handler can be ended with `entity stop {}`", self.host.argument(key));
                    return Err(OperationError::Interrupted(format!(
                        "{} is busy; {remedy}",
                        self.host.describe(key)
                    )));
                }
                _ => return Err(moving()),
            }
        }
    }

    /// Goes through rows in pages, and commits the writes that `plan` makes of each. Returns how many rows had any.
    ///
    /// To change the messages to an entity or its request ids, [hold](Self::hold) it first.
    pub(crate) async fn edit(
        &self,
        table: Table,
        keys: Range<Vec<u8>>,
        mut plan: impl FnMut(&Row) -> Vec<Write>,
    ) -> Edited<u64> {
        let mut scan = RowScan::new(self.kind.name, table, [self.shard], keys);
        let mut count = 0;
        loop {
            let _edit = match &self.fence {
                Fence::Term(term) => Some(term.edits.write().await),
                Fence::Claim { .. } => None,
            };
            if !self.has_store() {
                return Ok(0);
            }
            let Some(rows) = scan.next(self.host).await? else { return Ok(count) };

            let plans: Vec<_> =
                rows.iter().map(|(_, row)| plan(row)).filter(|writes| !writes.is_empty()).collect();
            count += plans.len() as u64;
            if !plans.is_empty() {
                self.commit(None, plans.concat()).await?;
            }
        }
    }

    /// Whether `holds` for any of these rows.
    pub(crate) async fn any(
        &self,
        table: Table,
        keys: Range<Vec<u8>>,
        holds: impl Fn(&Row) -> bool,
    ) -> Edited<bool> {
        let mut scan = RowScan::new(self.kind.name, table, [self.shard], keys);
        while self.has_store()
            && let Some(rows) = scan.next(self.host).await?
        {
            if rows.iter().any(|(_, row)| holds(row)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The record of an entity, if it has one that can be read.
    pub(crate) async fn load(&self, key: &str) -> Edited<Option<Record>> {
        let Some(store) = self.host.store() else { return Ok(None) };
        Ok(store.load(self.kind.name, self.shard, key).await?.and_then(|bytes| Record::decode(&bytes).ok()))
    }

    /// Commits a change of the shard's notes.
    pub(crate) async fn change_notes(&self, change: impl FnOnce(&mut ShardNotes)) -> Edited<()> {
        self.amend_record(0, change);
        self.commit(
            Some(Change { key: "".into(), record: Some(Vec::new().into()), due_us: None }),
            Vec::new(),
        )
        .await
    }

    /// Changes the shard's record in memory. The next deletion of an entity commits it.
    pub(crate) fn amend_record(&self, floor_us: u64, change: impl FnOnce(&mut ShardNotes)) {
        match &self.fence {
            Fence::Term(term) => {
                term.floor_us.fetch_max(floor_us, Ordering::SeqCst);
                change(&mut term.notes.lock());
            }
            Fence::Claim { claimed, .. } => {
                let record = &mut claimed.lock().record;
                record.floor_us = record.floor_us.max(floor_us);
                change(&mut record.notes);
            }
        }
    }

    /// Commits these together. A change of the empty key stands for the shard's record as it is now, and an event without a key
    /// gets the next number.
    pub(crate) async fn commit(&self, change: Option<Change>, writes: Vec<Write>) -> Edited<()> {
        match &self.fence {
            Fence::Term(term) => commit_in_term(term, change, writes).await,
            Fence::Claim { claimed, .. } => self.commit_under_claim(claimed, change, writes).await,
        }
    }

    /// A write to a row of this shard.
    pub(crate) fn write(&self, table: Table, key: Vec<u8>, value: Option<Vec<u8>>) -> Write {
        Write::new(table, self.kind.name.into(), self.shard, key, value.map(Into::into))
    }

    pub(crate) fn deletion(&self, table: Table, row: &Row) -> Write {
        self.write(table, row.key.clone(), None)
    }

    /// The epoch and the number of the next message from an entity of this shard.
    pub(crate) fn next_message(&self) -> (u64, u64) {
        match &self.fence {
            Fence::Term(term) => (term.epoch.0, term.sent.fetch_add(1, Ordering::SeqCst)),
            Fence::Claim { claimed, sent } => (claimed.lock().epoch.0, sent.fetch_add(1, Ordering::SeqCst)),
        }
    }

    async fn commit_under_claim(
        &self,
        claimed: &Mutex<Claimed>,
        change: Option<Change>,
        mut writes: Vec<Write>,
    ) -> Edited<()> {
        let commit = {
            let mut claimed = claimed.lock();
            for event in
                writes.iter_mut().filter(|write| write.table == Table::Events && write.key.is_empty())
            {
                event.key = StoredEvent::key(claimed.head);
                claimed.head += 1;
            }
            let own = Change { key: "".into(), record: Some(claimed.record.encode().into()), due_us: None };
            let changes = change.filter(|change| !change.key.is_empty()).into_iter().chain([own]).collect();
            Commit { shard: self.shard, epoch: claimed.epoch, changes }
        };

        let accepted = self.host.outbox_store().commit_with(self.kind.name, vec![commit], writes).await?;
        if accepted.is_empty() { Err(moving()) } else { Ok(()) }
    }
}

async fn commit_in_term(term: &Arc<Term>, change: Option<Change>, writes: Vec<Write>) -> Edited<()> {
    let is_deleted_effect = |write: &&Write| write.table == Table::Effects && write.value.is_none();
    let deleted_effects: Vec<_> =
        writes.iter().filter(is_deleted_effect).map(|write| write.key.clone()).collect();
    let key = change.as_ref().map_or_else(|| "".into(), |change| change.key.clone());
    let writer = Arc::new(ActiveEntity::new(term.clone(), key));

    let mut unfinished = Unfinished(Some(term));
    let is_committed = term.is_open() && writer.commit(change, writes).await;
    unfinished.0 = None;
    if !is_committed {
        let reason = writer
            .refusal()
            .and_then(|refusal| refusal.reason().map(str::to_owned))
            .or_else(|| term.host.health.findings.text(Concern::Writes));
        return Err(reason.map_or_else(moving, OperationError::Interrupted));
    }

    term.revise();
    let cancelled: Vec<_> =
        deleted_effects.iter().filter_map(|key| term.attempts.lock().remove(key)?.process).collect();
    for process in cancelled {
        term.host.runtime.kill(process);
    }
    Ok(())
}

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let Some(term) = self.0 {
            term.end();
        }
    }
}

/// The messages that were turned away, or that have changed, are read at once.
impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.holder = Arc::default();
        if let Some(outbox) = &self.host.outbox {
            outbox.add_hinted([self.key.to_owned()]);
        }
    }
}

impl From<StoreError> for OperationError {
    fn from(error: StoreError) -> Self {
        Self::Interrupted(Cause::Store(error.to_string()).to_string())
    }
}

pub(crate) fn moving() -> OperationError {
    OperationError::Interrupted("the shard of the key is moving, or has no owner".to_owned())
}

/// Most handlers end by themselves within this time.
const KILL_AFTER: Duration = Duration::from_secs(1);
/// The calls to the entity wait meanwhile, and have 10 s by default.
const BUSY_MAX: Duration = Duration::from_secs(3);
/// About one commit.
const HOLD_LOOK_EVERY: Duration = Duration::from_millis(2);
