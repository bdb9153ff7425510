//! The rows of an outbox in an export, and their places in another store.

use std::io;
use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use serde::{Deserialize, Serialize};

use super::{PAGE, TransferError, refuse};
use crate::outbox::{Pair, StoredEffect, StoredEvent, StoredRequest, key_after, keys_from};
use crate::placement::shard_of;
use crate::protocol::is_key;
use crate::store::{OutboxStore, Row, Span, Store, StoreError, Table, Write};

#[derive(Serialize, Deserialize)]
pub(super) struct RowLine {
    table: String,
    shard: u32,
    row: String,
    value: String,
}

/// That of the store, if the kind has one.
pub(super) async fn outbox_of<'a>(
    store: &'a impl Store,
    kind: &str,
) -> Result<Option<&'a dyn OutboxStore>, StoreError> {
    let Some(outbox) = store.outbox() else { return Ok(None) };
    Ok(outbox.enabled().await?.iter().any(|(other, _)| other == kind).then_some(outbox))
}

/// Refuses a store that cannot have an outbox, and one of format 1 that nodes of an older release may be using.
pub(super) async fn check_store(store: &impl Store, kind: &str) -> Result<(), TransferError> {
    let Some(outbox) = store.outbox() else { return refuse(StoreError::no_outbox().to_string()) };
    match store.kinds().await?.into_iter().find(|(other, _)| other != kind) {
        Some((other, _)) if outbox.enabled().await?.is_empty() => refuse(format!(
            "the file needs a store of format 2, which the hosts of `{other}` may not read; \
             let one of them enable its outbox, or import this kind before the others"
        )),
        _ => Ok(()),
    }
}

/// Goes through all rows of a kind in order, and returns their number.
pub(super) async fn for_each(
    outbox: &dyn OutboxStore,
    kind: &'static str,
    shards: u32,
    mut visit: impl FnMut(RowLine) -> io::Result<()>,
) -> Result<u64, TransferError> {
    let mut count = 0;
    for table in Table::OF_OUTBOX {
        for shard in 0..shards {
            let mut next = Some(Vec::new());
            while let Some(first) = next.take() {
                let span = Span::new(*table, shard, keys_from(first), PAGE);
                for Row { key, value } in
                    outbox.read(kind, vec![span], READ_BYTES).await?.into_iter().flatten()
                {
                    next = Some(key_after(&key));
                    count += 1;
                    let [row, value] = [key, value].map(|bytes| BASE64_STANDARD.encode(bytes));
                    visit(RowLine { table: table.name().to_owned(), shard, row, value })?;
                }
            }
        }
    }
    Ok(count)
}

/// How many of these rows the store has already.
pub(super) async fn count_applied(
    outbox: &dyn OutboxStore,
    kind: &'static str,
    writes: &[Write],
) -> Result<u64, StoreError> {
    let span =
        |write: &Write| Span::new(write.table, write.shard, write.key.clone()..key_after(&write.key), 1);
    let found = outbox.read(kind, writes.iter().map(span).collect(), usize::MAX).await?;

    let values = found.iter().map(|rows| rows.first().map(|row| &row.value[..]));
    Ok(values.zip(writes).filter(|(value, write)| *value == write.value.as_deref()).count() as u64)
}

/// Gives the rows of a file their shards and keys in the new store.
pub(super) struct Placer {
    kind: Arc<str>,
    old_shards: u32,
    shards: u32,
    pub(super) count: u64,
    previous: Option<(Table, u32, Vec<u8>)>,
    /// Above the number of every event so far.
    head: u64,
}

impl Placer {
    pub(super) fn new(kind: &str, old_shards: u32, shards: u32) -> Self {
        Self { kind: kind.into(), old_shards, shards, count: 0, previous: None, head: 0 }
    }

    /// `None` for an event that is left out. The error goes on a sentence that begins with the line.
    pub(super) fn place(&mut self, line: &RowLine) -> Result<Option<Write>, &'static str> {
        let table = *Table::OF_OUTBOX
            .iter()
            .find(|table| table.name() == line.table)
            .ok_or("has an unknown table")?;
        let mut key = BASE64_STANDARD.decode(&line.row).map_err(|_| DAMAGED)?;
        let value = BASE64_STANDARD.decode(&line.value).map_err(|_| DAMAGED)?;

        let place = Some((table, line.shard, key.clone()));
        if place <= self.previous || line.shard >= self.old_shards {
            return Err("has a row that is out of order");
        }
        self.previous = place;
        self.count += 1;

        let shard_of = |entity: &str| is_key(entity).then(|| shard_of(entity, self.shards)).ok_or(DAMAGED);
        let shard = match table {
            // Epochs begin again in the new store, and later messages must still come after these.
            Table::Messages => {
                let pair = Pair::of(&key).ok_or(DAMAGED)?;
                let shard = shard_of(pair.receiver)?;
                key = pair.key(0, self.count);
                shard
            }
            _ if self.shards == self.old_shards => line.shard,
            Table::Effects => shard_of(&StoredEffect::decode(&value).map_err(|_| DAMAGED)?.entity)?,
            Table::Requests => shard_of(StoredRequest::entity_of(&key).ok_or(DAMAGED)?)?,
            _ => {
                self.head = self.head.max(StoredEvent::head(Some(key)).map_err(|_| DAMAGED)?);
                return Ok(None);
            }
        };
        Ok(Some(Write::new(table, self.kind.clone(), shard, key, Some(value.into()))))
    }

    /// With another number of shards, each begins behind every old cursor. So those stay expired if the number returns.
    pub(super) fn new_feed(&self) -> impl Iterator<Item = Write> {
        let expired = |shard| {
            Write::new(
                Table::Events,
                self.kind.clone(),
                shard,
                StoredEvent::key(self.head),
                Some(Vec::new().into()),
            )
        };
        (0..self.shards).filter(|_| self.shards != self.old_shards).map(expired)
    }
}

const DAMAGED: &str = "has a damaged row";
const READ_BYTES: usize = 4 << 20;
