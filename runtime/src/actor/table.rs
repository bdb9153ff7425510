//! The process table: from serials to cells.
//!
//! Serials count up from 1 and are never reused. Consecutive serials are in different shards, so that threads
//! that spawn and send rarely contend. The shards are sorted vectors, so that all processes can be listed page
//! by page while no shard is locked for long. With trees, a scan of a million processes took twice as long.

use std::sync::Arc;

use regatta_proto::constants::drawn;

use super::cell::ProcessCell;
use crate::sync::RwLock;
use crate::sync::atomic::{AtomicU64, Ordering};

/// All cells of one runtime.
pub(crate) struct Table {
    next: AtomicU64,
    shards: Box<[Shard]>,
}

/// On its own cache lines.
#[repr(align(128))]
#[derive(Default)]
struct Shard(RwLock<Cells>);

/// Sorted by serial, so that a new cell is at or near the end. A removed cell leaves a gap, until half are gaps.
#[derive(Default)]
struct Cells {
    slots: Vec<(u64, Option<Arc<ProcessCell>>)>,
    gaps: usize,
}

impl Cells {
    fn search(&self, serial: u64) -> Result<usize, usize> {
        self.slots.binary_search_by_key(&serial, |(serial, _)| *serial)
    }

    /// The slot of a serial. Those of a shard are at least [`SHARDS`] apart, so the first and the last one narrow the search.
    /// Among many processes that have all stayed, that saves a dozen misses of the cache.
    fn find(&self, serial: u64) -> Option<&Option<Arc<ProcessCell>>> {
        let steps = |from: u64, to: u64| Some((to.checked_sub(from)? / SHARDS as u64) as usize);
        let last = self.slots.len().checked_sub(1)?;
        let highest = steps(self.slots[0].0, serial)?.min(last);
        let lowest = last.saturating_sub(steps(serial, self.slots[last].0)?);

        let near = self.slots.get(lowest..=highest)?;
        Some(&near[near.binary_search_by_key(&serial, |(serial, _)| *serial).ok()?].1)
    }

    fn insert(&mut self, cell: Arc<ProcessCell>) {
        let before = self.slots.iter().rposition(|(serial, _)| *serial < cell.serial());
        self.slots.insert(before.map_or(0, |at| at + 1), (cell.serial(), Some(cell)));
    }

    fn remove(&mut self, serial: u64) -> Option<Arc<ProcessCell>> {
        let at = self.search(serial).ok()?;
        let cell = self.slots[at].1.take()?;
        self.gaps += 1;
        if 2 * self.gaps > self.slots.len() {
            self.slots.retain(|(_, cell)| cell.is_some());
            self.slots.shrink_to(4 * self.slots.len().max(4));
            self.gaps = 0;
        }
        Some(cell)
    }

    fn above(&self, serial: u64) -> impl Iterator<Item = (u64, &Arc<ProcessCell>)> + Clone {
        let first = self.search(serial).map_or_else(|at| at, |at| at + 1);
        self.slots[first..].iter().filter_map(|(serial, cell)| Some((*serial, cell.as_ref()?)))
    }
}

impl Table {
    pub(crate) fn new() -> Self {
        Self { next: AtomicU64::new(1), shards: (0..SHARDS).map(|_| Shard::default()).collect() }
    }

    /// Returns a new serial.
    pub(crate) fn reserve(&self) -> u64 {
        self.next.fetch_add(1, Ordering::Relaxed)
    }

    /// The number of serials used so far.
    pub(crate) fn reserved(&self) -> u64 {
        self.next.load(Ordering::Relaxed) - 1
    }

    pub(crate) fn insert(&self, cell: Arc<ProcessCell>) {
        self.shard(cell.serial()).write().insert(cell);
    }

    pub(crate) fn find(&self, serial: u64) -> Option<Arc<ProcessCell>> {
        self.shard(serial).read().find(serial)?.clone()
    }

    /// Removes a cell. The caller drops it, after the shard is unlocked.
    pub(crate) fn remove(&self, serial: u64) -> Option<Arc<ProcessCell>> {
        self.shard(serial).write().remove(serial)
    }

    /// The number of cells. The shards are not read at the same instant.
    pub(crate) fn len(&self) -> usize {
        self.used().iter().map(|shard| shard.0.read()).map(|cells| cells.slots.len() - cells.gaps).sum()
    }

    /// Returns up to `max` cells with serials above `after`, in order.
    pub(crate) fn page(&self, after: u64, max: usize) -> Vec<Arc<ProcessCell>> {
        let mut page = Vec::new();
        let mut after = after;
        while page.len() < max {
            // Reads a slice of each shard. Beyond the end of the shortest slice that was cut off there may be
            // gaps: that part is left for the next round.
            let each = ((max - page.len()) / SHARDS + 8).min(drawn("slice of a page", SLICE_MAX));
            let mut horizon = u64::MAX;
            let mut slice: Vec<Arc<ProcessCell>> = Vec::new();
            for shard in self.used() {
                let before = slice.len();
                let cells = shard.0.read();
                slice.extend(cells.above(after).take(each).map(|(_, cell)| Arc::clone(cell)));
                drop(cells);
                if slice.len() - before == each {
                    horizon = horizon.min(slice.last().map_or(u64::MAX, |cell| cell.serial()));
                }
            }
            slice.retain(|cell| cell.serial() <= horizon);
            slice.sort_unstable_by_key(|cell| cell.serial());
            page.append(&mut slice);
            if horizon == u64::MAX {
                break;
            }
            after = horizon;
        }
        page.truncate(max);
        page
    }

    /// Calls `visit` with each cell that `pick` accepts, roughly in order.
    ///
    /// `pick` gets the serial too. It runs while a shard is locked, and must not lock anything. The shards take turns, so
    /// that cells that were allocated together are read together.
    pub(crate) fn scan(
        &self,
        mut pick: impl FnMut(u64, &ProcessCell) -> bool,
        visit: &mut dyn FnMut(Arc<ProcessCell>),
    ) {
        let last = self.reserved();
        let (mut next, mut picked) = ([Some(0); SHARDS], Vec::new());
        while next.iter().any(Option::is_some) {
            for (shard, next) in self.shards.iter().zip(&mut next) {
                let Some(after) = next.take() else { continue };
                let cells = shard.0.read();
                let slice = cells.above(after).take(drawn("slice of a scan", SCAN_SLICE));
                // In a loop this short, the processor waits for many cache lines at once.
                std::hint::black_box(slice.clone().fold(0, |any, (_, cell)| any | cell.depth()));
                for (serial, cell) in slice {
                    *next = (serial < last).then_some(serial);
                    if pick(serial, cell) {
                        picked.push(Arc::clone(cell));
                    }
                }
                drop(cells);
                picked.drain(..).for_each(&mut *visit);
            }
        }
    }

    /// The shards that any serial has reached. A runtime with few processes need not lock the others.
    fn used(&self) -> &[Shard] {
        &self.shards[..(self.reserved() + 1).min(SHARDS as u64) as usize]
    }

    fn shard(&self, serial: u64) -> &RwLock<Cells> {
        &self.shards[serial as usize % SHARDS].0
    }
}

/// Entries that are read from a shard under one lock.
const SLICE_MAX: usize = 1_024;
/// The same for a scan.
const SCAN_SLICE: usize = 64;
/// So many that 64 threads rarely contend.
const SHARDS: usize = 64;

#[cfg(test)]
#[cfg(not(feature = "model"))]
mod tests {
    use super::*;

    #[test]
    fn the_narrowed_search_finds_exactly_the_serials_of_any_subset() {
        let serial = |index: u32| 5 + u64::from(index) * SHARDS as u64;
        for subset in 0..1_u32 << 10 {
            let has = |index: &u32| subset & 1 << index != 0;
            let cells =
                Cells { slots: (0..10).filter(has).map(|index| (serial(index), None)).collect(), gaps: 0 };
            assert!((0..11).all(|index| cells.find(serial(index)).is_some() == has(&index)), "{subset:b}");
        }
    }
}
