//! Keeps the tables within their bounds: counts the backlog, and deletes the events and request ids that have expired.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join_all};

use crate::host::shared::Host;
use crate::host::shared::concerns::Concern;
use crate::host::shared::outbox::{POLL_EVERY, READ_BYTES, READ_ROWS};
use crate::host::shared::term::Term;
use crate::outbox::{StoredEffect, StoredEvent, StoredRequest, keys_from};
use crate::record::decode;
use crate::store::{Row, Span, Table, Write};
use crate::time::sleep;

pub(crate) async fn run(host: Arc<Host>) {
    let tidy = async {
        loop {
            sleep(&host.runtime, TIDY_EVERY).await;
            look_for_orphans(&host).await;
            join(delete_expired(&host, Table::Events), delete_expired(&host, Table::Requests)).await;
        }
    };
    join(count_backlog(&host), tidy).await;
}

/// A large backlog takes long to count, so it is counted less often.
async fn count_backlog(host: &Host) {
    let outbox = host.outbox();
    let backlog = &outbox.figures.backlog;
    let max = host.settings.outbox.backlog_max;

    loop {
        let begun = host.now();
        let before = backlog.value();
        if let Ok(count) = host.noted(Concern::Reads, host.outbox_store().backlog(max).await) {
            // What this host has sent during the count stays in the figure.
            backlog.add(count as usize);
            backlog.subtract(before as usize);
            let text = || {
                format!(
                    "{max} or more messages and effects wait, so `{}` takes no calls that add one",
                    host.kind
                )
            };
            host.concerns.set(Concern::Backlog, (count >= max).then(text));
        }

        // Counting takes a hundredth of the time, or a tenth while calls wait for it.
        let took = host.now() - begun;
        sleep(&host.runtime, (10 * took).clamp(POLL_EVERY / 50, 4 * POLL_EVERY)).await;
        tokio::select! {
            biased;
            () = outbox.recount.notified() => {}
            () = sleep(&host.runtime, (90 * took).clamp(POLL_EVERY, 10 * POLL_EVERY)) => {}
        }
    }
}

/// Reports effects for which this build has no function. Their rows lie between those of the names that it knows.
async fn look_for_orphans(host: &Host) {
    let mut bounds = vec![Vec::new(), vec![u8::MAX]];
    for effect in &host.settings.outbox.effects {
        bounds.extend([0, u64::MAX].map(|due_us| StoredEffect::first_key(effect.name, due_us)));
    }
    bounds.sort();

    let gaps = |term: Arc<Term>| {
        bounds
            .chunks(2)
            .map(move |gap| Span::new(Table::Effects, term.shard, gap[0].clone()..gap[1].clone(), 1))
    };
    let Ok(pages) = host.read(host.terms().into_iter().flat_map(gaps).collect(), 1).await else { return };
    let name = pages.iter().flat_map(|page| &page.rows).find_map(|row| StoredEffect::name_of(&row.key));
    let text = |name: &str| {
        format!(
            "effects `{}` of `{}` wait, and have no function on this host",
            name.escape_debug(),
            host.kind
        )
    };
    host.concerns.set(Concern::Orphans, name.map(text));
}

/// Deletes from the front of each open shard, until it meets a row that has not expired.
async fn delete_expired(host: &Host, table: Table) {
    let mut places: Vec<(Arc<Term>, Vec<u8>)> =
        host.terms().into_iter().map(|term| (term, Vec::new())).collect();
    // The first look mostly finds nothing.
    let mut max = 2;

    while !places.is_empty() {
        let spans =
            places.iter().map(|(term, first)| Span::new(table, term.shard, keys_from(first.clone()), max));
        let Ok(pages) = host.noted(Concern::Reads, host.read(spans.collect(), READ_BYTES).await) else {
            return;
        };

        let mut commits = Vec::new();
        for ((term, first), page) in std::mem::take(&mut places).into_iter().zip(pages) {
            let expired =
                &page.rows[..page.rows.iter().take_while(|row| has_expired(&term, table, row)).count()];
            if expired.len() == page.rows.len() && !page.is_whole {
                places.push((term.clone(), expired.last().map_or(first, |row| row.key.clone())));
            }

            let writes = deletions(&term, table, expired);
            commits.push(async move { writes.is_empty() || term.commit(writes).await });
        }

        // Going on behind rows that have stayed would leave a gap.
        if join_all(commits).await.contains(&false) {
            return;
        }
        max = (4 * READ_ROWS / places.len().max(1)).clamp(2, READ_ROWS) as u32;
    }
}

fn has_expired(term: &Term, table: Table, row: &Row) -> bool {
    let now_us = term.host.runtime.clock().unix_us();
    if table == Table::Requests {
        return row.key < StoredRequest::key(StoredRequest::day(now_us).saturating_sub(1), "", "");
    }

    let settings = &term.host.settings.outbox;
    let first_kept = term.head.load(Ordering::SeqCst).saturating_sub(settings.feed_events_max);
    let is_old = |event: StoredEvent| {
        Duration::from_micros(now_us.saturating_sub(event.at_us)) >= settings.feed_age_max
    };
    row.value.is_empty() || row.key < StoredEvent::key(first_kept) || decode(&row.value).is_ok_and(is_old)
}

fn deletions(term: &Term, table: Table, expired: &[Row]) -> Vec<Write> {
    let Some((last, earlier)) = expired.split_last() else { return Vec::new() };
    let mut writes: Vec<_> = earlier.iter().map(|row| term.write(table, row.key.clone(), None)).collect();

    // The last event that has expired stays as a tombstone.
    let tombstone = (table == Table::Events).then(Vec::new);
    if tombstone.as_ref() != Some(&last.value) {
        writes.push(term.write(table, last.key.clone(), tombstone));
    }
    writes
}

const TIDY_EVERY: Duration = Duration::from_secs(5);
