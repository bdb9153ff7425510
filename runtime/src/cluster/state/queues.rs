//! The queues in front of the engine. Processes fill them without the engine's lock, and the network loop empties them.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use atomic_waker::AtomicWaker;
use parking_lot::Mutex;
use regatta_proto::id::Name;

use super::outbox::Outbox;
use super::work::Work;

/// What waits for the network loop.
#[derive(Default)]
pub(crate) struct Queues {
    /// Queues with frames for the engine.
    pub(crate) scheduled: Mutex<Vec<Arc<Outbox>>>,
    /// Tracked processes that ended.
    pub(crate) ended: Mutex<Vec<u64>>,
    /// Changes to local memberships of groups, in order.
    pub(crate) memberships: Mutex<Vec<(Name, u64, u32)>>,
    /// What the loop has taken from the three queues above. Only the loop locks it.
    pub(crate) batch: Mutex<Batch>,
    /// Work that the loop does once the engine is unlocked.
    pub(crate) deferred: Mutex<Vec<Work>>,
    /// The loop has yet to take what is scheduled, so that queueing need not wake it.
    pub(crate) awake: AtomicBool,
    /// Wakes the loop.
    pub(crate) waker: AtomicWaker,
}

/// What one turn has taken from the node's queues.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) outboxes: Vec<Arc<Outbox>>,
    pub(crate) ended: Vec<u64>,
    pub(crate) memberships: Vec<(Name, u64, u32)>,
}
