//! What this client knows that the server has committed, so that it notices a restore or a fail-over that has lost commits.
//!
//! Each commit raises a *mark*: a counter in a row of `regatta_shards` with a negative shard, which only the owner of one shard
//! writes. The next statement checks that the server still has it. A server loses the latest commits first, so one mark is enough.
//! The kinds of a joint commit share its mark.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::store::contract::Epoch;

#[derive(Default)]
pub(super) struct History(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// The latest epoch of each shard that was claimed here. `None` if commits were lost since.
    claims: BTreeMap<(&'static str, u32), Option<Epoch>>,
    marks: BTreeMap<&'static str, Mark>,
    lost_at: Option<Instant>,
}

/// Every server has the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Mark {
    /// With `row`, the key of the counter.
    pub(super) kind: &'static str,
    pub(super) row: i32,
    pub(super) count: i64,
}

impl History {
    pub(super) fn epoch(&self, kind: &'static str, shard: u32) -> Option<Epoch> {
        self.0.lock().claims.get(&(kind, shard)).copied().flatten()
    }

    /// Whether the owner of a shard may hold state that the server has lost.
    pub(super) fn is_void(&self, kind: &'static str, shard: u32) -> bool {
        let known = self.0.lock();
        known.lost_at.is_some() && known.claims.get(&(kind, shard)) == Some(&None)
    }

    pub(super) fn claimed(&self, kind: &'static str, shard: u32, epoch: Epoch) {
        let mut known = self.0.lock();
        let latest = known.claims.entry((kind, shard)).or_default();
        *latest = Some(epoch).max(*latest);
    }

    pub(super) fn mark(&self, kind: &'static str) -> Mark {
        self.0.lock().marks.get(kind).copied().unwrap_or_default()
    }

    pub(super) fn committed(&self, kind: &'static str, mark: Mark) {
        self.0.lock().marks.insert(kind, mark);
    }

    /// The server lacks something that it had committed. No shard commits until it has been claimed again.
    pub(super) fn lost(&self) {
        let mut known = self.0.lock();
        known.claims.values_mut().for_each(|epoch| *epoch = None);
        known.marks.clear();
        known.lost_at = Some(Instant::now());
        tracing::error!("{LOST}");
    }

    pub(super) fn concern(&self) -> Option<String> {
        self.0.lock().lost_at.filter(|at| at.elapsed() < REPORTED_FOR).map(|_| LOST.to_owned())
    }
}

const LOST: &str = "PostgreSQL has lost commits, as after a restore or a fail-over to an asynchronous replica; entities start again from what it has";
const REPORTED_FOR: Duration = Duration::from_secs(900);
