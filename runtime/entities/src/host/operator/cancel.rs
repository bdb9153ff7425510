//! Deletes work that waits. An entity that waits for its result gets the cancellation instead.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::editor::{Edited, Editor, IfBusy};
use super::retry::retried_message;
use crate::host::outbox::rows::{RowScan, StoredKind};
use crate::operation::{Caller, Decision, Filter, Operation, OperationError, WorkType};
use crate::outbox::{Address, Body, Pair, StoredEffect, StoredMessage, key_after, keys_under};
use crate::placement::shard_of;
use crate::protocol::is_key;
use crate::record::Record;
use crate::store::{Row, Table, Write};

/// Returns how many messages, effects and timers it has cancelled.
pub(crate) async fn cancel<'a>(editor: &Editor<'a>, key: &'a str, filter: &Filter) -> Edited<u64> {
    let mut count = 0;
    if filter.has_type(WorkType::Effect) {
        let cancel = |row: &Row| {
            let (name, effect) = chosen_effect(key, filter, row)?;
            let (key, mut result) = effect.into_result(name, Err(CANCELLED.to_owned()), editor.host.now_us());
            result.notes.is_cancellation = true;
            Some(vec![
                editor.deletion(Table::Effects, row),
                editor.write(Table::Messages, key, Some(result.encode())),
            ])
        };
        count += editor.edit(Table::Effects, keys_under(&[]), |row| cancel(row).unwrap_or_default()).await?;
    }

    // If nothing handles the kind, its replies would wait for ever. Then the results from above go too.
    let is_chosen =
        |row: &Row| chosen_message(filter, row).is_some() && !(editor.is_handled() && is_spared(filter, row));
    if filter.has_type(WorkType::Message) && editor.any(Table::Messages, Pair::inbox(key), is_chosen).await? {
        let _held = editor.hold(key, IfBusy::Kill).await?;
        count += drop_messages(editor, Pair::inbox(key), CANCELLED, is_chosen).await?;
    }

    if filter.has_type(WorkType::Timer) {
        let remove = |record: &mut Record, name: &str| {
            record.remove_timer(name);
            true
        };
        count += edit_timers(editor, key, filter, IfBusy::Kill, remove).await?;
    }
    note_cancelled(editor, key, count);
    Ok(count)
}

/// Decides on the parked message from a sender. Every message of a kind that no node hosts counts as parked.
pub(crate) async fn unpark<'a>(
    editor: &Editor<'a>,
    key: &'a str,
    sender: &str,
    decision: Decision,
) -> Edited<u64> {
    let kind = editor.kind.name;
    let about = format!(
        "message from {:.600} to the {kind} `{}`",
        sender.escape_debug().to_string(),
        key.escape_debug()
    );
    let missing = || OperationError::Refused(format!("no {about} is parked"));
    let pair =
        Pair { receiver: key, sender: address(sender).filter(|_| editor.has_store()).ok_or_else(missing)? };

    let _held = editor.hold(key, IfBusy::Fail).await?;
    let mut scan = RowScan::new(kind, Table::Messages, [editor.shard], pair.keys()).of_pairs();
    let first = scan.next(editor.host).await?.into_iter().flatten().next().map(|(_, row)| row);
    let is_hosted = kind == editor.host.kind;
    let first = first
        .filter(|row| !is_hosted || StoredMessage::unless_parked(&row.value).is_err())
        .ok_or_else(missing)?;

    let only_first = first.key.clone()..key_after(&first.key);
    let count = match decision {
        Decision::Retry if !is_hosted => {
            return Err(OperationError::Refused(format!("no node hosts `{kind}`")));
        }
        Decision::Retry => {
            let unreadable = || OperationError::Refused(format!("the {about} cannot be read"));
            let write = retried_message(editor, &first).ok_or_else(unreadable)?;
            return editor.edit(Table::Messages, only_first, |_| vec![write.clone()]).await;
        }
        Decision::Drop => drop_messages(editor, only_first, DROPPED, |_| true).await?,
        Decision::DropAll => drop_messages(editor, pair.keys(), DROPPED, |_| true).await?,
    };
    note_cancelled(editor, key, count);
    Ok(count)
}

/// Deletes the chosen messages to a held entity, and tells the sender of each `ask`.
pub(crate) async fn drop_messages(
    editor: &Editor<'_>,
    keys: Range<Vec<u8>>,
    reason: &str,
    is_chosen: impl Fn(&Row) -> bool,
) -> Edited<u64> {
    let kinds = editor.host.stored_kinds().await?;
    let drop = |row: &Row| {
        if !is_chosen(row) {
            return Vec::new();
        }
        [editor.deletion(Table::Messages, row)]
            .into_iter()
            .chain(cancellation(editor, &kinds, row, reason))
            .collect()
    };

    // Those that have failed go last: if this ends half way, each still holds back the messages that are left.
    let has_failed =
        |row: &Row| !StoredMessage::decode(&row.value).is_ok_and(|message| message.failure.is_none());
    let behind = editor
        .edit(Table::Messages, keys.clone(), |row| if has_failed(row) { Vec::new() } else { drop(row) })
        .await?;
    Ok(behind + editor.edit(Table::Messages, keys, drop).await?)
}

/// The message that tells the sender of an `ask` that it gets no reply.
fn cancellation(editor: &Editor<'_>, kinds: &[StoredKind], row: &Row, reason: &str) -> Option<Write> {
    let Pair { receiver, sender } = Pair::of(&row.key)?;
    let asked = StoredMessage::decode(&row.value).ok()?;
    let Body::Request { request, wants_reply: true } = asked.body else { return None };
    let kind = kinds
        .iter()
        .find(|kind| kind.name == sender.kind && (editor.is_handled() || kind.name != editor.kind.name))?;

    let host = editor.host;
    let mut message = StoredMessage::new(
        Body::Reply { request, reply: Err(reason.to_owned()) },
        host.new_work_id(),
        host.now_us(),
    );
    message.notes.asked_us = asked.notes.sent_us;
    message.notes.is_cancellation = true;

    let (epoch, number) = editor.next_message();
    let key = Pair { receiver: sender.key, sender: Address { kind: editor.kind.name, key: receiver } }
        .key(epoch, number);
    let write = editor.write(Table::Messages, key, Some(message.encode()));
    Some(Write { kind: kind.name.into(), shard: shard_of(sender.key, kind.shards), ..write })
}

/// Has an operation done for each entity to which messages from this key wait. `receiver` chooses one of them.
pub(crate) async fn for_receivers(
    editor: &Editor<'_>,
    key: &str,
    receiver: Option<&str>,
    operation: Operation,
) -> Edited<u64> {
    let host = editor.host;
    let sender = Address { kind: editor.kind.name, key };
    let mut count = 0;

    for kind in host.stored_kinds().await? {
        let mut scan = RowScan::new(kind.name, Table::Messages, 0..kind.shards, keys_under(&[])).of_pairs();
        while let Some(rows) = scan.next(host).await? {
            let pairs =
                rows.iter().filter_map(|(_, row)| Pair::of(&row.key)).filter(|pair| pair.sender == sender);
            let mut receivers: BTreeSet<_> = pairs.map(|pair| pair.receiver).collect();
            receivers.retain(|key| {
                receiver.is_none_or(|only| address(only) == Some(Address { kind: kind.name, key }))
            });

            for receiver in receivers {
                let hosts = if host.is_hosted(kind.name) { kind.name } else { host.kind };
                let caller =
                    Caller::new(&host.runtime, kind.name, receiver, operation.clone()).through(hosts);
                // Something has been changed by now.
                count +=
                    caller.finish(RECEIVER_PATIENCE).await.map_err(OperationError::into_interrupted)?.changed;
            }
        }
    }
    Ok(count)
}

/// Lets `change` work on the chosen timers, and returns of how many it has said that it changed them.
pub(crate) async fn edit_timers<'a>(
    editor: &Editor<'a>,
    key: &'a str,
    filter: &Filter,
    if_busy: IfBusy,
    change: impl Fn(&mut Record, &str) -> bool,
) -> Edited<u64> {
    let change_all = |record: &mut Record| {
        let chosen: Vec<_> = record.timers.keys().filter(|name| filter.chooses(name, "")).cloned().collect();
        chosen.iter().filter(|name| change(record, name)).count() as u64
    };
    // The entity is not disturbed for nothing.
    if editor.load(key).await?.is_none_or(|mut record| change_all(&mut record) == 0) {
        return Ok(0);
    }

    let _held = editor.hold(key, if_busy).await?;
    let Some(mut record) = editor.load(key).await? else { return Ok(0) };
    let count = change_all(&mut record);
    editor.commit(Some(record.change(&key.into(), &editor.host.runtime)), Vec::new()).await?;
    editor.host.health.findings.timers_changed(key);
    Ok(count)
}

/// The pair of a message that the filter chooses.
pub(crate) fn chosen_message<'a>(filter: &Filter, row: &'a Row) -> Option<Pair<'a>> {
    Pair::of(&row.key).filter(|pair| filter.chooses(&pair.sender.to_string(), &Pair::id_in(&row.key)))
}

/// The name and the effect in a row, if it is of this key and the filter chooses it.
pub(crate) fn chosen_effect<'a>(key: &str, filter: &Filter, row: &'a Row) -> Option<(&'a str, StoredEffect)> {
    let name = StoredEffect::name_of(&row.key)?;
    let effect = StoredEffect::decode(&row.value).ok()?;
    (effect.entity == key && filter.chooses(name, &effect.id_text())).then_some((name, effect))
}

/// An entity that is written as `kind/key`.
pub(crate) fn address(text: &str) -> Option<Address<'_>> {
    let (kind, key) = text.split_once('/').filter(|(kind, key)| is_key(kind) && is_key(key))?;
    Some(Address { kind, key })
}

/// A reply or a result tells of work that is done, and its entity waits for it. So it goes only if it fails, or is named by its id.
fn is_spared(filter: &Filter, row: &Row) -> bool {
    let is_healthy_reply =
        |message: StoredMessage| matches!(message.body, Body::Reply { .. }) && message.failure.is_none();
    filter.id.is_none() && StoredMessage::decode(&row.value).is_ok_and(is_healthy_reply)
}

fn note_cancelled(editor: &Editor<'_>, key: &str, count: u64) {
    if count > 0 {
        editor.host.health.outbox_figures.cancelled.add(count as usize);
        tracing::warn!(
            kind = editor.kind.name,
            count,
            "an operator has cancelled work of `{}`",
            key.escape_debug()
        );
    }
}

const CANCELLED: &str = "an operator has cancelled it";
const DROPPED: &str = "an operator has dropped it";
/// Outlasts the loss of a node, as the default timeout of a call does.
const RECEIVER_PATIENCE: Duration = Duration::from_secs(10);
