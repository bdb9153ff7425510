//! Erases all that the store has of a key.
//!
//! The first commit deletes the record, and adds a mark with the key to the feed, for the hooks of projections. The last one takes
//! the key out of that mark. Each step finds its rows anew, so an erasure that was interrupted can be repeated.

use std::time::Duration;

use super::cancel::{address, chosen_effect, drop_messages, for_receivers};
use super::editor::{Edited, Editor, IfBusy};
use crate::host::handlers::recording;
use crate::host::projections::status::{is_replaced, trouble_of};
use crate::operation::{Done, Filter, Operation, OperationError, PendingProjection};
use crate::outbox::{
    Address, Body, Mark, Pair, StoredEvent, StoredMessage, StoredRequest, TableSet, keys_from, keys_under,
};
use crate::record::{decode, encode};
use crate::store::{Change, Row, Span, Table, Write};
use crate::time::sleep;

pub(crate) async fn erase<'a>(editor: &Editor<'a>, key: &'a str) -> Edited<Done> {
    let host = editor.host;
    let held = editor.hold(key, IfBusy::Kill).await?;
    if host.store().is_none() {
        recording::erased(host, key);
        return Ok(Done::default());
    }

    let record = editor.load(key).await?;
    let mut changed = record.as_ref().map_or(0, |record| record.timers.len() as u64);
    let at_us = host.now_us();
    // Without a record that can be read, any request up to now may have been handled.
    editor.amend_record(record.map_or(at_us, |record| record.requests.latest_us()), |notes| {
        notes.note_erasure(key, at_us);
    });

    let mark = encode(&StoredEvent::of_mark(&Mark::Removed(Some(key.to_owned())), at_us));
    let add_mark = editor.write(Table::Events, Vec::new(), Some(mark.clone()));
    editor.commit(Some(Change { key: key.into(), record: None, due_us: None }), vec![add_mark]).await?;
    recording::erased(host, key);
    host.health.findings.timers_changed(key);

    // Effects first, because each can still become a message.
    let delete_effect = |row: &Row| {
        Vec::from_iter(
            chosen_effect(key, &Filter::default(), row).map(|_| editor.deletion(Table::Effects, row)),
        )
    };
    changed += editor.edit(Table::Effects, keys_under(&[]), delete_effect).await?;
    changed += drop_messages(editor, Pair::inbox(key), ERASED, |_| true).await?;
    erase_request_ids(editor, key).await?;
    // The entity does nothing while it is held. So what it has emitted and sent lies below these, and what it does next does not.
    let head = host.stored_head(editor.kind.name, editor.shard).await?;
    let (epoch, number) = editor.next_message();
    drop(held);

    let sender = Address { kind: editor.kind.name, key }.to_string();
    changed += for_receivers(editor, key, None, Operation::EraseFrom { sender, epoch, number }).await?;
    let first_mark = erase_events(editor, key, head).await?;
    let projections = wait_for_projections(editor, head).await?;

    let without_key = |row: &Row| {
        Vec::from_iter(is_mark_of(key, row).then(|| with_mark(editor, row, &Mark::Removed(None))).flatten())
    };
    editor.edit(Table::Events, first_mark..StoredEvent::key(head), without_key).await?;

    host.health.outbox_figures.erased.add(1);
    tracing::info!(kind = editor.kind.name, shard = editor.shard, changed, "a key was erased");
    Ok(Done { changed, projections })
}

/// Erases the messages from an erased sender. A reply becomes a cancellation, because the entity still waits for it.
pub(crate) async fn erase_from<'a>(
    editor: &Editor<'a>,
    key: &'a str,
    sender: &str,
    epoch: u64,
    number: u64,
) -> Edited<u64> {
    let sender = address(sender).ok_or_else(|| OperationError::Refused("that is no sender".to_owned()))?;
    let erase = |row: &Row| match StoredMessage::decode(&row.value) {
        Ok(message) if message.notes.is_cancellation => Vec::new(),
        Ok(StoredMessage { body: Body::Reply { request, .. }, mut notes, .. }) => {
            notes.is_cancellation = true;
            let body = Body::Reply { request, reply: Err(ERASED.to_owned()) };
            let cancellation = StoredMessage { body, failure: None, cause: None, notes };
            vec![editor.write(Table::Messages, row.key.clone(), Some(cancellation.encode()))]
        }
        _ => vec![editor.deletion(Table::Messages, row)],
    };

    let pair = Pair { receiver: key, sender };
    let keys = pair.keys().start..pair.key(epoch, number);
    if !editor.any(Table::Messages, keys.clone(), |row| !erase(row).is_empty()).await? {
        return Ok(0);
    }
    let _held = editor.hold(key, IfBusy::Kill).await?;
    editor.edit(Table::Messages, keys, erase).await
}

/// The ids lie by day, and any days may be left if no node hosts the kind.
async fn erase_request_ids(editor: &Editor<'_>, key: &str) -> Edited<()> {
    let mut day = 0_u32;
    loop {
        let next = Span::new(Table::Requests, editor.shard, keys_from(day.to_be_bytes().to_vec()), 1);
        let pages = editor.host.read_kind(editor.kind.name, vec![next], 1).await?;
        let Some(found) = pages[0].rows.first().and_then(|row| row.key.first_chunk()) else { return Ok(()) };

        day = u32::from_be_bytes(*found);
        let ids = keys_under(&StoredRequest::prefix(day, key));
        editor.edit(Table::Requests, ids, |row| vec![editor.deletion(Table::Requests, row)]).await?;
        day += 1;
    }
}

/// Erases the events of a key below a number. Returns the row of the first mark that has the key.
async fn erase_events(editor: &Editor<'_>, key: &str, head: u64) -> Edited<Vec<u8>> {
    let mut first_mark = None;
    let erase = |row: &Row| {
        if is_mark_of(key, row) {
            first_mark.get_or_insert_with(|| row.key.clone());
        }
        let is_own = decode::<StoredEvent>(&row.value).is_ok_and(|event| event.entity == key);
        Vec::from_iter(is_own.then(|| with_mark(editor, row, &Mark::Erased)).flatten())
    };
    editor.edit(Table::Events, Vec::new()..StoredEvent::key(head), erase).await?;
    Ok(first_mark.unwrap_or_else(|| StoredEvent::key(head)))
}

/// Gives the projections time to meet the mark with its key. Returns those that may still have the key.
async fn wait_for_projections(editor: &Editor<'_>, head: u64) -> Edited<Vec<PendingProjection>> {
    let host = editor.host;
    let Some(store) = host.store().and_then(|store| store.sql()) else { return Ok(Vec::new()) };
    let until = host.now() + PROJECTIONS_WAIT;

    loop {
        let sets = TableSet::load(store, editor.kind.name).await?;
        let mut is_worth_waiting = false;
        let mut pending = Vec::new();
        for set in &sets {
            let Ok(checkpoint) = &set.checkpoint else { continue };
            let cursor = &checkpoint.cursor;
            let is_ahead = checkpoint.missing.as_ref().is_some_and(|(shard, _)| *shard < editor.shard);
            let has_passed =
                is_ahead || cursor.shards().contains(&editor.shard) && cursor.next(editor.shard) >= head;

            let hosts = host.projectors(
                editor.kind.name,
                &set.id.projection,
                checkpoint.version,
                set.id.build.is_some(),
            );
            let trouble = trouble_of(set, checkpoint, &sets, hosts.len() as u32);
            is_worth_waiting |= !has_passed && !hosts.is_empty() && !is_replaced(set, &sets);
            let reason = match trouble {
                _ if has_passed && checkpoint.notes.defect.is_none() => continue,
                Some(trouble) => trouble,
                None => "it lags behind, and is rebuilt when it has caught up".to_owned(),
            };
            pending.push(PendingProjection {
                name: set.id.projection.clone(),
                version: checkpoint.version,
                reason,
            });
        }

        if !is_worth_waiting || host.now() >= until {
            return Ok(pending);
        }
        sleep(&host.runtime, PROJECTIONS_LOOK_EVERY).await;
    }
}

fn is_mark_of(key: &str, row: &Row) -> bool {
    let mark = decode::<StoredEvent>(&row.value).ok().and_then(|event| event.mark());
    matches!(mark, Some(Mark::Removed(Some(marked))) if marked == key)
}

/// Replaces an event by a mark. It keeps its time, which cursors check.
fn with_mark(editor: &Editor<'_>, row: &Row, mark: &Mark) -> Option<Write> {
    let at_us = decode::<StoredEvent>(&row.value).ok()?.at_us;
    Some(editor.write(Table::Events, row.key.clone(), Some(encode(&StoredEvent::of_mark(mark, at_us)))))
}

const ERASED: &str = "the entity was erased";
/// A projection that keeps up needs milliseconds, and one whose host was lost 4 s.
const PROJECTIONS_WAIT: Duration = Duration::from_secs(5);
/// Short against that.
const PROJECTIONS_LOOK_EVERY: Duration = Duration::from_millis(20);
