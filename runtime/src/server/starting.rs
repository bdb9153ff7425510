//! A start that is under way, and what its failure means to a supervisor.

use std::cell::RefCell;

use regatta_proto::id::Pid;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::{Server, ServerRef, StartError};
use crate::actor::ProcessHandle;
use crate::sync::thread_local;

/// Why a process did not start. Nodes send this to remote supervisors, as `docs/contributing/WIRE.md` specifies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartFailure {
    pub(crate) error: StartError,
    pub(crate) wait: Wait,
}

/// For how long a supervisor repeats a start without counting restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) enum Wait {
    /// The child has failed.
    No,
    /// The cause usually passes, but it may also be a mistake in the program.
    Bounded,
    /// The cause lies outside of the child, and may last for any time.
    Unbounded,
}

impl From<StartError> for StartFailure {
    fn from(error: StartError) -> Self {
        let wait = if matches!(error, StartError::Unreachable(_)) { Wait::Unbounded } else { Wait::No };
        Self { error, wait }
    }
}

/// A server whose `init` may still run.
pub(crate) struct StartingServer {
    pub(crate) process: ProcessHandle,
    pub(super) outcome: oneshot::Receiver<Result<(), StartFailure>>,
}

impl StartingServer {
    /// Waits until the server has started, or else until its process has ended.
    pub(crate) async fn started(self) -> Result<Pid, StartFailure> {
        let failure = match self.outcome.await {
            Ok(Ok(())) => return Ok(self.process.pid()),
            Ok(Err(failure)) => Some(failure),
            // The process was ended from outside before `init` had returned.
            Err(_) => None,
        };
        let reason = self.process.join().await;
        Err(failure.unwrap_or_else(|| StartError::Init(reason).into()))
    }

    /// [`started`](Self::started), as the public API returns it.
    pub(super) async fn reference<S: Server>(self) -> Result<ServerRef<S>, StartError> {
        self.started().await.map(ServerRef::from_pid).map_err(|failure| failure.error)
    }

    /// Leaves the wait to the caller of [`collect`](Self::collect), if there is one.
    pub(crate) fn detach(self) -> ProcessHandle {
        let process = self.process.clone();
        DETACHED.with(|detached| {
            if let Some(servers) = &mut *detached.borrow_mut() {
                servers.push(self);
            }
        });
        process
    }

    /// Runs `call`, which must not panic. Returns its result, and the servers that it has spawned without waiting.
    pub(crate) fn collect<T>(call: impl FnOnce() -> T) -> (T, Vec<Self>) {
        let outer = DETACHED.with(|detached| detached.replace(Some(Vec::new())));
        let result = call();
        (result, DETACHED.with(|detached| detached.replace(outer)).unwrap_or_default())
    }
}

thread_local! {
    // A factory returns only a pid, so this is the way from its server to its node.
    static DETACHED: RefCell<Option<Vec<StartingServer>>> = const { RefCell::new(None) };
}
