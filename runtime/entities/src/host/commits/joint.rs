//! Sends a batch as one commit, with the conditions that verify its direct messages.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use regatta::sometimes;

use super::batches::{Batches, Group};
use super::share::Share;
use crate::host::terms::direct::{Direct, Early};
use crate::host::terms::job::{ActiveEntity, Outcome};
use crate::outbox::{Pair, key_after};
use crate::store::{Condition, JointCommit, Part, Scope, Table, Verdict, Write};

/// Returns the shares if the store has refused them, so that each kind must commit by itself.
pub(super) async fn send(mut shares: Vec<Share>, batches: &mut Batches) -> Vec<Share> {
    // Each further round has made an entity void.
    loop {
        shares.retain_mut(Share::prune);
        let Some(host) = shares.first().map(|share| share.host.clone()) else { return shares };
        let Some((commit, verified)) = prepare(&shares) else { continue };
        shares.iter_mut().zip(&commit.parts).for_each(|(share, part)| share.note_sent(&part.commits));

        let begun = host.now();
        let store = host.joint_store().expect("the caller has checked the store");
        match store.commit_jointly(commit).await {
            Ok(Verdict::Applied) => {
                let now = host.now();
                batches.committed(groups(&shares), now - begun, now);
                shares.iter().for_each(|share| share.note_messages(|_| true));
                shares.into_iter().for_each(|share| share.settle(|_| true));
                return Vec::new();
            }
            Ok(Verdict::Unmet(unmet)) if unmet.iter().any(|index| *index < verified.len()) => {
                shares.iter_mut().for_each(Share::note_no_effect);
                unmet.iter().filter_map(|index| verified.get(*index)).for_each(|entity| entity.void());
            }
            Err(error) if !matches!(error.scope, Scope::Keys(_) | Scope::Rows(_)) => {
                // The store of the first kind has counted the error.
                for share in &shares[1..] {
                    share.host.settings.store_errors.fetch_add(1, Relaxed);
                }
                batches.failed(groups(&shares));
                shares.into_iter().for_each(|share| share.fail(error.clone()));
                return Vec::new();
            }
            Ok(_) | Err(_) => {
                host.siblings.note_trouble(host.now());
                for share in &mut shares {
                    share.host.health.figures.splits.add(1);
                    share.note_no_effect();
                }
                return shares;
            }
        }
    }
}

/// The commit, and the entity of each of its conditions. `None` if it has made an entity void instead.
fn prepare(shares: &[Share]) -> Option<(JointCommit, Vec<Arc<ActiveEntity>>)> {
    let outcomes = || shares.iter().flat_map(Share::outcomes);
    let sent: HashSet<_> = outcomes().flat_map(|outcome| &outcome.early).map(address).collect();
    let ended = outcomes().filter_map(Outcome::direct).filter(|(_, ending)| ending.is_some());
    let ended: HashSet<_> = ended.filter_map(|(direct, _)| direct.uncommitted()).map(address).collect();
    sometimes!(!ended.is_empty(), "a message is handled within the commit of its sender");

    let parts: Vec<_> = shares.iter().map(|share| part(share, &ended)).collect();
    let writes = parts.iter().flat_map(|part| &part.writes);
    let inserted = writes.filter(|write| write.table == Table::Messages && write.is_new);
    let inserted: BTreeSet<_> = inserted.map(|write| (&*write.kind, &write.key[..])).collect();

    let mut conditions = Vec::new();
    let mut verified = Vec::new();
    let mut has_voided = false;
    for group in groups(shares) {
        let has_senders =
            group.direct_messages().filter_map(Direct::uncommitted).all(|it| sent.contains(&address(it)));
        sometimes!(!has_senders, "the sender of an early message is not committed");
        if has_senders && add_conditions(group, &inserted, &mut conditions) {
            verified.resize(conditions.len(), group.entity.clone());
        } else {
            group.entity.void();
            has_voided = true;
        }
    }
    (!has_voided).then_some((JointCommit { parts, conditions }, verified))
}

/// `ended` are the early messages that the batch both sends and handles. Their rows are neither inserted nor deleted.
fn part(share: &Share, ended: &HashSet<usize>) -> Part {
    let is_left_out = |outcome: &Outcome, index: usize| {
        let write = &outcome.writes[index];
        let is_deletion = |direct: &Direct| write.value.is_none() && direct.is_ended_by(write);
        outcome.early.iter().any(|early| early.index == index && ended.contains(&address(early)))
            || outcome
                .ticket
                .direct()
                .is_some_and(|direct| is_deletion(direct) && direct.uncommitted().is_some())
    };

    let changed = share.groups.iter().filter(|group| group.change.is_some()).map(|group| &group.entity);
    let has_record =
        changed.filter_map(|entity| Some((entity.key.clone(), (*entity.has_record.lock())?))).collect();
    Part { has_record, ..Part::new(share.host.kind, share.commits(), share.writes(is_left_out)) }
}

/// Adds the conditions of an entity's direct messages. Returns `false` if the batch itself shows that one is out of order.
///
/// The store checks all conditions before it writes. So each begins behind the previous message of its pair, which is still stored.
fn add_conditions(
    group: &Group,
    inserted: &BTreeSet<(&str, &[u8])>,
    conditions: &mut Vec<Condition>,
) -> bool {
    let term = &group.entity.term;
    let kind = term.host.kind;
    // The messages that the entity has handled before, each with its deletion or its failure.
    let mut earlier: Vec<(&Direct, &Write)> = Vec::new();

    for (direct, ending) in group.outcomes.iter().filter_map(Outcome::direct) {
        let pair = Pair::of(&direct.key).expect("only a message with a pair is admitted");
        let first = match earlier.iter().rfind(|(other, _)| Pair::of(&other.key) == Some(pair)) {
            None => pair.keys().start,
            Some((_, failure)) if failure.value.is_some() => return false,
            Some((previous, _)) if previous.key >= direct.key => return false,
            Some((previous, _)) => key_after(&previous.key),
        };
        if inserted.range((kind, &first[..])..(kind, &direct.key[..])).next().is_some() {
            return false;
        }
        earlier.extend(ending.map(|write| (direct, write)));

        let value = direct.uncommitted().is_none().then(|| direct.value.clone());
        let stored = Condition::new(Table::Messages, kind, term.shard, direct.key.clone(), value);
        conditions.push(Condition { first, ..stored });
        if direct.skips_load.load(SeqCst) {
            conditions.push(Condition::new(
                Table::Entities,
                kind,
                term.shard,
                direct.receiver.clone().into(),
                None,
            ));
        }
    }
    true
}

fn groups(shares: &[Share]) -> impl Iterator<Item = &Group> + Clone {
    shares.iter().flat_map(|share| &share.groups)
}

fn address(early: &Arc<Early>) -> usize {
    Arc::as_ptr(early).addr()
}
