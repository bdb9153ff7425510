//! A message that reaches its receiver without a read, until the receiver's commit has verified it.
//!
//! Each flag is set once, and never cleared:
//!
//! | When | Flag |
//! |---|---|
//! | the receiver starts without a load | `skips_load` |
//! | the committer gets an outcome of the receiver | `is_handled` |
//! | the store accepts the sender's outcome | `is_committed` |
//! | the store accepts an outcome of the receiver | `is_verified`, and `is_deleted` unless the handler has failed or still runs |
//! | the message is dropped without `is_deleted` | `is_given_up` |

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use regatta::Bytes;

use super::job::ActiveEntity;
use super::term::Term;
use crate::store::{Table, Write};

/// Keeps the receiver's inbox from being read until it is dropped. Then that is read, unless the message is gone.
pub(crate) struct Direct {
    /// The receiver's.
    pub(crate) term: Arc<Term>,
    pub(crate) receiver: String,
    /// Those of its row.
    pub(crate) key: Vec<u8>,
    pub(crate) value: Bytes,
    /// Set if it has left before its sender's commit.
    pub(crate) early: Option<Arc<Early>>,
    /// Whether the receiver has started from the default state without a load.
    pub(crate) skips_load: AtomicBool,
    pub(crate) is_verified: AtomicBool,
    pub(crate) is_deleted: AtomicBool,
}

/// Identifies an early message among those of all siblings. Its key does not, because a refused commit can be made again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EarlyId(pub(crate) u64);

/// What the sender and the receiver of an early message share.
pub(crate) struct Early {
    pub(crate) id: EarlyId,
    pub(crate) sender: Arc<ActiveEntity>,
    /// Its place among the writes of the sender's outcome.
    pub(crate) index: usize,
    /// Whether the sender has just drawn the receiver's key.
    pub(crate) is_to_new_key: bool,
    /// Whether the committer has an outcome of the receiver for it.
    pub(crate) is_handled: AtomicBool,
    /// Whether the receiver has let go of it. Unless it is gone, it must be read once it is committed.
    pub(crate) is_given_up: AtomicBool,
    /// Whether the store has accepted the sender's outcome.
    pub(crate) is_committed: AtomicBool,
}

impl Direct {
    /// What it counts against the host's bound, with a share for its job.
    pub(crate) const fn bytes(key: &[u8], value: &[u8]) -> usize {
        512 + key.len() + value.len()
    }

    /// Its link to a sender that is not committed yet.
    pub(crate) fn uncommitted(&self) -> Option<&Arc<Early>> {
        self.early.as_ref().filter(|early| !early.is_committed.load(SeqCst))
    }

    /// Whether this write of its receiver deletes its row, or stores its failure.
    pub(crate) fn is_ended_by(&self, write: &Write) -> bool {
        write.table == Table::Messages && !write.is_new && write.key == self.key
    }
}

impl Drop for Direct {
    fn drop(&mut self) {
        let is_deleted = *self.is_deleted.get_mut();
        // Before the hint below: either that finds the row, or the sender's commit sees this.
        if let Some(early) = self.early.as_ref().filter(|_| !is_deleted) {
            early.is_given_up.store(true, SeqCst);
        }

        let outbox = self.term.host.outbox();
        let bytes = Self::bytes(&self.key, &self.value);
        let must_be_read = outbox.ways.lock().end_direct(&self.receiver, &self.key, bytes, is_deleted);
        if must_be_read {
            outbox.add_hinted([std::mem::take(&mut self.receiver)]);
        }
    }
}
