//! Drops the sets of tables that a rebuild has replaced, and those of a version or a projection that no host has any more.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::status::is_replaced;
use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::outbox::{Checkpoint, TableSet, TableSetId};
use crate::store::Sql;

/// The sets that no reader uses, each with its checkpoint and since when that has stayed.
#[derive(Default)]
pub(crate) struct UnusedSets {
    unchanged_since: BTreeMap<TableSetId, (Vec<u8>, Instant)>,
    /// When a look has found no set at all.
    empty_at: Option<Instant>,
}

impl UnusedSets {
    /// The owner of shard 0 does this, whichever projections it has.
    pub(crate) async fn drop_expired(&mut self, host: &Host) {
        let mut before = std::mem::take(&mut self.unchanged_since);
        let Some(store) = host.store().and_then(|store| store.sql()).filter(|_| host.terms.of(0).is_some())
        else {
            return;
        };
        // Most kinds have no projection, and a set that another build adds is kept for this long anyway.
        if host.settings.outbox.projections.is_empty()
            && self.empty_at.is_some_and(|at| host.now() < at + VERSION_KEPT)
        {
            return;
        }
        // Others report a store that fails.
        let Ok(sets) = TableSet::load(store, host.kind).await else { return };
        self.empty_at = sets.is_empty().then(|| host.now());

        for set in &sets {
            let Some(kept_for) = kept_for(host, set, &sets) else { continue };
            // A node that does not host yet may be building it.
            let unchanged = before.remove(&set.id).filter(|(stored, _)| *stored == set.stored);
            let since = unchanged.map_or(host.now(), |(_, since)| since);
            self.unchanged_since.insert(set.id.clone(), (set.stored.clone(), since));
            if host.now() < since + kept_for {
                continue;
            }

            let statements = set.checkpoint.as_ref().map(drop_tables).unwrap_or_default();
            if let Err(error) = store.transact(set.deletion(host.kind), statements).await {
                let name = set.id.projection.escape_debug();
                let text = format!(
                    "old tables of the projection `{}/{name}` cannot be dropped: {error}; end what uses them",
                    host.kind
                );
                host.health.note_incident(Concern::OldTables, text);
            }
        }
    }
}

/// For how long a set is kept once it is unused. `None` while it is used, and for tables that the program names.
fn kept_for(host: &Host, set: &TableSet, all: &[TableSet]) -> Option<Duration> {
    let build = set.id.build?;
    if host.projectors(host.kind, &set.id.projection, build.version, true).is_empty() {
        return Some(VERSION_KEPT);
    }

    let is_later = |other: &TableSet| {
        other.id.projection == set.id.projection
            && other.id.build.is_some_and(|it| it.version == build.version && it > build)
    };
    let is_abandoned = !set.checkpoint.as_ref().is_ok_and(Checkpoint::is_built) && all.iter().any(is_later);
    (is_abandoned || is_replaced(set, all)).then_some(REPLACED_KEPT)
}

pub(crate) fn drop_tables(checkpoint: &Checkpoint) -> Vec<Sql> {
    // They come from the store, and go into the text of a statement.
    let is_name = |table: &&String| {
        table.starts_with("regatta_")
            && table.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    // In reverse, because later tables may refer to earlier ones.
    checkpoint
        .notes
        .tables
        .iter()
        .rev()
        .filter(is_name)
        .map(|table| Sql::new(format!("DROP TABLE IF EXISTS {table}")))
        .collect()
}

/// As long as a query may take, with its wait for a connection.
const REPLACED_KEPT: Duration = Duration::from_secs(10);
/// Longer than the restart of the only host of a version. Not much longer, because such a set keeps erased keys.
const VERSION_KEPT: Duration = Duration::from_secs(60);
