//! A [`Store`] of any type, so that the host is compiled once.

use std::ops::Range;

use futures_util::future::BoxFuture;

use super::contract::{Commit, Epoch, Opened, Store, StoreError, Timer};
use super::{JointStore, OutboxStore, RosterStore, SqlStore};

type Outcome<'a, T> = BoxFuture<'a, Result<T, StoreError>>;

pub(crate) trait AnyStore: Send + Sync {
    fn open(&self, kind: &'static str, shards: u32) -> Outcome<'_, Opened>;
    fn claim(&self, kind: &'static str, shard: u32) -> Outcome<'_, Epoch>;
    fn load<'a>(&'a self, kind: &'static str, shard: u32, key: &'a str) -> Outcome<'a, Option<Vec<u8>>>;
    fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Outcome<'_, Vec<u32>>;
    fn due(&self, kind: &'static str, shards: Vec<u32>, now_us: u64, max: u32) -> Outcome<'_, Vec<String>>;
    fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Outcome<'_, Option<Vec<Timer>>>;
    fn keys<'a>(
        &'a self,
        kind: &'static str,
        shards: Range<u32>,
        first: &'a str,
        max: u32,
    ) -> Outcome<'a, Vec<String>>;
    fn kinds(&self) -> Outcome<'_, Vec<(String, u32)>>;
    fn concerns(&self) -> Vec<String>;
    fn outbox(&self) -> Option<&dyn OutboxStore>;
    fn sql(&self) -> Option<&dyn SqlStore>;
    fn joint(&self) -> Option<&dyn JointStore>;
    fn roster(&self) -> Option<&dyn RosterStore>;
}

impl<S: Store> AnyStore for S {
    fn open(&self, kind: &'static str, shards: u32) -> Outcome<'_, Opened> {
        Box::pin(Store::open(self, kind, shards))
    }

    fn claim(&self, kind: &'static str, shard: u32) -> Outcome<'_, Epoch> {
        Box::pin(Store::claim(self, kind, shard))
    }

    fn load<'a>(&'a self, kind: &'static str, shard: u32, key: &'a str) -> Outcome<'a, Option<Vec<u8>>> {
        Box::pin(Store::load(self, kind, shard, key))
    }

    fn commit(&self, kind: &'static str, commits: Vec<Commit>) -> Outcome<'_, Vec<u32>> {
        Box::pin(Store::commit(self, kind, commits))
    }

    fn due(&self, kind: &'static str, shards: Vec<u32>, now_us: u64, max: u32) -> Outcome<'_, Vec<String>> {
        Box::pin(Store::due(self, kind, shards, now_us, max))
    }

    fn timers(
        &self,
        kind: &'static str,
        shards: Vec<u32>,
        due_us: Range<u64>,
        max: u32,
    ) -> Outcome<'_, Option<Vec<Timer>>> {
        Box::pin(Store::timers(self, kind, shards, due_us, max))
    }

    fn keys<'a>(
        &'a self,
        kind: &'static str,
        shards: Range<u32>,
        first: &'a str,
        max: u32,
    ) -> Outcome<'a, Vec<String>> {
        Box::pin(Store::keys(self, kind, shards, first, max))
    }

    fn kinds(&self) -> Outcome<'_, Vec<(String, u32)>> {
        Box::pin(Store::kinds(self))
    }

    fn concerns(&self) -> Vec<String> {
        Store::concerns(self)
    }

    fn outbox(&self) -> Option<&dyn OutboxStore> {
        Store::outbox(self)
    }

    fn sql(&self) -> Option<&dyn SqlStore> {
        Store::sql(self)
    }

    fn joint(&self) -> Option<&dyn JointStore> {
        Store::joint(self)
    }

    fn roster(&self) -> Option<&dyn RosterStore> {
        Store::roster(self)
    }
}
