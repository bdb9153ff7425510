//! Commits the outcomes of all shards of a host, as many at a time as have gathered during the previous commit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use regatta::{Context, fault_point, sometimes};
use tokio::sync::mpsc::UnboundedReceiver;

use super::job::{Outcome, Term, Ticket};
use super::shared::{Concern, Host};
use crate::entity::Event;
use crate::protocol::Answer;
use crate::record::encode_floor;
use crate::store::{Change, Commit};

pub(super) async fn commit(host: Arc<Host>, mut outcomes: UnboundedReceiver<Outcome>) {
    let Some(store) = host.store() else { return };
    while let Some(first) = outcomes.recv().await {
        let mut batch = gather(first, &mut outcomes);
        // After the gathering: a term ends before the next one of its shard begins, so only one of them is left.
        batch.retain(|outcome| !term(outcome).is_over());
        if batch.is_empty() {
            continue;
        }

        let commits = commits(&mut batch);
        let asked = commits.len();
        host.figures.commits.add(1);
        host.figures.writes.add(commits.iter().map(|commit| commit.changes.len()).sum());

        match host.noted(Concern::Writes, store.commit(host.kind, commits).await) {
            Ok(mut accepted) => {
                sometimes!(accepted.len() < asked, "the store refuses a commit for its epoch");
                host.figures.fenced.add(asked.saturating_sub(accepted.len()));
                accepted.sort_unstable();
                batch.into_iter().for_each(|outcome| settle(outcome, &accepted));
            }
            // The callers of the outcomes, which are dropped, try again.
            Err(_) => batch.iter().for_each(|outcome| term(outcome).end()),
        }
    }
}

/// Publishes events in the order of their commits. This may wait for a slow node, which commits must not.
pub(super) async fn announce(ctx: Context, mut committed: UnboundedReceiver<(Vec<Event>, Ticket)>) {
    while let Some((events, _ticket)) = committed.recv().await {
        for (group, event) in events {
            ctx.send_group(group, event).await;
        }
    }
}

fn gather(first: Outcome, outcomes: &mut UnboundedReceiver<Outcome>) -> Vec<Outcome> {
    let count_max = if fault_point!("a batch has one outcome") { 1 } else { BATCH_MAX };
    let mut bytes = first.ticket.bytes;
    let mut batch = vec![first];
    while batch.len() < count_max
        && bytes < BATCH_BYTES_MAX
        && let Ok(next) = outcomes.try_recv()
    {
        bytes += next.ticket.bytes;
        batch.push(next);
    }
    batch
}

/// A commit for each shard, with the last change to each key.
fn commits(batch: &mut [Outcome]) -> Vec<Commit> {
    let mut shards = BTreeMap::new();
    for outcome in batch {
        outcome.responder.begin_commit();
        let term = term(outcome);
        let (_, changes) = shards.entry(term.shard).or_insert_with(|| (term.epoch, BTreeMap::new()));
        let Some(change) = outcome.change.clone() else { continue };

        if change.record.is_none() {
            let floor = encode_floor(term.floor_us.load(Ordering::SeqCst));
            changes.insert("".into(), Change { key: "".into(), record: Some(floor.into()), due_us: None });
        }
        changes.insert(change.key.clone(), change);
    }

    let commit = |(shard, (epoch, changes)): (_, (_, BTreeMap<_, _>))| Commit {
        shard,
        epoch,
        changes: changes.into_values().collect(),
    };
    shards.into_iter().map(commit).collect()
}

fn settle(outcome: Outcome, accepted: &[u32]) {
    if accepted.binary_search(&term(&outcome).shard).is_err() {
        term(&outcome).end();
        return outcome.responder.answer(Answer::Moving);
    }

    outcome.ticket.resident.uncommitted.fetch_sub(outcome.change.is_some().into(), Ordering::SeqCst);
    outcome.release();
}

fn term(outcome: &Outcome) -> &Term {
    &outcome.ticket.resident.term
}

const BATCH_MAX: usize = 1_024;
/// The outcome that passes this is the last of its batch.
const BATCH_BYTES_MAX: usize = 4 << 20;
