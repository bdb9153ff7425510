//! When to leave the row of names to a member that keeps losing it.
//!
//! A write needs the row to stay unchanged from a read until the write arrives. So a member that is far from the database
//! never wins against a near one that writes all the time. It then asks for a turn in its own row, and members that do not ask
//! wait. Those that ask do not wait for each other, and each stops asking after one success. Safety does not depend on this.

use std::time::{Duration, Instant};

pub(super) struct Turns {
    /// How long the node waits for others before it asks too.
    patience: Duration,
    /// The writes that it has lost in a row.
    losses: u32,
    waits_since: Option<Instant>,
    asks: bool,
}

impl Turns {
    pub(super) fn new(lease: Duration) -> Self {
        // A turn is a read and two writes, each of which may take a fifth of a lease.
        Self { patience: lease * 3 / 5, losses: 0, waits_since: None, asks: false }
    }

    /// What the node's own row should say.
    pub(super) const fn asks(&self) -> bool {
        self.asks
    }

    /// Whether the node, which has something to write, does so now.
    pub(super) fn may_write(&mut self, now: Instant, another_asks: bool) -> bool {
        if another_asks {
            self.asks |= now - *self.waits_since.get_or_insert(now) >= self.patience;
        }
        self.asks || !another_asks
    }

    /// Another write has come first.
    pub(super) const fn lost(&mut self) {
        self.losses = self.losses.saturating_add(1);
        self.asks |= self.losses >= LOSSES_MAX;
    }

    /// The node has nothing left to write.
    pub(super) const fn settled(&mut self) {
        self.losses = 0;
        self.waits_since = None;
        self.asks = false;
    }
}

/// Nodes that take over from a crashed one collide once or twice, and asking would only cost each of them two more writes.
const LOSSES_MAX: u32 = 3;
