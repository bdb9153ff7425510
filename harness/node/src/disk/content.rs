//! One simulated file: what reads see, what is durable, and what a crash makes of the difference.

use std::collections::VecDeque;

use bytes::Bytes;
use regatta_scenario::random::Random;

/// The content of a file. Applying `unsynced` to `durable` gives `visible`.
#[derive(Debug, Default)]
pub(super) struct Content {
    visible: Vec<u8>,
    durable: Vec<u8>,
    unsynced: VecDeque<Change>,
    /// How many changes came before those in `unsynced`.
    synced: u64,
}

#[derive(Debug)]
enum Change {
    Write { offset: usize, bytes: Bytes },
    Truncate { size: usize },
}

impl Content {
    /// A file whose bytes are all durable.
    pub(super) fn durable(bytes: &[u8]) -> Self {
        Self { visible: bytes.to_vec(), durable: bytes.to_vec(), ..Self::default() }
    }

    /// What reads see.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.visible
    }

    pub(super) fn append(&mut self, bytes: Bytes) {
        if !bytes.is_empty() {
            self.change(Change::Write { offset: self.visible.len(), bytes });
        }
    }

    pub(super) fn truncate(&mut self, size: usize) {
        if size < self.visible.len() {
            self.change(Change::Truncate { size });
        }
    }

    fn change(&mut self, change: Change) {
        change.apply(&mut self.visible);
        self.unsynced.push_back(change);
        // An operating system writes old changes back by itself too.
        self.sync_first(self.changes().saturating_sub(UNSYNCED_MAX));
    }

    /// How many changes there have been.
    pub(super) fn changes(&self) -> u64 {
        self.synced + self.unsynced.len() as u64
    }

    /// Makes the first `changes` changes durable.
    pub(super) fn sync_first(&mut self, changes: u64) {
        while self.synced < changes
            && let Some(change) = self.unsynced.pop_front()
        {
            change.apply(&mut self.durable);
            self.synced += 1;
        }
    }

    /// Cuts the power. Half of the crashes lose all unsynced changes; in the others, each change is kept, lost or torn.
    /// Returns whether anything was lost.
    pub(super) fn crash(&mut self, random: &mut Random) -> bool {
        if self.unsynced.is_empty() {
            return false;
        }

        self.synced = self.changes();
        let unsynced = std::mem::take(&mut self.unsynced);
        if random.happens(0.5) {
            for change in unsynced.into_iter().filter_map(|change| change.remains(random)) {
                change.apply(&mut self.durable);
            }
        }

        let has_lost = self.visible != self.durable;
        self.visible.clone_from(&self.durable);
        has_lost
    }
}

impl Change {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::Write { offset, bytes } => {
                // If an earlier write was lost, zeros take its place.
                let end = offset + bytes.len();
                file.resize(file.len().max(end), 0);
                file[*offset..end].copy_from_slice(bytes);
            }
            Self::Truncate { size } => file.truncate(*size),
        }
    }

    /// What of it has reached the disk at a crash.
    fn remains(self, random: &mut Random) -> Option<Self> {
        let Self::Write { offset, bytes } = self else { return random.happens(0.5).then_some(self) };
        let torn_at = random.below(bytes.len() as u64) as usize;

        let bytes = match random.below(4) {
            0 => return None,
            1 => bytes,
            2 => bytes.slice(..torn_at),
            // The file's new size was written, but not all of its data.
            _ => [&bytes[..torn_at], &vec![0; bytes.len() - torn_at]].concat().into(),
        };
        Some(Self::Write { offset, bytes })
    }
}

/// The unsynced changes of one file; older ones become durable.
const UNSYNCED_MAX: u64 = 1024;
