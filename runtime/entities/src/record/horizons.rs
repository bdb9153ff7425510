//! Which requests of each caller an entity may have forgotten.
//!
//! With one horizon for all callers, the stamps of a clock that is ahead would outdate the retries of all others. So an entity
//! compares a request with those of the same runtime. Only callers that it has no room for share a horizon.

use serde::{Deserialize, Serialize};

use crate::protocol::RequestId;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Horizons {
    /// The latest stamp of a forgotten request that `callers` does not cover.
    shared_us: u64,
    /// For each runtime, the greatest stamp and the greatest number of its forgotten requests. The numbers still grow when its
    /// clock is set back.
    callers: Vec<RequestId>,
}

impl Horizons {
    /// With all requests up to this stamp forgotten.
    pub(super) const fn after(shared_us: u64) -> Self {
        Self { shared_us, callers: Vec::new() }
    }

    pub(super) fn may_have_forgotten(&self, id: RequestId) -> bool {
        let covers = |last: &RequestId| {
            last.runtime == id.runtime && id.stamp_us <= last.stamp_us && id.number <= last.number
        };
        id.stamp_us <= self.shared_us || self.callers.iter().any(covers)
    }

    pub(super) fn forget(&mut self, id: RequestId) {
        if let Some(last) = self.callers.iter_mut().find(|last| last.runtime == id.runtime) {
            last.stamp_us = last.stamp_us.max(id.stamp_us);
            last.number = last.number.max(id.number);
            return;
        }

        self.callers.reserve_exact(1);
        self.callers.push(id);

        // The earliest stamps raise the shared horizon least. Most are those of nodes that have ended.
        self.callers.sort_unstable();
        let gone = self.callers.partition_point(|last| last.stamp_us < id.stamp_us.saturating_sub(KEPT_US));
        let surplus = self.callers.len().saturating_sub(CALLERS_MAX);
        for last in self.callers.drain(..gone.max(surplus)) {
            self.shared_us = self.shared_us.max(last.stamp_us);
        }
    }

    /// About what it takes when it is encoded.
    pub(super) fn bytes(&self) -> usize {
        (1 + self.callers.len()) * size_of::<RequestId>()
    }
}

/// Each takes about 20 bytes of the record.
const CALLERS_MAX: usize = 16;
/// A day, which covers a clock that is set to the wrong time zone.
const KEPT_US: u64 = 24 * 3_600 * 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::placement::mix;

    #[test]
    fn no_forgotten_request_is_ever_taken_for_a_new_one() {
        let mut horizons = Horizons::after(0);
        let draw = |turn| RequestId {
            stamp_us: mix(turn) % (3 * KEPT_US),
            runtime: mix(!turn) % 40,
            number: mix(turn) >> 56,
        };
        for turn in 0..300 {
            horizons.forget(draw(turn));
            assert!((0..=turn).all(|earlier| horizons.may_have_forgotten(draw(earlier))), "{turn}");
            assert!(horizons.callers.len() <= CALLERS_MAX);
        }
    }

    #[test]
    fn a_clock_that_is_ahead_or_is_set_back_outdates_no_new_request() {
        let mut horizons = Horizons::after(0);
        horizons.forget(RequestId { stamp_us: 9_000, runtime: 0, number: 1 });
        (1..100).for_each(|runtime| horizons.forget(RequestId { stamp_us: runtime, runtime, number: 1 }));

        for runtime in [0, 1, 99, 100] {
            assert!(
                !horizons.may_have_forgotten(RequestId { stamp_us: 100, runtime, number: 2 }),
                "{runtime}"
            );
        }
    }
}
