//! The lines of an export, and how they are checked.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Write};

use base64::prelude::{BASE64_STANDARD, Engine};
use regatta::server::Codec;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::rows::{Placer, RowLine};
use super::{PAGE, TransferError, refuse};
use crate::placement::is_kind;
use crate::protocol::is_key;
use crate::record::{Record, ShardRecord};
use crate::store;

#[derive(Serialize, Deserialize)]
pub(super) struct Head {
    format: String,
    pub(super) kind: String,
    pub(super) shards: u32,
}

impl Head {
    pub(super) fn new(kind: &str, shards: u32, has_outbox: bool) -> Self {
        let format = if has_outbox { FORMAT_WITH_OUTBOX } else { FORMAT };
        Self { format: format.to_owned(), kind: kind.to_owned(), shards }
    }

    pub(super) fn has_outbox(&self) -> bool {
        self.format == FORMAT_WITH_OUTBOX
    }
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
pub(super) enum Line {
    Entity {
        key: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        state: Option<Value>,
        record: String,
    },
    End {
        count: u64,
        floor_us: u64,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        rows: Option<u64>,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        paused: BTreeSet<String>,
    },
    Row(RowLine),
}

/// What some lines put into a store.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) records: BTreeMap<String, Vec<u8>>,
    pub(super) writes: Vec<store::Write>,
}

/// Reads the lines after the first.
pub(super) struct Reader<R> {
    lines: io::Lines<R>,
    /// For a file with an outbox.
    placer: Option<Placer>,
    /// Those of entities.
    pub(super) count: u64,
    /// Known from the last line on.
    pub(super) record: Option<ShardRecord>,
}

impl<R: BufRead> Reader<R> {
    /// `shards` are those of the store.
    pub(super) fn new(lines: R, head: &Head, shards: u32) -> Self {
        let placer = head.has_outbox().then(|| Placer::new(&head.kind, head.shards, shards));
        Self { lines: lines.lines(), placer, count: 0, record: None }
    }

    /// The next lines, or `None` after the last.
    pub(super) fn batch(&mut self) -> Result<Option<Batch>, TransferError> {
        let mut batch = Batch::default();
        let mut bytes = 0;
        while self.record.is_none()
            && batch.records.len() + batch.writes.len() < PAGE as usize
            && bytes < BATCH_BYTES_MAX
        {
            let Some(line) = self.lines.next().transpose()? else {
                return refuse("the file lacks its last line, so the export is not complete".to_owned());
            };
            bytes += line.len();

            let number = self.count + self.rows().unwrap_or_default() + 2;
            self.read(&line, &mut batch)
                .map_err(|why| TransferError::Refused(format!("line {number} {why}")))?;
        }
        Ok(Some(batch).filter(|batch| !batch.records.is_empty() || !batch.writes.is_empty()))
    }

    fn rows(&self) -> Option<u64> {
        self.placer.as_ref().map(|placer| placer.count)
    }

    fn read(&mut self, line: &str, batch: &mut Batch) -> Result<(), &'static str> {
        match serde_json::from_str(line).map_err(|_| "is neither an entity nor the end")? {
            Line::End { count, .. } if count != self.count => Err("counts other entities than the file has"),
            Line::End { rows, .. } if rows != self.rows() => Err("counts other rows than the file has"),
            Line::End { .. } if self.lines.any(|line| line.map_or(true, |line| !line.trim().is_empty())) => {
                Err("is the end, and more follows")
            }
            Line::End { floor_us, paused, .. } => {
                let record = self.record.insert(ShardRecord { floor_us, ..ShardRecord::default() });
                record.notes.paused = paused;
                batch.writes.extend(self.placer.iter().flat_map(Placer::new_feed));
                Ok(())
            }
            Line::Row(row) => {
                batch
                    .writes
                    .extend(self.placer.as_mut().ok_or("is a row, and the file has no outbox")?.place(&row)?);
                Ok(())
            }
            Line::Entity { key, .. } if !is_key(&key) => Err("has a key that is empty or too long"),
            Line::Entity { key, state, record } => {
                let record = BASE64_STANDARD.decode(record).map_err(|_| "has a record that is not Base64")?;
                if state.is_some() && state != view(&record) {
                    return Err("has a `state` that differs from its `record`, and edits are not imported");
                }
                self.count += 1;
                batch.records.insert(key, record);
                Ok(())
            }
        }
    }
}

pub(super) fn read_head(lines: &mut impl BufRead) -> Result<Head, TransferError> {
    let mut line = String::new();
    lines.read_line(&mut line)?;
    match serde_json::from_str::<Head>(regatta_text::Source::decode(line.as_bytes()).text()) {
        Ok(head) if head.format != FORMAT && !head.has_outbox() => refuse(format!(
            "the file has the format {:?}, and this release reads {FORMAT} and /2",
            head.format
        )),
        Ok(head) if is_kind(&head.kind) => Ok(head),
        _ => refuse("the file is no export of entities".to_owned()),
    }
}

/// The state of a record as JSON. One that is nested deeply is left out, because its line could not be read again.
pub(super) fn view(record: &[u8]) -> Option<Value> {
    let state: Value = Codec::Cbor.decode_lenient(&Record::decode(record).ok()?.state).ok()?;
    serde_json::from_str::<Value>(&format!("[{state}]")).is_ok().then_some(state)
}

pub(super) fn write_line(lines: &mut impl Write, line: &impl Serialize) -> io::Result<()> {
    serde_json::to_writer(&mut *lines, line)?;
    lines.write_all(b"\n")
}

const FORMAT: &str = "regatta.entities/1";
const FORMAT_WITH_OUTBOX: &str = "regatta.entities/2";
const BATCH_BYTES_MAX: usize = 4 << 20;
