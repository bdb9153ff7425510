//! Stopping children and waiting for their ends.
//!
//! There may be many children, and the supervisor's mailbox may be full. So the ends are looked for only
//! among what arrived after the first child was asked to end.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use regatta_proto::id::{Pid, Reference};
use regatta_proto::reason::ExitReason;

use crate::actor::{Context, ReceiveMarker, Received};

/// A child that was asked to end.
pub(super) struct StoppingChild {
    pub(super) pid: Pid,
    pub(super) monitor: Reference,
    /// The link was gone already, so that the child's exit may be in the mailbox.
    pub(super) has_exited: bool,
    /// When the child is killed. `None` if it may take any time.
    pub(super) until: Option<Instant>,
}

/// The children that are waited for.
pub(super) struct StoppingChildren {
    /// From before the first child was asked to end.
    marker: ReceiveMarker,
    children: BTreeMap<Reference, StoppingChild>,
    /// The same children, by the time at which they are killed.
    until: BTreeSet<(Instant, Reference)>,
}

impl StoppingChildren {
    pub(super) fn new(ctx: &mut Context) -> Self {
        Self { marker: ctx.receive_marker(), children: BTreeMap::new(), until: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, child: StoppingChild) {
        self.until.extend(child.until.map(|until| (until, child.monitor)));
        self.children.insert(child.monitor, child);
    }

    /// Waits until all have ended, and kills those that are late. Everything else that arrives stays in the
    /// mailbox.
    pub(super) async fn wait(mut self, ctx: &mut Context) {
        let runtime = ctx.runtime();
        let _remote_stop = self
            .children
            .values()
            .any(|child| !runtime.is_here(child.pid))
            .then(|| runtime.begin_remote_stop());

        let mut exited = BTreeSet::new();
        while !self.children.is_empty() {
            let Some(child) = self.next(ctx).await else {
                self.kill_late(ctx);
                continue;
            };
            if child.has_exited {
                exited.insert(child.pid);
            }
        }
        // Exits that arrived before the links were removed.
        while !exited.is_empty() {
            let theirs = |received: &Received| matches!(received, Received::Exit { from, .. } if exited.contains(from));
            let Some(Received::Exit { from, .. }) = ctx.recv_match_timeout(Duration::ZERO, theirs).await
            else {
                return;
            };
            exited.remove(&from);
        }
    }

    /// Waits for the next child that ends. Returns `None` if one is late.
    async fn next(&mut self, ctx: &mut Context) -> Option<StoppingChild> {
        let children = &self.children;
        let theirs = |received: &Received| matches!(received, Received::Down { reference, .. } if children.contains_key(reference));
        let down = match self.until.first() {
            None => ctx.recv_match_after(self.marker, theirs).await,
            Some((until, _)) => {
                let left = until.saturating_duration_since(ctx.runtime().clock().now());
                ctx.recv_match_after_timeout(self.marker, left, theirs).await?
            }
        };
        let (reference, ..) = down.down()?;
        let child = self.children.remove(&reference)?;
        if let Some(until) = child.until {
            self.until.remove(&(until, reference));
        }
        Some(child)
    }

    fn kill_late(&mut self, ctx: &Context) {
        let now = ctx.runtime().clock().now();
        while let Some((until, reference)) = self.until.first().copied()
            && until <= now
        {
            self.until.pop_first();
            if let Some(StoppingChild { pid, .. }) = self.children.get(&reference) {
                tracing::warn!(supervisor = %ctx.pid(), child = %pid, "child did not end in time and is killed");
                ctx.exit(*pid, ExitReason::Killed);
            }
        }
    }
}
