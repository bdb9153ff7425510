//! Finds a host that answers a query.

use std::time::Duration;

use regatta::{Pid, Runtime, ServerRef};

use crate::caller::Entities;
use crate::entity::Entity;
use crate::error::{Cause, QueryError};
use crate::host::Clerk;
use crate::placement::{Layout, clerks_group, mix};
use crate::protocol::{Found, Query, Refusal};
use crate::time::sleep;

pub(super) struct Clerks {
    runtime: Runtime,
    kind: &'static str,
    timeout: Duration,
    /// Those that have not failed yet. The last one is asked, for as long as it answers.
    left: Vec<Pid>,
}

impl Clerks {
    pub(super) fn of<E: Entity>(entities: &Entities<E>) -> Self {
        Self {
            runtime: entities.runtime().clone(),
            kind: E::KIND,
            timeout: entities.timeout,
            left: Vec::new(),
        }
    }

    /// Asks one clerk after the other, until one answers or the time is over.
    pub(super) async fn ask(&mut self, query: &Query) -> Result<Found, QueryError> {
        let clock = self.runtime.clock();
        let deadline = clock.now() + self.timeout;

        loop {
            if self.left.is_empty() {
                self.left = self.ready();
            }
            let reason = match self.attempt(query, deadline.saturating_duration_since(clock.now())).await {
                Err(Refusal::Unavailable(reason)) => reason,
                result => return Ok(result?),
            };

            self.left.pop();
            if clock.now() + PAUSE >= deadline {
                return Err(QueryError::Unavailable(reason));
            }
            sleep(&self.runtime, PAUSE).await;
        }
    }

    async fn attempt(&self, query: &Query, time_left: Duration) -> Result<Found, Refusal> {
        let clerk =
            *self.left.last().ok_or_else(|| Refusal::Unavailable(Cause::NoHost(self.kind).to_string()))?;
        let clerk = ServerRef::<Clerk>::from_pid(clerk);

        // That there are no events is no failure, however little time is left.
        let waits = matches!(query, Query::Events { waits: true, .. });
        let timeout = if waits { ANSWER_WITHIN } else { time_left.clamp(PAUSE, ANSWER_WITHIN) };
        let answer = self.runtime.call_timeout(&clerk, query.clone(), timeout).await;
        answer.map_err(|error| {
            Refusal::Unavailable(format!("a host of `{}` has not answered: {error}", self.kind))
        })?
    }

    /// Those of the ready hosts, in another order on each node. That of this node is the last.
    fn ready(&self) -> Vec<Pid> {
        let Some(layout) = Layout::prevailing(&self.runtime, self.kind) else { return Vec::new() };
        let keepers = self.runtime.group_members(layout.group(self.kind));
        let here = self.runtime.incarnation();

        let mut clerks = self.runtime.group_members(clerks_group(self.kind));
        clerks.retain(|clerk| keepers.iter().any(|keeper| keeper.incarnation() == clerk.incarnation()));
        clerks
            .sort_by_key(|clerk| (clerk.incarnation() == here, mix(clerk.incarnation().raw() ^ here.raw())));
        clerks
    }
}

pub(super) fn wrong_answer() -> QueryError {
    QueryError::Unavailable("a host has answered another query".to_owned())
}

/// A clerk waits for events for a second.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(50);
