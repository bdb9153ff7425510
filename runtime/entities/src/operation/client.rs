//! Sends an operation to the owner of its key, and waits for its end.

use std::time::Duration;

use regatta::{CallError, Pid, Runtime, ServerRef};
use thiserror::Error;

use super::{Done, Operation, Progress, Request};
use crate::caller::Entities;
use crate::entity::Durable;
use crate::error::QueryError;
use crate::host::OperationServer;
use crate::placement::{Layout, mix, operation_servers_group};
use crate::protocol::is_key;
use crate::store::StoreId;
use crate::time::sleep;

/// What is left after an [erasure](Entities::erase).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Erased {
    /// The projections whose tables may still have the key, each with the reason. A rebuild goes on by itself.
    pub projections: Vec<(String, String)>,
}

impl<E: Durable> Entities<E> {
    /// Erases all that the store has of a key: its state and timers, its effects, the messages to and from it that still wait, its
    /// events and its request ids. The next call meets the default.
    ///
    /// An effect that runs is dropped, and so is a handler that has not ended after a second. The sender of an erased `ask` gets a
    /// [cancellation](crate::typed::AskError::Cancelled). Each projection [removes the key](crate::Projection::erase) or is rebuilt;
    /// this waits up to 5 s for that, and returns those that are not done. Backups, logs and copies in other
    /// entities stay.
    ///
    /// It takes as long as the store needs, also beyond the timeout of a call. With an ACL, it needs `send` on `entity-admin/*`.
    /// If the future is dropped, the erasure may stay incomplete.
    ///
    /// ```
    /// # use regatta_entities::{Entities, QueryError, typed::Durable};
    /// async fn close_account<E: Durable>(customers: &Entities<E>, customer: &str) -> Result<(), QueryError> {
    ///     for (projection, reason) in customers.erase(customer).await?.projections {
    ///         println!("{projection} may still have the customer: {reason}");
    ///     }
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    /// [`QueryError`]: the key is not valid, or the erasure was interrupted. A part may be erased; call it again.
    pub async fn erase(&self, key: &str) -> Result<Erased, QueryError> {
        if !is_key(key) {
            return Err(QueryError::BadKey(key.len()));
        }
        let caller = Caller::new(self.runtime(), E::KIND, key, Operation::Erase);
        let erased = Caller { store: self.routes().store(), ..caller }.finish(self.timeout).await;
        let done = erased.map_err(|error| QueryError::Unavailable(error.to_string()))?;
        Ok(Erased { projections: done.projections.into_iter().map(|it| (it.name, it.reason)).collect() })
    }
}

/// Why an operation has not come to its end.
#[derive(Debug, Clone, PartialEq, Error)]
pub(crate) enum OperationError {
    #[error("{0}; it may be done in part, so repeat it")]
    Interrupted(String),
    #[error("{0}; nothing was changed")]
    Refused(String),
}

impl OperationError {
    /// The same, as a part of a larger operation.
    pub(crate) fn into_interrupted(self) -> Self {
        Self::Interrupted(self.into_reason())
    }

    /// Without what it has changed.
    pub(crate) fn into_reason(self) -> String {
        let (Self::Interrupted(reason) | Self::Refused(reason)) = self;
        reason
    }
}

/// The caller's side of one operation.
pub(crate) struct Caller<'a> {
    runtime: &'a Runtime,
    request: Request,
    /// The kind whose hosts are asked.
    hosts: &'a str,
    /// The store that the caller has used before.
    store: Option<StoreId>,
    server: Option<Pid>,
}

impl<'a> Caller<'a> {
    pub(crate) fn new(runtime: &'a Runtime, kind: &'a str, key: &str, operation: Operation) -> Self {
        let id = mix(runtime.incarnation().raw() ^ mix(runtime.new_reference().raw()));
        let request = Request { id, kind: kind.to_owned(), key: key.to_owned(), operation };
        Self { runtime, request, hosts: kind, store: None, server: None }
    }

    /// Asks the hosts of another kind, which has the same store.
    pub(crate) const fn through(mut self, hosts: &'a str) -> Self {
        self.hosts = hosts;
        self
    }

    /// Goes on with an operation that an earlier caller has begun.
    pub(crate) const fn with_id(mut self, id: u64) -> Self {
        self.request.id = id;
        self
    }

    /// Waits for the end. It gives up when no owner has worked on it for `patience`.
    pub(crate) async fn finish(mut self, patience: Duration) -> Result<Done, OperationError> {
        loop {
            if let Some(done) = self.advance(patience).await? {
                return Ok(done);
            }
        }
    }

    /// Waits until an owner answers. `None` if the operation still runs.
    pub(crate) async fn advance(&mut self, patience: Duration) -> Result<Option<Done>, OperationError> {
        let deadline = self.runtime.clock().now() + patience;
        let mut is_redirected = false;
        let mut may_have_run = false;
        loop {
            let reason = match self.ask().await {
                Progress::Done(done) => return Ok(Some(done)),
                Progress::Running => return Ok(None),
                Progress::Failed(reason) => return Err(OperationError::Interrupted(reason)),
                Progress::Refused(reason) if may_have_run => return Err(OperationError::Interrupted(reason)),
                Progress::Refused(reason) => return Err(OperationError::Refused(reason)),
                Progress::Elsewhere(server) if !is_redirected => {
                    is_redirected = true;
                    self.server = Some(server);
                    continue;
                }
                Progress::Elsewhere(_) => "the shard is moving".to_owned(),
                Progress::Interrupted(reason) => reason,
            };

            if self.runtime.clock().now() + PAUSE >= deadline {
                return Err(OperationError::Interrupted(reason));
            }
            is_redirected = false;
            may_have_run = true;
            self.server = None;
            sleep(self.runtime, PAUSE).await;
        }
    }

    async fn ask(&mut self) -> Progress {
        let Some(server) = self.server.or_else(|| self.any_server()) else {
            return Progress::Interrupted(format!(
                "no node of this release or a later one hosts `{}`",
                self.hosts
            ));
        };
        self.server = Some(server);

        let server = ServerRef::<OperationServer>::from_pid(server);
        let failed = |error: CallError| {
            let right = "with an ACL, this needs `send` on `entity-admin/*`";
            Progress::Interrupted(format!("a host of `{}` has not answered: {error} ({right})", self.hosts))
        };
        self.runtime.call_timeout(&server, self.request.clone(), ANSWER_WITHIN).await.unwrap_or_else(failed)
    }

    /// That of this node if it has one. Any server knows the owner.
    fn any_server(&self) -> Option<Pid> {
        let here = self.runtime.incarnation();
        let layout = Layout::for_caller(self.runtime, self.hosts, self.store);
        let has_store = |node| layout.is_some_and(|layout| layout.is_that_of(self.runtime, self.hosts, node));
        let mut servers = self.runtime.group_members(operation_servers_group(self.hosts));
        servers.retain(|server| server.incarnation() == here || has_store(server.incarnation()));

        let random = self.runtime.new_reference().raw();
        servers
            .into_iter()
            .max_by_key(|server| (server.incarnation() == here, mix(server.incarnation().raw() ^ random)))
    }
}

/// A server answers within a second, also if the operation goes on.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// About the time in which a shard moves.
const PAUSE: Duration = Duration::from_millis(50);
