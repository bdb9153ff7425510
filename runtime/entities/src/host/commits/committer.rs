//! Commits the outcomes of all siblings, as many at a time as have gathered during the previous commit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use regatta::actor::SpawnOptions;
use regatta::{Context, ExitReason, Received, Runtime, fault_point};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};

use super::batches::Batches;
use super::share::Share;
use super::{apart, joint};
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
        let committer = Committer {
            runtime: host.runtime.clone(),
            siblings: host.siblings.clone(),
            outcomes: received,
            batches: Batches::default(),
        };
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
    batches: Batches,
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
        let mut check_at = self.now() + CHECK_EVERY;
        loop {
            self.siblings.batch_rows.set(self.batches.rows_max() as u64);
            self.gather();
            let until = self.now() + RECEIVERS_WITHIN;
            while self.batches.awaits_receiver() && self.now() < until {
                self.wait_for_outcome(until).await;
                self.gather();
            }

            let now = self.now();
            let batch =
                self.batches.take(if fault_point!("a batch has one outcome") { 1 } else { BATCH_MAX }, now);
            if batch.is_empty() && now < check_at {
                self.wait_for_outcome(self.batches.next_at().map_or(check_at, |at| at.min(check_at))).await;
                continue;
            }

            // Now and then the epochs of all shards are checked, so that an idle one also learns that it has lost its own.
            let hosts = if now >= check_at { self.siblings.hosts() } else { Vec::new() };
            self.send(Share::split(batch, hosts.iter().flat_map(|host| host.terms.all()))).await;
            if now >= check_at {
                check_at = self.now() + CHECK_EVERY;
            }
        }
    }

    fn gather(&mut self) {
        // Only those that wait now, so this ends even if entities never pause.
        for _ in 0..self.outcomes.len() {
            if let Ok(outcome) = self.outcomes.try_recv() {
                self.batches.add(outcome);
            }
        }
    }

    /// The siblings keep the channel open.
    async fn wait_for_outcome(&mut self, until: Instant) {
        let left = until.saturating_duration_since(self.now());
        tokio::select! {
            biased;
            Some(outcome) = self.outcomes.recv() => self.batches.add(outcome),
            () = sleep(&self.runtime, left) => {}
        }
    }

    async fn send(&mut self, mut shares: Vec<Share>) {
        let takes_joint = shares.first().is_some_and(|share| share.host.joint_store().is_some());
        if takes_joint && !self.siblings.are_apart(self.now()) {
            shares = joint::send(shares, &mut self.batches).await;
        }

        // Only a joint commit can verify a direct message.
        for group in shares.iter().flat_map(|share| &share.groups) {
            if group.direct_messages().next().is_some() {
                group.entity.void();
            }
        }
        let mut sending: FuturesUnordered<_> = shares.into_iter().map(apart::send).collect();
        while let Some(sent) = sending.next().await {
            sent.into_iter().for_each(|sent| sent.settle(&mut self.batches));
        }
    }

    fn now(&self) -> Instant {
        self.runtime.clock().now()
    }
}

/// Publishes events in the order of their commits. This may wait for a slow node, which commits must not.
pub(crate) async fn announce(ctx: Context, mut committed: UnboundedReceiver<(Vec<Event>, Ticket)>) {
    while let Some((events, ticket)) = committed.recv().await {
        for (group, event) in events {
            ctx.send_group(group, event).await;
        }

        // Timers wait for their events, so a wake-up may have been refused since the commit.
        if ticket.is_wake {
            let entity = ticket.entity.clone();
            drop(ticket);
            alarm::set(&entity, 0);
        }
    }
}

/// Entities in one batch.
const BATCH_MAX: usize = 1_024;
/// A quarter of the time in which a lost node's shards are taken over.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// How long a batch waits for the receivers of its early messages. A handler takes microseconds, and a commit longer than this.
const RECEIVERS_WITHIN: Duration = Duration::from_millis(1);
