//! Keeps the tables within their bounds: counts the backlog, and deletes the events and request ids that have expired.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::{join, join_all};

use super::shared::{POLL_EVERY, READ_BYTES, READ_ROWS};
use crate::host::concerns::Concern;
use crate::host::job::Term;
use crate::host::shared::Host;
use crate::outbox::{StoredEvent, StoredRequest, keys_from};
use crate::record::decode;
use crate::store::{Row, Span, Table, Write};
use crate::time::sleep;

pub(super) async fn run(host: Arc<Host>) {
    let tidy = async {
        loop {
            sleep(&host.runtime, TIDY_EVERY).await;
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
        let Ok(count) = host.noted(Concern::Reads, host.outbox_store().backlog(max).await) else {
            sleep(&host.runtime, POLL_EVERY).await;
            continue;
        };
        let took = host.now() - begun;

        backlog.add(count.saturating_sub(before) as usize);
        backlog.subtract(before.saturating_sub(count) as usize);
        let text = || {
            format!("{max} or more messages and effects wait, so `{}` takes no calls that add one", host.kind)
        };
        host.concerns.set(Concern::Backlog, (count >= max).then(text));

        sleep(&host.runtime, (10 * took).clamp(POLL_EVERY / 50, 4 * POLL_EVERY)).await;
        tokio::select! {
            biased;
            () = outbox.recount.notified() => {}
            () = sleep(&host.runtime, (100 * took).clamp(POLL_EVERY, 10 * POLL_EVERY)) => {}
        }
    }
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

/// The last event that has expired stays, without its value.
fn deletions(term: &Term, table: Table, expired: &[Row]) -> Vec<Write> {
    let mut writes: Vec<_> = expired.iter().map(|row| term.write(table, row.key.clone(), None)).collect();
    if let (Table::Events, Some(last)) = (table, expired.last()) {
        writes.pop();
        writes
            .extend((!last.value.is_empty()).then(|| term.write(table, last.key.clone(), Some(Vec::new()))));
    }
    writes
}

const TIDY_EVERY: Duration = Duration::from_secs(5);
