//! Which request ids an entity may have stored, so that a call with a new id needs no read.
//!
//! Within a term, only the entity's own process adds its ids. So a Bloom filter that is filled from the store once, and with each
//! id since, has no false negative. With many ids it says "maybe" to all, and each call reads.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::host::Host;
use crate::host::health::findings::Concern;
use crate::host::outbox::rows::Page;
use crate::host::terms::job::ActiveEntity;
use crate::outbox::{StoredRequest, keys_under};
use crate::placement::{bytes_hash, mix};
use crate::protocol::Answer;
use crate::store::{Span, StoreError, Table};

/// With 64 bytes, a new id of an entity that has 20 needs a read once in 200 calls.
const WORDS: usize = 8;
/// An entity with more ids of one day is not worth a filter.
const ROWS_MAX: u32 = 64;
/// The rows come with their replies, which the filter does not need.
const BYTES_MAX: usize = 16 << 10;
/// The entities of one read, which then has at most 1 MiB.
const BATCH_MAX: usize = 64;

pub(crate) struct KnownIds {
    /// It has the ids that a call on this day must look for.
    pub(crate) day: u32,
    bits: [u64; WORDS],
}

/// The reads of ids that wait for [`read_ids`]. An entity has one at a time.
#[derive(Default)]
pub(crate) struct IdReads {
    waiting: Mutex<VecDeque<IdRead>>,
    added: Notify,
}

struct IdRead {
    spans: Vec<Span>,
    answer: oneshot::Sender<Result<Vec<Page>, StoreError>>,
}

/// Reads the ids of as many entities at a time as have gathered during the previous read.
pub(crate) async fn read_ids(host: Arc<Host>) {
    let reads = &host.outbox().id_reads;
    loop {
        let batch: Vec<_> = {
            let mut waiting = reads.waiting.lock();
            let count = waiting.len().min(BATCH_MAX);
            waiting.drain(..count).collect()
        };
        if batch.is_empty() {
            reads.added.notified().await;
            continue;
        }

        let spans = batch.iter().flat_map(|read| read.spans.clone()).collect();
        match host.health.note_store(Concern::Reads, host.read(spans, batch.len() * BYTES_MAX).await) {
            Ok(pages) => {
                let mut pages = pages.into_iter();
                for (index, read) in batch.into_iter().enumerate() {
                    let own: Vec<_> = pages.by_ref().take(read.spans.len()).collect();
                    // Earlier entities may have taken the bytes of the read.
                    if index > 0 && own.iter().any(Page::is_unread) {
                        reads.waiting.lock().push_back(read);
                    } else {
                        let _stopped = read.answer.send(Ok(own));
                    }
                }
            }
            // Those that wait have waited for this failure, too.
            Err(error) => {
                let waiting = std::mem::take(&mut *reads.waiting.lock());
                batch.into_iter().chain(waiting).for_each(|read| drop(read.answer.send(Err(error.clone()))));
            }
        }
    }
}

impl KnownIds {
    pub(crate) async fn read(entity: &Arc<ActiveEntity>) -> Result<Self, Answer> {
        let host = &entity.term.host;
        let today = StoredRequest::day(host.now_us());
        let prefixes = StoredRequest::days_around(today).map(|day| StoredRequest::prefix(day, &entity.key));
        let spans = committed_spans(entity, prefixes, ROWS_MAX).await?;

        let (answer, answered) = oneshot::channel();
        let reads = &host.outbox().id_reads;
        reads.waiting.lock().push_back(IdRead { spans, answer });
        reads.added.notify_one();
        let pages =
            answered.await.map_err(|_| Answer::Moving)?.map_err(|error| Answer::Store(error.to_string()))?;

        let is_whole = pages.iter().all(|page| page.is_whole);
        let mut known = Self { day: today, bits: [if is_whole { 0 } else { u64::MAX }; WORDS] };
        pages.iter().flat_map(|page| &page.rows).for_each(|row| known.add(&row.key));
        Ok(known)
    }

    /// `key` is that of the id's row, on any day.
    pub(crate) fn add(&mut self, key: &[u8]) {
        places(key).into_iter().for_each(|(word, bit)| self.bits[word] |= bit);
    }

    pub(crate) fn may_have(&self, key: &[u8]) -> bool {
        places(key).into_iter().all(|(word, bit)| self.bits[word] & bit != 0)
    }
}

/// The spans of the requests under each of these keys, once all that the entity has done so far is committed.
pub(crate) async fn committed_spans(
    entity: &Arc<ActiveEntity>,
    keys: impl Iterator<Item = Vec<u8>>,
    rows_max: u32,
) -> Result<Vec<Span>, Answer> {
    let spans =
        keys.map(|key| Span::new(Table::Requests, entity.term.shard, keys_under(&key), rows_max)).collect();
    if entity.uncommitted.load(Ordering::SeqCst) > 0 && !entity.flush().await {
        return Err(Answer::Moving);
    }
    Ok(spans)
}

fn places(key: &[u8]) -> [(usize, u64); 2] {
    let hash = mix(bytes_hash(StoredRequest::without_day(key)));
    [hash, hash >> 32].map(|part| ((part >> 6) as usize % WORDS, 1 << (part % 64)))
}
