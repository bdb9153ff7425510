//! The packet numbers that may leave a gap at the peer without being a loss.
//!
//! quinn-proto skips a number now and then, to catch a peer that acknowledges blindly. It also expects probes of the MTU to be
//! dropped. Both are most frequent at the start of a connection, where one needless cut of the window costs the most.

use std::collections::VecDeque;
use std::ops::Range;

/// The numbers of this node's packets.
#[derive(Debug, Default)]
pub(crate) struct Departures {
    next: u64,
    /// Larger packets are probes.
    pub(crate) mtu: u16,
    exempt: VecDeque<u64>,
}

impl Departures {
    #[inline]
    pub(super) fn handle_packet(&mut self, number: u64, bytes: usize) {
        if number != self.next {
            self.exempt(self.next);
        }
        if bytes > self.mtu.into() {
            self.exempt(number);
        }
        self.next = number + 1;
    }

    /// The numbers among these whose absence is no loss.
    pub(crate) fn exempt_among(&self, packets: &Range<u64>) -> Vec<u64> {
        self.exempt.iter().copied().filter(|number| packets.contains(number)).collect()
    }

    #[cold]
    fn exempt(&mut self, number: u64) {
        if self.exempt.len() == EXEMPT_MAX {
            self.exempt.pop_front();
        }
        self.exempt.push_back(number);
    }
}

/// More than are ever in flight: one probe, and one skipped number for each doubling of the numbers.
const EXEMPT_MAX: usize = 8;
