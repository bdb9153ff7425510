//! One real file: what reads see, what is durable, and what a power cut makes of the difference.
//!
//! After a cut, each sector has a content that it has had since the last sync, and the file has a length that it has had or
//! passed since then. The sectors and the length are independent of each other.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;

use regatta_types::FileSystem;
use regatta_types::random::Random;

use super::disk::WHOLE;
use super::pages::{PAGE, Page, Pages, SECTOR, sectors};
use super::survival::Survival;

/// The unsynced changes of one file, which hold up to 32 MiB. Older ones become durable, as when the kernel writes them back.
const UNSYNCED_MAX: usize = 8192;

/// Applying `unsynced` to `durable` gives `visible`, unless a sync has failed.
#[derive(Debug, Default)]
pub(super) struct Content {
    visible: Pages,
    durable: Pages,
    unsynced: VecDeque<Change>,
}

#[derive(Debug)]
enum Change {
    /// The page with this index has these bytes.
    Page(u64, Arc<Page>),
    /// A write has made the file this long. Unlike the next two, this can arrive in part.
    Append(u64),
    Grow(u64),
    Shrink(u64),
}

impl Content {
    /// A file whose bytes are all durable.
    pub(super) fn durable(pages: Pages) -> Self {
        Self { visible: pages.clone(), durable: pages, unsynced: VecDeque::new() }
    }

    pub(super) const fn visible(&self) -> &Pages {
        &self.visible
    }

    pub(super) const fn durable_pages(&self) -> &Pages {
        &self.durable
    }

    pub(super) fn write(&mut self, mut offset: u64, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            let start = (offset % PAGE) as usize;
            let (part, rest) = bytes.split_at(bytes.len().min(PAGE as usize - start));
            let mut page = *self.visible.page(offset / PAGE);
            page[start..][..part.len()].copy_from_slice(part);
            self.change(Change::Page(offset / PAGE, Arc::new(page)));

            offset += part.len() as u64;
            bytes = rest;
            if offset > self.visible.len {
                self.change(Change::Append(offset));
            }
        }
    }

    pub(super) fn resize(&mut self, len: u64) {
        if len > self.visible.len {
            self.change(Change::Grow(len));
        } else if len < self.visible.len {
            self.change(Change::Shrink(len));
        }
    }

    /// Makes the unsynced changes that lead to these bytes.
    pub(super) fn change_to(&mut self, pages: &Pages) {
        self.resize(pages.len.min(self.visible.len));
        for index in self.visible.differing(pages) {
            self.change(Change::Page(index, Arc::new(*pages.page(index))));
        }
        self.resize(pages.len);
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.visible);
        self.unsynced.push_back(change);
        self.sync_first(self.unsynced.len().saturating_sub(UNSYNCED_MAX));
    }

    fn sync_first(&mut self, count: usize) {
        self.unsynced.drain(..count).for_each(|change| change.apply(&mut self.durable));
    }

    /// Makes these bytes durable, and the length.
    pub(super) fn sync(&mut self, bytes: &Range<u64>) {
        // A change that stayed unsynced must not bring back what a later truncation has removed.
        let last_shrink = self.unsynced.iter().rposition(|change| matches!(change, Change::Shrink(_)));
        self.sync_first(last_shrink.map_or(0, |at| at + 1));

        self.unsynced.retain(|change| {
            let stays = matches!(change, Change::Page(..)) && !change.writes_to(bytes);
            if !stays {
                change.apply(&mut self.durable);
            }
            stays
        });
        debug_assert_eq!(self.durable.len, self.visible.len, "each sync makes the length durable");
        debug_assert!(*bytes != WHOLE || self.unsynced.is_empty(), "a whole sync leaves nothing at risk");
    }

    /// Lets the sync of these bytes fail. Returns false if it has nothing to write, and so cannot fail.
    ///
    /// As on Linux, the pages then count as clean: reads still see them, and no later sync writes them unless they change again.
    pub(super) fn fail_sync(&mut self, bytes: &Range<u64>) -> bool {
        let before = self.unsynced.len();
        self.unsynced.retain(|change| !change.writes_to(bytes));
        self.unsynced.len() < before
    }

    /// Drops from the cache what failed syncs have left there.
    pub(super) fn forget_failed_writes(&mut self) {
        let len = self.visible.len;
        self.visible = self.durable.clone();
        self.unsynced.iter().for_each(|change| change.apply(&mut self.visible));
        debug_assert_eq!(self.visible.len, len, "the unsynced changes lead to the visible length");
        self.visible.truncate(self.visible.len);
    }

    pub(super) fn unsynced_changes(&self) -> usize {
        self.unsynced.len()
    }

    pub(super) fn cut_power(&mut self, survival: Survival, file_system: FileSystem, random: &mut Random) {
        let changes = self.unsynced.len();
        // The length is one part among thousands. With the share of the sectors, it would hardly ever differ from them.
        let of_length =
            if let Survival::Scattered(_) = survival { Survival::Scattered(0.5) } else { survival };
        let lengths_arrived = of_length.arrived(changes, random);
        let unit = if random.happens(0.5) { SECTOR } else { PAGE };
        let mut arrived_by_unit = BTreeMap::new();

        let synced_len = self.durable.len;
        let mut left = std::mem::take(&mut self.durable);
        // What was written behind a lost truncation went to new blocks, which the file has not got.
        let mut lost_from = u64::MAX;
        for (number, change) in self.unsynced.iter().enumerate() {
            match change {
                Change::Page(index, page) => {
                    for (offset, place) in sectors(*index).filter(|(offset, _)| *offset < lost_from) {
                        let arrived = arrived_by_unit.entry(offset / unit);
                        if number < *arrived.or_insert_with(|| survival.arrived(changes, random)) {
                            left.page_mut(*index)[place.clone()].copy_from_slice(&page[place]);
                        }
                    }
                }
                _ if number < lengths_arrived => change.apply(&mut left),
                Change::Append(len) if number == lengths_arrived && number > 0 => {
                    left.len = torn_length(left.len..*len, file_system, random);
                }
                Change::Append(_) | Change::Grow(_) => {}
                Change::Shrink(len) => lost_from = lost_from.min(*len),
            }
        }
        let lengths = || self.unsynced.iter().filter_map(Change::new_len).chain([synced_len]);
        debug_assert!(lengths().any(|len| len <= left.len), "only a truncation removes synced bytes");
        debug_assert!(lengths().any(|len| len >= left.len), "a file is no longer than it has been");
        left.truncate(left.len);
        *self = Self::durable(left);
    }
}

impl Change {
    fn apply(&self, file: &mut Pages) {
        match self {
            Self::Page(index, page) => drop(file.pages.insert(*index, page.clone())),
            Self::Append(len) | Self::Grow(len) => file.len = *len,
            Self::Shrink(len) => file.truncate(*len),
        }
    }

    const fn new_len(&self) -> Option<u64> {
        match self {
            Self::Page(..) => None,
            Self::Append(len) | Self::Grow(len) | Self::Shrink(len) => Some(*len),
        }
    }

    fn writes_to(&self, bytes: &Range<u64>) -> bool {
        matches!(self, Self::Page(index, _) if (bytes.start / PAGE..bytes.end.div_ceil(PAGE)).contains(index))
    }
}

/// Where a file ends that was growing through these lengths.
fn torn_length(growth: Range<u64>, file_system: FileSystem, random: &mut Random) -> u64 {
    let len = growth.start + random.below(growth.end - growth.start);
    match file_system {
        FileSystem::Linux => (len / SECTOR * SECTOR).max(growth.start),
        FileSystem::Posix => len,
    }
}
