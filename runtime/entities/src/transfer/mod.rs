//! Exports a kind of entities to JSON lines, and imports it: also into another store, and with another number of shards.
//!
//! No node may host the kind in the meantime. The command `regatta-store` calls these functions.
//!
//! | Line | Fields |
//! |---|---|
//! | the first | `format`, which is `regatta.entities/1`; `kind`; `shards` |
//! | each entity | `key`; `record`, all that is stored of it, in Base64; `state`, for readers, if JSON can show it |
//! | the last | `count`; `floor_us`, the latest request of a deleted entity |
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

use std::collections::BTreeMap;
use std::io::{self, BufRead, Seek, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use futures_util::future::try_join_all;
use regatta::server::Codec;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;

use crate::placement::{SHARDS_MAX, is_kind, shard_of};
use crate::protocol::is_key;
use crate::record::{Record, decode_floor, encode_floor};
use crate::store::{Change, Commit, Epoch, Store, StoreError};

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

#[derive(Serialize, Deserialize)]
struct Head {
    format: String,
    kind: String,
    shards: u32,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Line {
    Entity {
        key: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        state: Option<Value>,
        record: String,
    },
    End {
        count: u64,
        floor_us: u64,
    },
}

/// Writes all entities of a kind, and returns their number. This blocks while it writes.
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
    write_line(&mut lines, &Head { format: FORMAT.to_owned(), kind: kind.to_owned(), shards })?;

    let mut count = 0;
    let mut floor_us = 0;
    for shard in 0..shards {
        let mut first = String::new();
        while let Some(records) = page(store, kind, shard, &mut first).await? {
            for (key, record) in records {
                if key.is_empty() {
                    floor_us = decode_floor(&record).map_err(StoreError::new)?.max(floor_us);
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

    write_line(&mut lines, &Line::End { count, floor_us })?;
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

/// Reads an export into a store, and returns the number of its entities. Without `shards`, it keeps their number.
///
/// It first checks the whole file, and that the store has no entities of the kind but those of the file. This blocks while it reads.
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

    let start = lines.stream_position()?;
    let floor_us = check(store, kind, shards, Reader::new(&mut lines)).await?;
    lines.seek(io::SeekFrom::Start(start))?;

    store.open(kind, shards).await?;
    let mut epochs = Vec::new();
    for shard in 0..shards {
        epochs.push(store.claim(kind, shard).await?);
    }

    // Keys change their shards, so each gets the latest floor of all.
    let floor = || Change { key: "".into(), record: Some(encode_floor(floor_us).into()), due_us: None };
    commit(store, kind, &epochs, (0..shards).map(|shard| (shard, floor())).collect()).await?;

    let mut reader = Reader::new(&mut lines);
    while let Some(batch) = reader.batch()? {
        let changes = batch.into_iter().map(|(key, record)| {
            // One that cannot be read is copied as it is.
            let due_us = Record::decode(&record).ok().and_then(|record| record.due_us());
            (shard_of(&key, shards), Change { key: key.into(), record: Some(record.into()), due_us })
        });
        commit(store, kind, &epochs, changes.collect()).await?;
    }
    Ok(reader.count)
}

/// Reads all lines, and compares them with the store. Returns the floor.
async fn check(
    store: &impl Store,
    kind: &'static str,
    shards: u32,
    mut reader: Reader<impl BufRead>,
) -> Result<u64, TransferError> {
    let mut others = 0_u64;
    for shard in 0..shards {
        let mut first = "\0".to_owned();
        while let Some(records) = page(store, kind, shard, &mut first).await? {
            others += records.len() as u64;
        }
    }

    while let Some(batch) = reader.batch()? {
        for (key, record) in batch {
            if others > 0 && store.load(kind, shard_of(&key, shards), &key).await? == Some(record) {
                others -= 1;
            }
        }
    }
    match (others, reader.floor_us) {
        (0, Some(floor_us)) => Ok(floor_us),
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
) -> Result<(), TransferError> {
    let mut commits = BTreeMap::new();
    for (shard, change) in changes {
        let new = || Commit { shard, epoch: epochs[shard as usize], changes: Vec::new() };
        commits.entry(shard).or_insert_with(new).changes.push(change);
    }

    let asked = commits.len();
    if store.commit(kind, commits.into_values().collect()).await?.len() < asked {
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

/// Reads the lines after the first.
struct Reader<R> {
    lines: io::Lines<R>,
    count: u64,
    /// Known from the last line on.
    floor_us: Option<u64>,
}

impl<R: BufRead> Reader<R> {
    fn new(lines: R) -> Self {
        Self { lines: lines.lines(), count: 0, floor_us: None }
    }

    /// The next records, or `None` after the last.
    fn batch(&mut self) -> Result<Option<BTreeMap<String, Vec<u8>>>, TransferError> {
        let mut batch = BTreeMap::new();
        let mut bytes = 0;
        while self.floor_us.is_none() && batch.len() < PAGE as usize && bytes < BATCH_BYTES_MAX {
            let Some(line) = self.lines.next().transpose()? else {
                return refuse("the file lacks its last line, so the export is not complete".to_owned());
            };
            bytes += line.len();

            let number = self.count + 2;
            let entity =
                self.read(&line).map_err(|why| TransferError::Refused(format!("line {number} {why}")))?;
            batch.extend(entity);
        }
        Ok(Some(batch).filter(|batch| !batch.is_empty()))
    }

    fn read(&mut self, line: &str) -> Result<Option<(String, Vec<u8>)>, &'static str> {
        match serde_json::from_str(line).map_err(|_| "is neither an entity nor the end")? {
            Line::End { count, .. } if count != self.count => Err("counts other entities than the file has"),
            Line::End { .. } if self.lines.any(|line| line.map_or(true, |line| !line.trim().is_empty())) => {
                Err("is the end, and more follows")
            }
            Line::End { floor_us, .. } => {
                self.floor_us = Some(floor_us);
                Ok(None)
            }
            Line::Entity { key, .. } if !is_key(&key) => Err("has a key that is empty or too long"),
            Line::Entity { key, state, record } => {
                let record = BASE64_STANDARD.decode(record).map_err(|_| "has a record that is not Base64")?;
                // Through text, as the line's own state has come.
                let expected = || view(&record).and_then(|view| serde_json::from_str(&view.to_string()).ok());
                if state.is_some() && state != expected() {
                    return Err("has a `state` that differs from its `record`, and edits are not imported");
                }
                self.count += 1;
                Ok(Some((key, record)))
            }
        }
    }
}

fn read_head(lines: &mut impl BufRead) -> Result<Head, TransferError> {
    let mut line = String::new();
    lines.read_line(&mut line)?;
    match serde_json::from_str::<Head>(line.trim_start_matches('\u{feff}')) {
        Ok(head) if head.format == FORMAT && is_kind(&head.kind) => Ok(head),
        Ok(head) if head.format != FORMAT => {
            refuse(format!("the file has the format {:?}, and this release reads {FORMAT}", head.format))
        }
        _ => refuse("the file is no export of entities".to_owned()),
    }
}

/// The state of a record as JSON. One that is nested deeply is left out, because its line could not be read again.
fn view(record: &[u8]) -> Option<Value> {
    let state: Value = Codec::Cbor.decode(&Record::decode(record).ok()?.state).ok()?;
    serde_json::from_str::<Value>(&format!("[{state}]")).is_ok().then_some(state)
}

fn write_line(lines: &mut impl Write, line: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *lines, line)?;
    lines.write_all(b"\n")
}

fn shards_of(kinds: &[(String, u32)], kind: &str) -> Option<u32> {
    kinds.iter().find(|(known, _)| known == kind).map(|(_, shards)| *shards)
}

const fn refuse<T>(why: String) -> Result<T, TransferError> {
    Err(TransferError::Refused(why))
}

const FORMAT: &str = "regatta.entities/1";
const PAGE: u32 = 128;
const BATCH_BYTES_MAX: usize = 4 << 20;
