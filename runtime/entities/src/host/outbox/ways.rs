//! Whether each inbox of a host is being read or gets direct messages. It never does both.
//!
//! That exclusion keeps a read from finding a message whose deletion is under way. All else here only avoids direct messages that the
//! store would refuse.

use std::collections::{HashMap, HashSet};

use regatta::fault_point;

use crate::placement::bytes_hash;

#[derive(Default)]
pub(crate) struct Ways {
    /// By the receiver's key. Other inboxes may go either way.
    inboxes: HashMap<String, Way>,
    /// Those of all direct messages.
    direct_bytes: usize,
    /// The hashes of the receivers whose last read has left messages behind.
    unfinished: HashSet<u64>,
    /// The hashes of the keys of messages that were read lately, the newer ones first. Their pushes may still arrive.
    read: [HashSet<u64>; 2],
}

enum Way {
    Read,
    Direct {
        /// The hashes of their keys.
        messages: Vec<u64>,
        /// Whether the inbox is read once they have ended.
        wants_read: bool,
    },
}

/// What becomes of a message that could be direct.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Direct,
    /// The inbox must be read.
    Read,
    /// The receiver has it already.
    Repeated,
}

impl Ways {
    /// After [`Admission::Direct`], the caller must [end](Self::end_direct) the message.
    pub(crate) fn admit(&mut self, receiver: &str, key: &[u8], bytes: usize, bytes_max: usize) -> Admission {
        let message = bytes_hash(key);
        if !fault_point!("a host forgets what it has read") {
            if self.read.iter().any(|read| read.contains(&message)) {
                return Admission::Repeated;
            }
            if self.unfinished.contains(&bytes_hash(receiver.as_bytes())) {
                return Admission::Read;
            }
        }
        if self.direct_bytes + bytes > bytes_max {
            return Admission::Read;
        }

        match self.inboxes.get_mut(receiver) {
            Some(Way::Direct { messages, .. }) if messages.contains(&message) => return Admission::Repeated,
            Some(Way::Direct { messages, wants_read: false }) if messages.len() < DIRECT_MAX => {
                messages.push(message);
            }
            Some(_) => return Admission::Read,
            None => {
                self.inboxes
                    .insert(receiver.to_owned(), Way::Direct { messages: vec![message], wants_read: false });
            }
        }
        self.direct_bytes += bytes;
        Admission::Direct
    }

    /// Returns whether the inbox must be read now. `is_deleted` tells whether the message is gone.
    pub(crate) fn end_direct(&mut self, receiver: &str, key: &[u8], bytes: usize, is_deleted: bool) -> bool {
        self.direct_bytes -= bytes;
        let Some(Way::Direct { messages, wants_read }) = self.inboxes.get_mut(receiver) else { return false };
        let message = bytes_hash(key);
        messages.retain(|other| *other != message);
        *wants_read |= !is_deleted;

        let must_be_read = messages.is_empty() && *wants_read;
        if messages.is_empty() {
            self.inboxes.remove(receiver);
        }
        must_be_read
    }

    pub(crate) fn is_direct(&self, receiver: &str, key: &[u8]) -> bool {
        matches!(self.inboxes.get(receiver), Some(Way::Direct { messages, .. }) if messages.contains(&bytes_hash(key)))
    }

    pub(crate) fn is_read(&self, receiver: &str) -> bool {
        matches!(self.inboxes.get(receiver), Some(Way::Read))
    }

    /// Returns whether the inbox may be read. Otherwise the end of its last direct message has it read.
    pub(crate) fn begin_read(&mut self, receiver: &str) -> bool {
        if let Some(Way::Direct { wants_read, .. }) = self.inboxes.get_mut(receiver) {
            *wants_read = true;
            return false;
        }
        self.inboxes.insert(receiver.to_owned(), Way::Read);
        true
    }

    pub(crate) fn note_read<'a>(&mut self, keys: impl Iterator<Item = &'a [u8]>) {
        if self.read[0].len() >= READ_KEPT {
            self.read.swap(0, 1);
            self.read[0].clear();
        }
        self.read[0].extend(keys.map(bytes_hash));
    }

    /// `is_empty` tells whether all messages that the read has found are gone.
    pub(crate) fn end_read(&mut self, receiver: &str, is_empty: bool) {
        self.inboxes.remove(receiver);
        let hash = bytes_hash(receiver.as_bytes());
        if is_empty {
            self.unfinished.remove(&hash);
            return;
        }

        // The next sweep finds them again.
        if self.unfinished.len() >= UNFINISHED_MAX {
            self.unfinished.clear();
        }
        self.unfinished.insert(hash);
    }
}

/// The direct messages to one entity that are not committed yet. Its calls wait for all of them, and a read serves more at less cost.
pub(crate) const DIRECT_MAX: usize = 4;
/// A push is late by milliseconds, in which a host reads far fewer.
const READ_KEPT: usize = 4_096;
/// These take 1 MiB.
const UNFINISHED_MAX: usize = 65_536;

#[cfg(test)]
mod tests {
    use super::*;

    fn admit(ways: &mut Ways, key: u8) -> Admission {
        ways.admit("r", &[key], 1, usize::MAX)
    }

    #[test]
    fn a_read_waits_for_the_direct_messages_and_keeps_further_ones_out() {
        let mut ways = Ways::default();
        assert_eq!(
            [1, 1, 2].map(|key| admit(&mut ways, key)),
            [Admission::Direct, Admission::Repeated, Admission::Direct]
        );
        assert!(!ways.begin_read("r"));
        assert_eq!(admit(&mut ways, 3), Admission::Read);
        assert_eq!([1, 2].map(|key| ways.end_direct("r", &[key], 1, true)), [false, true]);

        assert!(ways.begin_read("r"));
        ways.note_read([&[3][..]].into_iter());
        assert_eq!(admit(&mut ways, 4), Admission::Read);
        ways.end_read("r", true);
        assert_eq!([3, 4].map(|key| admit(&mut ways, key)), [Admission::Repeated, Admission::Direct]);
    }

    #[test]
    fn an_inbox_with_a_failed_message_is_read_until_it_is_empty() {
        let mut ways = Ways::default();
        assert_eq!(admit(&mut ways, 1), Admission::Direct);
        assert!(ways.end_direct("r", &[1], 1, false));

        for (is_empty, admission) in [(false, Admission::Read), (true, Admission::Direct)] {
            assert!(ways.begin_read("r"));
            ways.end_read("r", is_empty);
            assert_eq!(admit(&mut ways, 2), admission);
        }
    }

    #[test]
    fn direct_messages_are_bounded_for_each_inbox_and_for_the_host() {
        let mut ways = Ways::default();
        assert_eq!((0..10).filter(|key| admit(&mut ways, *key) == Admission::Direct).count(), DIRECT_MAX);
        assert_eq!(ways.admit("other", b"key", 1, DIRECT_MAX), Admission::Read);
    }
}
