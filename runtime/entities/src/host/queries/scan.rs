//! A page of stored states, by shard and then by key. A key tells its shard, so it is all that the next page needs.

use std::time::Duration;

use futures_util::future::try_join_all;

use crate::host::Host;
use crate::placement::shard_of;
use crate::protocol::{State, StatePage};
use crate::record::Record;
use crate::store::StoreError;
use crate::store::erased::AnyStore;

pub(crate) async fn scan(host: &Host, after: &str, max: u32) -> Result<StatePage, StoreError> {
    let store = host.store().expect("only a host with a store has a query server");
    let until = host.now() + TIME_MAX;
    let max = max.clamp(1, PAGE_MAX);
    let keys = keys(host, store, after, max).await?;

    let mut page = StatePage::default();
    let mut bytes = 0;
    for keys in keys.chunks(LOADS_MAX) {
        let loads = keys.iter().map(|key| store.load(host.kind, shard_of(key, host.layout.shards), key));
        for (key, record) in keys.iter().zip(try_join_all(loads).await?) {
            let state = record.and_then(|record| state_of(&record).transpose());
            bytes += key.len() + state.iter().flatten().map(|state| state.bytes.len()).sum::<usize>();
            if page.next.is_some() && (bytes > PAGE_BYTES || host.now() > until) {
                return Ok(page);
            }
            page.states.extend(state.map(|state| (key.clone(), state)));
            page.next = Some(key.clone());
        }
    }

    page.next.take_if(|_| keys.len() < max as usize);
    Ok(page)
}

/// `None` for the default state. An error goes on a sentence that begins with the entity.
pub(crate) fn state_of(record: &[u8]) -> Result<Option<State>, String> {
    let record = Record::decode(record).map_err(|why| format!("cannot read its record: {why}"))?;
    Ok(Some(State { version: record.version, bytes: record.state }).filter(|state| !state.bytes.is_empty()))
}

/// Asks ever more shards at a time, so that a kind with few entities takes few round trips.
async fn keys(host: &Host, store: &dyn AnyStore, after: &str, max: u32) -> Result<Vec<String>, StoreError> {
    let count = host.layout.shards;
    let first = if after.is_empty() { 0 } else { shard_of(after, count) };
    // No text lies between another and that with a zero byte after it. The empty key is that of a shard's own record.
    let mut keys = store.keys(host.kind, first..first + 1, &format!("{after}\0"), max).await?;

    let mut next = first + 1;
    while next < count && keys.len() < max as usize {
        let missing = max - keys.len() as u32;
        let shards = next..count.min(next + SHARDS_MAX.min(next - first));
        next = shards.end;

        let lists = shards.map(|shard| store.keys(host.kind, shard..shard + 1, "\0", missing));
        keys.extend(try_join_all(lists).await?.into_iter().flatten().take(missing as usize));
    }
    Ok(keys)
}

/// With at most so many states and bytes, a page fits into a message with the default limits.
const PAGE_MAX: u32 = 1_000;
const PAGE_BYTES: usize = 256 << 10;
/// A slow store gives a short page before the caller gives up.
const TIME_MAX: Duration = Duration::from_secs(2);
/// How many records, and how many shards, are asked for at a time.
const LOADS_MAX: usize = 16;
const SHARDS_MAX: u32 = 64;
