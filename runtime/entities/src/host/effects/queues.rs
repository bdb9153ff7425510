//! The effects of one name that are due: which rows to read next, and whose turn it is.
//!
//! The rows of a shard lie in the order in which they are due, and each is read about once: a cursor follows them. Each key has a
//! short queue, and the keys take turns. The cursor passes over the rows of a key whose queue is full, and the key reads them later.
//! So the effects of one key, however many, never stand before those of another.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use crate::entity::AnyEffect;
use crate::host::Host;
use crate::host::outbox::rows::{Page, READ_ROWS};
use crate::host::outbox::state::BACK_OFF_MAX;
use crate::host::terms::term::Term;
use crate::outbox::{StoredEffect, key_after};
use crate::store::{Row, Span, Table};
use crate::time::unix_us_in;

pub(crate) struct Queues<'a> {
    host: &'a Host,
    effect: &'a AnyEffect,
    shards: BTreeMap<u32, ShardCursor>,
    keys: BTreeMap<Arc<str>, KeyQueue>,
    /// The keys that have rows in their queues. The first is next.
    turns: VecDeque<Arc<str>>,
    /// The keys that have room for rows which were passed over.
    hungry: BTreeSet<Arc<str>>,
    /// The rows that are queued or have an attempt, by shard and key.
    known: BTreeSet<(u32, Vec<u8>)>,
    /// The attempts that have ended. A read that is under way may still see their rows.
    ended: Vec<Ended>,
    running: usize,
    /// Those of the queued rows.
    bytes: usize,
    /// Whether the next read also looks for rows from a clock that was ahead.
    looks_ahead: bool,
}

struct ShardCursor {
    term: Arc<Term>,
    /// The key from which rows may be new.
    next: Vec<u8>,
    may_have_rows: bool,
}

#[derive(Default)]
struct KeyQueue {
    rows: VecDeque<Due>,
    running: usize,
    passed_over: Option<PassedOver>,
}

/// Where the rows of a key lie that the cursor has passed over.
struct PassedOver {
    shard: u32,
    keys: Range<Vec<u8>>,
}

/// A row that was read.
pub(crate) struct Due {
    pub(crate) term: Arc<Term>,
    /// That of the term when the read began.
    pub(crate) revision: u64,
    /// The key of its entity. It is empty if the row cannot be decoded.
    pub(crate) entity: Arc<str>,
    pub(crate) row: Row,
}

/// An attempt that has ended, or was not made.
pub(crate) struct Ended {
    pub(crate) due: Due,
    /// Whether its row is gone.
    pub(crate) is_replaced: bool,
}

/// What one span of a read is for.
pub(crate) struct Look {
    term: Arc<Term>,
    revision: u64,
    purpose: Purpose,
}

enum Purpose {
    /// The cursor of the shard, up to this key.
    Cursor(Vec<u8>),
    /// The rows of this key that were passed over.
    Key(Arc<str>),
    Ahead,
}

impl Look {
    fn due(&self, entity: Arc<str>, row: Row) -> Due {
        Due { term: self.term.clone(), revision: self.revision, entity, row }
    }
}

impl<'a> Queues<'a> {
    pub(crate) const fn new(host: &'a Host, effect: &'a AnyEffect) -> Self {
        Self {
            host,
            effect,
            shards: BTreeMap::new(),
            keys: BTreeMap::new(),
            turns: VecDeque::new(),
            hungry: BTreeSet::new(),
            known: BTreeSet::new(),
            ended: Vec::new(),
            running: 0,
            bytes: 0,
            looks_ahead: false,
        }
    }

    /// The row whose attempt may begin now, if there is one.
    pub(crate) fn start_next(&mut self) -> Option<Due> {
        let places = self.effect.concurrency;
        // Keys whose attempts hang must leave places to the others.
        let is_reserved = self.running + places.div_ceil(RESERVED_SHARE) >= places;
        let may_start =
            |key: &Arc<str>| self.running < places && (!is_reserved || self.keys[key].running == 0);
        let key = self.turns.remove(self.turns.iter().take(places + 1).position(may_start)?)?;

        let queue = self.keys.get_mut(&key)?;
        let due = queue.rows.pop_front()?;
        queue.running += 1;
        self.running += 1;
        self.bytes -= due.row.bytes();
        if queue.passed_over.is_some() && queue.rows.len() < places {
            self.hungry.insert(key.clone());
        }
        if !queue.rows.is_empty() {
            self.turns.push_back(key);
        }
        Some(due)
    }

    pub(crate) fn end(&mut self, ended: Ended) {
        self.running -= 1;
        if let Some(queue) = self.keys.get_mut(&ended.due.entity) {
            queue.running -= 1;
        }
        self.remove_if_unused(&ended.due.entity);
        self.ended.push(ended);
    }

    /// Queues a row that has just been committed, also while a read is under way. Returns it if it must be read in its turn.
    pub(crate) fn add_committed(&mut self, term: Arc<Term>, revision: u64, row: Row) -> Option<Row> {
        if self.known.contains(&(term.shard, row.key.clone())) {
            return None;
        }

        // Half of the room stays for the rows that only a read finds.
        let entity = entity_of(&row);
        let is_short = |queue: &KeyQueue| queue.passed_over.is_none() && queue.rows.len() < self.queue_max();
        if self.is_half_full() || !self.keys.get(&entity).is_none_or(is_short) {
            return Some(row);
        }
        self.push(Due { term, revision, entity, row });
        None
    }

    /// Has all open shards read, for the rows that have become due. No read may be under way.
    pub(crate) fn poll(&mut self) {
        self.shards.retain(|_, cursor| cursor.term.is_open());
        for term in self.host.terms.all() {
            self.cursor(term.shard);
        }
        self.looks_ahead = true;

        // After a read has failed.
        let starved =
            self.keys.iter().filter(|(_, queue)| queue.passed_over.is_some() && queue.rows.is_empty());
        self.hungry.extend(starved.map(|(key, _)| key.clone()));
    }

    /// Takes the least key of the new rows of each shard, and forgets the rows of attempts that have ended. No read may be under way.
    pub(crate) fn take_news(&mut self, first_keys: BTreeMap<u32, Vec<u8>>) {
        for (shard, key) in first_keys {
            self.rewind(shard, key);
        }
        for Ended { due, is_replaced } in std::mem::take(&mut self.ended) {
            let place = (due.term.shard, due.row.key);
            self.known.remove(&place);
            if !is_replaced {
                self.rewind(place.0, place.1);
            }
        }
    }

    /// The spans of the next read. There are none if nothing can be new, or the queues are full.
    pub(crate) fn next_read(&mut self) -> Vec<(Look, Span)> {
        let at = |due_us| StoredEffect::first_key(self.effect.name, due_us);
        let now = at(self.host.now_us() + 1);
        let mut wanted = Vec::new();

        // Keys first: they are served in the order of their rows, so the cursor must find their queues filled.
        while wanted.len() < KEY_READS_MAX
            && let Some(key) = self.hungry.pop_first()
        {
            let Some(queue) = self.keys.get_mut(&key) else { continue };
            let Some(passed) = &queue.passed_over else { continue };
            match self.host.terms.of(passed.shard) {
                Some(term) => wanted.push((term, Purpose::Key(key), passed.keys.clone())),
                None => {
                    queue.passed_over = None;
                    self.remove_if_unused(&key);
                }
            }
        }

        if self.known.len() < ROWS_MAX + self.running && self.bytes < BYTES_MAX {
            // A time beyond the longest pause was set by a clock that is ahead.
            let ahead = at(unix_us_in(&self.host.runtime, 2 * BACK_OFF_MAX))..at(u64::MAX);
            let looks_ahead = std::mem::take(&mut self.looks_ahead);
            for cursor in self.shards.values_mut() {
                if std::mem::take(&mut cursor.may_have_rows) && cursor.next < now {
                    wanted.push((
                        cursor.term.clone(),
                        Purpose::Cursor(now.clone()),
                        cursor.next.clone()..now.clone(),
                    ));
                }
                if looks_ahead {
                    wanted.push((cursor.term.clone(), Purpose::Ahead, ahead.clone()));
                }
            }
        }

        let share = (READ_ROWS / wanted.len().max(1)).max(2);
        let look = |(term, purpose, keys): (Arc<Term>, Purpose, _)| {
            let max =
                if matches!(purpose, Purpose::Cursor(_)) { share } else { share.min(4 * self.queue_max()) };
            let span = Span::new(Table::Effects, term.shard, keys, max as u32);
            (Look { revision: term.revision(), term, purpose }, span)
        };
        wanted.into_iter().map(look).collect()
    }

    /// Takes the pages of a read. After a failure there are none, and the next poll tries again.
    pub(crate) fn take_pages(&mut self, looks: Vec<Look>, pages: Vec<Page>) {
        for (look, page) in looks.into_iter().zip(pages) {
            let rest = page.rows.last().map(|row| key_after(&row.key));
            match &look.purpose {
                Purpose::Cursor(end) => {
                    page.rows.into_iter().for_each(|row| self.add_new(&look, row));
                    let Some(cursor) = self.shards.get_mut(&look.term.shard) else { continue };
                    cursor.may_have_rows = !page.is_whole;
                    if let Some(next) = if page.is_whole { Some(end.clone()) } else { rest } {
                        cursor.next = next;
                    }
                }
                Purpose::Key(key) => self.add_passed_over(&look, key, page, rest),
                Purpose::Ahead => page.rows.into_iter().for_each(|row| self.add_new(&look, row)),
            }
        }
    }

    /// Queues a row, or notes that it was passed over.
    fn add_new(&mut self, look: &Look, row: Row) {
        let shard = look.term.shard;
        if self.known.contains(&(shard, row.key.clone())) {
            return;
        }
        let entity = entity_of(&row);
        let queue_max = self.queue_max();
        let queue = self.keys.entry(entity.clone()).or_default();
        let passed = queue.passed_over.as_mut().filter(|passed| passed.shard == shard);
        if queue.rows.len() < queue_max && passed.as_ref().is_none_or(|passed| row.key < passed.keys.start) {
            return self.push(look.due(entity, row));
        }

        match passed {
            // The next poll finds it again.
            _ if matches!(look.purpose, Purpose::Ahead) => {}
            Some(PassedOver { keys, .. }) => {
                *keys = keys.start.clone().min(row.key.clone())..keys.end.clone().max(key_after(&row.key));
            }
            None => {
                queue.passed_over = Some(PassedOver { shard, keys: row.key.clone()..key_after(&row.key) });
            }
        }
    }

    /// Fills the queue of a key from its rows in a page. `rest` is the key behind the page.
    fn add_passed_over(&mut self, look: &Look, key: &Arc<str>, page: Page, rest: Option<Vec<u8>>) {
        let Some(PassedOver { shard, keys }) =
            self.keys.get_mut(key).and_then(|queue| queue.passed_over.take())
        else {
            return;
        };
        let mut next = if page.is_whole { None } else { rest.or(Some(keys.start)) };
        for row in page.rows {
            if self.known.contains(&(shard, row.key.clone())) || entity_of(&row) != *key {
                continue;
            }
            if self.keys[key].rows.len() >= self.queue_max() {
                next = Some(row.key);
                break;
            }
            self.push(look.due(key.clone(), row));
        }

        if let Some((queue, next)) = self.keys.get_mut(key).zip(next.filter(|next| *next < keys.end)) {
            queue.passed_over = Some(PassedOver { shard, keys: next..keys.end });
            if queue.rows.is_empty() {
                self.hungry.insert(key.clone());
            }
        }
        self.remove_if_unused(key);
    }

    fn push(&mut self, due: Due) {
        let queue = self.keys.entry(due.entity.clone()).or_default();
        if queue.rows.is_empty() {
            self.turns.push_back(due.entity.clone());
        }
        self.bytes += due.row.bytes();
        self.known.insert((due.term.shard, due.row.key.clone()));
        queue.rows.push_back(due);
    }

    /// The rows in the queue of one key. When the queues are half full, the rest is for the first rows of further keys.
    fn queue_max(&self) -> usize {
        if self.is_half_full() { 1 } else { QUEUE_MIN.max(2 * self.effect.concurrency) }
    }

    fn is_half_full(&self) -> bool {
        2 * self.known.len() >= ROWS_MAX + 2 * self.running || 2 * self.bytes >= BYTES_MAX
    }

    /// The cursor of an open shard, which is marked to be read. A new term gets a new one.
    fn cursor(&mut self, shard: u32) -> Option<&mut ShardCursor> {
        let term = self.host.terms.of(shard).filter(|term| term.is_open())?;
        let new = || ShardCursor {
            term: term.clone(),
            next: StoredEffect::first_key(self.effect.name, 0),
            may_have_rows: true,
        };
        let cursor = self.shards.entry(shard).or_insert_with(new);
        if !Arc::ptr_eq(&cursor.term, &term) {
            *cursor = new();
        }
        cursor.may_have_rows = true;
        Some(cursor)
    }

    fn rewind(&mut self, shard: u32, key: Vec<u8>) {
        if let Some(cursor) = self.cursor(shard).filter(|cursor| key < cursor.next) {
            cursor.next = key;
        }
    }

    fn remove_if_unused(&mut self, key: &str) {
        if self
            .keys
            .get(key)
            .is_some_and(|queue| queue.running == 0 && queue.rows.is_empty() && queue.passed_over.is_none())
        {
            self.keys.remove(key);
        }
    }
}

/// Empty if the row cannot be decoded.
fn entity_of(row: &Row) -> Arc<str> {
    StoredEffect::decode(&row.value).map(|effect| effect.entity).unwrap_or_default().into()
}

/// Each then gets 16 rows of a read.
const KEY_READS_MAX: usize = 64;
/// One of so many places is only for keys without a running attempt. One key alone then still has three quarters.
const RESERVED_SHARE: usize = 4;
/// The rows and their bytes in memory, for one effect type. So many keys can take turns.
const ROWS_MAX: usize = 4_096;
const BYTES_MAX: usize = 16 << 20;
/// A shorter queue would need a read for every few attempts.
const QUEUE_MIN: usize = 32;
