//! Sends a batch as one commit, with the conditions that verify its direct messages.

use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use regatta::sometimes;

use super::group::Group;
use super::order::{Ending, Handled, Mistake, NewMessage, Order, Source};
use super::share::{Sent, Share};
use crate::host::terms::direct::{Direct, EarlyId};
use crate::host::terms::job::{ActiveEntity, Outcome};
use crate::store::{Condition, JointCommit, Part, Scope, Table, Verdict};

pub(super) async fn send(mut shares: Vec<Share>) -> Sent {
    // Each further round has made an entity void.
    loop {
        shares.retain_mut(Share::prune);
        let Some(host) = shares.first().map(|share| share.host.clone()) else { return Sent::Refused(shares) };
        let Some(Prepared { commit, verified }) = prepare(&shares) else { continue };
        shares.iter_mut().zip(&commit.parts).for_each(|(share, part)| share.note_sent(&part.commits));

        let begun = host.now();
        let store = host.joint_store().expect("the caller has checked the store");
        match store.commit_jointly(commit).await {
            Ok(Verdict::Applied) => {
                return Sent::Committed { shares, fenced: Vec::new(), took: host.now() - begun };
            }
            Ok(Verdict::Unmet(unmet)) if unmet.iter().any(|index| *index < verified.len()) => {
                shares.iter_mut().for_each(Share::note_no_effect);
                unmet.iter().filter_map(|index| verified.get(*index)).for_each(|entity| entity.void());
            }
            Err(error) if !matches!(error.scope, Scope::Keys(_) | Scope::Rows(_) | Scope::SomeRows) => {
                // The store of the first kind has counted the error.
                for share in &shares[1..] {
                    share.host.settings.store_errors.fetch_add(1, Relaxed);
                }
                return Sent::Failed(shares, error);
            }
            Ok(_) | Err(_) => {
                shares.iter().for_each(|share| share.host.health.figures.splits.add(1));
                return Sent::Refused(shares);
            }
        }
    }
}

struct Prepared {
    commit: JointCommit,
    /// The entity of each condition.
    verified: Vec<Arc<ActiveEntity>>,
}

/// `None` if it has made an entity void instead.
fn prepare(shares: &[Share]) -> Option<Prepared> {
    let outcomes = || shares.iter().flat_map(Share::outcomes);
    let order = Order::of(outcomes().flat_map(new_messages), outcomes().filter_map(handled));
    sometimes!(order.skips_any(), "a message is handled within the commit of its sender");

    let mut conditions = Vec::new();
    let mut verified = Vec::new();
    let mut has_voided = false;
    for group in shares.iter().flat_map(|share| &share.groups) {
        let result = conditions_of(group, &order);
        sometimes!(result == Err(Mistake::SenderMissing), "the sender of an early message is not committed");
        if let Ok(more) = result {
            conditions.extend(more);
            verified.resize(conditions.len(), group.entity.clone());
        } else {
            group.entity.void();
            has_voided = true;
        }
    }
    if has_voided {
        return None;
    }

    let parts = shares.iter().map(|share| part(share, &order)).collect();
    Some(Prepared { commit: JointCommit { parts, conditions }, verified })
}

fn conditions_of(group: &Group, order: &Order<'_>) -> Result<Vec<Condition>, Mistake> {
    let ActiveEntity { term, key, .. } = &*group.entity;
    let mut conditions =
        order.conditions(term.host.kind, term.shard, group.outcomes.iter().filter_map(handled))?;
    if group.direct_messages().any(|direct| direct.skips_load.load(SeqCst)) {
        conditions.push(Condition::new(
            Table::Entities,
            term.host.kind,
            term.shard,
            key.as_bytes().to_vec(),
            None,
        ));
    }
    Ok(conditions)
}

fn part(share: &Share, order: &Order<'_>) -> Part {
    // A message that is never stored is not deleted either. If it has failed, its receiver stores it.
    let is_left_out = |outcome: &Outcome, index: usize| {
        let write = &outcome.writes[index];
        let deleted =
            outcome.ticket.direct().filter(|direct| write.value.is_none() && direct.is_ended_by(write));
        let deleted = deleted.and_then(Direct::uncommitted).map(|early| early.id);
        early_id(outcome, index).or(deleted).is_some_and(|id| order.skips(id))
    };

    let changed = share.groups.iter().filter(|group| group.change.is_some()).map(|group| &group.entity);
    let has_record =
        changed.filter_map(|entity| Some((entity.key.clone(), (*entity.has_record.lock())?))).collect();
    Part { has_record, ..Part::new(share.host.kind, share.commits(), share.writes(is_left_out)) }
}

fn new_messages(outcome: &Outcome) -> impl Iterator<Item = NewMessage<'_>> {
    let writes =
        outcome.writes.iter().enumerate().filter(|(_, write)| write.table == Table::Messages && write.is_new);
    writes.map(|(index, write)| NewMessage {
        kind: &write.kind,
        key: &write.key,
        early: early_id(outcome, index),
    })
}

/// That of the message which this write inserts, if it has left early.
fn early_id(outcome: &Outcome, index: usize) -> Option<EarlyId> {
    outcome.early.iter().find(|early| early.index == index).map(|early| early.id)
}

fn handled(outcome: &Outcome) -> Option<Handled<'_>> {
    let (direct, write) = outcome.direct()?;
    let source =
        direct.uncommitted().map_or(Source::Stored(&direct.value), |early| Source::Uncommitted(early.id));
    let ending = match write {
        None => Ending::Running,
        Some(write) if write.value.is_none() => Ending::Done,
        Some(_) => Ending::Failed,
    };
    Some(Handled { key: &direct.key, source, ending })
}
