//! Deletes the events and the request ids that have expired, and keeps the notes of each shard within their bounds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;

use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::{READ_BYTES, READ_ROWS};
use crate::host::terms::term::Term;
use crate::outbox::{ExpiredKeys, StoredEvent, StoredRequest, keys_from};
use crate::record::decode;
use crate::store::{Epoch, Row, Span, StoreError, Table, Write};
use crate::time::sleep;

/// The bytes of request ids that were last committed, by shard.
pub(crate) type NotedBytes = BTreeMap<u32, u64>;

pub(crate) async fn trim_notes(host: &Host, noted: &mut NotedBytes) {
    let first_day = first_day_kept(host);
    let erased_before_us = host.now_us().saturating_sub(ERASURES_KEPT.as_micros() as u64);
    let terms = host.terms.all();
    let before = std::mem::take(noted);
    let mut changed = Vec::new();
    for term in &terms {
        let mut notes = term.notes.lock();
        notes.request_bytes.retain(|day, _| *day >= first_day);
        let bytes = notes.request_bytes.values().sum();
        noted.insert(term.shard, bytes);
        if notes.forget_erasures_before(erased_before_us)
            || bytes != before.get(&term.shard).copied().unwrap_or_default()
        {
            changed.push(term);
        }
    }
    report_request_bytes(host, noted);
    join_all(changed.into_iter().map(|term| term.commit_record(Vec::new()))).await;
}

fn report_request_bytes(host: &Host, noted: &NotedBytes) {
    host.health.outbox_figures.request_bytes.set(noted.values().sum());
    let max = host.settings.outbox.request_bytes_max;
    let fullest = noted
        .iter()
        .max_by_key(|(_, bytes)| **bytes)
        .filter(|(_, bytes)| **bytes >= max - max / WARNING_SHARE);
    let text = fullest.map(|(shard, bytes)| {
        format!(
            "the request ids of shard {shard} of `{}` take {bytes} bytes, and from {max} on it refuses calls with a new id; \
             raise `request_bytes_max`",
            host.kind
        )
    });
    host.health.findings.set(Concern::RequestIds, text);
}

fn first_day_kept(host: &Host) -> u32 {
    StoredRequest::day(host.now_us()).saturating_sub(1)
}

/// Deletes the expired rows of one table.
pub(crate) struct Expiry {
    table: Table,
    /// The shards in which nothing has to be deleted for now.
    clean: BTreeMap<u32, Clean>,
}

/// Holds until the shard gets another term or an event, or until a time.
#[derive(Clone, Copy)]
struct Clean {
    epoch: Epoch,
    head: u64,
    until_us: u64,
}

/// Where the deletion goes on in one shard.
struct Place {
    term: Arc<Term>,
    first: Vec<u8>,
    /// That of the term before the first read.
    head: u64,
}

impl Expiry {
    pub(crate) const fn new(table: Table) -> Self {
        Self { table, clean: BTreeMap::new() }
    }

    /// Deletes from the front of each open shard, until it meets a row that has not expired.
    pub(crate) async fn delete_expired(&mut self, host: &Host) {
        let terms = host.terms.all().into_iter().filter(|term| !self.is_clean(term));
        let mut places: Vec<_> = terms
            .map(|term| Place { head: term.head.load(Ordering::SeqCst), term, first: Vec::new() })
            .collect();
        // The first look mostly finds nothing.
        let mut max = 2;

        while !places.is_empty() {
            let begun = host.now();
            let Some(rest) = self.delete_page(host, places, max).await else { return };
            places = rest;
            max = (4 * READ_ROWS / places.len().max(1)).clamp(2, READ_ROWS) as u32;

            // The ids of a whole day expire at once, and calls must not wait behind all of them.
            if self.table == Table::Requests && !places.is_empty() {
                sleep(&host.runtime, REST_FACTOR * (host.now() - begun)).await;
            }
        }
    }

    /// Returns the places that may have more, or `None` after a failure. Going on behind rows that have stayed would leave a gap.
    async fn delete_page(&mut self, host: &Host, places: Vec<Place>, max: u32) -> Option<Vec<Place>> {
        let table = self.table;
        let spans = places
            .iter()
            .map(|place| Span::new(table, place.term.shard, keys_from(place.first.clone()), max));
        let pages =
            host.health.note_store(Concern::Reads, host.read(spans.collect(), READ_BYTES).await).ok()?;

        let mut rest = Vec::new();
        let mut finished = Vec::new();
        let mut deletions = Vec::new();
        for (Place { term, first, head }, mut page) in places.into_iter().zip(pages) {
            let count = page.rows.iter().take_while(|row| has_expired(&term, table, row)).count();
            if count == page.rows.len() && !page.is_whole {
                let first = page.rows.last().map_or(first, |row| row.key.clone());
                rest.push(Place { term: term.clone(), first, head });
            } else {
                let until_us = next_expiry_us(host, table, page.rows.get(count));
                finished.push((term.shard, Clean { epoch: term.epoch, head, until_us }));
            }

            page.rows.truncate(count);
            let writes = deleting(&term, table, &page.rows);
            if !writes.is_empty() {
                deletions.push(Deletion { term, rows: page.rows, writes });
            }
        }
        if table == Table::Events {
            note_expired_keys(host, &mut deletions).await.ok()?;
        }

        let commits = deletions.into_iter().map(|Deletion { term, writes, .. }| async move {
            // An erasure must not write an event again that this has deleted.
            let _no_edit = term.edits.read().await;
            term.commit(writes).await
        });
        if join_all(commits).await.contains(&false) {
            return None;
        }
        self.clean.extend(finished);
        Some(rest)
    }

    fn is_clean(&self, term: &Term) -> bool {
        self.clean.get(&term.shard).is_some_and(|clean| {
            let has_new_event = self.table == Table::Events && clean.head != term.head.load(Ordering::SeqCst);
            clean.epoch == term.epoch && !has_new_event && term.host.now_us() < clean.until_us
        })
    }
}

/// When the first row that is kept expires at the earliest, unless events are added.
fn next_expiry_us(host: &Host, table: Table, first_kept: Option<&Row>) -> u64 {
    if table == Table::Requests {
        return StoredRequest::start_us(StoredRequest::day(host.now_us()) + 1);
    }
    let age_max_us = host.settings.outbox.feed_age_max.as_micros().try_into().unwrap_or(u64::MAX);
    let event = first_kept.and_then(|row| decode::<StoredEvent>(&row.value).ok());
    event.map_or(u64::MAX, |event| event.at_us.saturating_add(age_max_us))
}

/// The rows that have expired in one shard, and the writes that delete them.
struct Deletion {
    term: Arc<Term>,
    rows: Vec<Row>,
    writes: Vec<Write>,
}

/// Adds the shard's [`ExpiredKeys`] to each deletion of events.
async fn note_expired_keys(host: &Host, deletions: &mut [Deletion]) -> Result<(), StoreError> {
    for deletions in deletions.chunks_mut(EXPIRED_KEYS_READ) {
        let spans = deletions.iter().map(|deletion| ExpiredKeys::span(deletion.term.shard)).collect();
        let pages = host.health.note_store(Concern::Reads, host.read(spans, READ_BYTES).await)?;

        for (Deletion { term, rows, writes }, page) in deletions.iter_mut().zip(pages) {
            let mut keys = ExpiredKeys::of(&page.rows);
            for row in rows {
                keys.add(row);
            }
            writes.push(term.write(ExpiredKeys::TABLE, ExpiredKeys::KEY.to_vec(), Some(keys.encode())));
        }
    }
    Ok(())
}

fn has_expired(term: &Term, table: Table, row: &Row) -> bool {
    let now_us = term.host.runtime.clock().unix_us();
    if table == Table::Requests {
        return row.key < StoredRequest::prefix(first_day_kept(&term.host), "");
    }

    let settings = &term.host.settings.outbox;
    let first_kept = term.head.load(Ordering::SeqCst).saturating_sub(settings.feed_events_max);
    let is_old = |event: StoredEvent| {
        Duration::from_micros(now_us.saturating_sub(event.at_us)) >= settings.feed_age_max
    };
    row.value.is_empty() || row.key < StoredEvent::key(first_kept) || decode(&row.value).is_ok_and(is_old)
}

fn deleting(term: &Term, table: Table, expired: &[Row]) -> Vec<Write> {
    let Some((last, earlier)) = expired.split_last() else { return Vec::new() };
    let mut writes: Vec<_> = earlier.iter().map(|row| term.write(table, row.key.clone(), None)).collect();

    // The last event that has expired stays as a tombstone.
    let tombstone = (table == Table::Events).then(Vec::new);
    if tombstone.as_ref() != Some(&last.value) {
        writes.push(term.write(table, last.key.clone(), tombstone));
    }
    writes
}

/// So many rows of [`ExpiredKeys`] fit into one read, because each has less than 2 KiB.
const EXPIRED_KEYS_READ: usize = READ_BYTES / 2_048;
/// Expired request ids then take a fifth of the committer's time, which is still far faster than calls add them.
const REST_FACTOR: u32 = 4;
/// Longer than a reply to an erased key can be under way, even with all attempts of a message.
const ERASURES_KEPT: Duration = Duration::from_secs(3_600);
/// The finding comes while one of so many parts of the bound is left.
const WARNING_SHARE: u64 = 5;
