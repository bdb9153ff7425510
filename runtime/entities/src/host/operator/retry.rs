//! Has work tried at once that has failed or is parked.

use super::cancel::{chosen_effect, chosen_message, edit_timers};
use super::editor::{Edited, Editor, IfBusy};
use crate::operation::{Filter, Successor, WorkType};
use crate::outbox::{Failure, Pair, StoredEffect, StoredMessage, keys_under};
use crate::record::Interruptions;
use crate::store::{Row, Table, Write};

/// Returns how many messages, effects and timers it has changed.
pub(crate) async fn retry_now<'a>(editor: &Editor<'a>, key: &'a str, filter: &Filter) -> Edited<u64> {
    let mut count = 0;
    if filter.has_type(WorkType::Effect) {
        count += editor
            .edit(Table::Effects, keys_under(&[]), |row| {
                retry_effect(editor, key, filter, row).unwrap_or_default()
            })
            .await?;
    }

    let retry = |row: &Row| chosen_message(filter, row).and_then(|_| retried_message(editor, row));
    if filter.has_type(WorkType::Message)
        && editor.any(Table::Messages, Pair::inbox(key), |row| retry(row).is_some()).await?
    {
        let _held = editor.hold(key, IfBusy::Fail).await?;
        count += editor.edit(Table::Messages, Pair::inbox(key), |row| Vec::from_iter(retry(row))).await?;
    }

    if filter.has_type(WorkType::Timer) {
        let now_us = editor.host.now_us();
        count += edit_timers(editor, key, filter, IfBusy::Fail, |record, name| {
            let Some(notes) = record.timer_notes.get_mut(name) else { return false };
            let is_parked = std::mem::take(&mut notes.interruptions).reason_to_park().is_some();
            let has_failed = is_parked || notes.error.is_some();
            if has_failed {
                record.timers.insert(name.to_owned(), now_us);
            }
            has_failed
        })
        .await?;
    }
    Ok(count)
}

/// The write that lets a message be tried now, if it has failed. A parked one gets a new set of attempts.
pub(crate) fn retried_message(editor: &Editor<'_>, row: &Row) -> Option<Write> {
    let mut message = StoredMessage::decode(&row.value).ok()?;
    let failure = message.failure.take()?;
    message.failure = failure.retry_us.map(|_| Failure { retry_us: Some(0), ..failure });
    message.notes.interruptions = Interruptions::default();
    Some(editor.write(Table::Messages, row.key.clone(), Some(message.encode())))
}

fn retry_effect(editor: &Editor<'_>, key: &str, filter: &Filter, row: &Row) -> Option<Vec<Write>> {
    let (name, mut effect) = chosen_effect(key, filter, row)?;
    let has_failed = effect.attempts > 0 || effect.notes.interruptions.reason_to_park().is_some();
    if !has_failed || editor.is_running(row) {
        return None;
    }

    effect.notes.pause_us = None;
    effect.notes.interruptions = Interruptions::default();
    let due_us = StoredEffect::due_of(&row.key)?.min(editor.host.now_us());
    let next = Successor { is_result: false, key: effect.key(name, due_us), value: effect.encode() };
    Some(next.writes(&row.key, |table, key, value| editor.write(table, key, value)))
}
