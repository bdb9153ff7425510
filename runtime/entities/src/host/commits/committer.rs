//! Commits the outcomes of all shards of a host, as many at a time as have gathered during the previous commit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use regatta::instrument::entities::Commit as Stage;
use regatta::{Context, fault_point, sometimes};
use tokio::sync::mpsc::UnboundedReceiver;

use super::batches::{Batches, Group};
use super::hints;
use crate::entity::Event;
use crate::host::Host;
use crate::host::alarm;
use crate::host::handlers::recording;
use crate::host::health::findings::Concern;
use crate::host::terms::job::{Outcome, Ticket};
use crate::host::terms::term::Term;
use crate::protocol::Answer;
use crate::store::erased::AnyStore;
use crate::store::{Commit, Scope, StoreError};
use crate::time::sleep;

pub(crate) async fn commit(host: Arc<Host>, mut outcomes: UnboundedReceiver<Outcome>) {
    let Some(store) = host.store() else { return };
    let mut batches = Batches::default();
    let mut check_at = host.now() + CHECK_EVERY;
    loop {
        std::iter::from_fn(|| outcomes.try_recv().ok())
            .take(outcomes_max(&host))
            .for_each(|outcome| batches.add(outcome));
        host.terms.batch_rows.set(batches.rows_max() as u64);
        let now = host.now();
        let batch = batches.take(if fault_point!("a batch has one outcome") { 1 } else { BATCH_MAX }, now);

        if batch.is_empty() && now < check_at {
            let until = batches.next_at().map_or(check_at, |at| at.min(check_at));
            tokio::select! {
                biased;
                outcome = outcomes.recv() => match outcome {
                    Some(outcome) => batches.add(outcome),
                    None => return,
                },
                () = sleep(&host.runtime, until.saturating_duration_since(now)) => {}
            }
            continue;
        }

        // Now and then the epochs of all shards are checked, so that an idle one also learns that it has lost its own.
        let checked = if now >= check_at { host.terms.all() } else { Vec::new() };
        send(&host, store, &mut batches, batch, checked).await;
        if now >= check_at {
            check_at = host.now() + CHECK_EVERY;
        }
    }
}

/// More cannot be under way, so taking them ends even if entities never pause.
fn outcomes_max(host: &Host) -> usize {
    (host.settings.queued_bytes_max / 256).try_into().unwrap_or(usize::MAX)
}

async fn send(
    host: &Host,
    store: &dyn AnyStore,
    batches: &mut Batches,
    mut batch: Vec<Group>,
    mut checked: Vec<Arc<Term>>,
) {
    loop {
        // After the gathering: a term ends before the next one of its shard begins, so only one of them is left.
        checked.retain(|term| !term.is_over());
        batch.retain(|group| !group.entity.term.is_over());
        batch.extract_if(.., |group| group.entity.refusal().is_some()).for_each(refuse);
        if batch.is_empty() && checked.is_empty() {
            return;
        }

        let commits = commits(&mut batch, &checked);
        let asked = commits.len();
        host.health.figures.commits.add((!batch.is_empty()).into());
        host.health.figures.writes.add(commits.iter().map(|commit| commit.changes.len()).sum());

        recording::commit_all(outcomes_of(&batch), || Stage::Sent);
        let begun = host.now();
        let writes = hints::writes_of(&batch);
        let result = match store.outbox() {
            Some(store) if !writes.is_empty() => store.commit_with(host.kind, commits, writes).await,
            _ => store.commit(host.kind, commits).await,
        };
        if result.as_ref().is_err_and(|error| refuse_changes(host, &batch, error)) {
            // They have had no effect, so their callers may be told so.
            batch
                .iter_mut()
                .flat_map(|group| &mut group.outcomes)
                .for_each(|outcome| outcome.responder.set_committing(false));
            continue;
        }

        if let Err(error) = &result {
            recording::commit_all(outcomes_of(&batch), || Stage::Failed(error.to_string()));
        }

        // A check that succeeds does not show that the store takes writes.
        let concern = if batch.is_empty() { Concern::Reads } else { Concern::Writes };
        let Ok(mut accepted) = host.health.note_store(concern, result) else {
            batches.failed(&batch);
            // The callers of the outcomes, which are dropped, try again.
            return batch.iter().for_each(|group| group.entity.term.end());
        };

        sometimes!(accepted.len() < asked, "the store refuses a commit for its epoch");
        host.health.figures.fenced.add(asked.saturating_sub(accepted.len()));
        accepted.sort_unstable();
        let is_accepted = |term: &Term| accepted.binary_search(&term.shard).is_ok();
        checked.iter().filter(|term| !is_accepted(term)).for_each(|term| term.end());

        hints::committed(host, batch.iter().filter(|group| is_accepted(&group.entity.term)));

        let now = host.now();
        batches.committed(&batch, now - begun, now);
        return batch.into_iter().for_each(|group| settle(is_accepted(&group.entity.term), group));
    }
}

fn outcomes_of(batch: &[Group]) -> impl Iterator<Item = &Outcome> {
    batch.iter().flat_map(|group| &group.outcomes)
}

/// Refuses the changes of the entities that an error blames. Returns whether there are any.
fn refuse_changes(host: &Host, batch: &[Group], error: &StoreError) -> bool {
    let is_blamed = |group: &&Group| match &error.scope {
        // A deletion also writes the shard's own record.
        Scope::Keys(keys) => {
            let deletes = group.change.as_ref().is_some_and(|change| change.record.is_none());
            keys.iter().any(|key| *key == group.entity.key || key.is_empty() && deletes)
        }
        Scope::Rows(rows) => group
            .writes()
            .any(|write| rows.iter().any(|(table, key)| *table == write.table && *key == write.key)),
        Scope::Unknown | Scope::Lasting | Scope::Replaced => false,
    };
    let blamed: Vec<_> = batch.iter().filter(is_blamed).map(|group| &group.entity).collect();

    for entity in &blamed {
        let subject = match &*entity.key {
            "" => format!("the work of shard {} of `{}`", entity.term.shard, host.kind),
            key => host.describe(key),
        };
        let text = format!("{subject} cannot be committed: {error}");
        host.health.note_incident_of(&entity.key, Concern::Locked, text.clone());
        entity.refuse_changes(text, host.now());
    }
    !blamed.is_empty()
}

fn refuse(group: Group) {
    let reason = group.entity.refusal().map_or("", |refusal| &refusal.reason);
    recording::commit_all(&group.outcomes, || Stage::Refused(reason.to_owned()));
    group.outcomes.into_iter().for_each(|outcome| outcome.responder.answer(Answer::Store(reason.to_owned())));
}

/// Publishes events in the order of their commits. This may wait for a slow node, which commits must not.
pub(crate) async fn announce(ctx: Context, mut committed: UnboundedReceiver<(Vec<Event>, Ticket)>) {
    while let Some((events, ticket)) = committed.recv().await {
        for (group, event) in events {
            ctx.send_group(group, event).await;
        }

        // Timers wait for their events, so a wake-up may have been refused since the commit.
        if ticket.is_wake {
            let entity = ticket.entity.clone();
            drop(ticket);
            alarm::set(&entity, 0);
        }
    }
}

/// A commit for each shard, with the last change to each key.
fn commits(batch: &mut [Group], checked: &[Arc<Term>]) -> Vec<Commit> {
    let mut shards: BTreeMap<_, _> =
        checked.iter().map(|term| (term.shard, (term.epoch, BTreeMap::new()))).collect();
    for group in batch {
        group.outcomes.iter_mut().for_each(|outcome| outcome.responder.set_committing(true));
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

fn settle(is_accepted: bool, group: Group) {
    if !is_accepted {
        recording::commit_all(&group.outcomes, || Stage::Refused("the store has a newer owner".to_owned()));
        group.entity.term.end();
        return group.outcomes.into_iter().for_each(|outcome| outcome.responder.answer(Answer::Moving));
    }

    recording::commit_all(&group.outcomes, || Stage::Accepted);
    group.entity.uncommitted.fetch_sub(group.changes, Ordering::SeqCst);
    group.entity.uncommitted_rows.subtract(group.rows());
    group.outcomes.into_iter().for_each(Outcome::release);
    if let Some(due_us) = group.change.and_then(|change| change.due_us) {
        alarm::set(&group.entity, due_us);
    }
}

/// Entities in one batch.
const BATCH_MAX: usize = 1_024;
/// A quarter of the time in which a lost node's shards are taken over.
const CHECK_EVERY: Duration = Duration::from_secs(1);
