//! The queues in front of the engine. Processes fill them without the engine's lock, and the network loop empties them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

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
    /// The loop has yet to take those three queues, so that queueing need not wake it.
    pub(crate) awake: AtomicBool,
    /// Wakes the loop.
    pub(crate) waker: AtomicWaker,
}

impl Queues {
    /// Notes that an outbox has frames.
    pub(crate) fn schedule(&self, outbox: Arc<Outbox>) {
        self.push(&self.scheduled, outbox);
    }

    /// Notes the end of a tracked process.
    pub(crate) fn process_ended(&self, serial: u64) {
        self.push(&self.ended, serial);
    }

    /// Notes how often a local process is a member of a group from now on.
    pub(crate) fn membership(&self, group: Name, serial: u64, count: u32) {
        self.push(&self.memberships, (group, serial, count));
    }

    /// The entries of the three queues. Nothing wakes a loop that stays awake, so it must ask this.
    pub(crate) fn waiting(&self) -> usize {
        let outboxes = self.scheduled.lock().len();
        let ended = self.ended.lock().len();
        outboxes + ended + self.memberships.lock().len()
    }

    fn push<T>(&self, queue: &Mutex<Vec<T>>, entry: T) {
        queue.lock().push(entry);
        // Read after the push: a loop that is still awake then has yet to take the queue. If a process woke the loop that runs
        // it, tokio would wake another worker too.
        if !self.awake.load(Ordering::SeqCst) {
            self.waker.wake();
        }
    }
}

/// What one turn has taken from the node's queues.
#[derive(Default)]
pub(crate) struct Batch {
    pub(crate) outboxes: Vec<Arc<Outbox>>,
    pub(crate) ended: Vec<u64>,
    pub(crate) memberships: Vec<(Name, u64, u32)>,
}

#[cfg(test)]
mod tests {
    use std::task::{Wake, Waker};

    use super::*;

    #[derive(Default)]
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::SeqCst);
        }
    }

    #[test]
    fn ends_and_memberships_wake_only_a_sleeping_loop_and_an_awake_one_finds_them() {
        let end = |queues: &Queues| queues.process_ended(1);
        let join = |queues: &Queues| queues.membership(Name::new("group").expect("it is valid"), 1, 1);

        for note in [end, join] {
            for is_awake in [false, true] {
                let queues = Queues { awake: is_awake.into(), ..Queues::default() };
                let woken = Arc::new(Woken::default());
                queues.waker.register(&Waker::from(woken.clone()));

                note(&queues);
                assert_eq!(woken.0.load(Ordering::SeqCst), !is_awake);
                assert_eq!(queues.waiting(), 1);
            }
        }
    }
}
