//! The requests that a supervisor handles. It is a server, so they can come from any node.

use std::fmt;
use std::time::Duration;

use regatta_proto::id::Pid;
use regatta_proto::limits::NEVER;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::run::Supervisor;
use super::spec::{ChildKind, ChildSpec, Restart};
use crate::actor::cell::IN_INIT;
use crate::actor::{Runtime, current};
use crate::server::{CALL_TIMEOUT, CallError, LocalOnly, ServerRef, StartError};

/// A request to a supervisor. Usually made with the methods of [`ServerRef<Supervisor>`](ServerRef).
#[derive(Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SupervisorRequest {
    /// Lists the children.
    WhichChildren,
    /// Counts the children.
    CountChildren,
    /// Starts another child. Only on the supervisor's own node, because a spec contains code.
    StartChild(LocalOnly<ChildSpec>),
    /// Starts a stopped child again.
    RestartChild(String),
    /// Stops the child with this id.
    TerminateChild(String),
    /// Stops the child with this pid.
    TerminateChildPid(Pid),
    /// Removes a stopped child.
    DeleteChild(String),
}

/// The reply to a [`SupervisorRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum SupervisorReply {
    /// To [`SupervisorRequest::WhichChildren`].
    Children(Vec<ChildInfo>),
    /// To [`SupervisorRequest::CountChildren`].
    Counts(ChildCounts),
    /// The child was started.
    Started(Pid),
    /// The request was carried out.
    Done,
    /// The request was not carried out.
    Failed(ChildError),
}

/// A child of a supervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildInfo {
    /// Its id.
    pub id: String,
    /// Whether it runs.
    pub state: ChildState,
    /// Whether it is a supervisor itself.
    pub kind: ChildKind,
    /// When it is restarted.
    pub restart: Restart,
    /// How often the strategy has restarted it.
    pub restarts: u64,
    /// The time since the last of these restarts.
    pub since_restart: Option<Duration>,
}

impl ChildInfo {
    /// The pid, if the child runs.
    #[must_use]
    pub const fn pid(&self) -> Option<Pid> {
        if let ChildState::Running(pid) = self.state { Some(pid) } else { None }
    }
}

/// Whether a child runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChildState {
    /// It runs, as this process.
    Running(Pid),
    /// Its last start failed or must wait, and is tried again.
    Restarting,
    /// It has ended or was stopped.
    Stopped,
}

/// The number of children of a supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, Serialize, Deserialize)]
pub struct ChildCounts {
    /// All children.
    pub specs: u64,
    /// Children that run.
    pub active: u64,
    /// Children that are supervisors.
    pub supervisors: u64,
    /// Children that are not supervisors.
    pub workers: u64,
}

/// Why a supervisor did not carry out a request. Its children are as before.
#[derive(Debug, Clone, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ChildError {
    /// It has no such child.
    #[error("no such child")]
    NotFound,
    /// The child runs.
    #[error("the child is running as {0}")]
    Running(Pid),
    /// The child is being restarted.
    #[error("the child is being restarted")]
    Restarting,
    /// A stopped child has this id. Restart it, or delete it first.
    #[error("a stopped child has this id")]
    AlreadyPresent,
    /// The child did not start.
    #[error(transparent)]
    Start(StartError),
}

/// Why a request to a supervisor failed.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum SupervisorError {
    /// The call failed. The request may have been carried out if [`CallError::may_have_happened`] says so.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The supervisor did not carry out the request. After [`StartError::Unreachable`], a process may still run on a
    /// node that has not answered, until its link ends it.
    #[error(transparent)]
    Child(#[from] ChildError),
    /// The reply was not one to the request: the supervisor has another version. The request may have been carried out.
    #[error("unexpected reply from the supervisor")]
    UnexpectedReply,
}

impl SupervisorError {
    /// Whether the supervisor may have carried out the request, for example before it ended or its connection was lost.
    #[must_use]
    pub const fn may_have_happened(&self) -> bool {
        match self {
            Self::Call(error) => error.may_have_happened(),
            // The child was not added, but a process may run on a node that has not answered, until its link ends it.
            Self::Child(ChildError::Start(StartError::Unreachable(_))) | Self::UnexpectedReply => true,
            Self::Child(_) => false,
        }
    }
}

/// A supervisor handles one request at a time, and none while it starts or stops a child. A request that changes its children
/// waits without a limit, as in OTP, unless a server makes it in its `init`. Then it times out after 5 s, like the other
/// requests. Neither a timeout nor dropping the future cancels a request.
impl ServerRef<Supervisor> {
    /// Lists the children, in the order of their start.
    ///
    /// # Errors
    /// [`SupervisorError::Call`].
    pub async fn which_children(&self, rt: &Runtime) -> Result<Vec<ChildInfo>, SupervisorError> {
        match rt.call(self, SupervisorRequest::WhichChildren).await? {
            SupervisorReply::Children(children) => Ok(children),
            other => Err(other.error()),
        }
    }

    /// Counts the children.
    ///
    /// # Errors
    /// [`SupervisorError::Call`].
    pub async fn count_children(&self, rt: &Runtime) -> Result<ChildCounts, SupervisorError> {
        match rt.call(self, SupervisorRequest::CountChildren).await? {
            SupervisorReply::Counts(counts) => Ok(counts),
            other => Err(other.error()),
        }
    }

    /// Adds a child and starts it, after the others. The supervisor must be on this node.
    ///
    /// # Errors
    /// [`SupervisorError`]. Unless it [may have happened](SupervisorError::may_have_happened), the child was not added.
    pub async fn start_child(&self, rt: &Runtime, child: ChildSpec) -> Result<Pid, SupervisorError> {
        // The caller waits, so that the supervisor stays free for its other children.
        if let Some(joining) =
            rt.remote().filter(|_| child.starter.needs_peers()).and_then(|node| node.joining())
        {
            joining.await;
        }
        started(self.change(rt, SupervisorRequest::StartChild(LocalOnly(child))).await?)
    }

    /// Starts a stopped child again.
    ///
    /// # Errors
    /// [`SupervisorError`]. Unless it [may have happened](SupervisorError::may_have_happened), the child is as before.
    pub async fn restart_child(&self, rt: &Runtime, id: impl Into<String>) -> Result<Pid, SupervisorError> {
        started(self.change(rt, SupervisorRequest::RestartChild(id.into())).await?)
    }

    /// Stops a child. Unless it is temporary, the supervisor keeps it, and
    /// [`restart_child`](Self::restart_child) starts it again.
    ///
    /// # Errors
    /// [`SupervisorError`].
    pub async fn terminate_child(&self, rt: &Runtime, id: impl Into<String>) -> Result<(), SupervisorError> {
        done(self.change(rt, SupervisorRequest::TerminateChild(id.into())).await?)
    }

    /// Stops the child with this pid. With [`Strategy::Dynamic`](super::Strategy::Dynamic), children have no
    /// other name.
    ///
    /// # Errors
    /// [`SupervisorError`].
    pub async fn terminate_child_pid(&self, rt: &Runtime, pid: Pid) -> Result<(), SupervisorError> {
        done(self.change(rt, SupervisorRequest::TerminateChildPid(pid)).await?)
    }

    /// Removes a stopped child.
    ///
    /// # Errors
    /// [`SupervisorError`].
    pub async fn delete_child(&self, rt: &Runtime, id: impl Into<String>) -> Result<(), SupervisorError> {
        done(self.change(rt, SupervisorRequest::DeleteChild(id.into())).await?)
    }

    /// Sends a request that changes the children.
    async fn change(&self, rt: &Runtime, request: SupervisorRequest) -> Result<SupervisorReply, CallError> {
        // The supervisor may be waiting for the caller's own `init`.
        let is_in_init = current().and_then(|caller| rt.local(caller)).is_some_and(|cell| cell.has(IN_INIT));
        rt.call_timeout(self, request, if is_in_init { CALL_TIMEOUT } else { NEVER }).await
    }
}

impl SupervisorReply {
    fn error(self) -> SupervisorError {
        match self {
            Self::Failed(error) => error.into(),
            _ => SupervisorError::UnexpectedReply,
        }
    }
}

fn started(reply: SupervisorReply) -> Result<Pid, SupervisorError> {
    match reply {
        SupervisorReply::Started(pid) => Ok(pid),
        other => Err(other.error()),
    }
}

fn done(reply: SupervisorReply) -> Result<(), SupervisorError> {
    match reply {
        SupervisorReply::Done => Ok(()),
        other => Err(other.error()),
    }
}

impl fmt::Display for ChildState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Running(pid) => pid.fmt(f),
            Self::Restarting => f.write_str("restarting"),
            Self::Stopped => f.write_str("stopped"),
        }
    }
}
