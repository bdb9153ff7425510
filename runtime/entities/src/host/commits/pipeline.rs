//! Kinds that commit together. They have one commit under way at a time, and later changes wait for the next one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use regatta::fault_point;

use super::group::Group;
use super::queue::{BATCH_ENTITIES_MAX, Queue};
use super::share::{Sent, Share};
use super::times::Times;
use super::{apart, joint};
use crate::host::Host;
use crate::host::terms::direct::Direct;
use crate::host::terms::term::Term;

pub(super) struct Pipeline {
    pub(super) queues: Vec<Queue>,
    /// Now and then the epochs of all shards are checked, so that an idle one also learns that it has lost its own.
    pub(super) check_at: Instant,
    is_busy: bool,
    /// Whether the commit under way checks them.
    is_checking: bool,
    /// Until when the next batch waits for the receivers of its early messages, once it has begun to.
    receivers_by: Option<Instant>,
}

/// What an idle pipeline does next.
pub(super) enum Next {
    Send(Batch),
    /// Until then, or until it gets an outcome.
    Wait(Instant),
}

pub(super) enum Batch {
    Joint(Vec<Share>),
    Apart(Share),
}

impl Pipeline {
    pub(super) const fn new(queues: Vec<Queue>, check_at: Instant) -> Self {
        Self { queues, check_at, is_busy: false, is_checking: false, receivers_by: None }
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.is_busy
    }

    pub(super) fn queue_of(&mut self, host: &Arc<Host>) -> Option<&mut Queue> {
        self.queues.iter_mut().find(|queue| queue.is_of(host))
    }

    /// After [`Next::Send`], it is busy until the batch is [settled](Self::settle).
    pub(super) fn next(&mut self, times: &Times, now: Instant) -> Next {
        debug_assert!(!self.is_busy, "a kind has at most one commit under way");
        let next = match self.queues.iter_mut().find_map(|queue| queue.refused.pop()) {
            Some(share) => Next::Send(Batch::Apart(share)),
            None => self.next_batch(times.ordinary_at, now),
        };
        self.is_busy = matches!(next, Next::Send(_));
        if self.is_busy {
            self.set_sent_at(Some(now));
        }
        next
    }

    pub(super) fn settle(&mut self, sent: Sent, times: &mut Times, now: Instant) {
        self.is_busy = false;
        if std::mem::take(&mut self.is_checking) {
            self.check_at = now + CHECK_EVERY;
        }

        match sent {
            Sent::Committed { shares, fenced, took } => {
                self.note_time(&shares, took, times, now);
                let is_accepted = |term: &Term| !fenced.contains(&term.shard);
                shares.iter().for_each(|share| share.note_messages(is_accepted));
                shares.into_iter().for_each(|share| share.settle(is_accepted));
            }
            Sent::Refused(shares) => {
                for mut share in shares {
                    share.note_no_effect();
                    share.host.commits.note_trouble(now);
                    self.queue_of_sent(&share).refused.push(share);
                }
            }
            Sent::Failed(shares, error) => {
                for share in shares {
                    self.queue_of_sent(&share).failed(&share.groups);
                    share.fail(error.clone());
                }
            }
        }

        // Last, so that the prober cannot take a failed commit for one that has succeeded.
        self.set_sent_at(None);
    }

    fn set_sent_at(&self, at: Option<Instant>) {
        self.queues.iter().for_each(|queue| *queue.host.commits.sent_at.lock() = at);
    }

    fn next_batch(&mut self, ordinary_at: Option<Instant>, now: Instant) -> Next {
        let due = self.queues.iter_mut().filter_map(|queue| queue.due_at(ordinary_at, now));
        let mut due_at = due.fold(self.check_at, Instant::min);
        if self.queues.iter_mut().any(Queue::awaits_receiver) {
            due_at = due_at.max(*self.receivers_by.get_or_insert(now + RECEIVERS_WITHIN));
        }
        if now < due_at {
            return Next::Wait(due_at);
        }
        self.receivers_by = None;

        let entities_max = if fault_point!("a batch has one outcome") { 1 } else { BATCH_ENTITIES_MAX };
        let mut batch =
            self.queues.iter_mut().flat_map(|queue| queue.take(entities_max, ordinary_at, now)).collect();
        self.add_senders(&mut batch);

        let mut checked = Vec::new();
        if now >= self.check_at {
            self.is_checking = true;
            self.queues.iter_mut().for_each(Queue::fade);
            checked.extend(self.queues.iter().flat_map(|queue| queue.host.terms.all()));
        }

        // A kind that makes no joint commits has a pipeline to itself.
        let mut shares = Share::split(batch, checked.into_iter());
        let is_apart =
            |share: &Share| share.host.joint_store().is_none() || share.host.commits.is_troubled(now);
        Next::Send(match &shares[..] {
            [only] if is_apart(only) => Batch::Apart(shares.remove(0)),
            _ => Batch::Joint(shares),
        })
    }

    /// Adds the senders of all early messages in the batch, and theirs. The receiver of a sender that has left the pipeline is void.
    fn add_senders(&mut self, batch: &mut Vec<Group>) {
        let mut next = 0;
        while next < batch.len() && !self.queues.iter().all(Queue::is_empty) {
            let senders =
                batch[next].direct_messages().filter_map(Direct::uncommitted).map(|early| &early.sender);
            let senders =
                Vec::from_iter(senders.filter_map(|it| self.queue_of(&it.term.host)?.take_entity(it)));
            batch.extend(senders);
            next += 1;
        }
    }

    fn note_time(&mut self, shares: &[Share], took: Duration, times: &mut Times, now: Instant) {
        let is_slow = times.note(shares, took, now);
        let total_bytes = shares.iter().flat_map(|share| &share.groups).map(Group::bytes).sum();
        for share in shares {
            let queue = self.queue_of_sent(share);
            queue.committed(&share.groups, total_bytes, took, now);
            if is_slow && !share.groups.is_empty() {
                queue.note_costly(now);
            }
        }
    }

    fn queue_of_sent(&mut self, share: &Share) -> &mut Queue {
        self.queue_of(&share.host).expect("no kind leaves a pipeline that is busy")
    }
}

impl Batch {
    pub(super) async fn send(self) -> Sent {
        match self {
            Self::Joint(shares) => joint::send(shares).await,
            Self::Apart(share) => apart::send(share).await,
        }
    }
}

/// A quarter of the time in which a lost node's shards are taken over.
pub(super) const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How long a batch waits for the receivers of its early messages. A handler takes microseconds, and a commit longer than this.
const RECEIVERS_WITHIN: Duration = Duration::from_millis(1);
