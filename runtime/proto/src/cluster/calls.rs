//! Remote spawns, queries and acknowledged messages that wait for a reply.
//!
//! Every call ends exactly once: with its reply, with the loss of its connection, or at its deadline.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use crate::cluster::peers::ConnectionIndex;

/// The connection that the reply must arrive on, and the deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PendingCall {
    pub(crate) connection: ConnectionIndex,
    pub(crate) deadline: Instant,
}

/// All pending calls.
#[derive(Debug, Default)]
pub(crate) struct PendingCalls {
    waiting: BTreeMap<u64, PendingCall>,
    deadlines: BTreeSet<(Instant, u64)>,
}

impl PendingCalls {
    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(crate) fn insert(&mut self, call: u64, connection: ConnectionIndex, deadline: Instant) {
        self.waiting.insert(call, PendingCall { connection, deadline });
        self.deadlines.insert((deadline, call));
    }

    /// Whether the call waits for a reply, on any connection.
    pub(crate) fn contains(&self, call: u64) -> bool {
        self.waiting.contains_key(&call)
    }

    /// Removes a call whose reply arrived on `connection`. Returns `false` if no such call is pending there.
    pub(crate) fn complete(&mut self, call: u64, connection: ConnectionIndex) -> bool {
        let Some(waiting) = self.waiting.get(&call).filter(|waiting| waiting.connection == connection) else {
            return false;
        };
        self.deadlines.remove(&(waiting.deadline, call));
        self.waiting.remove(&call);
        true
    }

    /// Removes and returns the calls that waited for a reply on a lost connection.
    pub(crate) fn connection_lost(&mut self, connection: ConnectionIndex) -> Vec<u64> {
        let lost: Vec<u64> = self
            .waiting
            .iter()
            .filter(|(_, waiting)| waiting.connection == connection)
            .map(|(call, _)| *call)
            .collect();
        for call in &lost {
            self.complete(*call, connection);
        }
        lost
    }

    /// Removes and returns the calls whose deadline has passed, with their connections.
    pub(crate) fn expired(&mut self, now: Instant) -> Vec<(u64, ConnectionIndex)> {
        let mut expired = Vec::new();
        while let Some((deadline, call)) =
            self.deadlines.first().copied().filter(|(deadline, _)| *deadline <= now)
        {
            self.deadlines.remove(&(deadline, call));
            let waiting = self.waiting.remove(&call).expect("every deadline belongs to a call");
            expired.push((call, waiting.connection));
        }
        expired
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn a_call_ends_once_and_only_through_its_own_connection() {
        #[expect(clippy::disallowed_methods, reason = "a test needs a start time")]
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let mut calls = PendingCalls::default();
        calls.insert(1, 0, at(10));
        calls.insert(2, 1, at(20));
        calls.insert(3, 1, at(30));
        calls.insert(4, 1, at(40));
        assert!(!calls.complete(1, 1), "a reply on another connection is ignored");
        assert!(calls.complete(1, 0));
        assert!(!calls.complete(1, 0));
        assert_eq!(calls.next_deadline(), Some(at(20)));
        assert_eq!(calls.expired(at(25)), [(2, 1)]);
        assert_eq!(calls.connection_lost(1), [3, 4]);
        assert_eq!((calls.len(), calls.next_deadline()), (0, None));
    }
}
