//! How often a node has ended during an attempt of a message, an effect or a timer.
//!
//! Work that ends its process cannot be told from work that is under way when the process is killed. But the former does so
//! each time, and mostly before it waits for anything. So two sudden ends park the work, and other ends count for less.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Interruptions {
    all: u8,
    /// Those of them that came before the attempt had waited.
    sudden: u8,
    /// The attempt that has begun, and whose outcome is not committed.
    open: Option<OpenAttempt>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct OpenAttempt {
    /// The incarnation of its node.
    node: u64,
    has_waited: bool,
}

impl Interruptions {
    /// Counts the open attempt, unless its node still runs: then only its commit has failed, or its shard has moved.
    pub(crate) fn closed(self, is_running: impl Fn(u64) -> bool) -> Self {
        let mut closed = Self { open: None, ..self };
        if let Some(open) = self.open.filter(|open| !is_running(open.node)) {
            closed.all = closed.all.saturating_add(1);
            if !open.has_waited {
                closed.sudden = closed.sudden.saturating_add(1);
            }
        }
        closed
    }

    /// What is committed before an attempt on this node.
    pub(crate) const fn begun(self, node: u64) -> Self {
        Self { open: Some(OpenAttempt { node, has_waited: false }), ..self }
    }

    /// What is committed once that attempt has waited for a while.
    pub(crate) const fn waiting(self, node: u64) -> Self {
        Self { open: Some(OpenAttempt { node, has_waited: true }), ..self }
    }

    pub(crate) const fn count(self) -> u8 {
        self.all
    }

    /// Why the work is parked, if it is.
    pub(crate) fn reason_to_park(self) -> Option<String> {
        let is_parked = self.sudden >= SUDDEN_MAX || self.all >= ALL_MAX;
        is_parked
            .then(|| format!("{} nodes have ended while they ran it, so it may be what ends them", self.all))
    }
}

/// A kill would have to meet the first milliseconds of the same work in two of its attempts.
const SUDDEN_MAX: u8 = 2;
/// A kill would have to meet so many attempts of the same work in a row.
const ALL_MAX: u8 = 5;

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of the attempt after which the work is parked.
    fn parked_after(attempt: fn(Interruptions) -> Interruptions, is_running: bool) -> Option<u32> {
        let mut interruptions = Interruptions::default();
        (1..=300).find(|_| {
            interruptions = attempt(interruptions).closed(|_| is_running);
            interruptions.reason_to_park().is_some()
        })
    }

    #[test]
    fn two_sudden_ends_or_five_others_park_and_a_node_that_still_runs_counts_for_nothing() {
        assert_eq!(parked_after(|it| it.begun(7), false), Some(2));
        assert_eq!(parked_after(|it| it.waiting(7), false), Some(5));
        assert_eq!(parked_after(|it| it.begun(7), true), None);
    }
}
