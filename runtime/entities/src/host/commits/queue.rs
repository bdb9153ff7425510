//! The outcomes of one kind that wait for a commit, and which of them go into the next batch.
//!
//! While ordinary keys of any kind are in use, two sorts of keys rest after each of their batches:
//! - One with a large record makes its batches slow. It stays out of those of the others.
//! - A hot one would always have a batch under way, which the others would wait for. It goes with them, but starts none.
//!
//! Many large records would fill each batch in spite of their rests. So they get only a small part of it then, and never keep a
//! small record out.
//!
//! A batch is bounded in entities, bytes and rows. After a failure, which may be that of a batch that takes too long, all three
//! bounds are halved. They grow again with each commit that succeeds.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use indexmap::IndexMap;

use super::group::Group;
use super::share::Share;
use crate::host::Host;
use crate::host::siblings::ALONE_FOR;
use crate::host::terms::direct::Early;
use crate::host::terms::job::{ActiveEntity, Outcome};

pub(super) struct Queue {
    pub(super) host: Arc<Host>,
    /// Shares that have had no effect. They are sent again before any later outcome, the last one first.
    pub(super) refused: Vec<Share>,
    /// By the address of the entity, which the group keeps alive. In the order of arrival.
    groups: IndexMap<usize, Group>,
    resting: IndexMap<Arc<str>, Rest>,
    /// The early messages of the outcomes since the last batch, unless they are known to be handled.
    unhandled: Vec<Arc<Early>>,
    /// The [cost](Group::cost) of its latest batches, which fades.
    recent_cost: usize,
    costly_at: Option<Instant>,
}

struct Rest {
    until: Instant,
    /// It ends early if ordinary keys have paused for this long.
    lull: Duration,
    is_large: bool,
}

/// How much a batch has, or may have.
#[derive(Clone, Copy, Default)]
struct Size {
    entities: usize,
    rows: usize,
    bytes: usize,
}

impl Queue {
    pub(super) fn new(host: Arc<Host>) -> Self {
        host.commits.batch_rows.set(BATCH_ROWS_MAX as u64);
        Self {
            host,
            refused: Vec::new(),
            groups: IndexMap::new(),
            resting: IndexMap::new(),
            unhandled: Vec::new(),
            recent_cost: 0,
            costly_at: None,
        }
    }

    pub(super) fn is_of(&self, host: &Arc<Host>) -> bool {
        Arc::ptr_eq(&self.host, host)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty() && self.refused.is_empty()
    }

    pub(super) fn add(&mut self, outcome: Outcome) {
        self.unhandled.extend(outcome.early.iter().cloned());
        if let Some(early) = outcome.ticket.direct().and_then(|direct| direct.early.as_ref()) {
            early.is_handled.store(true, SeqCst);
        }

        let entity = &outcome.ticket.entity;
        self.groups
            .entry(Arc::as_ptr(entity).addr())
            .or_insert_with(|| Group::new(entity.clone()))
            .add(outcome);
    }

    pub(super) fn is_troubled(&self, now: Instant) -> bool {
        !self.refused.is_empty() || self.host.commits.is_troubled(now)
    }

    /// Whether its commits are costly, and gain little from early messages to and from its siblings.
    pub(super) fn slows_siblings(&mut self, now: Instant) -> bool {
        let cost: usize = self.groups.values().take(BATCH_ENTITIES_MAX).map(Group::cost).sum();
        if cost >= COSTLY {
            self.note_costly(now);
        }

        let status = &self.host.commits;
        let is_costly = self.costly_at.is_some_and(|at| now < at + ALONE_FOR);
        let is_coupled =
            COST_PER_MESSAGE_MAX * status.sibling_messages.value() as usize > self.recent_cost + cost;
        is_costly && !is_coupled
    }

    pub(super) const fn note_costly(&mut self, now: Instant) {
        self.costly_at = Some(now);
    }

    /// Called once a second, this leaves the last few seconds in the counts.
    pub(super) fn fade(&mut self) {
        let messages = &self.host.commits.sibling_messages;
        messages.subtract((messages.value() as usize).div_ceil(4));
        self.recent_cost -= self.recent_cost.div_ceil(4);
    }

    /// Whether the receiver of an early message is still at work. If the batch waits for it, the message is never stored.
    pub(super) fn awaits_receiver(&mut self) -> bool {
        self.unhandled.retain(|early| !early.is_handled.load(SeqCst) && !early.is_given_up.load(SeqCst));
        !self.unhandled.is_empty()
    }

    /// When it has a reason for a batch, if any outcome waits. `ordinary_at` is when a batch last had an ordinary key.
    pub(super) fn due_at(&mut self, ordinary_at: Option<Instant>, now: Instant) -> Option<Instant> {
        let end = |rest: &Rest| ordinary_at.map_or(now, |at| rest.until.min(at + rest.lull));
        self.resting.retain(|_, rest| now < end(rest));

        if self.groups.values().any(|group| !self.resting.contains_key(&group.entity.key)) {
            return Some(now);
        }
        self.resting.values().map(end).min().filter(|_| !self.groups.is_empty())
    }

    /// Its part of the next batch. The entity that passes a bound is the last.
    pub(super) fn take(
        &mut self,
        entities_max: usize,
        ordinary_at: Option<Instant>,
        now: Instant,
    ) -> Vec<Group> {
        let rows = self.rows_max();
        let max = Size { entities: entities_max.min(rows), rows, bytes: BYTES_PER_ROW * rows };
        let is_beside_ordinary = ordinary_at.is_some_and(|at| now < at + REST_MAX);
        let large_bytes_max = if is_beside_ordinary { LARGE_BYTES_BESIDE_ORDINARY } else { usize::MAX };

        let mut all = Size::default();
        let mut small = Size::default();
        let is_next = |_: &usize, group: &mut Group| {
            let fits = if group.is_large() {
                all.is_below(max) && all.bytes - small.bytes < large_bytes_max
            } else {
                small.is_below(max)
            };
            if !fits || self.resting.get(&group.entity.key).is_some_and(|rest| rest.is_large) {
                return false;
            }

            all.add(group);
            if !group.is_large() {
                small.add(group);
            }
            self.recent_cost += group.cost();
            true
        };
        self.unhandled.clear();
        self.groups.extract_if(.., is_next).map(|(_, group)| group).collect()
    }

    /// The outcomes of an entity, whether it rests or not.
    pub(super) fn take_entity(&mut self, entity: &Arc<ActiveEntity>) -> Option<Group> {
        self.groups.shift_remove(&Arc::as_ptr(entity).addr())
    }

    /// Notes that a batch has failed. A small one does not shrink the next: its size is not the cause.
    pub(super) fn failed(&self, batch: &[Group]) {
        let rows: usize = batch.iter().map(|group| 1 + group.rows()).sum();
        let bytes: usize = batch.iter().map(Group::bytes).sum();
        let size = rows.max(bytes / BYTES_PER_ROW);
        if size > BATCH_ROWS_MIN {
            self.set_rows_max(size.min(self.rows_max()) / 2);
        }
    }

    /// Notes how long a commit of `total_bytes` has taken. Each large record rests in proportion to its share of that.
    pub(super) fn committed(&mut self, batch: &[Group], total_bytes: usize, took: Duration, now: Instant) {
        if took < QUICK {
            self.set_rows_max(self.rows_max() + self.rows_max() / 8);
        }

        for group in batch.iter().filter(|group| !group.is_ordinary()) {
            let is_large = group.is_large();
            // A hot key still rests when the next batch ends, so it can join the one after that.
            let time = if is_large {
                REST_FACTOR * took.mul_f64(group.bytes() as f64 / total_bytes as f64)
            } else {
                2 * took
            };
            let rest = Rest { until: now + REST_MAX.min(time), lull: LULL_FACTOR * took, is_large };
            self.resting.insert(group.entity.key.clone(), rest);
        }
    }

    /// The other bounds are in proportion to this one.
    fn rows_max(&self) -> usize {
        self.host.commits.batch_rows.value() as usize
    }

    fn set_rows_max(&self, rows: usize) {
        self.host.commits.batch_rows.set(rows.clamp(BATCH_ROWS_MIN, BATCH_ROWS_MAX) as u64);
    }
}

impl Size {
    fn add(&mut self, group: &Group) {
        self.entities += 1;
        self.rows += group.rows();
        self.bytes += group.bytes();
    }

    const fn is_below(self, max: Self) -> bool {
        self.entities < max.entities && self.rows < max.rows && self.bytes < max.bytes
    }
}

/// PostgreSQL commits this much in about 0.1 s, which the calls of the kind's other keys wait for.
const BATCH_BYTES_MAX: usize = 4 << 20;
const BATCH_ROWS_MAX: usize = 8_192;
pub(super) const BATCH_ENTITIES_MAX: usize = 1_024;
const BYTES_PER_ROW: usize = BATCH_BYTES_MAX / BATCH_ROWS_MAX;
/// Smaller batches would only multiply the syncs of the disk.
const BATCH_ROWS_MIN: usize = 64;
/// This takes about 10 ms, so the sync is still a small part of the commit.
const LARGE_BYTES_BESIDE_ORDINARY: usize = 448 << 10;
/// A batch of this cost takes about twice as long as a small one.
const COSTLY: usize = 128;
/// With more work for each message, a kind gains little from the rows that early messages save.
const COST_PER_MESSAGE_MAX: usize = 32;
/// A quarter of the time that PostgreSQL has for a commit.
const QUICK: Duration = Duration::from_secs(1);
/// A key with a large record then gets a tenth of the store's time.
const REST_FACTOR: u32 = 9;
/// A tenth of the time that a caller has by default.
const REST_MAX: Duration = Duration::from_secs(1);
/// Ordinary keys that have stayed away for the time of so many batches are no longer in use.
const LULL_FACTOR: u32 = 4;
