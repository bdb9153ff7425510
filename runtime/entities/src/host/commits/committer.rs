//! Commits the outcomes of all siblings, as many at a time as have gathered during the previous commit.

use std::future::pending;
use std::sync::Arc;
use std::time::Instant;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use regatta::actor::SpawnOptions;
use regatta::{Context, ExitReason, Received, Runtime};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::pipelines::Pipelines;
use crate::entity::Event;
use crate::host::Host;
use crate::host::alarm;
use crate::host::siblings::{self, Siblings};
use crate::host::terms::job::{Outcome, Ticket};
use crate::time::sleep;

/// Links a balancer to the committer of its host's siblings, and returns the way to that.
pub(crate) fn join(balancer: &Context, host: &Arc<Host>) -> UnboundedSender<Outcome> {
    // Without a store, nothing is committed.
    let (outcomes, received) = mpsc::unbounded_channel();
    if host.store().is_none() {
        return outcomes;
    }

    let start = || {
        let committer =
            Committer { runtime: host.runtime.clone(), siblings: host.siblings.clone(), outcomes: received };
        let options = SpawnOptions { label: Some("committer".to_owned()), ..SpawnOptions::default() };
        siblings::Committer {
            pid: host.runtime.spawn_with(options, |ctx| committer.run(ctx)).pid(),
            outcomes,
        }
    };
    let committer = host.siblings.join(host, balancer.pid(), start);
    balancer.link(committer.pid);
    committer.outcomes
}

struct Committer {
    runtime: Runtime,
    siblings: Arc<Siblings>,
    outcomes: UnboundedReceiver<Outcome>,
}

impl Committer {
    /// It ends with the last balancer.
    async fn run(mut self, mut ctx: Context) -> ExitReason {
        ctx.trap_exit(true);
        let siblings = self.siblings.clone();
        let unlinked = async {
            loop {
                if let Received::Exit { from, reason } = ctx.recv().await
                    && !siblings.goes_on_without(from)
                {
                    return reason;
                }
            }
        };
        tokio::select! {
            biased;
            reason = unlinked => reason,
            () = self.commit_all() => ExitReason::Shutdown,
        }
    }

    async fn commit_all(&mut self) {
        let mut pipelines = Pipelines::new(self.now());
        let mut under_way = FuturesUnordered::new();
        loop {
            // Only those that wait now, so this ends even if entities never pause.
            for _ in 0..self.outcomes.len() {
                if let Ok(outcome) = self.outcomes.try_recv() {
                    pipelines.add(outcome);
                }
            }
            let due_at = pipelines.start(&self.siblings, self.now(), |id, batch| {
                under_way.push(async move { (id, batch.send().await) });
            });

            tokio::select! {
                biased;
                Some((id, sent)) = under_way.next() => pipelines.settle(id, sent, self.now()),
                outcome = self.next_outcome(due_at) => outcome.into_iter().for_each(|it| pipelines.add(it)),
            }
        }
    }

    /// Returns nothing at `until`. Without that, no outcome could begin a commit, so none wakes the committer.
    async fn next_outcome(&mut self, until: Option<Instant>) -> Option<Outcome> {
        let Some(until) = until else { return pending().await };
        let left = until.saturating_duration_since(self.now());
        // The siblings keep the channel open.
        tokio::select! {
            biased;
            Some(outcome) = self.outcomes.recv() => Some(outcome),
            () = sleep(&self.runtime, left) => None,
        }
    }

    fn now(&self) -> Instant {
        self.runtime.clock().now()
    }
}

/// Publishes events in the order of their commits. A slow node loses them, and delays no other.
pub(crate) async fn announce(ctx: Context, mut committed: UnboundedReceiver<(Vec<Event>, Ticket)>) {
    while let Some((events, ticket)) = committed.recv().await {
        for (group, event) in events {
            ctx.runtime().publish(&group, event).await;
        }

        // Timers wait for their events, so a wake-up may have been refused since the commit.
        if ticket.is_wake {
            let entity = ticket.entity.clone();
            drop(ticket);
            alarm::set(&entity, 0);
        }
    }
}
