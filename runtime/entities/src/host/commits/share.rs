//! One kind's share of a batch: what the store gets of it, and what follows from the store's answer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use regatta::instrument::entities::Commit as Stage;

use super::group::Group;
use super::hints;
use crate::host::Host;
use crate::host::alarm;
use crate::host::handlers::recording;
use crate::host::health::findings::Concern;
use crate::host::terms::job::{Outcome, Refusal};
use crate::host::terms::term::Term;
use crate::outbox::StoredEvent;
use crate::protocol::Answer;
use crate::store::{Commit, StoreError, Table, Write};

pub(super) struct Share {
    pub(super) host: Arc<Host>,
    pub(super) groups: Vec<Group>,
    /// Further terms, whose epochs are only checked.
    checked: Vec<Arc<Term>>,
}

/// Shares, with what the store has answered.
pub(super) enum Sent {
    /// It has accepted all of them, apart from the `fenced` shards of a single share.
    Committed { shares: Vec<Share>, fenced: Vec<u32>, took: Duration },
    /// Nothing has taken effect. Each share must be sent again by itself.
    Refused(Vec<Share>),
    /// The outcome is unknown.
    Failed(Vec<Share>, StoreError),
}

impl Share {
    pub(super) fn split(batch: Vec<Group>, checked: impl Iterator<Item = Arc<Term>>) -> Vec<Self> {
        let mut shares = Vec::new();
        for group in batch {
            Self::among(&mut shares, &group.entity.term.host).groups.push(group);
        }
        for term in checked {
            Self::among(&mut shares, &term.host).checked.push(term);
        }
        shares
    }

    fn among<'a>(shares: &'a mut Vec<Self>, host: &Arc<Host>) -> &'a mut Self {
        let index = shares.iter().position(|share| Arc::ptr_eq(&share.host, host)).unwrap_or_else(|| {
            shares.push(Self { host: host.clone(), groups: Vec::new(), checked: Vec::new() });
            shares.len() - 1
        });
        &mut shares[index]
    }

    /// Takes the later half of its entities away, unless it has only one.
    pub(super) fn split_off_half(&mut self) -> Option<Self> {
        let half = self.groups.len() / 2;
        (half > 0).then(|| Self {
            host: self.host.clone(),
            groups: self.groups.split_off(half),
            checked: Vec::new(),
        })
    }

    /// Drops what may not be committed any more. Returns whether anything is left.
    ///
    /// A term ends before the next one of its shard begins, so only one of them is left.
    pub(super) fn prune(&mut self) -> bool {
        self.checked.retain(|term| !term.is_over());
        self.groups.retain(|group| !group.entity.term.is_over());
        self.groups.extract_if(.., |group| group.entity.refusal().is_some()).for_each(refuse);
        !self.groups.is_empty() || !self.checked.is_empty()
    }

    pub(super) fn outcomes(&self) -> impl Iterator<Item = &Outcome> {
        self.groups.iter().flat_map(|group| &group.outcomes)
    }

    /// A commit for each shard, with the last change to each key.
    pub(super) fn commits(&self) -> Vec<Commit> {
        let mut shards: BTreeMap<_, _> =
            self.checked.iter().map(|term| (term.shard, (term.epoch, BTreeMap::new()))).collect();
        for group in &self.groups {
            let term = &group.entity.term;
            let (_, changes) = shards.entry(term.shard).or_insert_with(|| (term.epoch, BTreeMap::new()));
            let Some(change) = group.change.clone() else { continue };

            // A deletion raises the floor. The record of the shard is taken as it is now, because several may have changed it.
            if change.record.is_none() || change.key.is_empty() {
                changes.insert("".into(), term.record());
            }
            if !change.key.is_empty() {
                changes.insert(change.key.clone(), change);
            }
        }

        let commit = |(shard, (epoch, changes)): (_, (_, BTreeMap<_, _>))| Commit {
            shard,
            epoch,
            changes: changes.into_values().collect(),
        };
        shards.into_iter().map(commit).collect()
    }

    /// The writes, without those that `is_left_out` names by outcome and index. Events use their numbers up only when they are accepted.
    pub(super) fn writes(&self, is_left_out: impl Fn(&Outcome, usize) -> bool) -> Vec<Write> {
        let mut heads = BTreeMap::new();
        let mut writes = Vec::with_capacity(self.groups.iter().map(Group::rows).sum());
        for outcome in self.outcomes() {
            let term = &outcome.ticket.entity.term;
            for (_, write) in
                outcome.writes.iter().enumerate().filter(|(index, _)| !is_left_out(outcome, *index))
            {
                let mut write = write.clone();
                if is_new_event(&write) {
                    let head = heads.entry(term.shard).or_insert_with(|| term.head.load(SeqCst));
                    write.key = StoredEvent::key(*head);
                    write.is_new = true;
                    *head += 1;
                }
                writes.push(write);
            }
        }
        writes
    }

    /// From now on, the outcome of a call that is dropped is unknown.
    pub(super) fn note_sent(&mut self, commits: &[Commit]) {
        let figures = &self.host.health.figures;
        figures.commits.add((!self.groups.is_empty()).into());
        figures.writes.add(commits.iter().map(|commit| commit.changes.len()).sum());
        recording::commit_all(self.outcomes(), || Stage::Sent);
        self.set_committing(true);
    }

    /// The commit has had no effect, so callers may be told so.
    pub(super) fn note_no_effect(&mut self) {
        self.set_committing(false);
    }

    fn set_committing(&mut self, is_committing: bool) {
        let outcomes = self.groups.iter_mut().flat_map(|group| &mut group.outcomes);
        outcomes.for_each(|outcome| outcome.responder.set_committing(is_committing));
    }

    /// Ends the terms of a commit whose outcome is unknown. Their callers try again.
    pub(super) fn fail(self, error: StoreError) {
        recording::commit_all(self.outcomes(), || Stage::Failed(error.to_string()));
        self.host.commits.note_trouble(self.host.now());
        let _failed = self.host.health.note_store::<()>(self.concern(), Err(error));
        self.groups.iter().for_each(|group| group.entity.term.end());
    }

    /// Notes which of its messages are committed or gone. All shares of a commit do this before any gives hints.
    pub(super) fn note_messages(&self, is_accepted: impl Fn(&Term) -> bool) {
        for outcome in self.outcomes().filter(|outcome| is_accepted(&outcome.ticket.entity.term)) {
            outcome.early.iter().for_each(|early| early.is_committed.store(true, SeqCst));
            let Some((direct, ending)) = outcome.direct() else { continue };
            direct.is_verified.store(true, SeqCst);
            if ending.is_some_and(|write| write.value.is_none()) {
                direct.is_deleted.store(true, SeqCst);
                self.host.health.outbox_figures.direct.add(1);
            }
        }
    }

    /// Gives the hints and the replies of the terms that the store has accepted, and ends the others.
    pub(super) fn settle(self, is_accepted: impl Fn(&Term) -> bool) {
        let _succeeded = self.host.health.note_store(self.concern(), Ok(()));
        self.checked.iter().filter(|term| !is_accepted(term)).for_each(|term| term.end());

        hints::committed(&self.host, self.groups.iter().filter(|group| is_accepted(&group.entity.term)));
        for group in self.groups {
            if is_accepted(&group.entity.term) { release(group) } else { fence(group) }
        }
    }

    /// A check that succeeds does not show that the store takes writes.
    const fn concern(&self) -> Concern {
        if self.groups.is_empty() { Concern::Reads } else { Concern::Writes }
    }
}

pub(super) fn is_new_event(write: &Write) -> bool {
    write.table == Table::Events && write.key.is_empty()
}

fn refuse(group: Group) {
    let Some(reason) = group.entity.refusal().and_then(Refusal::reason) else {
        // The callers of the outcomes, which are dropped, try again.
        let reason = "it follows from a message that is not committed";
        return recording::commit_all(&group.outcomes, || Stage::Refused(reason.to_owned()));
    };
    recording::commit_all(&group.outcomes, || Stage::Refused(reason.to_owned()));
    group.outcomes.into_iter().for_each(|outcome| outcome.responder.answer(Answer::Store(reason.to_owned())));
}

fn fence(group: Group) {
    recording::commit_all(&group.outcomes, || Stage::Refused("the store has a newer owner".to_owned()));
    group.entity.term.end();
    group.outcomes.into_iter().for_each(|outcome| outcome.responder.answer(Answer::Moving));
}

fn release(group: Group) {
    let entity = &group.entity;
    recording::commit_all(&group.outcomes, || Stage::Accepted);
    entity.uncommitted.fetch_sub(group.changes, SeqCst);
    entity.uncommitted_rows.subtract(group.rows());
    entity.late_messages.fetch_sub(group.outcomes.iter().map(|outcome| outcome.late_messages).sum(), SeqCst);
    if let Some(change) = group.change.as_ref().filter(|change| !change.key.is_empty()) {
        *entity.has_record.lock() = Some(change.record.is_some());
    }

    group.outcomes.into_iter().for_each(Outcome::release);
    if let Some(due_us) = group.change.and_then(|change| change.due_us) {
        entity.term.host.terms.earliest_due_us.fetch_min(due_us, SeqCst);
        alarm::set(entity, due_us);
    }
}
