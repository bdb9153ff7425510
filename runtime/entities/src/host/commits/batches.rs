//! The outcomes that wait for a commit, and which of them go into the next batch.
//!
//! The outcomes of an entity go together, as one change. So a hot key takes one place in a batch, like any other. While
//! ordinary keys are in use, two kinds of keys rest after each of their batches:
//! - One with a large record makes its batches slow. It stays out of those of the others.
//! - A hot one would always have a batch under way, which the others would wait for. It goes with them, but starts none.
//!
//! The sender of an early message goes with its receiver, whether it rests or not.
//!
//! A batch is bounded in entities, bytes and rows. After a failure, which may be that of a batch that takes too long, all three
//! bounds are halved. They grow again with each commit that succeeds.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use indexmap::IndexMap;

use crate::host::terms::direct::{Direct, Early};
use crate::host::terms::job::{ActiveEntity, Outcome};
use crate::store::{Change, Write};

pub(crate) struct Batches {
    /// By the address of the entity, in the order of arrival.
    groups: IndexMap<usize, Group>,
    /// By kind and key.
    resting: IndexMap<(&'static str, Arc<str>), Rest>,
    /// The early messages of the outcomes since the last batch, unless they are known to be handled.
    unhandled: Vec<Arc<Early>>,
    /// When a batch last had an ordinary key.
    light_at: Option<Instant>,
    /// The current bound on rows. The other bounds are in proportion to it.
    rows_max: usize,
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
        let record = self.change.iter().flat_map(|change| &change.record).map(|record| record.len());
        let writes =
            self.writes().map(|write| write.key.len() + write.value.as_ref().map_or(0, |value| value.len()));
        record.chain(writes).sum()
    }

    pub(crate) fn writes(&self) -> impl Iterator<Item = &Write> {
        self.outcomes.iter().flat_map(|outcome| &outcome.writes)
    }

    pub(crate) fn direct_messages(&self) -> impl Iterator<Item = &Direct> {
        self.outcomes.iter().filter_map(|outcome| outcome.ticket.direct())
    }

    fn place(&self) -> (&'static str, Arc<str>) {
        (self.entity.term.host.kind, self.entity.key.clone())
    }

    /// Its rows in the outbox.
    pub(crate) fn rows(&self) -> usize {
        self.outcomes.iter().map(|outcome| outcome.writes.len()).sum()
    }
}

impl Default for Batches {
    fn default() -> Self {
        Self {
            groups: IndexMap::new(),
            resting: IndexMap::new(),
            unhandled: Vec::new(),
            light_at: None,
            rows_max: BATCH_ROWS_MAX,
        }
    }
}

impl Batches {
    pub(crate) fn add(&mut self, mut outcome: Outcome) {
        self.unhandled.extend(outcome.early.iter().cloned());
        if let Some(early) = outcome.ticket.direct().and_then(|direct| direct.early.as_ref()) {
            early.is_handled.store(true, SeqCst);
        }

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

    /// Whether the receiver of an early message is still at work. If the batch waits for it, the message is never stored.
    pub(crate) fn awaits_receiver(&mut self) -> bool {
        self.unhandled.retain(|early| !early.is_handled.load(SeqCst) && !early.is_given_up.load(SeqCst));
        !self.unhandled.is_empty()
    }

    /// The next batch, of at most `count_max` entities. The one that passes a bound is the last.
    pub(crate) fn take(&mut self, count_max: usize, now: Instant) -> Vec<Group> {
        self.unhandled.clear();
        let light_at = self.light_at;
        self.resting.retain(|_, rest| rest.end(light_at).is_some_and(|end| now < end));

        if self.groups.values().all(|group| self.resting.contains_key(&group.place())) {
            return Vec::new();
        }

        let count_max = count_max.min(self.rows_max);
        let bytes_max = BATCH_BYTES_MAX / BATCH_ROWS_MAX * self.rows_max;
        let mut count = 0;
        let mut rows = 0;
        let mut bytes = 0;
        let is_next = |_: &usize, group: &mut Group| {
            let is_next = count < count_max
                && rows < self.rows_max
                && bytes < bytes_max
                && !self.resting.get(&group.place()).is_some_and(|rest| rest.is_large);
            if is_next {
                count += 1;
                rows += group.rows();
                bytes += group.bytes();
            }
            is_next
        };
        let mut batch = self.groups.extract_if(.., is_next).map(|(_, group)| group).collect();
        self.add_senders(&mut batch);
        batch
    }

    /// Adds the senders of all early messages in the batch, and theirs.
    fn add_senders(&mut self, batch: &mut Vec<Group>) {
        let mut next = 0;
        while next < batch.len() && !self.groups.is_empty() {
            let early = batch[next].direct_messages().filter_map(Direct::uncommitted);
            let senders: Vec<_> = early
                .filter_map(|early| self.groups.shift_remove(&Arc::as_ptr(&early.sender).addr()))
                .collect();
            batch.extend(senders);
            next += 1;
        }
    }

    /// When the next rest ends, if any outcome waits.
    pub(crate) fn next_at(&self) -> Option<Instant> {
        self.resting
            .values()
            .filter_map(|rest| rest.end(self.light_at))
            .min()
            .filter(|_| !self.groups.is_empty())
    }

    pub(crate) const fn rows_max(&self) -> usize {
        self.rows_max
    }

    /// Notes that a batch has failed. A small one does not shrink the next: its size is not the cause.
    pub(crate) fn failed<'a>(&mut self, batch: impl Iterator<Item = &'a Group> + Clone) {
        let rows: usize = batch.clone().map(|group| 1 + group.rows()).sum();
        let bytes: usize = batch.map(Group::bytes).sum();
        let size = rows.max(bytes / (BATCH_BYTES_MAX / BATCH_ROWS_MAX));
        if size > BATCH_ROWS_MIN {
            self.rows_max = BATCH_ROWS_MIN.max(size.min(self.rows_max) / 2);
        }
    }

    /// Notes how long a batch has taken. Each large record rests in proportion to its share of that.
    pub(crate) fn committed<'a>(
        &mut self,
        batch: impl Iterator<Item = &'a Group> + Clone,
        took: Duration,
        now: Instant,
    ) {
        if took < QUICK {
            self.rows_max = BATCH_ROWS_MAX.min(self.rows_max + self.rows_max / 8);
        }

        let total: usize = batch.clone().map(Group::bytes).sum();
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
            self.resting.insert(group.place(), rest);
        }
    }
}

impl Rest {
    fn end(&self, light_at: Option<Instant>) -> Option<Instant> {
        light_at.map(|at| self.until.min(at + self.lull))
    }
}

/// PostgreSQL commits this much in about 0.1 s, which the calls of all other keys wait for.
const BATCH_BYTES_MAX: usize = 4 << 20;
const BATCH_ROWS_MAX: usize = 8_192;
/// Smaller batches would only multiply the syncs of the disk.
const BATCH_ROWS_MIN: usize = 64;
/// A quarter of the time that PostgreSQL has for a commit.
const QUICK: Duration = Duration::from_secs(1);
/// From here on, writing a record takes longer than the sync that it shares.
const LARGE_BYTES: usize = 64 << 10;
/// A key with a large record then gets a tenth of the store's time.
const REST_FACTOR: u32 = 9;
/// A key with so many outcomes in one batch has callers that never pause.
const HOT_OUTCOMES: usize = 8;
/// A tenth of the time that a caller has by default.
const REST_MAX: Duration = Duration::from_secs(1);
/// Ordinary keys that have stayed away for the time of so many batches are no longer in use.
const LULL_FACTOR: u32 = 4;
