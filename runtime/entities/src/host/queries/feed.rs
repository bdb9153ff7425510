//! Reads events from the store. Any host can do this for all shards.

use std::time::Duration;

use crate::host::Host;
use crate::host::outbox::rows::READ_BYTES;
use crate::host::outbox::state::POLL_EVERY;
use crate::outbox::{Cursor, ExpiredKeys, StoredEvent, Witness, keys_from, keys_under};
use crate::placement::mix;
use crate::protocol::{EventPage, Refusal};
use crate::record::decode;
use crate::store::{Row, Span, StoreError, Table};
use crate::time::sleep;

/// The cursor behind all events that are committed.
pub(crate) async fn now(host: &Host, key: Option<&str>) -> Result<Cursor, StoreError> {
    let heads = &host.outbox().heads;
    heads.refresh(host, Duration::ZERO).await?;

    let mut cursor = Cursor::new(host.kind, key, host.layout.shards);
    cursor.shards().for_each(|shard| cursor.set_next(shard, heads.of(shard)));
    Ok(cursor)
}

/// The same with a witness, for a reader that may keep the cursor beyond a restore.
pub(crate) async fn start(host: &Host, key: Option<&str>) -> Result<Cursor, StoreError> {
    let heads = &host.outbox().heads;
    let mut cursor = now(host, key).await?;

    // A shard without new events since the last start has no event that is later than the witness of that start.
    let before = heads.last_start.lock().clone();
    let may_have_latest = |shard: &u32| match &before {
        Some(before @ Cursor { witness: Some(witness), .. }) if key.is_none() => {
            witness.shard == *shard || before.next(*shard) != cursor.next(*shard)
        }
        _ => true,
    };
    let last_event = |shard| Some(event_span(shard, cursor.next(shard).checked_sub(1)?));
    let mut unread: Vec<_> = cursor.shards().filter(may_have_latest).filter_map(last_event).collect();

    let _turn = heads.reads.acquire().await;
    while !unread.is_empty() {
        let mut pages = host.read(unread.clone(), READ_BYTES).await?;
        pages.retain(|page| !page.is_unread());
        for (span, page) in unread.drain(..pages.len()).zip(pages) {
            if let Some(event) = page.rows.first().and_then(|row| Witness::of(span.shard, row)) {
                cursor.pass(event);
            }
        }
    }

    if key.is_none() {
        *heads.last_start.lock() = Some(cursor.clone());
    }
    Ok(cursor)
}

/// The cursor before all events that have not expired.
pub(crate) async fn oldest(host: &Host, key: Option<&str>) -> Result<Cursor, StoreError> {
    let _turn = host.outbox().heads.reads.acquire().await;
    let mut cursor = Cursor::new(host.kind, key, host.layout.shards);
    let mut unread = cursor.shards();

    while !unread.is_empty() {
        let pages = host.read(unread.clone().map(|shard| span(shard, 0, 1)).collect(), READ_BYTES).await?;
        for page in pages.iter().take_while(|page| !page.is_unread()) {
            if let Some(row) = page.rows.first() {
                let number = StoredEvent::number(&row.key)?;
                cursor.set_next(unread.start, if row.value.is_empty() { number + 1 } else { number });
            }
            unread.start += 1;
        }
    }
    Ok(cursor)
}

/// The next events, up to about `max`. If there are none, it `waits` for up to a second.
pub(crate) async fn read(
    host: &Host,
    key: Option<&str>,
    mut cursor: Cursor,
    waits: bool,
    max: usize,
) -> Result<EventPage, Refusal> {
    check(host, key, &cursor).await?;
    let heads = &host.outbox().heads;

    let raised = heads.raised(cursor.shards());
    if waits && behind(host, &cursor).is_empty() {
        tokio::select! {
            biased;
            () = raised => {}
            () = sleep(&host.runtime, POLL_EVERY) => return Ok(EventPage { events: Vec::new(), end: cursor }),
        }
    }

    // A query that its reader has given up would only keep the others waiting.
    let _turn = tokio::select! {
        biased;
        turn = heads.reads.acquire() => turn,
        () = sleep(&host.runtime, 2 * POLL_EVERY) => {
            host.health.figures.overloaded.add(1);
            return Err(Refusal::Unavailable("the store does not keep up with the readers of the feed".to_owned()));
        }
    };
    let mut page = loop {
        match (read_shards(host, cursor.clone(), max).await, key) {
            (Err(Refusal::Expired), Some(key)) => pass_expired(host, key, &mut cursor).await?,
            (page, _) => break page?,
        }
    };
    page.events.retain(|(_, event)| key.is_none_or(|key| key == event.entity));
    Ok(page)
}

/// The events of a shard from this number on.
pub(crate) fn span(shard: u32, first: u64, max: usize) -> Span {
    Span::new(Table::Events, shard, keys_from(StoredEvent::key(first)), max as u32)
}

/// The event of a shard with this number.
pub(crate) fn event_span(shard: u32, number: u64) -> Span {
    Span::new(Table::Events, shard, keys_under(&StoredEvent::key(number)), 1)
}

/// Moves the cursor behind the event of a row, which must be the next of its shard.
pub(crate) fn pass(cursor: &mut Cursor, shard: u32, row: &Row) -> Result<(Witness, StoredEvent), Refusal> {
    let number = StoredEvent::number(&row.key)?;
    if number != cursor.next(shard) || row.value.is_empty() {
        return Err(Refusal::Expired);
    }

    let unreadable = |why| StoreError::new(format!("event {number} of shard {shard} cannot be read: {why}"));
    let event: StoredEvent = decode(&row.value).map_err(unreadable)?;
    let place = Witness { shard, number, at_us: event.at_us };
    cursor.pass(place);
    Ok((place, event))
}

/// Refuses a cursor of another feed, and one that is ahead of the store.
async fn check(host: &Host, key: Option<&str>, cursor: &Cursor) -> Result<(), Refusal> {
    if !cursor.is_of(host.kind, key) {
        return Err(Refusal::BadCursor);
    }
    if cursor.shard_count != host.layout.shards {
        return Err(Refusal::Expired);
    }

    let heads = &host.outbox().heads;
    for age in [POLL_EVERY, Duration::ZERO] {
        heads.refresh(host, age).await?;
        if cursor.shards().all(|shard| cursor.next(shard) <= heads.of(shard)) {
            return Ok(());
        }
    }
    Err(Refusal::Expired)
}

/// The shards that have events behind a cursor.
fn behind(host: &Host, cursor: &Cursor) -> Vec<u32> {
    cursor.shards().filter(|shard| cursor.next(*shard) < host.outbox().heads.of(*shard)).collect()
}

/// Moves the cursor of a key behind the events that have expired, if they are known to be those of other keys.
async fn pass_expired(host: &Host, key: &str, cursor: &mut Cursor) -> Result<(), Refusal> {
    let shard = cursor.shards().start;
    let page = host.read(vec![ExpiredKeys::span(shard)], READ_BYTES).await?.pop().unwrap_or_default();
    let expired = ExpiredKeys::of(&page.rows);

    let has_missed_none = cursor.witness.is_some_and(|seen| expired.is_last_of(key, seen));
    if !has_missed_none || expired.end() <= cursor.next(shard) {
        return Err(Refusal::Expired);
    }
    cursor.set_next(shard, expired.end());
    Ok(())
}

async fn read_shards(host: &Host, mut cursor: Cursor, max: usize) -> Result<EventPage, Refusal> {
    let mut shards = behind(host, &cursor);
    // Large events may fill the page, so no shard is always the last.
    let count = shards.len().max(1);
    shards.rotate_left(mix(host.runtime.new_reference().raw()) as usize % count);
    shards.truncate(max);
    let max = max.div_ceil(count);

    let witness = cursor.witness.map(|last| event_span(last.shard, last.number));
    let spans = witness.into_iter().chain(shards.iter().map(|shard| span(*shard, cursor.next(*shard), max)));
    let mut pages = host.read(spans.collect(), PAGE_BYTES).await?.into_iter();

    if let Some(last) = cursor.witness
        && let Some(row) = pages.next().unwrap_or_default().rows.first()
        && Witness::of(last.shard, row).is_some_and(|stored| stored != last)
    {
        return Err(Refusal::Expired);
    }

    // By time as far as the order within each shard allows, which is what people expect to see.
    let mut events = Vec::new();
    for (shard, page) in shards.into_iter().zip(pages) {
        let mut latest_us = 0;
        for row in &page.rows {
            let (place, event) = pass(&mut cursor, shard, row)?;
            latest_us = latest_us.max(event.at_us);
            events.push((latest_us, (place, event)));
        }
        // The read may have overtaken the hint.
        host.outbox().heads.raise(&[(shard, cursor.next(shard))]);
    }
    events.sort_by_key(|(latest_us, _)| *latest_us);
    Ok(EventPage { events: events.into_iter().map(|(_, event)| event).collect(), end: cursor })
}

/// More than the largest event, which the witness may be.
const PAGE_BYTES: usize = 260 << 10;
