//! Sends one kind's share of a batch by itself. The store accepts or refuses each shard, and can name the rows in trouble.

use regatta::sometimes;

use super::group::Group;
use super::share::{Sent, Share};
use crate::host::health::findings::Concern;
use crate::store::{Scope, StoreError};

pub(super) async fn send(mut share: Share) -> Sent {
    // Only a joint commit can verify a direct message.
    let receivers = share.groups.iter().filter(|group| group.direct_messages().next().is_some());
    receivers.for_each(|group| group.entity.void());
    if !share.prune() {
        return Sent::Refused(Vec::new());
    }

    let commits = share.commits();
    let writes = share.writes(|_, _| false);
    let mut fenced = Vec::from_iter(commits.iter().map(|commit| commit.shard));
    share.note_sent(&commits);

    let host = share.host.clone();
    let store = host.store().expect("only hosts with a store have a committer");
    let begun = host.now();
    let result = match store.outbox() {
        Some(store) if !writes.is_empty() => store.commit_with(host.kind, commits, writes).await,
        _ => store.commit(host.kind, commits).await,
    };
    let mut accepted = match result {
        Ok(accepted) => accepted,
        Err(error) => return after_error(share, error),
    };

    accepted.sort_unstable();
    fenced.retain(|shard| accepted.binary_search(shard).is_err());
    sometimes!(!fenced.is_empty(), "the store refuses a commit for its epoch");
    host.health.figures.fenced.add(fenced.len());
    Sent::Committed { shares: vec![share], fenced, took: host.now() - begun }
}

fn after_error(mut share: Share, error: StoreError) -> Sent {
    // Halving finds the entity whose row the store cannot name.
    if error.scope == Scope::SomeRows
        && let Some(later) = share.split_off_half()
    {
        return Sent::Refused(vec![later, share]);
    }
    if refuse_changes(&share, &error) { Sent::Refused(vec![share]) } else { Sent::Failed(vec![share], error) }
}

/// Refuses the changes of the entities that an error blames. Returns whether there are any.
fn refuse_changes(share: &Share, error: &StoreError) -> bool {
    let is_blamed = |group: &&Group| match &error.scope {
        // A deletion also writes the shard's own record.
        Scope::Keys(keys) => {
            let deletes = group.change.as_ref().is_some_and(|change| change.record.is_none());
            keys.iter().any(|key| *key == group.entity.key || key.is_empty() && deletes)
        }
        Scope::Rows(rows) => group
            .writes()
            .any(|write| rows.iter().any(|(table, key)| *table == write.table && *key == write.key)),
        Scope::SomeRows => true,
        Scope::Unknown | Scope::Lasting | Scope::Replaced => false,
    };
    let blamed: Vec<_> = share.groups.iter().filter(is_blamed).map(|group| &group.entity).collect();

    let host = &share.host;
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
