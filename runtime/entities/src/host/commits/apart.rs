//! Sends one kind's share of a batch by itself. The store accepts or refuses each shard, and can name the rows in trouble.

use std::time::Instant;

use regatta::sometimes;

use super::batches::{Batches, Group};
use super::share::Share;
use crate::host::health::findings::Concern;
use crate::host::terms::term::Term;
use crate::store::{Scope, StoreError};

/// A share, with what the store has answered.
pub(super) struct Sent {
    share: Share,
    begun: Instant,
    /// The number of its shards.
    asked: usize,
    /// The shards that the store has accepted.
    result: Result<Vec<u32>, StoreError>,
}

/// `None` if nothing was left to send.
pub(super) async fn send(mut share: Share) -> Option<Sent> {
    let host = share.host.clone();
    let store = host.store().expect("only hosts with a store have a committer");
    while share.prune() {
        let commits = share.commits();
        let writes = share.writes(|_, _| false);
        let asked = commits.len();
        share.note_sent(&commits);

        let begun = host.now();
        let result = match store.outbox() {
            Some(store) if !writes.is_empty() => store.commit_with(host.kind, commits, writes).await,
            _ => store.commit(host.kind, commits).await,
        };
        if !result.as_ref().is_err_and(|error| refuse_changes(&share, error)) {
            return Some(Sent { share, begun, asked, result });
        }
        share.note_no_effect();
        host.siblings.note_trouble(host.now());
    }
    None
}

impl Sent {
    pub(super) fn settle(self, batches: &mut Batches) {
        let Self { share, begun, asked, result } = self;
        let mut accepted = match result {
            Ok(accepted) => accepted,
            Err(error) => {
                batches.failed(share.groups.iter());
                return share.fail(error);
            }
        };

        sometimes!(accepted.len() < asked, "the store refuses a commit for its epoch");
        share.host.health.figures.fenced.add(asked.saturating_sub(accepted.len()));
        let now = share.host.now();
        batches.committed(share.groups.iter(), now - begun, now);

        accepted.sort_unstable();
        let is_accepted = |term: &Term| accepted.binary_search(&term.shard).is_ok();
        share.note_messages(is_accepted);
        share.settle(is_accepted);
    }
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
