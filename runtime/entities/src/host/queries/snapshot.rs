//! The state of one entity, with the cursor behind exactly those events that it includes.

use super::feed;
use super::scan::state_of;
use crate::host::Host;
use crate::host::outbox::rows::{READ_BYTES, READ_ROWS};
use crate::outbox::{Cursor, Witness, key_after};
use crate::protocol::{Refusal, Snapshot, is_key};
use crate::store::{Span, Table};

pub(crate) async fn snapshot(host: &Host, key: &str) -> Result<Snapshot, Refusal> {
    if !is_key(key) {
        return Err(Refusal::BadCursor);
    }
    let _turn = host.outbox().heads.reads.acquire().await;
    let mut cursor = Cursor::new(host.kind, Some(key), host.layout.shards);
    let shard = cursor.shards().start;
    let head = host.stored_head(host.kind, shard).await?;
    cursor.set_next(shard, head);

    // One read sees the record, and the events that were committed since the head was read, at the same instant.
    let record = Span::new(Table::Entities, shard, key.as_bytes().to_vec()..key_after(key.as_bytes()), 1);
    let witness = head.checked_sub(1).map(|last| feed::event_span(shard, last));
    let spans = witness.into_iter().chain([feed::span(shard, head, READ_ROWS), record]).collect();
    let mut pages = host.read(spans, READ_BYTES).await?;
    let record = pages.pop().unwrap_or_default().rows.pop();
    let events = pages.pop().unwrap_or_default();
    cursor.witness = pages.pop().and_then(|page| Witness::of(shard, page.rows.first()?));

    let is_passed =
        events.is_whole && events.rows.iter().all(|row| feed::pass(&mut cursor, shard, row).is_ok());
    if !is_passed {
        return Err(Refusal::Unavailable("the shard of the key has too many new events".to_owned()));
    }
    Ok(Snapshot { state: record.map_or(Ok(None), |row| state_of(&row.value)), cursor })
}
