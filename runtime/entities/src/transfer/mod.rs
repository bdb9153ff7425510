//! Exports a kind of entities to JSON lines, and imports it: also into another store, and with another number of shards.
//!
//! No node may host the kind, or send to it, in the meantime. The command `regatta-store` calls these functions.
//!
//! | Line | Fields |
//! |---|---|
//! | the first | `format`, which is `regatta.entities/1`, or `/2` for a kind with an outbox; `kind`; `shards` |
//! | each entity | `key`; `record`, all that is stored of it, in Base64; `state`, for readers, if JSON can show it |
//! | in `/2`, each message to the kind, effect, event and request id | `table`; `shard`; `row`, its key, and `value`, both in Base64 |
//! | the last | `count`, of the entities; in `/2`, `rows`; `floor_us`, the latest request of a deleted entity; `paused`, if an operator has paused effect types |
//!
//! ```
//! use regatta_entities::store::{Simulated, Store};
//! use regatta_entities::transfer::{export, import};
//!
//! # #[tokio::main(flavor = "current_thread")] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let old = Simulated::default();
//! let new = Simulated::default();
//! old.open("cart", 8).await?;
//!
//! let mut lines = Vec::new();
//! export(&old, "cart", &mut lines).await?;
//! import(&new, "cart", Some(64), std::io::Cursor::new(lines)).await?;
//! # Ok(()) }
//! ```

mod lines;
mod rows;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Seek, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::try_join_all;
use thiserror::Error;

use self::lines::{Batch, Head, Line, Reader, read_head, view, write_line};
use crate::placement::{SHARDS_MAX, shard_of};
use crate::record::{Owner, Record, ShardRecord};
use crate::store::{self, Change, Commit, Epoch, Store, StoreError};

/// Why an export or an import has failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TransferError {
    /// The store has failed. A part of an import may be there, and the same import completes it.
    #[error("the store has failed: {0}; run this again to complete it")]
    Store(#[from] StoreError),
    /// The lines cannot be read or written.
    #[error("the file cannot be read or written: {0}")]
    Io(#[from] io::Error),
    /// The file or the store does not fit. No entity was changed.
    #[error("{0}; no entity was changed")]
    Refused(String),
}

/// Writes all entities of a kind with their outbox, and returns their number. This blocks while it writes.
///
/// # Errors
/// [`TransferError`]. The lines then lack their last one, so an import refuses them.
pub async fn export(
    store: &impl Store,
    kind: &'static str,
    mut lines: impl Write,
) -> Result<u64, TransferError> {
    let kinds = store.kinds().await?;
    let Some(shards) = shards_of(&kinds, kind) else {
        let known: Vec<&str> = kinds.iter().map(|(known, _)| known.as_str()).collect();
        let kind = kind.escape_debug();
        return refuse(format!("the store has no `{kind}`, only [{}]", known.join(", ")));
    };
    let outbox = rows::outbox_of(store, kind).await?;
    write_line(&mut lines, &Head::new(kind, shards, outbox.is_some()))?;

    let mut count = 0;
    let mut floor_us = 0;
    let mut paused = BTreeSet::new();
    for shard in 0..shards {
        let mut first = String::new();
        while let Some(records) = page(store, kind, shard, &mut first).await? {
            for (key, record) in records {
                if key.is_empty() {
                    let own = ShardRecord::decode(&record).map_err(StoreError::new)?;
                    floor_us = floor_us.max(own.floor_us);
                    paused.extend(own.notes.paused);
                    continue;
                }
                write_line(
                    &mut lines,
                    &Line::Entity { key, state: view(&record), record: BASE64_STANDARD.encode(record) },
                )?;
                count += 1;
            }
        }
    }

    let rows = match outbox {
        Some(outbox) => Some(rows::for_each(outbox, kind, shards, |row| write_line(&mut lines, &row)).await?),
        None => None,
    };
    write_line(&mut lines, &Line::End { count, floor_us, rows, paused })?;
    lines.flush()?;
    Ok(count)
}

/// The kind of an export.
///
/// # Errors
/// The lines are no export of a format that this release reads.
pub fn kind_of(mut lines: impl BufRead) -> Result<String, TransferError> {
    Ok(read_head(&mut lines)?.kind)
}

/// Reads an export into a store, and returns the number of its entities. Without `shards`, it keeps their number. With
/// another, it leaves the events out, and all cursors of the feed expire.
///
/// It first checks the whole file, and that the store has no entities of the kind but those of the file. This blocks while it reads.
///
/// It refuses a store that has the kind with another number of shards, and a line whose `state` was edited.
///
/// # Errors
/// [`TransferError`].
pub async fn import(
    store: &impl Store,
    kind: &'static str,
    shards: Option<u32>,
    mut lines: impl BufRead + Seek,
) -> Result<u64, TransferError> {
    let head = read_head(&mut lines)?;
    let shards = shards.unwrap_or(head.shards);
    if head.kind != kind {
        return refuse(format!("the file has `{}`, not `{kind}`", head.kind));
    }
    if !(1..=SHARDS_MAX).contains(&shards) {
        return refuse(format!("{shards} shards are not possible; use 1 to {SHARDS_MAX}"));
    }
    if let Some(stored) = shards_of(&store.kinds().await?, kind).filter(|stored| *stored != shards) {
        return refuse(format!("the store has `{kind}` in {stored} shards, not {shards}"));
    }
    if head.has_outbox() {
        rows::check_store(store, kind).await?;
    }

    let start = lines.stream_position()?;
    let own = check(store, kind, shards, Reader::new(&mut lines, &head, shards)).await?;
    lines.seek(io::SeekFrom::Start(start))?;

    store.open(kind, shards).await?;
    if let Some(outbox) = store.outbox().filter(|_| head.has_outbox()) {
        outbox.enable(kind).await?;
    }
    // Only a client that has looked for the mark can claim in a store that has it.
    if let Some(roster) = store.roster() {
        roster.mode().await?;
    }
    let mut epochs = Vec::new();
    for shard in 0..shards {
        epochs.push(store.claim(kind, shard).await?);
    }

    let own_records =
        (0..).zip(&epochs).map(|(shard, epoch)| (shard, own_record(own.clone(), shard, *epoch)));
    commit(store, kind, &epochs, own_records.collect(), Vec::new()).await?;

    let mut reader = Reader::new(&mut lines, &head, shards);
    while let Some(Batch { records, writes }) = reader.batch()? {
        let changes = records.into_iter().map(|(key, record)| {
            // One that cannot be read is copied as it is.
            let due_us = Record::decode(&record).ok().and_then(|record| record.due_us());
            (shard_of(&key, shards), Change { key: key.into(), record: Some(record.into()), due_us })
        });
        commit(store, kind, &epochs, changes.collect(), writes).await?;
    }
    Ok(reader.count)
}

/// The record of a shard. Keys change their shards, so each gets the latest floor of all.
///
/// The import counts as an owner without projections. So any projection that the store already has is rebuilt.
fn own_record(mut record: ShardRecord, shard: u32, Epoch(epoch): Epoch) -> Change {
    if shard > 0 {
        record.notes.paused.clear();
    }
    // The export may have been made after a crash, so the shard does not count as released.
    record.notes.owner = Some(Owner { epoch, ..Owner::default() });
    Change { key: "".into(), record: Some(record.encode().into()), due_us: None }
}

/// Reads all lines, and compares them with the store. Returns what the last line has for the records of the shards.
async fn check(
    store: &impl Store,
    kind: &'static str,
    shards: u32,
    mut reader: Reader<impl BufRead>,
) -> Result<ShardRecord, TransferError> {
    let mut others = 0_u64;
    for shard in 0..shards {
        let mut first = "\0".to_owned();
        while let Some(records) = page(store, kind, shard, &mut first).await? {
            others += records.len() as u64;
        }
    }

    let outbox = rows::outbox_of(store, kind).await?;
    if let Some(outbox) = outbox {
        others += rows::for_each(outbox, kind, shards, |_| Ok(())).await?;
    }

    while let Some(Batch { records, writes }) = reader.batch()? {
        if let Some(outbox) = outbox.filter(|_| others > 0) {
            others = others.saturating_sub(rows::count_applied(outbox, kind, &writes).await?);
        }
        for (key, record) in records {
            if others > 0 && store.load(kind, shard_of(&key, shards), &key).await? == Some(record) {
                others -= 1;
            }
        }
    }
    match (others, reader.record) {
        (0, Some(record)) => Ok(record),
        _ => refuse(format!(
            "the store has {others} of `{kind}` that differ from the file; import into an empty one"
        )),
    }
}

async fn commit(
    store: &impl Store,
    kind: &'static str,
    epochs: &[Epoch],
    changes: Vec<(u32, Change)>,
    writes: Vec<store::Write>,
) -> Result<(), TransferError> {
    let mut commits = BTreeMap::new();
    let fences = writes.iter().map(|write| (write.fence, None));
    for (shard, change) in changes.into_iter().map(|(shard, change)| (shard, Some(change))).chain(fences) {
        let new = || Commit { shard, epoch: epochs[shard as usize], changes: Vec::new() };
        commits.entry(shard).or_insert_with(new).changes.extend(change);
    }

    let asked = commits.len();
    let commits = commits.into_values().collect();
    let accepted = match store.outbox() {
        Some(outbox) if !writes.is_empty() => outbox.commit_with(kind, commits, writes).await?,
        _ => store.commit(kind, commits).await?,
    };
    if accepted.len() < asked {
        return Err(StoreError::new("a node has claimed a shard, and must be stopped").into());
    }
    Ok(())
}

type Records = Vec<(String, Vec<u8>)>;

/// The next records of a shard from `first` on, which is moved behind them.
async fn page(
    store: &impl Store,
    kind: &'static str,
    shard: u32,
    first: &mut String,
) -> Result<Option<Records>, StoreError> {
    let keys = store.keys(kind, shard..shard + 1, first, PAGE).await?;
    let Some(last) = keys.last() else { return Ok(None) };
    *first = format!("{last}\0");

    let records = try_join_all(keys.iter().map(|key| store.load(kind, shard, key))).await?;
    Ok(Some(keys.into_iter().zip(records).filter_map(|(key, record)| Some((key, record?))).collect()))
}

fn shards_of(kinds: &[(String, u32)], kind: &str) -> Option<u32> {
    kinds.iter().find(|(known, _)| known == kind).map(|(_, shards)| *shards)
}

const fn refuse<T>(why: String) -> Result<T, TransferError> {
    Err(TransferError::Refused(why))
}

const PAGE: u32 = 128;
