//! Finds a host that answers a query.

use std::sync::Arc;
use std::time::Duration;

use regatta::{Pid, Runtime, ServerRef};

use crate::caller::Entities;
use crate::entity::Durable;
use crate::error::QueryError;
use crate::host::QueryServer;
use crate::placement::{Layout, mix, query_servers_group};
use crate::protocol::{Found, Query, Refusal};
use crate::routes::Routes;
use crate::time::sleep;

pub(super) struct QueryClient {
    pub(super) runtime: Runtime,
    kind: &'static str,
    routes: Arc<Routes>,
    timeout: Duration,
    /// Those that have not failed yet. The last one is asked, for as long as it answers.
    left: Vec<Pid>,
}

impl QueryClient {
    pub(super) fn of<E: Durable>(entities: &Entities<E>) -> Self {
        Self {
            runtime: entities.runtime().clone(),
            kind: E::KIND,
            routes: entities.routes().clone(),
            timeout: entities.timeout,
            left: Vec::new(),
        }
    }

    /// Fails on a node that waits for its calls to end. The pause is for a reader that tries again at once.
    pub(super) async fn check_node(&self) -> Result<(), QueryError> {
        if !self.runtime.is_winding_down() {
            return Ok(());
        }
        sleep(&self.runtime, PAUSE).await;
        Err(QueryError::Unavailable("this node leaves the cluster; resume on another".to_owned()))
    }

    /// Asks one query server after the other, until one answers or the time is over.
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

            // A node that leaves waits for its readers of the feed, which can resume on another.
            if !matches!(query, Query::Scan { .. }) {
                self.check_node().await?;
            }
        }
    }

    fn why_no_server(&self) -> String {
        match Layout::prevailing(&self.runtime, self.kind) {
            Some(Layout { store: None, .. }) => {
                format!("`{}` is hosted in memory, and this needs a store", self.kind)
            }
            _ => self.routes.no_host().to_string(),
        }
    }

    async fn attempt(&self, query: &Query, time_left: Duration) -> Result<Found, Refusal> {
        let query_server = *self.left.last().ok_or_else(|| Refusal::Unavailable(self.why_no_server()))?;
        let query_server = ServerRef::<QueryServer>::from_pid(query_server);

        // That there are no events is no failure, however little time is left.
        let waits = matches!(query, Query::Events { waits: true, .. });
        let timeout = if waits { ANSWER_WITHIN } else { time_left.clamp(PAUSE, ANSWER_WITHIN) };
        let answer = self.runtime.call_timeout(&query_server, query.clone(), timeout).await;
        answer.map_err(|error| {
            Refusal::Unavailable(format!("a host of `{}` has not answered: {error}", self.kind))
        })?
    }

    /// Those of the ready hosts, in another order on each node. That of this node is the last.
    fn ready(&self) -> Vec<Pid> {
        let Some(layout) = self.routes.refresh() else { return Vec::new() };
        let balancers = self.runtime.group_members(layout.group(self.kind));
        let here = self.runtime.incarnation();

        let mut query_servers = self.runtime.group_members(query_servers_group(self.kind));
        query_servers.retain(|query_server| {
            balancers.iter().any(|balancer| balancer.incarnation() == query_server.incarnation())
        });
        query_servers.sort_by_key(|query_server| {
            (query_server.incarnation() == here, mix(query_server.incarnation().raw() ^ here.raw()))
        });
        query_servers
    }
}

pub(super) fn wrong_answer() -> QueryError {
    QueryError::Unavailable("a host has answered another query".to_owned())
}

/// A query server waits for events for a second.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(50);
