//! Unverified members by the peer that reported them, and each peer's budget for dials to them.
//!
//! Gossip can name any address. The budget bounds what a peer can make this node send to a third party. A dial
//! that verifies a member is refunded twice, so true reports are not slowed down.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use super::table::{Members, Source};
use crate::id::NodeName;

/// Dials of a full budget: half of those that may run at once.
const BUDGET_DIALS: u32 = 32;
/// The budget grows by one dial in this time.
const REFILL: Duration = Duration::from_millis(500);
/// Dials that a verified member earns its source.
const REFUND_DIALS: u32 = 2;

impl Members {
    /// How many unverified members are charged to a peer.
    pub(super) fn charged_to(&self, source: &NodeName) -> usize {
        self.sources.get(source).map_or(0, |source| source.names.len())
    }

    /// Charges an unverified member to a peer that reported it. Of several such peers, the one with the fewest
    /// is charged, so that a liar cannot hide a real member among its own.
    pub(super) fn charge(&mut self, name: &NodeName, from: &NodeName, now: Instant) {
        let Some(entry) = self.entries.get(name).filter(|entry| !entry.is_verified) else { return };
        if entry.source.as_ref().is_some_and(|source| self.charged_to(source) <= self.charged_to(from)) {
            return;
        }
        self.discharge(name);
        if !self.sources.contains_key(from) {
            self.sources.retain(|_, source| !source.names.is_empty() || source.full_at > now);
        }
        let new = || Source { names: BTreeSet::new(), waiting: BTreeSet::new(), full_at: now };
        self.sources.entry(from.clone()).or_insert_with(new).names.insert(name.clone());
        self.entries.get_mut(name).expect("just found").source = Some(from.clone());
        self.charged += 1;
    }

    /// Removes a member from its source, and returns that.
    pub(super) fn discharge(&mut self, name: &NodeName) -> Option<&mut Source> {
        let source = self.sources.get_mut(&self.entries.get_mut(name)?.source.take()?)?;
        source.names.remove(name);
        source.waiting.remove(name);
        self.charged -= 1;
        Some(source)
    }

    /// A handshake has shown that the report of this member was true.
    pub(super) fn refund(&mut self, name: &NodeName, now: Instant) {
        let Some(source) = self.discharge(name) else { return };
        source.full_at = source.full_at.checked_sub(REFUND_DIALS * REFILL).unwrap_or(now);
        let next: Vec<NodeName> = (0..REFUND_DIALS).filter_map(|_| source.waiting.pop_first()).collect();
        for name in next {
            self.set_due(&name, Some(now));
        }
    }

    /// Takes a dial from the budget of the member's source, if it has one. Postpones the dial and returns `false` if
    /// the budget is used up.
    pub(super) fn pay_for_dial(&mut self, name: &NodeName, now: Instant) -> bool {
        let source = self.entries[name].source.as_ref().and_then(|source| self.sources.get_mut(source));
        let Some(source) = source else { return true };
        let full_at = source.full_at.max(now) + REFILL;
        if full_at <= now + BUDGET_DIALS * REFILL {
            source.full_at = full_at;
            source.waiting.remove(name);
            return true;
        }
        source.waiting.insert(name.clone());
        // Spread over the time that the budget needs for all of them.
        let due = now + REFILL.mul_f64(source.waiting.len() as f64 * self.random.f64()) + REFILL;
        self.set_due(name, Some(due));
        false
    }

    /// Removes all members that are charged to a peer.
    pub(super) fn remove_charged(&mut self, source: &NodeName) {
        for name in self.sources.get(source).map(|source| source.names.clone()).unwrap_or_default() {
            self.remove(&name);
        }
    }
}
