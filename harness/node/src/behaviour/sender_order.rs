//! Checks the order of one sender's messages across the receivers on one node.
//!
//! Two receivers run independently, so the order in which they handle messages proves nothing. The order of
//! arrival does: when one of them handles a message, all earlier messages of its sender must be in the mailboxes
//! of the others. So a sender stamps its messages in order, and a receiver notes how many entries each other
//! mailbox has had by then. A later entry with an earlier stamp was overtaken.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use parking_lot::Mutex;
use regatta::{Incarnation, Pid};

use super::message;

/// The stamps of one OS process, and what its receivers have seen.
#[derive(Debug, Default)]
pub(crate) struct SenderOrder {
    last_stamp: AtomicU64,
    /// By sender and receiving node.
    receivers: Mutex<BTreeMap<(Pid, Incarnation), Receivers>>,
}

/// The processes of one node that have received from one sender. Each has the checkpoints from its last message on.
type Receivers = BTreeMap<Pid, VecDeque<Checkpoint>>;

/// Behind its first `entries`, a mailbox has no message with a stamp below `stamp`.
#[derive(Debug)]
struct Checkpoint {
    entries: u64,
    stamp: u64,
}

impl SenderOrder {
    /// Stamps a message that its sender is about to send, after all its earlier sends have ended.
    pub(crate) fn stamp(&self, bytes: &mut [u8]) {
        message::set_stamp(bytes, self.last_stamp.fetch_add(1, Relaxed) + 1);
    }

    /// Notes that `to` handles a stamped message, entry number `entry` of its mailbox, counted from 1. Returns
    /// whether the message was overtaken. `entries` tells how many the mailbox of a live process has had.
    pub(super) fn is_overtaken(
        &self,
        (from, to): (Pid, Pid),
        stamp: u64,
        entry: u64,
        entries: impl Fn(Pid) -> Option<u64>,
    ) -> bool {
        let mut all = self.receivers.lock();
        let receivers = all.entry((from, to.incarnation())).or_default();
        receivers.retain(|other, checkpoints| {
            if *other == to {
                return true;
            }
            let Some(entries) = entries(*other) else { return false };
            let stamp = checkpoints.back().map_or(stamp, |last| last.stamp.max(stamp));
            checkpoints.pop_back_if(|last| last.entries == entries);
            checkpoints.push_back(Checkpoint { entries, stamp });
            true
        });
        let checkpoints = receivers.entry(to).or_default();
        while checkpoints.get(1).is_some_and(|next| next.entries < entry) {
            checkpoints.pop_front();
        }
        checkpoints.front().is_some_and(|checkpoint| checkpoint.entries < entry && stamp < checkpoint.stamp)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether stamp 2 to one process counts as overtaken if another process handles stamp 3 first, on this node,
    /// when the first one's mailbox has had so many entries.
    fn is_overtaken(node: u64, entries: u64) -> bool {
        let pid = |node, serial| Pid::new(Incarnation::from_raw(node), serial);
        let (order, from, first) = (SenderOrder::default(), pid(1, 1), pid(2, 1));
        assert!(!order.is_overtaken((from, first), 1, 1, |_| Some(0)));
        assert!(!order.is_overtaken((from, pid(node, 2)), 3, 1, |_| Some(entries)));
        order.is_overtaken((from, first), 2, 2, |_| Some(1))
    }

    #[test]
    fn a_message_may_be_handled_late_but_not_arrive_late() {
        assert!(!is_overtaken(2, 2), "it was in the mailbox");
        assert!(is_overtaken(2, 1));
        assert!(!is_overtaken(3, 1), "there is no order across nodes");
    }
}
