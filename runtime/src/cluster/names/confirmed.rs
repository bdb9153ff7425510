//! Global names that a majority of the nodes confirms, so that at most one process holds each, even in a
//! split cluster.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use regatta_proto::engine::ConfirmRequest;
use regatta_proto::id::{Name, ParseIdError, Pid};
pub use regatta_proto::registry::{FencingToken, Quorum};
use thiserror::Error;
use tokio::sync::oneshot;

use crate::actor::RegisterError;
use crate::actor::registry::GlobalUse;
use crate::cluster::core::Core;
use crate::cluster::error::UNKNOWN_SIZE;
use crate::cluster::node::ClusterNode;

/// Options of [`ClusterNode::register_global_confirmed`].
#[derive(Debug, Clone, Copy, Default)]
pub struct ConfirmName {
    /// How many nodes must confirm the name. Default: more than half of the
    /// [expected](crate::cluster::ClusterNodeBuilder::expect_nodes) nodes, or of those that this one knows if they are more.
    pub quorum: Quorum,
    /// How long the registration may take. Default: [`Limits::call_timeout`](crate::Limits::call_timeout), 5
    /// s.
    ///
    /// Allow for nodes that have just started: a node does not vote during its first
    /// [`Limits::lease`](crate::Limits::lease), 3 s by default.
    pub deadline: Option<Duration>,
}

/// Why a name was not confirmed. The process does not hold it, and the votes that it had received are
/// returned.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ConfirmNameError {
    /// Another process holds the name, or is being confirmed as its holder. The name was not registered.
    #[error("the name is taken by a process of \"{node}\"")]
    Taken {
        /// The node of that process.
        node: String,
    },
    /// Too few nodes had confirmed the name by the deadline. This node is on the minority side of a split, or
    /// most of the others started less than one [`Limits::lease`](crate::Limits::lease) ago. Try again when
    /// it is connected to more of them. The name was not registered.
    #[error("only {granted} of {needed} required nodes confirmed the name by the deadline")]
    NoQuorum {
        /// How many nodes had confirmed it, including this one.
        granted: usize,
        /// How many are required.
        needed: usize,
    },
    /// The node does not [know the size of its cluster](ClusterNode::knows_cluster_size). The name was not registered.
    #[error("{UNKNOWN_SIZE}")]
    UnknownSize,
    /// This node already has as many global names and group memberships as other nodes accept from one node. The name
    /// was not registered.
    #[error(
        "this node already has {max} global names and group memberships, the most that other nodes accept"
    )]
    TooMany {
        /// The limit, [`Limits::names_per_peer_max`](crate::Limits::names_per_peer_max).
        max: usize,
    },
    /// The process has ended, or is not on this node. The name was not registered.
    #[error("no such process on this node")]
    NoProc,
    /// The node was shut down. The name was not registered.
    #[error("this node was shut down")]
    Shutdown,
    /// The text is not a valid process name. The name was not registered.
    #[error(transparent)]
    BadName(#[from] ParseIdError),
    /// The [roster](crate::cluster::Roster) had not listed the name by the deadline. [`ClusterNode::readiness`] tells whether the
    /// node is still joining or stands aside; otherwise the database has failed or is slow. The name was not
    /// registered.
    #[error(
        "the roster has not confirmed the name by the deadline; try again when the node is ready and reaches its database"
    )]
    NoRoster,
    /// The roster has as many names as it may. The name was not registered.
    #[error(
        "the roster already has {max} confirmed names; release some, or raise `Limits::confirmed_names_max`"
    )]
    RosterFull {
        /// The limit, [`Limits::confirmed_names_max`](crate::Limits::confirmed_names_max).
        max: usize,
    },
}

impl From<regatta_proto::registry::ConfirmError> for ConfirmNameError {
    fn from(error: regatta_proto::registry::ConfirmError) -> Self {
        use regatta_proto::registry::ConfirmError;
        match error {
            ConfirmError::Taken(owner) => Self::Taken { node: owner.node.to_string() },
            ConfirmError::NoQuorum { granted, needed } => Self::NoQuorum { granted, needed },
            ConfirmError::TooMany { max } => Self::TooMany { max },
            ConfirmError::NoProc => Self::NoProc,
            ConfirmError::NoRoster => Self::NoRoster,
            ConfirmError::RosterFull { max } => Self::RosterFull { max },
            _ => Self::Shutdown,
        }
    }
}

impl ClusterNode {
    /// Registers a process of this node under a global name that at most one process holds, even in a split
    /// cluster.
    ///
    /// The process gets the name once a majority of the nodes has confirmed that no other process holds it.
    /// It keeps the name for as long as a majority goes on confirming that; the node asks four times per
    /// [`Limits::lease`](crate::Limits::lease). On the minority side of a split no process gets the name, and
    /// a process that holds it loses it before the majority may give it to another. It then gets an exit signal with
    /// [`ExitReason::name_lost`](crate::ExitReason::name_lost), at which a server stops in order.
    ///
    /// With a [roster](crate::cluster::Roster), the database confirms the name instead, and [`ConfirmName::quorum`] has no effect.
    /// The process loses the name when its node has not reached the database for a lease, or stands aside.
    ///
    /// The returned token is higher than those of all earlier holders. A process on a machine that was
    /// suspended may still believe that it holds the name; services that it writes to can reject it by its
    /// old token.
    ///
    /// While a holder's node is only unreachable, other nodes still list the name, because they cannot tell whether the
    /// lease has expired. An attempt to register the name asks the voters, and fails with `Taken` by its deadline if
    /// the lease is still running.
    ///
    /// The process may already have the name as a local or global one. If it has the name confirmed, it gets its token again,
    /// and keeps its options.
    ///
    /// Cancel safe: if the future is dropped, the registration is undone.
    ///
    /// ```
    /// use regatta::cluster::ConfirmName;
    /// # use regatta::{ClusterNode, Identity, Limits, Runtime};
    ///
    /// # #[tokio::main]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let id = Identity::generate()?;
    /// # let limits = Limits { lease: std::time::Duration::from_millis(100), ..Limits::default() };
    /// # let builder = ClusterNode::builder("london", Runtime::new(), &id).limits(limits);
    /// # let addr = "127.0.0.1:0".parse()?;
    /// let london = builder.expect_nodes(1).bind(addr)?; // as many as the cluster has
    ///
    /// let leader = london.runtime().spawn(|_| std::future::pending::<()>());
    /// let token = london.register_global_confirmed("leader", leader.pid(), ConfirmName::default()).await?;
    /// assert_eq!(london.fencing_token("leader"), Some(token));
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// [`ConfirmNameError`], at the latest when the deadline passes. Nothing was changed then.
    pub async fn register_global_confirmed(
        &self,
        name: impl Into<String>,
        pid: Pid,
        options: ConfirmName,
    ) -> Result<FencingToken, ConfirmNameError> {
        self.core().register_confirmed(Name::new(name.into())?, pid, options, Tenure::Lease).await
    }

    /// As [`register_global_confirmed`](Self::register_global_confirmed), for a process whose every effect is fenced by the
    /// resource that it writes to.
    ///
    /// With a [roster](crate::cluster::Roster), the process keeps the name while the database is away. So another process may get
    /// the name before this one learns of that, but only while [`has_lease`](Self::has_lease) is `false` here. With majorities,
    /// there is no difference.
    ///
    /// # Errors
    /// As [`register_global_confirmed`](Self::register_global_confirmed).
    pub async fn register_global_fenced(
        &self,
        name: impl Into<String>,
        pid: Pid,
        options: ConfirmName,
    ) -> Result<FencingToken, ConfirmNameError> {
        self.core().register_confirmed(Name::new(name.into())?, pid, options, Tenure::Fenced).await
    }

    /// Whether the node has a [roster](crate::cluster::Roster) or [`expect_nodes`](crate::cluster::ClusterNodeBuilder::expect_nodes).
    /// Without both, it refuses confirmed names and unique processes, unless they give a size with [`Quorum::Of`].
    #[doc(hidden)]
    #[must_use]
    pub fn knows_cluster_size(&self) -> bool {
        self.core().knows_voters(Quorum::Majority)
    }

    /// The fencing token of a global name's holder, as this node sees it. `None` if no process holds the
    /// name, or if it was registered without confirmation.
    #[must_use]
    pub fn fencing_token(&self, name: &str) -> Option<FencingToken> {
        self.core().owner(name).and_then(|owner| owner.token)
    }
}

/// How long a process keeps a name that a roster has confirmed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Tenure {
    /// Until the lease of its node ends.
    Lease,
    /// Until its node learns that the roster no longer lists it.
    Fenced,
    /// As with `Lease`, and the process is killed then.
    Unique,
}

impl Core {
    pub(crate) async fn register_confirmed(
        self: &Arc<Self>,
        name: Name,
        pid: Pid,
        options: ConfirmName,
        tenure: Tenure,
    ) -> Result<FencingToken, ConfirmNameError> {
        let ConfirmName { quorum, deadline } = options;
        if !self.knows_voters(quorum) {
            return Err(ConfirmNameError::UnknownSize);
        }
        // Tracked first: from now on, names are withdrawn when the process ends.
        if pid.incarnation() != self.id.incarnation || !self.runtime.track(pid) {
            return Err(ConfirmNameError::NoProc);
        }
        if let Some(token) =
            self.owner(name.as_str()).filter(|owner| owner.pid == pid).and_then(|owner| owner.token)
        {
            return Ok(token);
        }
        // If this attempt failed, it would undo the other one.
        if self.read_engine(|engine| engine.is_confirming(name.as_str(), pid.serial())) {
            return Err(ConfirmNameError::Taken { node: self.id.name.to_string() });
        }

        let usage =
            if matches!(tenure, Tenure::Unique) { GlobalUse::Exclusive } else { GlobalUse::Registered };
        self.runtime.add_global_name(name.clone(), pid, usage).map_err(|error| match error {
            RegisterError::Taken { .. } => ConfirmNameError::Taken { node: self.id.name.to_string() },
            _ => ConfirmNameError::NoProc,
        })?;
        let call = self.awaited.number();
        let (done, outcome) = oneshot::channel();
        self.awaited.confirms.lock().insert(call, done);
        let mut attempt = Attempting { core: self, call, name: &name, pid, confirmed: false };
        let request = ConfirmRequest {
            call,
            name: name.clone(),
            serial: pid.serial(),
            quorum,
            deadline: deadline.unwrap_or(self.awaited.call_timeout),
        };
        self.confirm(request, tenure);
        // If the process has ended by now, that may have been handled before there was an attempt to
        // withdraw.
        if !self.runtime.is_alive(pid) {
            return Err(ConfirmNameError::NoProc);
        }
        let outcome = outcome.await.unwrap_or(Err(regatta_proto::registry::ConfirmError::Shutdown));
        let token = outcome.inspect_err(|_| self.runtime.note_refused_name(pid))?;
        attempt.confirmed = true;
        Ok(token)
    }

    /// Otherwise nodes that start before they find each other would each be a majority of one.
    pub(super) fn knows_voters(&self, quorum: Quorum) -> bool {
        let is_expected =
            || self.read_engine(|engine| engine.voters(self.runtime.clock().now()).expected.is_some());
        matches!(quorum, Quorum::Of(1..)) || self.standing.get().is_some() || is_expected()
    }

    fn confirm(&self, request: ConfirmRequest, tenure: Tenure) {
        self.with_engine(|now, engine, host| {
            self.withdraw_if_ended(now, engine, &request.name, host);
            match tenure {
                Tenure::Lease | Tenure::Unique => engine.confirm(now, request, host),
                Tenure::Fenced => engine.confirm_fenced(now, request, host),
            }
        });
        if self.standing.get().is_some() {
            // Wakes the task of the roster.
            self.changed();
        }
    }
}

/// A registration that is under way. Undoes it when dropped, unless it was confirmed.
struct Attempting<'a> {
    core: &'a Arc<Core>,
    call: u64,
    name: &'a Name,
    pid: Pid,
    confirmed: bool,
}

impl fmt::Debug for Attempting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Attempting").field("name", self.name).field("pid", &self.pid).finish_non_exhaustive()
    }
}

impl Drop for Attempting<'_> {
    fn drop(&mut self) {
        self.core.awaited.confirms.lock().remove(&self.call);
        if !self.confirmed {
            let (name, serial) = (self.name.as_str(), self.pid.serial());
            self.core.with_engine(|now, engine, host| engine.cancel_confirm(now, name, serial, host));
            self.core.clear_registration(name, self.pid);
        }
    }
}
