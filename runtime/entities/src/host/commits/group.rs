//! The outcomes of one entity go together, as one change. So a hot key takes one place in a batch, like any other.

use std::sync::Arc;

use crate::host::terms::direct::Direct;
use crate::host::terms::job::{ActiveEntity, Outcome};
use crate::store::{Change, Write};

pub(super) struct Group {
    pub(super) entity: Arc<ActiveEntity>,
    /// In order.
    pub(super) outcomes: Vec<Outcome>,
    /// The last change. The outcomes have given up theirs.
    pub(super) change: Option<Change>,
    pub(super) changes: u32,
    rows: usize,
    row_bytes: usize,
}

impl Group {
    pub(super) fn new(entity: Arc<ActiveEntity>) -> Self {
        Self { entity, outcomes: Vec::with_capacity(1), change: None, changes: 0, rows: 0, row_bytes: 0 }
    }

    pub(super) fn add(&mut self, mut outcome: Outcome) {
        if let Some(change) = outcome.change.take() {
            self.change = Some(change);
            self.changes += 1;
        }
        for write in &outcome.writes {
            self.rows += 1;
            self.row_bytes += write.key.len() + write.value.as_ref().map_or(0, |value| value.len());
        }
        self.outcomes.push(outcome);
    }

    pub(super) fn writes(&self) -> impl Iterator<Item = &Write> {
        self.outcomes.iter().flat_map(|outcome| &outcome.writes)
    }

    pub(super) fn direct_messages(&self) -> impl Iterator<Item = &Direct> {
        self.outcomes.iter().filter_map(|outcome| outcome.ticket.direct())
    }

    /// Its rows in the outbox.
    pub(super) const fn rows(&self) -> usize {
        self.rows
    }

    /// Those of its record and of its rows.
    pub(super) fn bytes(&self) -> usize {
        let record = self.change.as_ref().and_then(|change| change.record.as_ref());
        record.map_or(0, |record| record.len()) + self.row_bytes
    }

    /// Its work for the store, in rows. A record counts as a row, and so does each KiB: PostgreSQL takes about 20 µs for either.
    pub(super) fn cost(&self) -> usize {
        self.change.iter().len() + self.rows + self.bytes() / 1_024
    }

    pub(super) fn is_large(&self) -> bool {
        self.bytes() >= LARGE_BYTES
    }

    pub(super) fn is_ordinary(&self) -> bool {
        !self.is_large() && self.outcomes.len() < HOT_OUTCOMES
    }
}

/// From here on, writing a record takes longer than the sync that it shares.
const LARGE_BYTES: usize = 64 << 10;
/// A key with so many outcomes in one batch has callers that never pause.
const HOT_OUTCOMES: usize = 8;
