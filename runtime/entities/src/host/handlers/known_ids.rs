//! Which request ids an entity may have stored, so that a call with a new id needs no read.
//!
//! Within a term, only the entity's own process adds its ids. So a Bloom filter that is filled from the store once, and with each
//! id since, has no false negative. With many ids it says "maybe" to all, and each call reads.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::host::terms::job::ActiveEntity;
use crate::outbox::{StoredRequest, keys_under};
use crate::placement::{bytes_hash, mix};
use crate::protocol::Answer;
use crate::store::{Span, Table};

/// With 64 bytes, a new id of an entity that has 20 needs a read once in 200 calls.
const WORDS: usize = 8;
/// An entity with more ids of one day is not worth a filter.
const ROWS_MAX: u32 = 64;

pub(crate) struct KnownIds {
    /// It has the ids that a call on this day must look for.
    pub(crate) day: u32,
    bits: [u64; WORDS],
}

impl KnownIds {
    pub(crate) async fn read(entity: &Arc<ActiveEntity>) -> Result<Self, Answer> {
        let host = &entity.term.host;
        let today = StoredRequest::day(host.now_us());
        let prefixes = StoredRequest::days_around(today).map(|day| StoredRequest::prefix(day, &entity.key));
        let spans = committed_spans(entity, prefixes, ROWS_MAX).await?;

        let pages = host.outbox().id_reads.read(spans).await?;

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
