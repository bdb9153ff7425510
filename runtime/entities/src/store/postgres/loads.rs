//! Reads the records that several entities want at the same time, in one statement.
//!
//! A load that finds a turn free is sent at once. The others wait, and the first of them to get a turn reads for all.

use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::{Instant, sleep_until};

use super::line::PATIENCE;
use super::outbox::column;
use super::read_lines::ReadLines;
use super::sql::Query;
use super::value;
use crate::store::{Epoch, StoreError};

/// With a second turn, a load rarely waits for another unless the node is busy.
const TURNS: usize = 2;
/// Bounds the reply, which must arrive within the patience of a line although each record may be as large as a state can be.
const BATCH_MAX: usize = 16;

pub(super) struct Loads {
    waiting: Mutex<Vec<Wanted>>,
    turns: Semaphore,
}

struct Wanted {
    kind: &'static str,
    shard: u32,
    key: Vec<u8>,
    answer: oneshot::Sender<Result<Loaded, StoreError>>,
}

pub(super) struct Loaded {
    pub(super) record: Option<Vec<u8>>,
    /// That of its shard, at the same instant.
    pub(super) epoch: Option<Epoch>,
}

impl Loads {
    pub(super) const fn new() -> Self {
        Self { waiting: Mutex::new(Vec::new()), turns: Semaphore::const_new(TURNS) }
    }

    pub(super) async fn load(
        &self,
        lines: &ReadLines,
        kind: &'static str,
        shard: u32,
        key: &str,
    ) -> Result<Loaded, StoreError> {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let (answer, answered) = oneshot::channel();
            self.waiting.lock().push(Wanted { kind, shard, key: key.into(), answer });
            // Without an answer, the load that was to read for this one has been dropped.
            if let Some(loaded) = self.read_until(answered, deadline, lines).await {
                return loaded;
            }
        }
    }

    /// The deadline ends only the wait for a turn. A query runs on, so that the line notices a silent server.
    async fn read_until(
        &self,
        mut answered: oneshot::Receiver<Result<Loaded, StoreError>>,
        deadline: Instant,
        lines: &ReadLines,
    ) -> Option<Result<Loaded, StoreError>> {
        loop {
            let _turn = tokio::select! {
                biased;
                answer = &mut answered => return answer.ok(),
                () = sleep_until(deadline) => {
                    return Some(Err(StoreError::new("the server has not answered earlier loads within 5 s")));
                }
                turn = self.turns.acquire() => turn,
            };
            let batch = self.take_batch();
            if batch.is_empty() {
                // The other turn has this load.
                break;
            }
            read(lines, batch).await;
        }
        answered.await.ok()
    }

    fn take_batch(&self) -> Vec<Wanted> {
        let mut waiting = self.waiting.lock();
        waiting.retain(|wanted| !wanted.answer.is_closed());
        let count = waiting.len().min(BATCH_MAX);
        waiting.drain(..count).collect()
    }
}

async fn read(lines: &ReadLines, batch: Vec<Wanted>) {
    let kinds = column(&batch, |wanted| wanted.kind);
    let shards = column(&batch, |wanted| wanted.shard.cast_signed());
    let keys = column(&batch, |wanted| &wanted.key[..]);
    let rows = lines.query(Query::Load, &[&kinds, &shards, &keys]).await.map_err(StoreError::from);

    for (index, wanted) in batch.into_iter().enumerate() {
        let loaded = || {
            let row = rows.as_ref().map_err(Clone::clone)?.get(index);
            let row = row.ok_or_else(|| StoreError::new("the server has returned too few rows"))?;
            let epoch = value::<Option<i64>>(row, 1)?.map(|epoch| Epoch(epoch.cast_unsigned()));
            Ok(Loaded { record: value(row, 0)?, epoch })
        };
        let _no_longer_wanted = wanted.answer.send(loaded());
    }
}
