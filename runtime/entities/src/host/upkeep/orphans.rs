//! Work that nothing handles: effects that are paused or have no function, and the rows of kinds that no node hosts.

use std::collections::BTreeSet;

use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::operator::editor::Editor;
use crate::operation::Successor;
use crate::outbox::{StoredEffect, key_after, keys_under};
use crate::store::{Row, Span, StoreError, Table};

/// Gives each of these effects that no runner looks at its result, once its deadline has passed.
pub(crate) async fn give_up_orphans(host: &Host, rows: &[(u32, Row)]) {
    let result = |row: &Row| {
        let name = StoredEffect::name_of(&row.key)?;
        let effect = StoredEffect::decode(&row.value).ok()?;
        effect.notes.deadline_us.filter(|deadline_us| *deadline_us < host.now_us())?;

        let meanwhile = match host.settings.outbox.effect(name) {
            None => "no host had a function for it",
            Some(_) if host.outbox().is_paused(name) => "it was paused",
            Some(_) => return None,
        };
        let reason = format!("its deadline has passed while {meanwhile}");
        Some(Successor::of_result(effect, name, Err(reason), host))
    };

    for rows in rows.chunk_by(|one, other| one.0 == other.0) {
        let overdue: Vec<_> = rows.iter().filter(|(_, row)| result(row).is_some()).collect();
        let (Some((shard, first)), Some((_, last))) = (overdue.first(), overdue.last()) else { continue };
        let Some(term) = host.terms.of(*shard) else { continue };

        let editor = Editor::of_term(host, term);
        let replace = |row: &Row| {
            // An attempt that began before the pause has a result of its own.
            let next = result(row)
                .filter(|_| !editor.is_running(row))
                .map(|next| next.writes(&row.key, |table, key, value| editor.write(table, key, value)));
            next.unwrap_or_default()
        };
        // After a failure, the next pass finds them again.
        if let Ok(count @ 1..) =
            editor.edit(Table::Effects, first.key.clone()..key_after(&last.key), replace).await
        {
            tracing::warn!(
                kind = host.kind,
                count,
                "effects that are paused or have no function have passed their deadline"
            );
        }
    }
}

/// The kinds that had no host at the last look.
#[derive(Default)]
pub(crate) struct UnhostedKinds(BTreeSet<&'static str>);

impl UnhostedKinds {
    /// Reports a kind for which messages or effects wait, and that has had no host at two looks. The owner of shard 0 does this.
    pub(crate) async fn look(&mut self, host: &Host) {
        if host.terms.of(0).is_none() || host.siblings.emptiness.holds(host.now()) {
            self.0.clear();
            host.health.findings.set(Concern::Unhosted, None);
            return;
        }
        // Others report a store that fails.
        let Ok(found) = self.find(host).await else { return };
        let finding = found.map(|kind| {
            let text = format!(
                "messages or effects of `{kind}` wait, and no node hosts that kind; host it, \
                 or see `entity waiting {kind}` and use `entity cancel {kind} --all`"
            );
            (kind.to_owned(), text)
        });
        host.health.findings.set_about(Concern::Unhosted, finding);
    }

    async fn find(&mut self, host: &Host) -> Result<Option<&'static str>, StoreError> {
        let mut kinds = host.stored_kinds().await?;
        kinds.retain(|kind| !host.is_hosted(kind.name));
        let before = std::mem::replace(&mut self.0, kinds.iter().map(|kind| kind.name).collect());

        for kind in kinds.into_iter().filter(|kind| before.contains(kind.name)) {
            for table in [Table::Messages, Table::Effects] {
                let first_rows = (0..kind.shards).map(|shard| Span::new(table, shard, keys_under(&[]), 1));
                if host
                    .read_kind(kind.name, first_rows.collect(), 1)
                    .await?
                    .iter()
                    .any(|page| !page.rows.is_empty())
                {
                    return Ok(Some(kind.name));
                }
            }
        }
        Ok(None)
    }
}
