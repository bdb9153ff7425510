//! Earlier names of variants. A constant serves as a value and as a pattern, a function only as a value.

#![expect(non_upper_case_globals, non_snake_case, reason = "each stands for a variant")]

use std::time::Duration;

use crate::actor::AckError;
use crate::cluster::SpawnError;
use crate::server::LocalOnly;
use crate::supervisor::{
    ChildError, ChildSpec, Shutdown, SupervisorError, SupervisorReply, SupervisorRequest,
};
use crate::{CallError, ParseIdError, Pid, SendError};

impl AckError {
    #[doc(hidden)]
    #[deprecated = "use `NotDelivered(SendError::MailboxFull)`"]
    pub const MailboxFull: Self = Self::NotDelivered(SendError::MailboxFull);

    #[doc(hidden)]
    #[deprecated = "use `NotDelivered(SendError::NoProc)`"]
    pub const NoProc: Self = Self::NotDelivered(SendError::NoProc);

    #[doc(hidden)]
    #[deprecated = "use `NotDelivered`"]
    pub const fn NotSent(error: SendError) -> Self {
        Self::NotDelivered(error)
    }
}

impl CallError {
    #[doc(hidden)]
    #[deprecated = "use `CallingSelf`"]
    pub const CallsItself: Self = Self::CallingSelf;

    #[doc(hidden)]
    #[deprecated = "use `ConnectionLost`"]
    pub const NoConnection: Self = Self::ConnectionLost;

    #[doc(hidden)]
    #[deprecated = "use `TooManyCalls`"]
    pub const TooMany: Self = Self::TooManyCalls;

    #[doc(hidden)]
    #[deprecated = "use `NotDelivered`"]
    pub const fn NotSent(error: SendError) -> Self {
        Self::NotDelivered(error)
    }
}

impl ChildError {
    #[doc(hidden)]
    #[deprecated = "use `AlreadyPresent`"]
    pub const Present: Self = Self::AlreadyPresent;
}

impl Shutdown {
    #[doc(hidden)]
    #[deprecated = "use `Timeout`"]
    pub const fn After(timeout: Duration) -> Self {
        Self::Timeout(timeout)
    }
}

impl SpawnError {
    #[doc(hidden)]
    #[deprecated = "use `NotSent(SendError::BadName)`"]
    pub fn BadName(error: ParseIdError) -> Self {
        Self::NotSent(error.into())
    }
}

impl SupervisorError {
    #[doc(hidden)]
    #[deprecated = "use `UnexpectedReply`"]
    pub const BadAnswer: Self = Self::UnexpectedReply;

    #[doc(hidden)]
    #[deprecated = "use `Child`"]
    pub const fn Refused(error: ChildError) -> Self {
        Self::Child(error)
    }
}

impl SupervisorReply {
    #[doc(hidden)]
    #[deprecated = "use `Failed`"]
    pub const fn Refused(error: ChildError) -> Self {
        Self::Failed(error)
    }
}

impl SupervisorRequest {
    #[doc(hidden)]
    #[deprecated = "use `CountChildren`"]
    pub const Count: Self = Self::CountChildren;

    #[doc(hidden)]
    #[deprecated = "use `WhichChildren`"]
    pub const Which: Self = Self::WhichChildren;

    #[doc(hidden)]
    #[deprecated = "use `DeleteChild`"]
    pub const fn Delete(id: String) -> Self {
        Self::DeleteChild(id)
    }

    #[doc(hidden)]
    #[deprecated = "use `RestartChild`"]
    pub const fn Restart(id: String) -> Self {
        Self::RestartChild(id)
    }

    #[doc(hidden)]
    #[deprecated = "use `StartChild`"]
    pub const fn Start(spec: LocalOnly<ChildSpec>) -> Self {
        Self::StartChild(spec)
    }

    #[doc(hidden)]
    #[deprecated = "use `TerminateChild`"]
    pub const fn Terminate(id: String) -> Self {
        Self::TerminateChild(id)
    }

    #[doc(hidden)]
    #[deprecated = "use `TerminateChildPid`"]
    pub const fn TerminatePid(pid: Pid) -> Self {
        Self::TerminateChildPid(pid)
    }
}

#[doc(hidden)]
impl From<ParseIdError> for SpawnError {
    fn from(error: ParseIdError) -> Self {
        Self::NotSent(error.into())
    }
}
