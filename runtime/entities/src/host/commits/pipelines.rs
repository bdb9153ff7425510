//! Which kinds commit together.
//!
//! All siblings share one pipeline, which saves commits and lets early messages pass between them. A kind gets a pipeline to itself,
//! until two seconds after the reason has passed:
//! - if the store has failed or refused a commit that the kind had a share in;
//! - if its batch is costly, or it had a share in a slow commit, unless it exchanges many messages with its siblings.
//!
//! A joint commit does not show whose share was the cause. So all its kinds leave, and only the kind in trouble stays away.
//!
//! A kind leaves only a pipeline that is idle, and with all its outcomes. So its commits follow each other, in the order of the outcomes.

use std::collections::BTreeMap;
use std::iter::once;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use super::pipeline::{Batch, CHECK_EVERY, Next, Pipeline};
use super::queue::Queue;
use super::share::Sent;
use super::times::Times;
use crate::host::Host;
use crate::host::siblings::Siblings;
use crate::host::terms::job::Outcome;

pub(super) struct Pipelines {
    shared: Pipeline,
    /// Each has one kind.
    own: BTreeMap<u64, Pipeline>,
    times: Times,
}

#[derive(Clone, Copy)]
pub(super) enum PipelineId {
    Shared,
    Own(u64),
}

impl Pipelines {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            shared: Pipeline::new(Vec::new(), now + CHECK_EVERY),
            own: BTreeMap::new(),
            times: Times::default(),
        }
    }

    /// A term begins with a commit, so each kind with a term has a queue.
    pub(super) fn add(&mut self, outcome: Outcome) {
        let host = &outcome.ticket.entity.term.host;
        match self.queue_of(host) {
            Some(queue) => queue.add(outcome),
            None => {
                let mut queue = Queue::new(host.clone());
                queue.add(outcome);
                self.shared.queues.push(queue);
            }
        }
    }

    /// Passes each batch that is due to `send`. Returns when the next may be due without a further outcome, or `None` if all
    /// pipelines are busy.
    pub(super) fn start(
        &mut self,
        siblings: &Siblings,
        now: Instant,
        mut send: impl FnMut(PipelineId, Batch),
    ) -> Option<Instant> {
        self.regroup(siblings, now);

        let own = self.own.iter_mut().map(|(number, pipeline)| (PipelineId::Own(*number), pipeline));
        let idle = once((PipelineId::Shared, &mut self.shared))
            .chain(own)
            .filter(|(_, pipeline)| !pipeline.is_busy());
        let waits = idle.filter_map(|(id, pipeline)| match pipeline.next(&self.times, now) {
            Next::Send(batch) => {
                send(id, batch);
                None
            }
            Next::Wait(until) => Some(until),
        });
        waits.min()
    }

    pub(super) fn settle(&mut self, id: PipelineId, sent: Sent, now: Instant) {
        let pipeline = match id {
            PipelineId::Shared => &mut self.shared,
            PipelineId::Own(number) => self.own.get_mut(&number).expect("a pipeline stays while it is busy"),
        };
        pipeline.settle(sent, &mut self.times, now);
    }

    fn regroup(&mut self, siblings: &Siblings, now: Instant) {
        let has_siblings = self.shared.queues.len() + self.own.len() > 1;
        let belongs_alone =
            |queue: &mut Queue| queue.is_troubled(now) || has_siblings && queue.slows_siblings(now);

        let has_recovered =
            |_: &u64, own: &mut Pipeline| !own.is_busy() && !own.queues.iter_mut().any(belongs_alone);
        for queue in self.own.extract_if(.., has_recovered).flat_map(|(_, own)| own.queues) {
            queue.host.commits.is_alone.store(false, Relaxed);
            self.shared.queues.push(queue);
        }
        if self.shared.is_busy() {
            return;
        }

        let check_at = self.shared.check_at;
        if now >= check_at {
            let hosts = siblings.hosts();
            self.shared
                .queues
                .retain(|queue| !queue.is_empty() || hosts.iter().any(|host| queue.is_of(host)));
        }
        for queue in self.shared.queues.extract_if(.., belongs_alone) {
            queue.host.commits.is_alone.store(true, Relaxed);
            let number = self.own.last_key_value().map_or(0, |(last, _)| last + 1);
            self.own.insert(number, Pipeline::new(vec![queue], check_at));
        }
    }

    fn queue_of(&mut self, host: &Arc<Host>) -> Option<&mut Queue> {
        self.shared.queue_of(host).or_else(|| self.own.values_mut().find_map(|own| own.queue_of(host)))
    }
}
