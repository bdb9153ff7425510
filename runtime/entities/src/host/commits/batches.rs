//! The outcomes that wait for a commit, and which of them go into the next batch.
//!
//! The outcomes of an entity go together, as one change. So a hot key takes one place in a batch, like any other. While
//! ordinary keys are in use, two kinds of keys rest after each of their batches:
//! - One with a large record makes its batches slow. It stays out of those of the others.
//! - A hot one would always have a batch under way, which the others would wait for. It goes with them, but starts none.

use std::sync::Arc;
use std::time::{Duration, Instant};

use indexmap::IndexMap;

use crate::host::shared::job::{ActiveEntity, Outcome};
use crate::store::Change;

#[derive(Default)]
pub(crate) struct Batches {
    /// By the address of the entity, in the order of arrival.
    groups: IndexMap<usize, Group>,
    resting: IndexMap<Arc<str>, Rest>,
    /// When a batch last had an ordinary key.
    light_at: Option<Instant>,
}

/// The outcomes of one entity, in order.
pub(crate) struct Group {
    pub(crate) entity: Arc<ActiveEntity>,
    pub(crate) outcomes: Vec<Outcome>,
    /// The last change. The outcomes have given up theirs.
    pub(crate) change: Option<Change>,
    pub(crate) changes: u32,
}

struct Rest {
    until: Instant,
    /// It ends early if ordinary keys have paused for this long.
    lull: Duration,
    is_large: bool,
}

impl Group {
    /// Those of its record, and of what it puts into the outbox.
    fn bytes(&self) -> usize {
        let record = self.change.iter().flat_map(|change| &change.record);
        let values = self.outcomes.iter().flat_map(|outcome| &outcome.writes).flat_map(|write| &write.value);
        record.chain(values).map(|bytes| bytes.len()).sum()
    }
}

impl Batches {
    pub(crate) fn add(&mut self, mut outcome: Outcome) {
        let entity = &outcome.ticket.entity;
        let new =
            || Group { entity: entity.clone(), outcomes: Vec::with_capacity(1), change: None, changes: 0 };
        let group = self.groups.entry(Arc::as_ptr(entity).addr()).or_insert_with(new);

        if let Some(change) = outcome.change.take() {
            group.change = Some(change);
            group.changes += 1;
        }
        group.outcomes.push(outcome);
    }

    /// The next batch, of at most `count_max` entities. The one that passes the limit of bytes is the last.
    pub(crate) fn take(&mut self, count_max: usize, now: Instant) -> Vec<Group> {
        let light_at = self.light_at;
        self.resting.retain(|_, rest| rest.end(light_at).is_some_and(|end| now < end));

        if self.groups.values().all(|group| self.resting.contains_key(&group.entity.key)) {
            return Vec::new();
        }

        let mut count = 0;
        let mut bytes = 0;
        let is_next = |_: &usize, group: &mut Group| {
            let is_next = count < count_max
                && bytes < BATCH_BYTES_MAX
                && !self.resting.get(&group.entity.key).is_some_and(|rest| rest.is_large);
            if is_next {
                count += 1;
                bytes += group.bytes();
            }
            is_next
        };
        self.groups.extract_if(.., is_next).map(|(_, group)| group).collect()
    }

    /// When the next rest ends, if any outcome waits.
    pub(crate) fn next_at(&self) -> Option<Instant> {
        self.resting
            .values()
            .filter_map(|rest| rest.end(self.light_at))
            .min()
            .filter(|_| !self.groups.is_empty())
    }

    /// Notes how long a batch has taken. Each large record rests in proportion to its share of that.
    pub(crate) fn committed(&mut self, batch: &[Group], took: Duration, now: Instant) {
        let total: usize = batch.iter().map(Group::bytes).sum();
        for group in batch {
            let is_large = group.bytes() >= LARGE_BYTES;
            if !is_large && group.outcomes.len() < HOT_OUTCOMES {
                self.light_at = Some(now);
                continue;
            }

            // A hot key still rests when the next batch ends, so it can join the one after that.
            let time = if is_large {
                REST_FACTOR * took.mul_f64(group.bytes() as f64 / total as f64)
            } else {
                2 * took
            };
            let rest = Rest { until: now + REST_MAX.min(time), lull: LULL_FACTOR * took, is_large };
            self.resting.insert(group.entity.key.clone(), rest);
        }
    }
}

impl Rest {
    fn end(&self, light_at: Option<Instant>) -> Option<Instant> {
        light_at.map(|at| self.until.min(at + self.lull))
    }
}

const BATCH_BYTES_MAX: usize = 4 << 20;
const LARGE_BYTES: usize = 64 << 10;
/// A key with a large record then gets a tenth of the store's time.
const REST_FACTOR: u32 = 9;
/// Outcomes in one batch.
const HOT_OUTCOMES: usize = 8;
const REST_MAX: Duration = Duration::from_secs(1);
const LULL_FACTOR: u32 = 4;
